//! The options of `kvs serve`, from flags, environment variables and a TOML file.

use std::path::{Path, PathBuf};

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Args, Command, FromArgMatches};
use kvs::cluster::Quorum;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::parse::encoding;
use kvs_frontend::parse::id_window::IdWindow;
use kvs_frontend::parse::period::Period;
use kvs_frontend::port::RedisStrings;
use toml::{Table, Value};

use super::backups::BackupOptions;
use super::logging::LogFormat;
use super::memory::Memory;
use super::values::{Lease, Listen, redis_strings};
use crate::flags::store::{Durability, StoreArgs};
use crate::flags::{paths, usage};

/// The options of `kvs serve`. `None` falls back to the config file, and then to the default. The config file uses the
/// flag names, such as `resp-addr = "127.0.0.1:6380"`.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ServeOptions {
    /// TOML config file; flags and environment variables override its settings
    #[arg(long, env = "KVS_CONFIG", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) config: Option<PathBuf>,

    // These three are global flags, copied in by `with_store`.
    #[arg(skip)]
    pub(crate) data_dir: Option<PathBuf>,
    #[arg(skip)]
    pub(crate) backend: Option<String>,
    #[arg(skip)]
    pub(crate) durability: Option<Durability>,

    /// Memory budget for all caches and buffers, e.g. 512MiB or 2G [default: 3/4 of the cgroup limit, at most half of the
    /// machine's memory]
    #[arg(long, env = "KVS_MEMORY", hide_env_values = true, value_name = "SIZE")]
    pub(crate) memory: Option<Memory>,
    /// Display name of this node [default: the host name]
    #[arg(long, env = "KVS_NODE_NAME", hide_env_values = true, value_name = "NAME")]
    pub(crate) node_name: Option<String>,
    /// Listen address for other nodes; uses both TCP and UDP [default: 127.0.0.1:4343]
    #[arg(long, env = "KVS_RPC_ADDR", hide_env_values = true, value_name = "ADDRESS")]
    pub(crate) rpc_addr: Option<Listen>,
    /// Listen address for Redis clients [default: 127.0.0.1:6380]
    #[arg(long, env = "KVS_RESP_ADDR", hide_env_values = true, value_name = "ADDRESS")]
    pub(crate) resp_addr: Option<Listen>,
    /// Listen address for the HTTP API, metrics and web console [default: 127.0.0.1:8343]
    #[arg(long, env = "KVS_HTTP_ADDR", hide_env_values = true, value_name = "ADDRESS")]
    pub(crate) http_addr: Option<Listen>,
    /// Maximum number of HTTP connections, capped at an eighth of the open-file limit; further clients wait [default:
    /// 4096]
    #[arg(long, env = "KVS_HTTP_MAX_CONNECTIONS", hide_env_values = true, value_name = "N")]
    pub(crate) http_max_connections: Option<u32>,
    /// Maximum number of event streams, which don't count as HTTP connections; capped at five eighths of the open-file
    /// limit [default: 50000]
    #[arg(long, env = "KVS_HTTP_MAX_STREAMS", hide_env_values = true, value_name = "N")]
    pub(crate) http_max_streams: Option<u32>,
    /// Address that other nodes use to reach this node [default: the RPC address]
    #[arg(long, env = "KVS_ADVERTISE_ADDR", hide_env_values = true, value_name = "HOST:PORT")]
    pub(crate) advertise_addr: Option<String>,

    /// RPC address of a member of the cluster to join; repeatable [default: start a new cluster]
    #[arg(long, env = "KVS_JOIN", hide_env_values = true, value_name = "HOST:PORT")]
    #[arg(value_delimiter = ',', action = ArgAction::Append)]
    pub(crate) join: Option<Vec<String>>,
    /// If no node in --join belongs to a cluster, let the first one start a new cluster once all have answered. All
    /// nodes can then use the same command line [default: false]
    #[arg(long, env = "KVS_BOOTSTRAP", hide_env_values = true)]
    #[arg(num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    #[arg(value_name = "BOOL", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub(crate) bootstrap: Option<bool>,
    /// On an empty data directory, replace the member with this node's name instead of the member at its address. For
    /// containers, whose addresses change [default: false]
    #[arg(long, env = "KVS_REPLACE_BY_NAME", hide_env_values = true)]
    #[arg(num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    #[arg(value_name = "BOOL", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub(crate) replace_by_name: Option<bool>,
    /// Replica count, write quorum and read quorum of a new cluster [default: 1,1,1]
    #[arg(long, env = "KVS_QUORUM", hide_env_values = true, value_name = "N,W,R")]
    pub(crate) quorum: Option<Quorum>,
    /// Allow a quorum with R + W <= N or W <= N/2, in which reads or writes may miss an acknowledged write
    #[arg(long, env = "KVS_ALLOW_WEAK_QUORUM", hide_env_values = true)]
    #[arg(num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    #[arg(value_name = "BOOL", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub(crate) allow_weak_quorum: Option<bool>,
    /// Number of buckets (shards) of a new cluster [default: 1024]
    #[arg(long, env = "KVS_BUCKETS", hide_env_values = true, value_name = "N")]
    pub(crate) buckets: Option<u32>,
    /// Number of virtual nodes per node in a new cluster [default: 128]
    #[arg(long, env = "KVS_VIRTUAL_NODES", hide_env_values = true, value_name = "N")]
    pub(crate) virtual_nodes: Option<u32>,
    /// Length in bits of the key hash in a new cluster [default: 32]
    #[arg(long, env = "KVS_HASH_LENGTH", hide_env_values = true, value_name = "BITS")]
    pub(crate) hash_length: Option<u8>,
    /// Timeout for replies from other nodes, e.g. 3s or 500ms [default: 3s]
    #[arg(long, env = "KVS_GATHER_TIMEOUT", hide_env_values = true, value_name = "TIME")]
    pub(crate) gather_timeout: Option<Period>,
    /// Length of the lease during which a bucket's owner serves entity reads locally, e.g. 2s; failover takes that much
    /// longer. Must be the same on all nodes; 0 disables leases [default: 0]
    #[arg(long, env = "KVS_READ_LEASE", hide_env_values = true, value_name = "TIME")]
    pub(crate) read_lease: Option<Lease>,
    /// Rate limit in MiB/s for records received during rebalancing and anti-entropy; 0 for no limit [default: 64]
    #[arg(long, env = "KVS_TRANSFER_RATE", hide_env_values = true, value_name = "MIB")]
    pub(crate) transfer_rate: Option<u32>,
    /// Disk space in MiB for the log entries that absent replicas have missed; 0 sends them whole buckets instead
    /// [default: 8192]
    #[arg(long, env = "KVS_LOG_RETENTION", hide_env_values = true, value_name = "MIB")]
    pub(crate) log_retention: Option<u32>,
    /// Failure domain of this node, e.g. a rack or an availability zone [default: none]
    #[arg(long, env = "KVS_ZONE", hide_env_values = true, value_name = "ZONE")]
    pub(crate) zone: Option<String>,
    /// This node's relative share of the data, from 1 to 1000 [default: 100]
    #[arg(long, env = "KVS_WEIGHT", hide_env_values = true, value_name = "N")]
    pub(crate) weight: Option<u32>,
    /// Cluster name; must be the same on all nodes [default: kvs]
    #[arg(long, env = "KVS_CLUSTER_NAME", hide_env_values = true, value_name = "NAME")]
    pub(crate) cluster_name: Option<String>,

    /// File that contains the shared secret with which nodes authenticate each other
    #[arg(long, env = "KVS_CLUSTER_KEY_FILE", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) cluster_key_file: Option<PathBuf>,
    /// File with a second cluster key that is accepted during a rotation; it need not exist [default: the path of
    /// --cluster-key-file with .alt appended]
    #[arg(long, env = "KVS_ALT_CLUSTER_KEY_FILE", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) alt_cluster_key_file: Option<PathBuf>,
    /// File that contains the client password for the Redis and HTTP ports
    #[arg(long, env = "KVS_PASSWORD_FILE", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) password_file: Option<PathBuf>,
    /// File that contains a second client password, which grants read-only access
    #[arg(long, env = "KVS_READ_PASSWORD_FILE", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) read_password_file: Option<PathBuf>,
    /// File with the key of read tokens (see `kvs token`), or with two keys on separate lines during a rotation
    #[arg(long, env = "KVS_TOKEN_KEY_FILE", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) token_key_file: Option<PathBuf>,
    /// PEM certificate presented to clients; enables TLS on the Redis and HTTP ports
    #[arg(long, env = "KVS_CLIENT_CERT", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) client_cert: Option<PathBuf>,
    /// PEM private key for --client-cert
    #[arg(long, env = "KVS_CLIENT_KEY", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) client_key: Option<PathBuf>,
    /// Directory for backups that are saved and loaded over HTTP, and for a scheduled backup until it is stored [default:
    /// archives in the data directory]
    #[arg(long, env = "KVS_ARCHIVE_DIR", hide_env_values = true, value_name = "DIR")]
    #[arg(value_parser = paths::parser())]
    pub(crate) archive_dir: Option<PathBuf>,
    /// PEM certificate presented to other nodes; enables TLS between nodes
    #[arg(long, env = "KVS_TLS_CERT", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) tls_cert: Option<PathBuf>,
    /// PEM private key for --tls-cert
    #[arg(long, env = "KVS_TLS_KEY", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) tls_key: Option<PathBuf>,
    /// PEM certificate of the CA that signed all node certificates
    #[arg(long, env = "KVS_TLS_CA", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(crate) tls_ca: Option<PathBuf>,

    /// Log level: off, error, warn, info, debug or trace, optionally per module, as in kvs_rng=debug,info. SIGHUP reloads it
    /// from the config file [default: info]
    #[arg(long, env = "KVS_LOG", hide_env_values = true, value_name = "LEVEL")]
    pub(crate) log_level: Option<String>,
    /// Format of the log on stderr: text or json [default: text]
    #[arg(long, env = "KVS_LOG_FORMAT", hide_env_values = true, value_name = "FORMAT")]
    #[arg(value_enum, ignore_case = true, hide_possible_values = true)]
    pub(crate) log_format: Option<LogFormat>,
    /// Collect metrics for Prometheus and the console's charts [default: true]
    #[arg(long, env = "KVS_METRICS", hide_env_values = true, value_name = "BOOL")]
    #[arg(value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub(crate) metrics: Option<bool>,
    /// How Redis strings are stored: `entity` orders all commands on a key and needs a majority of its replicas; `ring`
    /// accepts a write on any W replicas and refuses commands that need ordering [default: entity]
    #[arg(long, env = "KVS_REDIS_STRINGS", hide_env_values = true, value_parser = redis_strings())]
    #[arg(ignore_case = true, hide_possible_values = true)]
    pub(crate) redis_strings: Option<RedisStrings>,
    /// Present the ring as a Redis Cluster with one shard, so that cluster clients can connect [default: false]
    #[arg(long, env = "KVS_REDIS_CLUSTER", hide_env_values = true)]
    #[arg(num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    #[arg(value_name = "BOOL", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub(crate) redis_cluster: Option<bool>,
    /// Address that Redis Cluster clients use to reach this node [default: the Redis address; for 0.0.0.0, the IP address
    /// that other nodes use]
    #[arg(long, env = "KVS_ADVERTISE_RESP_ADDR", hide_env_values = true, value_name = "HOST:PORT")]
    pub(crate) advertise_resp_addr: Option<String>,
    /// Run Lua scripts (EVAL) on the Redis port [default: true]
    #[arg(long, env = "KVS_SCRIPTS", hide_env_values = true, value_name = "BOOL")]
    #[arg(value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub(crate) scripts: Option<bool>,
    /// How long an idempotency key (ID on the Redis port, Idempotency-Key over HTTP) is remembered at least, up to 30d
    /// [default: 1h]
    #[arg(long, env = "KVS_ID_WINDOW", hide_env_values = true, value_name = "TIME")]
    pub(crate) id_window: Option<IdWindow>,
    /// Add Redis commands that take at least this many microseconds to the slow log; -1 disables it [default: 10000]
    #[arg(long, env = "KVS_SLOWLOG_LOG_SLOWER_THAN", hide_env_values = true, value_name = "N")]
    #[arg(allow_negative_numbers = true, value_parser = clap::value_parser!(i64).range(-1..))]
    pub(crate) slowlog_log_slower_than: Option<i64>,
    /// Number of commands that the slow log keeps [default: 128]
    #[arg(long, env = "KVS_SLOWLOG_MAX_LEN", hide_env_values = true, value_name = "N")]
    pub(crate) slowlog_max_len: Option<u64>,

    #[command(flatten)]
    pub(crate) backup: BackupOptions,
}

impl ServeOptions {
    /// Returns the options of a node whose only fixed port is the HTTP port.
    pub(crate) fn for_demo(http_addr: Option<Listen>) -> Self {
        let any_port = Some(Listen(([127, 0, 0, 1], 0).into()));
        Self { http_addr, rpc_addr: any_port, resp_addr: any_port, ..Self::default() }
    }

    /// Copies in the global store flags.
    pub(super) fn with_store(self, store: StoreArgs) -> Self {
        let backend = store.backend.map(|backend| backend.name().to_owned());
        Self { data_dir: store.data_dir, backend, durability: store.durability, ..self }
    }

    /// Fills in unset options from the config file, if one was given.
    pub(super) fn with_config_file(self) -> Result<Self> {
        match &self.config {
            Some(path) => {
                let fallback = Self::read(path)?;
                Ok(self.or(fallback))
            }
            None => Ok(self),
        }
    }

    /// Reads a config file by translating each setting into a flag.
    ///
    /// # Errors
    /// Fails if the file is unreadable, or has an unknown setting or an invalid value.
    pub(super) fn read(path: &Path) -> Result<Self> {
        let name = path.display();
        let bytes = std::fs::read(path)
            .map_err(|source| Failure::input(format!("--config: cannot read {name}"), source))?;
        let refused = |problem: String| Failure::Refused(format!("--config: {name}: {problem}"));
        let text = encoding::unicode(&bytes)
            .ok_or_else(|| refused("the file is not valid UTF-8".to_owned()))?;
        let settings: Table = toml::from_str(&text)
            .map_err(|problem| refused(describe_syntax_error(&text, &problem)))?;
        let flags = settings.iter().map(|(name, value)| flag(name, value));
        let flags = flags.collect::<Result<Vec<_>, _>>().map_err(refused)?;
        let command = Command::new("kvs").no_binary_name(true);
        let command = StoreArgs::augment_args(Self::augment_args(command));
        let matches = command.mut_args(|flag| flag.env(None::<&str>)).try_get_matches_from(flags);
        let options = matches.and_then(|matches| {
            Ok(Self::from_arg_matches(&matches)?.with_store(StoreArgs::from_arg_matches(&matches)?))
        });
        options.map_err(|problem| refused(usage::problem(&problem)))
    }

    /// Fills in unset options from `fallback`.
    fn or(self, fallback: Self) -> Self {
        Self {
            config: self.config,
            data_dir: self.data_dir.or(fallback.data_dir),
            backend: self.backend.or(fallback.backend),
            durability: self.durability.or(fallback.durability),
            memory: self.memory.or(fallback.memory),
            node_name: self.node_name.or(fallback.node_name),
            rpc_addr: self.rpc_addr.or(fallback.rpc_addr),
            resp_addr: self.resp_addr.or(fallback.resp_addr),
            http_addr: self.http_addr.or(fallback.http_addr),
            http_max_connections: self.http_max_connections.or(fallback.http_max_connections),
            http_max_streams: self.http_max_streams.or(fallback.http_max_streams),
            advertise_addr: self.advertise_addr.or(fallback.advertise_addr),
            join: self.join.or(fallback.join),
            bootstrap: self.bootstrap.or(fallback.bootstrap),
            replace_by_name: self.replace_by_name.or(fallback.replace_by_name),
            quorum: self.quorum.or(fallback.quorum),
            allow_weak_quorum: self.allow_weak_quorum.or(fallback.allow_weak_quorum),
            buckets: self.buckets.or(fallback.buckets),
            virtual_nodes: self.virtual_nodes.or(fallback.virtual_nodes),
            hash_length: self.hash_length.or(fallback.hash_length),
            gather_timeout: self.gather_timeout.or(fallback.gather_timeout),
            read_lease: self.read_lease.or(fallback.read_lease),
            transfer_rate: self.transfer_rate.or(fallback.transfer_rate),
            log_retention: self.log_retention.or(fallback.log_retention),
            zone: self.zone.or(fallback.zone),
            weight: self.weight.or(fallback.weight),
            cluster_name: self.cluster_name.or(fallback.cluster_name),
            cluster_key_file: self.cluster_key_file.or(fallback.cluster_key_file),
            alt_cluster_key_file: self.alt_cluster_key_file.or(fallback.alt_cluster_key_file),
            password_file: self.password_file.or(fallback.password_file),
            read_password_file: self.read_password_file.or(fallback.read_password_file),
            token_key_file: self.token_key_file.or(fallback.token_key_file),
            client_cert: self.client_cert.or(fallback.client_cert),
            client_key: self.client_key.or(fallback.client_key),
            archive_dir: self.archive_dir.or(fallback.archive_dir),
            backup: self.backup.or(fallback.backup),
            tls_cert: self.tls_cert.or(fallback.tls_cert),
            tls_key: self.tls_key.or(fallback.tls_key),
            tls_ca: self.tls_ca.or(fallback.tls_ca),
            log_level: self.log_level.or(fallback.log_level),
            log_format: self.log_format.or(fallback.log_format),
            metrics: self.metrics.or(fallback.metrics),
            redis_strings: self.redis_strings.or(fallback.redis_strings),
            redis_cluster: self.redis_cluster.or(fallback.redis_cluster),
            advertise_resp_addr: self.advertise_resp_addr.or(fallback.advertise_resp_addr),
            scripts: self.scripts.or(fallback.scripts),
            id_window: self.id_window.or(fallback.id_window),
            slowlog_log_slower_than: self
                .slowlog_log_slower_than
                .or(fallback.slowlog_log_slower_than),
            slowlog_max_len: self.slowlog_max_len.or(fallback.slowlog_max_len),
        }
    }
}

/// Translates a setting of the config file into a flag.
fn flag(name: &str, value: &Value) -> Result<String, String> {
    let text = |value: &Value| match value {
        Value::String(text) => Ok(text.clone()),
        Value::Table(_) => Err(format!("{name} is a table; all settings must be at the top level")),
        value => serde_json::to_string(value).map_err(|problem| format!("{name}: {problem}")),
    };
    if name == "config" {
        return Err("config cannot be set in a config file".to_owned());
    }
    let value = match value {
        Value::Array(values) => values.iter().map(text).collect::<Result<Vec<_>, _>>()?.join(","),
        value => text(value)?,
    };
    Ok(format!("--{}={value}", name.replace('_', "-")))
}

/// Describes a TOML syntax error, with its line number.
fn describe_syntax_error(text: &str, problem: &toml::de::Error) -> String {
    let before = problem.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
    let number = before.matches('\n').count();
    let line = text.lines().nth(number).unwrap_or_default();
    let (name, value) = line.split_once('=').unwrap_or((line, ""));
    let (name, value) = (name.trim(), value.split(" #").next().unwrap_or_default().trim());
    let tip = if is_unquoted_string(value) {
        format!("; a string needs quotes: {name} = \"{value}\"")
    } else {
        String::new()
    };
    format!("line {}, {name}: {}{tip}", number + 1, problem.message())
}

/// Returns whether `value` is an unquoted string, as in `node-name = node1`.
fn is_unquoted_string(value: &str) -> bool {
    !value.starts_with(['"', '\'', '[', '{'])
        && !matches!(value, "" | "true" | "false")
        && value.parse::<f64>().is_err()
}
