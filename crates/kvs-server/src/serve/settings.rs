//! The validated settings of a node, with defaults applied.

use std::fmt::Display;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::path::PathBuf;
use std::time::Duration;

use kvs::ClusterConfig;
use kvs::cluster::{CLUSTER_NAME_MAX, Exposed, Hashing, Quorum};
use kvs::env::open_files_max;
use kvs_frontend::access::auth::Passwords;
use kvs_frontend::access::token::TokenKeys;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::parse::id_window::IdWindow;
use kvs_frontend::parse::period::Period;
use kvs_frontend::parse::secret::{self, Secret};
use kvs_frontend::port::RedisStrings;
use kvs_frontend::status::diagnostics::slow_log;
use kvs_http::STREAMS_DEFAULT;
use serde::Serialize;

use super::backups::Schedule;
use super::cluster_keys::{self, ClusterKeys};
use super::logging::LogFormat;
use super::memory::Memory;
use super::options::ServeOptions;
use super::values::{Lease, Listen};
use crate::flags::store::{DATA_DIR, Durability, StoreArgs};

/// The settings of a node. See [`ServeOptions`] for their meaning.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Settings {
    pub(super) data_dir: PathBuf,
    pub(super) backend: Option<String>,
    pub(super) durability: Durability,
    pub(super) memory: Option<Memory>,
    pub(super) node_name: String,
    pub(super) rpc_addr: SocketAddr,
    pub(super) resp_addr: SocketAddr,
    pub(super) http_addr: SocketAddr,
    pub(super) http_max_connections: u32,
    pub(super) http_max_streams: u32,
    pub(super) advertise_addr: Option<String>,
    pub(super) join: Vec<String>,
    pub(super) bootstrap: bool,
    pub(super) replace_by_name: bool,
    pub(super) quorum: Option<Quorum>,
    pub(super) allow_weak_quorum: bool,
    pub(super) buckets: Option<u32>,
    pub(super) virtual_nodes: Option<u32>,
    pub(super) hash_length: Option<u8>,
    pub(super) gather_timeout: Period,
    pub(super) read_lease: Lease,
    pub(super) transfer_rate: Option<u32>,
    pub(super) log_retention: Option<u32>,
    pub(super) zone: String,
    pub(super) weight: u32,
    pub(super) cluster_name: String,
    pub(super) cluster_key_file: Option<PathBuf>,
    pub(super) alt_cluster_key_file: Option<PathBuf>,
    pub(super) password_file: Option<PathBuf>,
    pub(super) read_password_file: Option<PathBuf>,
    pub(super) token_key_file: Option<PathBuf>,
    pub(super) client_cert: Option<PathBuf>,
    pub(super) client_key: Option<PathBuf>,
    pub(super) archive_dir: PathBuf,
    pub(super) backup: Option<Schedule>,
    pub(super) tls_cert: Option<PathBuf>,
    pub(super) tls_key: Option<PathBuf>,
    pub(super) tls_ca: Option<PathBuf>,
    pub(super) log_level: Option<String>,
    pub(super) log_format: LogFormat,
    pub(super) metrics: bool,
    pub(super) redis_strings: RedisStrings,
    pub(super) redis_cluster: bool,
    pub(super) advertise_resp_addr: Option<String>,
    pub(super) scripts: bool,
    pub(super) id_window: IdWindow,
    pub(super) slowlog_log_slower_than: i64,
    pub(super) slowlog_max_len: u64,
}

impl Settings {
    /// Applies defaults to `options` and validates the result.
    ///
    /// # Errors
    /// Rejects invalid or conflicting values, and ports that would be exposed without authentication.
    pub(super) fn new(options: ServeOptions) -> Result<Self> {
        let address = |given: Option<Listen>, port| {
            given.map_or(SocketAddr::from(([127, 0, 0, 1], port)), |Listen(address)| address)
        };
        let members = options.join.unwrap_or_default();
        let data_dir = options.data_dir.unwrap_or_else(|| DATA_DIR.into());
        let settings = Self {
            archive_dir: options.archive_dir.unwrap_or_else(|| data_dir.join("archives")),
            backup: options.backup.schedule().map_err(Failure::Refused)?,
            data_dir,
            backend: options.backend,
            durability: options.durability.unwrap_or_default(),
            memory: options.memory,
            node_name: options.node_name.unwrap_or_else(host_name),
            rpc_addr: address(options.rpc_addr, 4343),
            resp_addr: address(options.resp_addr, 6380),
            http_addr: address(options.http_addr, 8343),
            http_max_connections: options.http_max_connections.unwrap_or(4_096),
            http_max_streams: options.http_max_streams.unwrap_or(STREAMS_DEFAULT),
            advertise_addr: options.advertise_addr,
            join: members.iter().map(|member| member.trim().to_owned()).collect(),
            bootstrap: options.bootstrap.unwrap_or(false),
            replace_by_name: options.replace_by_name.unwrap_or(false),
            quorum: options.quorum,
            allow_weak_quorum: options.allow_weak_quorum.unwrap_or(false),
            buckets: options.buckets,
            virtual_nodes: options.virtual_nodes,
            hash_length: options.hash_length,
            gather_timeout: options.gather_timeout.unwrap_or(Period(Duration::from_secs(3))),
            read_lease: options.read_lease.unwrap_or_default(),
            transfer_rate: options.transfer_rate,
            log_retention: options.log_retention,
            zone: options.zone.unwrap_or_default(),
            weight: options.weight.unwrap_or(100),
            cluster_name: options.cluster_name.unwrap_or_else(|| "kvs".to_owned()),
            alt_cluster_key_file: options
                .alt_cluster_key_file
                .or_else(|| options.cluster_key_file.as_deref().map(cluster_keys::alternate_path)),
            cluster_key_file: options.cluster_key_file,
            password_file: options.password_file,
            read_password_file: options.read_password_file,
            token_key_file: options.token_key_file,
            client_cert: options.client_cert,
            client_key: options.client_key,
            tls_cert: options.tls_cert,
            tls_key: options.tls_key,
            tls_ca: options.tls_ca,
            log_level: options.log_level,
            log_format: options.log_format.unwrap_or_default(),
            metrics: options.metrics.unwrap_or(true),
            redis_strings: options.redis_strings.unwrap_or_default(),
            redis_cluster: options.redis_cluster.unwrap_or(false),
            advertise_resp_addr: options.advertise_resp_addr,
            scripts: options.scripts.unwrap_or(true),
            id_window: options.id_window.unwrap_or_default(),
            slowlog_log_slower_than: options
                .slowlog_log_slower_than
                .unwrap_or(slow_log::THRESHOLD_US_DEFAULT),
            slowlog_max_len: options.slowlog_max_len.unwrap_or(slow_log::LENGTH_DEFAULT),
        };
        settings
            .check_values()
            .and_then(|()| settings.check_listeners())
            .map_err(Failure::Refused)?;
        Ok(settings)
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

    /// Rejects ports that other machines could reach without authentication.
    fn check_listeners(&self) -> Result<(), String> {
        let password = (self.password_file.is_some(), "--password-file");
        // TLS protects only the TCP streams, so UDP gossip needs the cluster key in any case.
        let key = (self.cluster_key_file.is_some(), "--cluster-key-file");
        for (flag, address, (protected, remedy)) in [
            ("--resp-addr", self.resp_addr, password),
            ("--http-addr", self.http_addr, password),
            ("--rpc-addr", self.rpc_addr, key),
        ] {
            Exposed::check(address, protected).map_err(|problem| {
                format!("{flag}: {problem}; set {remedy}, or listen on 127.0.0.1")
            })?;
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
        let refused =
            |flag: &str, problem: &dyn Display| Failure::Refused(format!("{flag}: {problem}"));
        let mut cluster = ClusterConfig::new(&self.data_dir, self.rpc_addr);
        cluster.storage = self.store().options().counts(true);
        let node = &mut cluster.node;
        node.name = self.node_name.clone();
        node.cluster_name = self.cluster_name.clone();
        node.advertise = match &self.advertise_addr {
            None => None,
            Some(name) => {
                let mut found = name.to_socket_addrs().map_err(|problem| {
                    refused("--advertise-addr", &format!("{name}: {problem}"))
                })?;
                let unresolved = || {
                    refused("--advertise-addr", &format!("{name} does not resolve to an address"))
                };
                Some(found.next().ok_or_else(unresolved)?)
            }
        };
        node.join = self.join.clone();
        node.bootstrap = self.bootstrap;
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
        if let Some(mib) = self.log_retention {
            node.log_retention = u64::from(mib) << 20;
        }
        if let Some(path) = &self.cluster_key_file {
            let keys = ClusterKeys::read(path, self.alt_cluster_key_file.as_deref())?;
            node.protect_with(keys.key(), keys.alternate()).map_err(|error| keys.invalid(error))?;
        }
        Ok(cluster)
    }

    /// Returns the HTTP connection limit, capped at an eighth of the open-file limit.
    pub(super) fn http_connections_max(&self) -> usize {
        share_of_open_files("HTTP connections", self.http_max_connections, 1)
    }

    /// Returns the limit of event streams, capped at the open files that the engine and HTTP connections leave.
    pub(super) fn http_streams_max(&self) -> usize {
        share_of_open_files("event streams", self.http_max_streams, 5)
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
            backend: self.backend.as_deref().and_then(|name| name.parse().ok()),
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

/// Caps `wanted` at this many `eighths` of the open-file limit, and logs if that lowers it.
fn share_of_open_files(what: &str, wanted: u32, eighths: usize) -> usize {
    let (wanted, allowed) = (wanted as usize, (open_files_max() / 8).max(1) * eighths);
    if wanted > allowed {
        tracing::info!(
            "{what} are limited to {allowed}, not {wanted}: raise the open files limit to {} (ulimit -n, LimitNOFILE)",
            wanted.div_ceil(eighths) * 8
        );
    }
    wanted.min(allowed)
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

/// Returns the host name, or `node` if it is unknown.
fn host_name() -> String {
    let kernel = std::fs::read_to_string("/proc/sys/kernel/hostname").ok();
    let name = kernel.or_else(|| std::env::var("HOSTNAME").ok()).unwrap_or_default();
    let name = name.trim();
    if name.is_empty() { "node".to_owned() } else { name.to_owned() }
}
