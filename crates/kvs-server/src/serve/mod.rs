//! `kvs serve`: starts a node and runs it until a signal stops it.
//!
//! Settings are taken from flags, then from the environment (`KVS_…`), then from a TOML file, then from the defaults.
//! On SIGTERM or SIGINT the node stops accepting connections, finishes the requests in progress and exits with code 0.
//! SIGHUP reloads its certificates, passwords, keys and log level.
//!
//! The library's [`Builder`](crate::Builder) starts the server. This module adds what concerns the whole process:
//!
//! - [`settings`]: the flags. [`values`]: their value types. [`options`]: merges them with the config file.
//! - [`reload`]: SIGHUP. [`certificates`], [`cluster_keys`]: their files. [`certificate_expiry`]: expiry warnings.
//! - [`memory`]: the memory budget. [`backups`]: the flags of backups and of a standby. [`logging`], [`log_queue`]: the log.

mod backups;
mod certificate_expiry;
mod certificates;
mod cluster_keys;
mod log_queue;
pub(crate) mod logging;
mod memory;
mod options;
mod reload;
mod settings;
#[cfg(test)]
mod tests;
mod values;

use std::fs::File;
use std::future::pending;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::time::Duration;

use kvs::cluster::{NodeError, Security};
use kvs::env::Background;
use kvs::{ClusterConfig, DbaError, Kvs};
use kvs_frontend::ServeError;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::status::Startup;
use kvs_terminal::Output;
use kvs_terminal::store::StoreArgs;
use kvs_transfer::location::local::detached;
use serde::Serialize;
use tokio::signal::unix::SignalKind;

use crate::signals::{self, Signals};
use certificates::CertificateFiles;
use logging::Logger;
use reload::Reloader;

pub(crate) use logging::FILTER_QUIET;
pub(crate) use options::ServeOptions;
pub(crate) use values::Listen;

const TARGET: &str = "kvs::serve";

/// The interval between attempts to start while the disk is full.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The addresses at which a node listens.
#[derive(Serialize)]
pub(crate) struct Addresses {
    pub(crate) http: SocketAddr,
    pub(crate) resp: SocketAddr,
    rpc: SocketAddr,
}

/// Runs a cluster node until SIGTERM or SIGINT.
pub(crate) async fn run(options: ServeOptions, store: StoreArgs, out: &mut Output) -> Result {
    run_with(options, store, logging::FILTER_DEFAULT, async |_, addresses| {
        let is_json = out.is_json();
        // On its own thread, so that a stalled stdout can't keep the node from handling signals.
        detached(move || announce(&addresses, is_json)).await.map_err(Failure::Output)?;
        pending().await
    })
    .await
}

/// Prints the node's addresses, after the log of its startup.
fn announce(addresses: &Addresses, is_json: bool) -> io::Result<()> {
    let Addresses { http, resp, rpc } = addresses;
    let line = match is_json {
        true => serde_json::to_string(addresses)?,
        false => format!("serving the Redis protocol on {resp}, HTTP on {http}, nodes on {rpc}"),
    };
    logging::flush();
    // The main thread holds the lock of `io::stdout()`.
    File::from(io::stdout().as_fd().try_clone_to_owned()?).write_all((line + "\n").as_bytes())
}

/// Starts a node and then runs `task`. Stops the node on SIGTERM or SIGINT, or when the task returns.
pub(crate) async fn run_with(
    options: ServeOptions,
    store: StoreArgs,
    log_filter: &str,
    task: impl AsyncFnOnce(&Kvs, Addresses) -> Result,
) -> Result {
    restrict_umask();
    let hangup = signals::listen(SignalKind::hangup())?;
    let settings = options.settings(store)?;
    let level = settings.log_level.as_deref();
    let logger = Logger::start(settings.log_format, level, log_filter, settings.audit_writes)?;
    // Everything below takes its sizes from the budget.
    let budget = memory::install(settings.memory);
    let mut cluster = settings.cluster()?;
    let mut certificates = CertificateFiles::default();
    if let Some(tls) = certificates.load_node(&settings)? {
        cluster.node.security = Security::Tls(tls);
    }
    let (passwords, tls) = (settings.passwords()?, certificates.load_client(&settings)?);
    let token_keys = settings.token_keys()?;
    let security = kvs_frontend::Security {
        passwords: passwords.clone(),
        tls,
        token_keys: token_keys.clone(),
        is_network_trusted: settings.trusted_network,
    };
    let mut signals = Signals::new()?;
    if settings.metrics {
        kvs_http::install_metrics().map_err(|error| Failure::Refused(error.to_string()))?;
    }

    // The HTTP port opens first, so that operators can check on a node that has not joined yet.
    let starting = settings.server().security(security).open().await;
    let starting = starting.map_err(explain("--http-addr"))?;
    // This also keeps the Redis port's state, so that it executes forwarded transactions until the node has shut down.
    let shared = starting.shared.clone();
    let reloader = Reloader {
        settings: settings.clone(),
        options,
        node: shared.node.clone(),
        users: shared.users.clone(),
        passwords,
        token_keys,
        logger,
    };
    let _reloading = Background::run(reloader.run(certificates, hangup));
    let http_addr = starting.http_address().unwrap_or(settings.http_addr.0);
    tracing::info!(target: TARGET, http = %http_addr, "starting");
    budget.log();
    if settings.is_in_memory() {
        tracing::warn!(target: TARGET,
            "the memory backend loses this node's data when it stops; it restarts as a new node, and needs --join to get \
             the data back from other replicas"
        );
    }
    let kvs = tokio::select! {
        biased;
        kvs = start(cluster, &shared.node) => kvs?,
        // A node that is still waiting to join has no requests to finish.
        signal = signals.next() => {
            tracing::info!(target: TARGET, signal, "stopped before joining the cluster");
            return Ok(());
        }
    };
    let server = tokio::select! {
        biased;
        server = starting.serve(kvs.clone(), settings.node_name.clone()) => server.map_err(explain("--resp-addr"))?,
        // A new standby waits for a quorum.
        signal = signals.next() => {
            tracing::info!(target: TARGET, signal, "stopped before serving");
            kvs.shutdown().await;
            return Ok(());
        }
    };

    if let Some(keys) = kvs.node().and_then(|node| node.cluster_keys()) {
        cluster_keys::log("loaded the cluster keys", &keys);
    }
    // The bound addresses have the actual ports if port 0 was requested.
    let resp_addr = server.redis_address().unwrap_or(settings.resp_addr.0);
    let rpc_addr = kvs.node().map_or(settings.rpc_addr.0, |node| node.address());
    tracing::info!(target: TARGET,
        settings = %settings.as_json(),
        rpc = %rpc_addr,
        resp = %resp_addr,
        http = %http_addr,
        "serving",
    );
    let failed = async {
        match kvs.node() {
            Some(node) => node.failed().await,
            None => std::future::pending().await,
        }
    };
    let outcome = tokio::select! {
        biased;
        outcome = task(&kvs, Addresses { http: http_addr, resp: resp_addr, rpc: rpc_addr }) => outcome,
        error = failed => Err(kvs::Error::Node(error).into()),
        signal = signals.next() => {
            tracing::info!(target: TARGET, signal, "stopping");
            Ok(())
        }
    };
    server.stop().await;
    kvs.shutdown().await;
    tracing::info!(target: TARGET, "stopped");
    outcome
}

/// Returns a converter for the errors of a step that binds the address in `flag`.
fn explain(flag: &'static str) -> impl FnOnce(ServeError) -> Failure {
    move |error| match error {
        ServeError::Bind { address, source } => {
            Failure::input(format!("{flag}: cannot listen on {address}"), source)
        }
        ServeError::InvalidOption { option: "continuous", problem } => {
            Failure::Refused(format!("--backup-continuous {problem}"))
        }
        ServeError::BackupDestination(failure) => *failure,
        error => Failure::Refused(error.to_string()),
    }
}

/// Keeps other local accounts from reading the files whose modes kvs doesn't choose: those of the storage engine, and of a
/// backup's `pipe:` command.
fn restrict_umask() {
    use rustix::fs::Mode;
    use rustix::process::umask;

    umask(umask(Mode::RWXG | Mode::RWXO) | Mode::RWXO);
}

/// Starts the node, retrying for as long as the disk is full.
async fn start(cluster: ClusterConfig, startup: &Startup) -> kvs::Result<Kvs> {
    loop {
        let full = match Kvs::cluster(cluster.clone()).await {
            Err(kvs::Error::Dba(full @ DbaError::DiskFull { .. })) => full,
            Err(kvs::Error::Node(NodeError::Store(full @ DbaError::DiskFull { .. }))) => full,
            started => return started,
        };
        let obstacle = format!("the node cannot start: {full}");
        if startup.set_obstacle(obstacle.clone()) {
            tracing::error!(target: TARGET, "not ready: {obstacle}");
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
