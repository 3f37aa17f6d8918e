//! What can be said on the command line, in the environment and in a file.

use std::path::{Path, PathBuf};

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Args, Command, FromArgMatches};
use kvs::cluster::Quorum;
use toml::{Table, Value};

use super::logging::LogFormat;
use super::values::{Lease, Listen};
use crate::common::encoding;
use crate::common::error::{self, Failure, Result};
use crate::common::paths;
use crate::common::period::Period;
use crate::common::store::{Durability, StoreArgs};
use crate::frontend::RedisStrings;

/// The options of `kvs serve`; what isn't said is left to the next in line. The file has the same
/// names, as in `resp-addr = "127.0.0.1:6380"`.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ServeOptions {
    /// Settings in TOML, for what flags and environment leave open
    #[arg(long, env = "KVS_CONFIG", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) config: Option<PathBuf>,

    // These three are flags of every command.
    #[arg(skip)]
    pub(crate) data_dir: Option<PathBuf>,
    #[arg(skip)]
    pub(crate) backend: Option<String>,
    #[arg(skip)]
    pub(crate) durability: Option<Durability>,

    /// The node's name, for people [default: the host's]
    #[arg(long, env = "KVS_NODE_NAME", hide_env_values = true, value_name = "NAME")]
    pub(crate) node_name: Option<String>,
    /// Where to listen for other nodes: TCP, and UDP on the same port [default: 127.0.0.1:4343]
    #[arg(long, env = "KVS_RPC_ADDR", hide_env_values = true, value_name = "ADDRESS")]
    pub(crate) rpc_addr: Option<Listen>,
    /// Where to listen for the Redis protocol [default: 127.0.0.1:6380]
    #[arg(long, env = "KVS_RESP_ADDR", hide_env_values = true, value_name = "ADDRESS")]
    pub(crate) resp_addr: Option<Listen>,
    /// Where to listen for HTTP, for administration [default: 127.0.0.1:8343]
    #[arg(long, env = "KVS_HTTP_ADDR", hide_env_values = true, value_name = "ADDRESS")]
    pub(crate) http_addr: Option<Listen>,
    /// Most HTTP connections at a time; further clients wait. Limited to an eighth of the open files limit
    /// [default: 4096]
    #[arg(long, env = "KVS_HTTP_MAX_CONNECTIONS", hide_env_values = true, value_name = "N")]
    pub(crate) http_max_connections: Option<u32>,
    /// What other nodes connect to [default: the RPC address]
    #[arg(long, env = "KVS_ADVERTISE_ADDR", hide_env_values = true, value_name = "HOST:PORT")]
    pub(crate) advertise_addr: Option<String>,

    /// A member of the cluster to join; may repeat [default: none, a cluster of its own]
    #[arg(long, env = "KVS_JOIN", hide_env_values = true, value_name = "HOST:PORT")]
    #[arg(value_delimiter = ',', action = ArgAction::Append)]
    pub(crate) join: Option<Vec<String>>,
    /// Replicas of each key, and how many of them a write and a read need, for a new cluster
    /// [default: 1,1,1]
    #[arg(long, env = "KVS_QUORUM", hide_env_values = true, value_name = "N,W,R")]
    pub(crate) quorum: Option<Quorum>,
    /// Allows a quorum in which a read may miss a write
    #[arg(long, env = "KVS_ALLOW_WEAK_QUORUM", hide_env_values = true)]
    #[arg(num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    #[arg(value_name = "BOOL", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub(crate) allow_weak_quorum: Option<bool>,
    /// Parts of a new cluster's data [default: 1024]
    #[arg(long, env = "KVS_BUCKETS", hide_env_values = true, value_name = "N")]
    pub(crate) buckets: Option<u32>,
    /// Places of each node on a new cluster's ring [default: 128]
    #[arg(long, env = "KVS_VIRTUAL_NODES", hide_env_values = true, value_name = "N")]
    pub(crate) virtual_nodes: Option<u32>,
    /// Bits of a key's hash in a new cluster [default: 32]
    #[arg(long, env = "KVS_HASH_LENGTH", hide_env_values = true, value_name = "BITS")]
    pub(crate) hash_length: Option<u8>,
    /// How long to wait for other nodes' answers, as in 3s or 500ms [default: 3s]
    #[arg(long, env = "KVS_GATHER_TIMEOUT", hide_env_values = true, value_name = "TIME")]
    pub(crate) gather_timeout: Option<Period>,
    /// How long an owner may answer reads of entities without asking others, as in 2s; who is gone is
    /// replaced that much later. The same on all nodes; 0 for never [default: 0]
    #[arg(long, env = "KVS_READ_LEASE", hide_env_values = true, value_name = "TIME")]
    pub(crate) read_lease: Option<Lease>,
    /// Most MiB of records that come from other nodes in a second, as data moves or is compared; 0 for as
    /// much as goes [default: 64]
    #[arg(long, env = "KVS_TRANSFER_RATE", hide_env_values = true, value_name = "MIB")]
    pub(crate) transfer_rate: Option<u32>,
    /// What this node shares a fate with, as a room or a rack [default: none]
    #[arg(long, env = "KVS_ZONE", hide_env_values = true, value_name = "ZONE")]
    pub(crate) zone: Option<String>,
    /// How much this node holds compared with others, 1 to 1000 [default: 100]
    #[arg(long, env = "KVS_WEIGHT", hide_env_values = true, value_name = "N")]
    pub(crate) weight: Option<u32>,
    /// The cluster's name, the same on all nodes [default: kvs]
    #[arg(long, env = "KVS_CLUSTER_NAME", hide_env_values = true, value_name = "NAME")]
    pub(crate) cluster_name: Option<String>,

    /// A file with the secret that nodes share
    #[arg(long, env = "KVS_CLUSTER_KEY_FILE", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) cluster_key_file: Option<PathBuf>,
    /// A file with the password of clients (Redis protocol and HTTP)
    #[arg(long, env = "KVS_PASSWORD_FILE", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) password_file: Option<PathBuf>,
    /// A file with a second password, with which clients may only read
    #[arg(long, env = "KVS_READ_PASSWORD_FILE", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) read_password_file: Option<PathBuf>,
    /// The certificate that clients see, as PEM: with it the Redis and HTTP ports are encrypted (TLS)
    #[arg(long, env = "KVS_CLIENT_CERT", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) client_cert: Option<PathBuf>,
    /// Its private key, as PEM
    #[arg(long, env = "KVS_CLIENT_KEY", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) client_key: Option<PathBuf>,
    /// The folder of archives that are saved and loaded over HTTP [default: archives in the data folder]
    #[arg(long, env = "KVS_ARCHIVE_DIR", hide_env_values = true, value_name = "DIR")]
    #[arg(value_parser = paths::parser())]
    pub(crate) archive_dir: Option<PathBuf>,
    /// This node's certificate for other nodes, as PEM
    #[arg(long, env = "KVS_TLS_CERT", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) tls_cert: Option<PathBuf>,
    /// The certificate's private key, as PEM
    #[arg(long, env = "KVS_TLS_KEY", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) tls_key: Option<PathBuf>,
    /// The authority that has signed all nodes' certificates, as PEM
    #[arg(long, env = "KVS_TLS_CA", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) tls_ca: Option<PathBuf>,

    /// How to log, to the standard error: text or json [default: text]
    #[arg(long, env = "KVS_LOG_FORMAT", hide_env_values = true, value_name = "FORMAT")]
    #[arg(value_enum, ignore_case = true, hide_possible_values = true)]
    pub(crate) log_format: Option<LogFormat>,
    /// Whether to keep metrics, for Prometheus and the console's curves [default: true]
    #[arg(long, env = "KVS_METRICS", hide_env_values = true, value_name = "BOOL")]
    #[arg(value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub(crate) metrics: Option<bool>,
    /// Where Redis' strings are kept: `entity`, where the commands of a key have one order and a
    /// majority of its replicas is needed, or `ring`, where any W replicas take a write and commands
    /// that need an order are refused [default: entity]
    #[arg(long, env = "KVS_REDIS_STRINGS", hide_env_values = true, value_enum)]
    #[arg(ignore_case = true, hide_possible_values = true)]
    pub(crate) redis_strings: Option<RedisStrings>,
}

impl ServeOptions {
    /// The same with the flags of every command.
    pub(super) fn with_store(self, store: StoreArgs) -> Self {
        let backend = store.backend.map(|backend| backend.name().to_owned());
        Self { data_dir: store.data_dir, backend, durability: store.durability, ..self }
    }

    /// The same with what the file says, if one was named, for what is left open.
    pub(super) fn complete(self) -> Result<Self> {
        match &self.config {
            Some(path) => {
                let beneath = Self::read(path)?;
                Ok(self.or(beneath))
            }
            None => Ok(self),
        }
    }

    /// Reads a file: each line of it is a flag.
    ///
    /// # Errors
    /// A file that can't be read, and one with an unknown name or a wrong value, which are told.
    fn read(path: &Path) -> Result<Self> {
        let name = path.display();
        let bytes = std::fs::read(path)
            .map_err(|source| Failure::input(format!("--config: {name} can't be read"), source))?;
        let refused = |problem: String| Failure::Refused(format!("--config: {name}: {problem}"));
        let text = encoding::unicode(&bytes).ok_or_else(|| refused("it isn't UTF-8".to_owned()))?;
        let settings: Table =
            toml::from_str(&text).map_err(|problem| refused(in_line(&text, &problem)))?;
        let flags = settings.iter().map(|(name, value)| flag(name, value));
        let flags = flags.collect::<Result<Vec<_>, _>>().map_err(refused)?;
        let command = Command::new("kvs").no_binary_name(true);
        let command = StoreArgs::augment_args(Self::augment_args(command));
        let said = command.mut_args(|flag| flag.env(None::<&str>)).try_get_matches_from(flags);
        let options = said.and_then(|said| {
            Ok(Self::from_arg_matches(&said)?.with_store(StoreArgs::from_arg_matches(&said)?))
        });
        options.map_err(|problem| refused(error::problem(&problem)))
    }

    /// What is said here, and `beneath` for what isn't.
    fn or(self, beneath: Self) -> Self {
        Self {
            config: self.config,
            data_dir: self.data_dir.or(beneath.data_dir),
            backend: self.backend.or(beneath.backend),
            durability: self.durability.or(beneath.durability),
            node_name: self.node_name.or(beneath.node_name),
            rpc_addr: self.rpc_addr.or(beneath.rpc_addr),
            resp_addr: self.resp_addr.or(beneath.resp_addr),
            http_addr: self.http_addr.or(beneath.http_addr),
            http_max_connections: self.http_max_connections.or(beneath.http_max_connections),
            advertise_addr: self.advertise_addr.or(beneath.advertise_addr),
            join: self.join.or(beneath.join),
            quorum: self.quorum.or(beneath.quorum),
            allow_weak_quorum: self.allow_weak_quorum.or(beneath.allow_weak_quorum),
            buckets: self.buckets.or(beneath.buckets),
            virtual_nodes: self.virtual_nodes.or(beneath.virtual_nodes),
            hash_length: self.hash_length.or(beneath.hash_length),
            gather_timeout: self.gather_timeout.or(beneath.gather_timeout),
            read_lease: self.read_lease.or(beneath.read_lease),
            transfer_rate: self.transfer_rate.or(beneath.transfer_rate),
            zone: self.zone.or(beneath.zone),
            weight: self.weight.or(beneath.weight),
            cluster_name: self.cluster_name.or(beneath.cluster_name),
            cluster_key_file: self.cluster_key_file.or(beneath.cluster_key_file),
            password_file: self.password_file.or(beneath.password_file),
            read_password_file: self.read_password_file.or(beneath.read_password_file),
            client_cert: self.client_cert.or(beneath.client_cert),
            client_key: self.client_key.or(beneath.client_key),
            archive_dir: self.archive_dir.or(beneath.archive_dir),
            tls_cert: self.tls_cert.or(beneath.tls_cert),
            tls_key: self.tls_key.or(beneath.tls_key),
            tls_ca: self.tls_ca.or(beneath.tls_ca),
            log_format: self.log_format.or(beneath.log_format),
            metrics: self.metrics.or(beneath.metrics),
            redis_strings: self.redis_strings.or(beneath.redis_strings),
        }
    }
}

/// A setting as the flag that it stands for.
fn flag(name: &str, value: &Value) -> Result<String, String> {
    let text = |value: &Value| match value {
        Value::String(text) => Ok(text.clone()),
        Value::Table(_) => Err(format!("{name} is a table, and settings are in none")),
        value => serde_json::to_string(value).map_err(|problem| format!("{name}: {problem}")),
    };
    if name == "config" {
        return Err("config is for the command line: one file says all".to_owned());
    }
    let value = match value {
        Value::Array(values) => values.iter().map(text).collect::<Result<Vec<_>, _>>()?.join(","),
        value => text(value)?,
    };
    Ok(format!("--{}={value}", name.replace('_', "-")))
}

/// What is wrong with a text that is no TOML, with the line.
fn in_line(text: &str, problem: &toml::de::Error) -> String {
    let before = problem.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
    let number = before.matches('\n').count();
    let line = text.lines().nth(number).unwrap_or_default();
    let (name, value) = line.split_once('=').unwrap_or((line, ""));
    let (name, value) = (name.trim(), value.split(" #").next().unwrap_or_default().trim());
    let tip = if is_bare_text(value) {
        format!("; a text needs quotes: {name} = \"{value}\"")
    } else {
        String::new()
    };
    format!("line {}, {name}: {}{tip}", number + 1, problem.message())
}

/// Whether a value is a text without quotes, as in `node-name = node1`.
fn is_bare_text(value: &str) -> bool {
    !value.starts_with(['"', '\'', '[', '{'])
        && !matches!(value, "" | "true" | "false")
        && value.parse::<f64>().is_err()
}
