//! Opens a Redis port with its options.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kvs::env::Env;
use kvs::{Database, IdempotencyKey, Kvs};
use kvs_frontend::port::{RedisStrings, Shared, id_window};
use kvs_frontend::status::Member;
use kvs_frontend::status::diagnostics::slow_log;
use kvs_frontend::{Security, ServeError};
use kvs_macros::boxed;

use crate::call::Server;
use crate::command_line::Console;
use crate::connection::listener::{Listening, listen};
use crate::state::sentinel::Sentinel;
use crate::state::{Endpoint, Topology};

/// The options of a Redis port.
///
/// ```
/// let options = kvs_redis::Options { scripts: false, ..Default::default() };
/// assert_eq!(options.slow_log_max_len, 128);
/// assert!(kvs_redis::Options::check_services(&options.sentinel_services).is_ok());
/// ```
#[derive(Clone, Debug)]
pub struct Options {
    /// How strings are stored. The default is as entities.
    pub strings: RedisStrings,
    /// Whether clients may run Lua scripts. The default is `true`.
    pub scripts: bool,
    /// The CPU time that a script may use, without that of its commands. The default is 5 seconds.
    pub script_time_limit: Duration,
    /// Whether the ring appears as a Redis Cluster with one shard, so that cluster clients can connect. The default is
    /// `false`. Only a cluster node can enable it.
    pub cluster: bool,
    /// Whether the port also answers as a Redis Sentinel. The services `db0` to `db15` stand for the databases, and
    /// `mymaster` for database 0. The default is `false`. Only a cluster node can enable it.
    pub sentinel: bool,
    /// Up to 64 more service names, each with its database. A name has 1 to 128 printable ASCII characters and no space.
    ///
    /// ```
    /// let sentinel_services = vec![("jobs".to_owned(), "1".parse()?)];
    /// let options = kvs_redis::Options { sentinel: true, sentinel_services, ..Default::default() };
    /// # Ok::<(), kvs::DbaError>(())
    /// ```
    pub sentinel_services: Vec<(String, Database)>,
    /// The `host:port` at which cluster and Sentinel clients reach this node. The default is the listen address.
    pub advertised_address: Option<String>,
    /// How long an idempotency key is remembered at least, up to 30 days. The default is one hour.
    pub id_window: Duration,
    /// The duration from which a command enters the slow log, or `None` to disable the log. The default is 10 ms.
    pub slow_log_threshold: Option<Duration>,
    /// The number of commands that the slow log keeps. The default is 128.
    pub slow_log_max_len: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            strings: RedisStrings::default(),
            scripts: true,
            script_time_limit: crate::script::TIME_MAX,
            cluster: false,
            sentinel: false,
            sentinel_services: Vec::new(),
            advertised_address: None,
            id_window: IdempotencyKey::WINDOW_DEFAULT,
            slow_log_threshold: slow_log::SlowLog::default().threshold(),
            slow_log_max_len: slow_log::LENGTH_DEFAULT,
        }
    }
}

impl Options {
    /// Returns what is wrong with a value of [`sentinel_services`](Self::sentinel_services), if anything is.
    /// See [`Options`] for an example.
    pub fn check_services(services: &[(String, Database)]) -> Result<(), &'static str> {
        // Events separate their fields with spaces.
        let is_valid = |name: &str| {
            (1..=128).contains(&name.len()) && name.bytes().all(|it| it.is_ascii_graphic())
        };
        let names = BTreeSet::from_iter(services.iter().map(|(name, _)| name.as_str()));
        if services.len() > 64 {
            Err("must have at most 64 names")
        } else if names.len() < services.len() {
            Err("must not repeat a name")
        } else if !names.into_iter().all(is_valid) {
            Err("must have names of 1 to 128 printable ASCII characters, without spaces")
        } else {
            Ok(())
        }
    }
}

/// Serves `kvs`, an embedded store or a cluster node, at `address`. Port 0 selects a free port.
///
/// See the [crate](crate) for an example.
///
/// # Errors
/// Fails if an option is invalid, if the address can't be bound, or if it is not a loopback address and `security` has no
/// password.
pub async fn serve(
    kvs: Kvs,
    address: SocketAddr,
    security: Security,
    options: Options,
) -> Result<Listening, ServeError> {
    let shared = Shared::new(security, &[address], None).await?;
    let users = shared.follow_users(&kvs).await?;
    let mut listening =
        serve_shared(Member::without_schedule(kvs), address, &shared, options).await?;
    listening.tasks.push(users);
    Ok(listening)
}

/// Like [`serve`], but shares its state with an HTTP port, and runs that port's commands.
#[doc(hidden)]
#[boxed]
pub async fn serve_shared(
    member: Member,
    address: SocketAddr,
    shared: &Shared,
    options: Options,
) -> Result<Listening, ServeError> {
    let (kvs, users) = (member.0.clone(), shared.users.clone());
    for (option, is_set) in [("cluster", options.cluster), ("sentinel", options.sentinel)] {
        ServeError::ensure(!is_set || kvs.node().is_some(), option, "needs a cluster node")?;
    }
    Options::check_services(&options.sentinel_services)
        .map_err(|problem| ServeError::InvalidOption { option: "sentinel_services", problem })?;
    let advertised = options.advertised_address.as_deref().map(Endpoint::parse);
    ServeError::ensure(advertised != Some(None), "advertised_address", "must be host:port")?;
    let threshold = options.slow_log_threshold;
    let threshold_us = threshold.map_or(-1, |it| it.as_micros().try_into().unwrap_or(i64::MAX));
    shared.diagnostics.slow_log.set_threshold_us(threshold_us);
    shared.diagnostics.slow_log.set_length_max(options.slow_log_max_len);

    let mut server = Server::new(kvs, options.strings, Arc::new(member), users, Env::system());
    server.scripts.is_enabled = options.scripts;
    server.scripts.time_max = options.script_time_limit;
    server.telemetry.diagnostics = shared.diagnostics.clone();
    server.tls = shared.security.tls.clone();
    server.id_window = id_window(options.id_window)?;
    let advertised = advertised.flatten();
    server.discovery.topology =
        options.cluster.then(|| Arc::new(Topology::new(advertised.clone())));
    server.discovery.sentinel =
        options.sentinel.then(|| Sentinel::new(advertised, &options.sentinel_services));
    let server = Arc::new(server);
    let listening = listen(address, server.clone()).await;
    let listening = listening.map_err(|source| ServeError::Bind { address, source })?;
    shared.command_line.get_or_init(|| Box::new(Console(server)));
    Ok(listening)
}
