//! The settings of `kvs serve`: their flags, defaults and validation, and the node and server that they describe.

use std::net::{SocketAddr, ToSocketAddrs as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Args};
use kvs::cluster::{CLUSTER_NAME_MAX, Exposed, Hashing, Quorum};
use kvs::{ClusterConfig, Database};
use kvs_frontend::access::auth::Passwords;
use kvs_frontend::access::token::TokenKeys;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::parse::id_window::IdWindow;
use kvs_frontend::parse::period::Period;
use kvs_frontend::parse::secret::{self, Secret};
use kvs_frontend::status::diagnostics::slow_log;
use kvs_http::Options as HttpOptions;
use kvs_redis::{Options as RedisOptions, RedisStrings};
use kvs_terminal::paths;
use kvs_terminal::store::{Durability, StoreArgs};
use serde::{Serialize, Serializer};

use super::backups::BackupOptions;
use super::cluster_keys::{self, ClusterKeys};
use super::logging::LogFormat;
use super::memory::Memory;
use super::values::{Interval, Lease, Listen, redis_strings};
use crate::backups::{BackupSchedule, StandbyOptions};
use crate::builder::Builder;

/// The settings of a node.
#[derive(Clone, Debug, Args, Serialize)]
pub(super) struct Settings {
    /// TOML config file; flags and environment variables override its settings
    #[arg(long, env = "KVS_CONFIG", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    #[serde(skip)]
    config: Option<PathBuf>,

    // These three are global flags, copied in by `complete`.
    #[arg(skip)]
    pub(super) data_dir: PathBuf,
    #[arg(skip)]
    pub(super) backend: Option<&'static str>,
    #[arg(skip)]
    pub(super) durability: Durability,

    /// Memory budget for all caches and buffers, e.g. 512MiB or 2G [default: 3/4 of the cgroup limit, at most half of the
    /// machine's memory]
    #[arg(long, env = "KVS_MEMORY", hide_env_values = true, value_name = "SIZE")]
    pub(super) memory: Option<Memory>,
    /// Display name of this node [default: the host name]
    #[arg(long, env = "KVS_NODE_NAME", hide_env_values = true, value_name = "NAME")]
    #[arg(default_value_t = host_name())]
    pub(super) node_name: String,
    /// Listen address for other nodes; uses both TCP and UDP [default: 127.0.0.1:4343]
    #[arg(long, env = "KVS_RPC_ADDR", hide_env_values = true, value_name = "ADDRESS")]
    #[arg(default_value = "127.0.0.1:4343")]
    pub(super) rpc_addr: Listen,
    /// Listen address for Redis clients [default: 127.0.0.1:6380]
    #[arg(long, env = "KVS_RESP_ADDR", hide_env_values = true, value_name = "ADDRESS")]
    #[arg(default_value = "127.0.0.1:6380")]
    pub(super) resp_addr: Listen,
    /// Listen address for the HTTP API, metrics and web console [default: 127.0.0.1:8343]
    #[arg(long, env = "KVS_HTTP_ADDR", hide_env_values = true, value_name = "ADDRESS")]
    #[arg(default_value = "127.0.0.1:8343")]
    pub(super) http_addr: Listen,
    /// Maximum number of HTTP connections, capped at an eighth of the open-file limit; further clients wait [default:
    /// 4096]
    #[arg(long, env = "KVS_HTTP_MAX_CONNECTIONS", hide_env_values = true, value_name = "N")]
    #[arg(default_value_t = HttpOptions::default().max_connections)]
    pub(super) http_max_connections: u32,
    /// Maximum number of event streams, which don't count as HTTP connections; capped at five eighths of the open-file
    /// limit [default: 50000]
    #[arg(long, env = "KVS_HTTP_MAX_STREAMS", hide_env_values = true, value_name = "N")]
    #[arg(default_value_t = HttpOptions::default().max_streams)]
    pub(super) http_max_streams: u32,
    /// Address that other nodes use to reach this node [default: the RPC address]
    #[arg(long, env = "KVS_ADVERTISE_ADDR", hide_env_values = true, value_name = "HOST:PORT")]
    pub(super) advertise_addr: Option<String>,

    /// RPC address of a member of the cluster to join; repeatable [default: start a new cluster]
    #[arg(long, env = "KVS_JOIN", hide_env_values = true, value_name = "HOST:PORT")]
    #[arg(value_delimiter = ',', action = ArgAction::Append)]
    pub(super) join: Vec<String>,
    /// Let the first node in --join start a new cluster, once all of them have answered and none belongs to a cluster.
    /// All nodes can then use the same command line. Without --join, start a new cluster on an empty data directory;
    /// a node with a cluster key or TLS between nodes does that only with this flag [default: false]
    #[arg(long, env = "KVS_BOOTSTRAP", hide_env_values = true)]
    #[arg(num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    #[arg(value_name = "BOOL", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    #[arg(action = ArgAction::Set, default_value = "false")]
    pub(super) bootstrap: bool,
    /// Without --join, keep a new cluster even if another one lists this node as a member [default: false]
    #[arg(long, env = "KVS_KEEP_NEW_CLUSTER", hide_env_values = true)]
    #[arg(num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    #[arg(value_name = "BOOL", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    #[arg(action = ArgAction::Set, default_value = "false")]
    pub(super) keep_new_cluster: bool,
    /// On an empty data directory, replace the member with this node's name instead of the member at its address. For
    /// containers, whose addresses change [default: false]
    #[arg(long, env = "KVS_REPLACE_BY_NAME", hide_env_values = true)]
    #[arg(num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    #[arg(value_name = "BOOL", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    #[arg(action = ArgAction::Set, default_value = "false")]
    pub(super) replace_by_name: bool,
    /// Fixed replica count, write quorum and read quorum of a new cluster [default: 1,1,1 on one node, 2,2,1 on two,
    /// 3,2,2 on more]
    #[arg(long, env = "KVS_QUORUM", hide_env_values = true, value_name = "N,W,R")]
    pub(super) quorum: Option<Quorum>,
    /// Allow a quorum with R + W <= N or W <= N/2, in which reads or writes may miss an acknowledged write
    #[arg(long, env = "KVS_ALLOW_WEAK_QUORUM", hide_env_values = true)]
    #[arg(num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    #[arg(value_name = "BOOL", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    #[arg(action = ArgAction::Set, default_value = "false")]
    pub(super) allow_weak_quorum: bool,
    /// Number of buckets (shards) of a new cluster [default: 1024]
    #[arg(long, env = "KVS_BUCKETS", hide_env_values = true, value_name = "N")]
    pub(super) buckets: Option<u32>,
    /// Number of virtual nodes per node in a new cluster [default: 128]
    #[arg(long, env = "KVS_VIRTUAL_NODES", hide_env_values = true, value_name = "N")]
    pub(super) virtual_nodes: Option<u32>,
    /// Length in bits of the key hash in a new cluster [default: 32]
    #[arg(long, env = "KVS_HASH_LENGTH", hide_env_values = true, value_name = "BITS")]
    pub(super) hash_length: Option<u8>,
    /// Timeout for replies from other nodes, e.g. 3s or 500ms [default: 3s]
    #[arg(long, env = "KVS_GATHER_TIMEOUT", hide_env_values = true, value_name = "TIME")]
    #[arg(default_value = "3s")]
    pub(super) gather_timeout: Period,
    /// Length of the lease during which a bucket's owner serves entity reads locally, e.g. 2s; failover takes that much
    /// longer. Must be the same on all nodes; 0 disables leases [default: 0]
    #[arg(long, env = "KVS_READ_LEASE", hide_env_values = true, value_name = "TIME")]
    #[arg(default_value = "0")]
    pub(super) read_lease: Lease,
    /// Rate limit in MiB/s for records received during rebalancing and anti-entropy; 0 for no limit [default: 64]
    #[arg(long, env = "KVS_TRANSFER_RATE", hide_env_values = true, value_name = "MIB")]
    pub(super) transfer_rate: Option<u32>,
    /// Disk space in MiB for log entries that unreachable replicas have missed; with 0, such a replica catches up by
    /// copying whole buckets [default: 8192]
    #[arg(long, env = "KVS_LOG_RETENTION", hide_env_values = true, value_name = "MIB")]
    pub(super) log_retention: Option<u32>,
    /// Longest pause between two scrubs, which verify the checksums of this node's data; 0 disables scheduled scrubs [default: 1d]
    #[arg(long, env = "KVS_SCRUB_INTERVAL", hide_env_values = true, value_name = "TIME")]
    pub(super) scrub_interval: Option<Interval>,
    /// Failure domain of this node, e.g. a rack or an availability zone [default: none]
    #[arg(long, env = "KVS_ZONE", hide_env_values = true, value_name = "ZONE")]
    #[arg(default_value = "")]
    pub(super) zone: String,
    /// This node's relative share of the data, from 1 to 1000 [default: 100]
    #[arg(long, env = "KVS_WEIGHT", hide_env_values = true, value_name = "N")]
    #[arg(default_value = "100")]
    pub(super) weight: u32,
    /// Cluster name; must be the same on all nodes [default: kvs]
    #[arg(long, env = "KVS_CLUSTER_NAME", hide_env_values = true, value_name = "NAME")]
    #[arg(default_value = "kvs")]
    pub(super) cluster_name: String,

    /// File that contains the shared secret with which nodes authenticate each other
    #[arg(long, env = "KVS_CLUSTER_KEY_FILE", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(super) cluster_key_file: Option<PathBuf>,
    /// File with a second cluster key that is accepted during a rotation; it need not exist [default: the path of
    /// --cluster-key-file with .alt appended]
    #[arg(long, env = "KVS_ALT_CLUSTER_KEY_FILE", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(super) alt_cluster_key_file: Option<PathBuf>,
    /// File that contains the client password for the Redis and HTTP ports
    #[arg(long, env = "KVS_PASSWORD_FILE", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(super) password_file: Option<PathBuf>,
    /// File that contains a second client password, which grants read-only access
    #[arg(long, env = "KVS_READ_PASSWORD_FILE", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(super) read_password_file: Option<PathBuf>,
    /// File with the key of read tokens (see `kvs token`), or with two keys on separate lines during a rotation
    #[arg(long, env = "KVS_TOKEN_KEY_FILE", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(super) token_key_file: Option<PathBuf>,
    /// PEM certificate presented to clients; enables TLS on the Redis and HTTP ports
    #[arg(long, env = "KVS_CLIENT_CERT", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(super) client_cert: Option<PathBuf>,
    /// PEM private key for --client-cert
    #[arg(long, env = "KVS_CLIENT_KEY", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(super) client_key: Option<PathBuf>,
    /// Let the Redis and HTTP ports listen beyond loopback without TLS, so that passwords cross the network in clear text
    #[arg(long, env = "KVS_TRUSTED_NETWORK", hide_env_values = true, hide_default_value = true)]
    #[arg(num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    #[arg(value_name = "BOOL", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    #[arg(action = ArgAction::Set, default_value = "false")]
    pub(super) trusted_network: bool,
    /// Directory for backups that are saved and loaded over HTTP [default: beside the data directory, such as
    /// data-archives]. If set, it also holds a scheduled backup until that is stored
    #[arg(long, env = "KVS_ARCHIVE_DIR", hide_env_values = true, value_name = "DIR")]
    #[arg(value_parser = paths::parser())]
    pub(super) archive_dir: Option<PathBuf>,
    // `complete` derives these three from `backup_flags`.
    #[arg(skip)]
    #[serde(serialize_with = "summarize")]
    backup: Option<BackupSchedule>,
    #[arg(skip)]
    backup_continuous: bool,
    #[arg(skip)]
    #[serde(serialize_with = "summarize_standby")]
    standby: Option<StandbyOptions>,
    /// PEM certificate presented to other nodes; enables TLS between nodes
    #[arg(long, env = "KVS_TLS_CERT", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(super) tls_cert: Option<PathBuf>,
    /// PEM private key for --tls-cert
    #[arg(long, env = "KVS_TLS_KEY", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(super) tls_key: Option<PathBuf>,
    /// PEM certificate of the CA that signed all node certificates
    #[arg(long, env = "KVS_TLS_CA", hide_env_values = true, value_name = "FILE")]
    #[arg(value_parser = paths::parser())]
    pub(super) tls_ca: Option<PathBuf>,

    /// Log level: off, error, warn, info, debug or trace, optionally per module, as in kvs_rng=debug,info. SIGHUP reloads it
    /// from the config file [default: info]
    #[arg(long, env = "KVS_LOG", hide_env_values = true, value_name = "LEVEL")]
    pub(super) log_level: Option<String>,
    /// Format of the log on stderr: text or json [default: text]
    #[arg(long, env = "KVS_LOG_FORMAT", hide_env_values = true, value_name = "FORMAT")]
    #[arg(value_enum, ignore_case = true, hide_possible_values = true)]
    #[arg(default_value = "text")]
    pub(super) log_format: LogFormat,
    /// Log every data write over HTTP, with its user and URL [default: false]
    #[arg(long, env = "KVS_AUDIT_WRITES", hide_env_values = true)]
    #[arg(num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    #[arg(value_name = "BOOL", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    #[arg(action = ArgAction::Set, default_value = "false")]
    pub(super) audit_writes: bool,
    /// Collect metrics for Prometheus and the console's charts [default: true]
    #[arg(long, env = "KVS_METRICS", hide_env_values = true, value_name = "BOOL")]
    #[arg(value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    #[arg(action = ArgAction::Set, default_value = "true")]
    pub(super) metrics: bool,
    /// How Redis strings are stored: `entity` orders all commands on a key and needs a majority of its replicas; `ring`
    /// accepts a write on any W replicas and refuses commands that need ordering [default: entity]
    #[arg(long, env = "KVS_REDIS_STRINGS", hide_env_values = true, value_parser = redis_strings())]
    #[arg(ignore_case = true, hide_possible_values = true)]
    #[arg(default_value = "entity")]
    pub(super) redis_strings: RedisStrings,
    /// Present the ring as a Redis Cluster with one shard, so that cluster clients can connect [default: false]
    #[arg(long, env = "KVS_REDIS_CLUSTER", hide_env_values = true)]
    #[arg(num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    #[arg(value_name = "BOOL", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    #[arg(action = ArgAction::Set, default_value = "false")]
    pub(super) redis_cluster: bool,
    /// Answer as a Redis Sentinel, so that Sentinel clients find a database's owner and fail over [default: false]
    #[arg(long, env = "KVS_REDIS_SENTINEL", hide_env_values = true)]
    #[arg(num_args = 0..=1, default_missing_value = "true", require_equals = true)]
    #[arg(value_name = "BOOL", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    #[arg(action = ArgAction::Set, default_value = "false")]
    pub(super) redis_sentinel: bool,
    /// Listen address of a port that is only a sentinel, which StackExchange.Redis needs; implies --redis-sentinel [default: none]
    #[arg(long, env = "KVS_REDIS_SENTINEL_ADDR", hide_env_values = true, value_name = "ADDRESS")]
    pub(super) redis_sentinel_addr: Option<Listen>,
    /// Additional Sentinel service name and its database, e.g. jobs=1; repeatable [default: only db0 to db15 and mymaster]
    #[arg(
        long,
        env = "KVS_REDIS_SENTINEL_SERVICE",
        hide_env_values = true,
        value_name = "NAME=DB"
    )]
    #[arg(value_delimiter = ',', action = ArgAction::Append, value_parser = sentinel_service)]
    pub(super) redis_sentinel_service: Vec<(String, Database)>,
    /// Address that Redis Cluster and Sentinel clients use to reach this node [default: the Redis address; for 0.0.0.0, the
    /// IP address that other nodes use]
    #[arg(long, env = "KVS_ADVERTISE_RESP_ADDR", hide_env_values = true, value_name = "HOST:PORT")]
    pub(super) advertise_resp_addr: Option<String>,
    /// Run Lua scripts (EVAL) on the Redis port [default: true]
    #[arg(long, env = "KVS_SCRIPTS", hide_env_values = true, value_name = "BOOL")]
    #[arg(value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    #[arg(action = ArgAction::Set, default_value = "true")]
    pub(super) scripts: bool,
    /// CPU time that a script may use, not counting the commands that it calls [default: 5s]
    #[arg(long, env = "KVS_SCRIPT_TIME_LIMIT", hide_env_values = true, value_name = "TIME")]
    #[arg(default_value = "5s")]
    pub(super) script_time_limit: Period,
    /// Minimum time to remember an idempotency key (ID on the Redis port, Idempotency-Key over HTTP), up to 30d
    /// [default: 1h]
    #[arg(long, env = "KVS_ID_WINDOW", hide_env_values = true, value_name = "TIME")]
    #[arg(default_value = "1h")]
    pub(super) id_window: IdWindow,
    /// Add Redis commands that take at least this many microseconds to the slow log; -1 disables it [default: 10000]
    #[arg(long, env = "KVS_SLOWLOG_LOG_SLOWER_THAN", hide_env_values = true, value_name = "N")]
    #[arg(allow_negative_numbers = true, value_parser = clap::value_parser!(i64).range(-1..))]
    #[arg(default_value_t = slow_log::THRESHOLD_US_DEFAULT)]
    pub(super) slowlog_log_slower_than: i64,
    /// Number of commands that the slow log keeps [default: 128]
    #[arg(long, env = "KVS_SLOWLOG_MAX_LEN", hide_env_values = true, value_name = "N")]
    #[arg(default_value_t = slow_log::LENGTH_DEFAULT)]
    pub(super) slowlog_max_len: u64,

    #[command(flatten)]
    #[serde(skip)]
    backup_flags: BackupOptions,
}

impl Settings {
    /// Copies in the `store` flags, applies the defaults that depend on other settings, and validates the result.
    ///
    /// # Errors
    /// Rejects invalid or conflicting values, and ports that would be exposed without authentication.
    pub(super) fn complete(mut self, store: &StoreArgs) -> Result<Self, String> {
        self.data_dir = store.dir().to_owned();
        self.backend = store.backend.map(kvs::Backend::name);
        let is_in_memory = store.backend == Some(kvs::Backend::Memory);
        self.durability =
            store.durability.or(is_in_memory.then_some(Durability::Os)).unwrap_or_default();
        // Temporary files may vanish with the data directory, but saved archives must outlive it.
        let staging_dir = self.archive_dir.clone().unwrap_or_else(|| store.dir().join("archives"));
        self.archive_dir.get_or_insert_with(|| beside(store.dir(), "-archives"));
        self.backup = self.backup_flags.schedule(&staging_dir)?;
        self.backup_continuous = self.backup.as_ref().is_some_and(|it| it.is_continuous);
        self.standby = self.backup_flags.standby(&staging_dir)?;
        self.join = self.join.iter().map(|member| member.trim().to_owned()).collect();
        let alternate = self.cluster_key_file.as_deref().map(cluster_keys::alternate_path);
        self.alt_cluster_key_file = self.alt_cluster_key_file.or(alternate);
        self.check_values()?;
        self.check_listeners()?;
        Ok(self)
    }

    fn check_values(&self) -> Result<(), String> {
        if let Some(quorum) = self.quorum {
            let is_only_weak = !self.allow_weak_quorum && quorum.check(true).is_ok();
            let hint = if is_only_weak { "; see --allow-weak-quorum" } else { "" };
            let quorum = quorum.check(self.allow_weak_quorum);
            quorum.map_err(|problem| format!("--quorum: {problem}{hint}"))?;
        }
        self.hashing()?;
        check_range("--virtual-nodes", self.virtual_nodes.unwrap_or(128), 1, 1_024)?;
        check_range("--http-max-connections", self.http_max_connections, 1, 100_000)?;
        check_range("--http-max-streams", self.http_max_streams, 0, 1_000_000)?;
        check_range("--weight", self.weight, 1, 1_000)?;
        for (flag, name, min, max) in [
            ("--node-name", &self.node_name, 1, NAME_BYTES_MAX),
            ("--cluster-name", &self.cluster_name, 1, CLUSTER_NAME_MAX),
            ("--zone", &self.zone, 0, NAME_BYTES_MAX),
        ] {
            if !(min..=max).contains(&name.len()) {
                let found = name.len();
                return Err(format!(
                    "{flag}: the length must be {min} to {max} bytes, but is {found}"
                ));
            }
        }
        if let Some(name) = &self.advertise_addr {
            host_and_port("--advertise-addr", name)?;
        }
        if let Some(name) = &self.advertise_resp_addr {
            host_and_port("--advertise-resp-addr", name)?;
        }
        RedisOptions::check_services(&self.redis_sentinel_service)
            .map_err(|problem| format!("--redis-sentinel-service {problem}"))?;
        self.join.iter().try_for_each(|member| host_and_port("--join", member))?;
        let tls = [&self.tls_cert, &self.tls_key, &self.tls_ca];
        let given = tls.iter().filter(|file| file.is_some()).count();
        if given != 0 && given != tls.len() {
            return Err("--tls-cert, --tls-key and --tls-ca must be used together".to_owned());
        }
        if self.client_cert.is_some() != self.client_key.is_some() {
            return Err("--client-cert and --client-key must be used together".to_owned());
        }
        if self.alt_cluster_key_file.is_some() && self.cluster_key_file.is_none() {
            return Err("--alt-cluster-key-file requires --cluster-key-file".to_owned());
        }
        if self.is_in_memory() && matches!(self.durability, Durability::Always) {
            return Err("--durability always: the memory backend writes nothing to disk".to_owned());
        }
        if self.read_password_file.is_some() && self.password_file.is_none() {
            return Err(
                "--read-password-file requires --password-file, without which every client has full access"
                    .to_owned(),
            );
        }
        Ok(())
    }

    /// Rejects ports that other machines could reach without authentication, or with passwords in clear text.
    fn check_listeners(&self) -> Result<(), String> {
        let password = (self.password_file.is_some(), "--password-file");
        // TLS protects only the TCP streams, so UDP gossip needs the cluster key in any case.
        let key = (self.cluster_key_file.is_some(), "--cluster-key-file");
        for (flag, Listen(address), (protected, remedy)) in [
            ("--resp-addr", self.resp_addr, password),
            ("--http-addr", self.http_addr, password),
            ("--rpc-addr", self.rpc_addr, key),
        ] {
            Exposed::check(address, protected).map_err(|problem| {
                format!("{flag}: {problem}; set {remedy}, or listen on 127.0.0.1")
            })?;
        }
        let is_private = self.client_cert.is_some() || self.trusted_network;
        for (flag, Listen(address)) in
            [("--resp-addr", self.resp_addr), ("--http-addr", self.http_addr)]
        {
            Exposed::check(address, is_private).or(Err(format!(
                "{flag}: passwords would reach {address} in clear text; set --client-cert and --client-key, or \
                 --trusted-network if nobody else can read this network's traffic"
            )))?;
        }
        Ok(())
    }

    /// Returns the mapping from keys to buckets, or `None` if neither of its options is set.
    fn hashing(&self) -> Result<Option<Hashing>, String> {
        if self.buckets.is_none() && self.hash_length.is_none() {
            return Ok(None);
        }
        let default = Hashing::default();
        let hashing = Hashing::new(
            self.hash_length.unwrap_or(default.hash_length()),
            self.buckets.unwrap_or(default.buckets()),
        );
        hashing.map(Some).map_err(|problem| format!("--buckets, --hash-length: {problem}"))
    }

    /// Builds the node's cluster configuration.
    ///
    /// # Errors
    /// Fails if the cluster key is unreadable or invalid, or if the advertised address does not resolve.
    pub(super) fn cluster(&self) -> Result<ClusterConfig> {
        let mut cluster = ClusterConfig::new(&self.data_dir, self.rpc_addr.0);
        cluster.storage = self.store().options().counts(true);
        let node = &mut cluster.node;
        node.name = self.node_name.clone();
        node.version = crate::binary::Binary::current().version.to_owned();
        node.cluster_name = self.cluster_name.clone();
        node.advertise = self.advertise_addr.as_deref().map(resolve_advertised).transpose()?;
        node.join = self.join.clone();
        node.bootstrap = self.bootstrap;
        // A node with these secrets is meant to have peers, so an empty directory may be a lost disk.
        node.requires_bootstrap = self.cluster_key_file.is_some() || self.tls_cert.is_some();
        node.keep_new_cluster = self.keep_new_cluster;
        node.replace_by_name = self.replace_by_name;
        node.quorum = self.quorum;
        node.allow_weak_quorum = self.allow_weak_quorum;
        node.hashing = self.hashing().map_err(Failure::Refused)?;
        node.virtual_nodes = self.virtual_nodes;
        node.zone = self.zone.clone();
        node.weight = self.weight;
        node.gather_timeout = self.gather_timeout.0;
        node.read_lease = self.read_lease.0;
        if let Some(mib) = self.transfer_rate {
            node.transfer_rate = u64::from(mib) << 20;
        }
        if let Some(Interval(interval)) = self.scrub_interval {
            node.scrub_interval = interval;
        }
        if let Some(mib) = self.log_retention {
            node.log_retention = u64::from(mib) << 20;
        }
        if let Some(path) = &self.cluster_key_file {
            let keys = ClusterKeys::read(path, self.alt_cluster_key_file.as_deref())?;
            node.protect_with(keys.key(), keys.alternate()).map_err(|error| keys.invalid(error))?;
        }
        Ok(cluster)
    }

    /// Returns the builder of the node's server, which still lacks its passwords and keys.
    pub(super) fn server(&self) -> Builder<()> {
        let threshold_us = self.slowlog_log_slower_than.try_into().ok();
        let redis = RedisOptions {
            strings: self.redis_strings,
            scripts: self.scripts,
            script_time_limit: self.script_time_limit.0,
            cluster: self.redis_cluster,
            sentinel: self.redis_sentinel,
            sentinel_services: self.redis_sentinel_service.clone(),
            advertised_address: self.advertise_resp_addr.clone(),
            id_window: self.id_window.0,
            slow_log_threshold: threshold_us.map(Duration::from_micros),
            slow_log_max_len: self.slowlog_max_len,
        };
        let http = HttpOptions {
            max_connections: self.http_max_connections,
            max_streams: self.http_max_streams,
            archive_dir: self.archive_dir.clone().unwrap_or_default(),
            id_window: self.id_window.0,
        };
        let mut server = Builder::<()>::default().redis(self.resp_addr.0).http(self.http_addr.0);
        if let Some(address) = &self.redis_sentinel_addr {
            server = server.redis_sentinel(address.0);
        }
        if !self.is_in_memory() {
            server = server.users_dir(&self.data_dir);
        }
        if let Some(schedule) = &self.backup {
            server = server.backups(schedule.clone());
        }
        if let Some(options) = &self.standby {
            server = server.standby(options.clone());
        }
        server.redis_options(redis).http_options(http)
    }

    /// Reads the client passwords, if any are configured.
    pub(super) fn passwords(&self) -> Result<Passwords> {
        let read = |path: &Option<PathBuf>, flag| {
            let path = path.as_deref();
            path.map(|path| secret::password_of(path, flag)).transpose()
        };
        let secret = |password: String| Secret::from(&*password);
        Ok(Passwords {
            full: read(&self.password_file, "--password-file")?.map(secret),
            read_only: read(&self.read_password_file, "--read-password-file")?.map(secret),
        })
    }

    /// Reads the keys of read tokens, if any are configured.
    pub(super) fn token_keys(&self) -> Result<TokenKeys> {
        let read = |path| TokenKeys::read(path, "--token-key-file");
        self.token_key_file.as_deref().map_or(Ok(TokenKeys::default()), read)
    }

    /// Returns whether the node keeps its data only in memory.
    pub(super) fn is_in_memory(&self) -> bool {
        self.store().backend == Some(kvs::Backend::Memory)
    }

    /// Returns the store settings in the form that other commands use.
    pub(super) fn store(&self) -> StoreArgs {
        StoreArgs {
            data_dir: Some(self.data_dir.clone()),
            backend: self.backend.and_then(|name| name.parse().ok()),
            durability: Some(self.durability),
        }
    }

    /// Returns the settings as JSON for the log. Secrets appear only as file paths.
    pub(super) fn as_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// The maximum length of a node name or a zone.
const NAME_BYTES_MAX: usize = 255;

fn summarize<S: Serializer>(schedule: &Option<BackupSchedule>, to: S) -> Result<S::Ok, S::Error> {
    schedule.as_ref().map(BackupSchedule::summary).serialize(to)
}

fn summarize_standby<S: Serializer>(of: &Option<StandbyOptions>, to: S) -> Result<S::Ok, S::Error> {
    of.as_ref().map(StandbyOptions::summary).serialize(to)
}

/// Returns the sibling of `dir` whose name has `suffix` appended.
fn beside(dir: &Path, suffix: &str) -> PathBuf {
    // A path such as `.` has no name until it is resolved.
    let resolved = dir.file_name().is_none().then(|| dir.canonicalize().ok()).flatten();
    let dir = resolved.as_deref().unwrap_or(dir);
    let mut name = dir.file_name().unwrap_or_default().to_owned();
    name.push(suffix);
    dir.with_file_name(name)
}

fn check_range(flag: &str, found: u32, min: u32, max: u32) -> Result<(), String> {
    if (min..=max).contains(&found) {
        Ok(())
    } else {
        Err(format!("{flag}: {found} is not between {min} and {max}"))
    }
}

fn host_and_port(flag: &str, text: &str) -> Result<(), String> {
    let parts = text.rsplit_once(':');
    match parts.map(|(host, port)| (host, port.parse::<u16>())) {
        Some((host, Ok(_))) if !host.is_empty() && !host.contains([' ', ',', ';', '/']) => Ok(()),
        _ => Err(format!("{flag}: {text:?} is not of the form host:port")),
    }
}

fn sentinel_service(text: &str) -> Result<(String, Database), &'static str> {
    let parts = text.rsplit_once('=');
    let service = parts.and_then(|(name, number)| Some((name.to_owned(), number.parse().ok()?)));
    service.ok_or("expected a name and a database from 0 to 15, such as jobs=1")
}

fn resolve_advertised(name: &str) -> Result<SocketAddr> {
    let refused = |problem: String| Failure::Refused(format!("--advertise-addr: {problem}"));
    let mut found = name.to_socket_addrs().map_err(|error| refused(format!("{name}: {error}")))?;
    found.next().ok_or_else(|| refused(format!("{name} does not resolve to an address")))
}

/// Returns the host name, or `node` if it is unknown.
fn host_name() -> String {
    let kernel = std::fs::read_to_string("/proc/sys/kernel/hostname").ok();
    let name = kernel.or_else(|| std::env::var("HOSTNAME").ok()).unwrap_or_default();
    let name = name.trim();
    if name.is_empty() { "node".to_owned() } else { name.to_owned() }
}
