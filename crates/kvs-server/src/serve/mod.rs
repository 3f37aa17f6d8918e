//! `kvs serve`: starts a node and runs it until a signal stops it.
//!
//! Settings are taken from flags, then from the environment (`KVS_…`), then from a TOML file, then from the defaults.
//! On SIGTERM or SIGINT the node stops accepting connections, finishes the requests in progress and exits with code 0.
//! SIGHUP reloads its certificates, passwords, keys and log level.
//!
//! - [`options`]: the flags and the config file. [`values`]: their value types. [`settings`]: the validated result.
//! - [`reload`]: SIGHUP. [`certificates`], [`cluster_keys`]: their files. [`certificate_expiry`]: expiry warnings.
//! - [`memory`]: the memory budget. [`backups`]: scheduled backups.
//! - [`logging`]: the log. [`status`]: the readiness and ring status that the front ends report.

mod backups;
mod certificate_expiry;
mod certificates;
mod cluster_keys;
mod logging;
mod memory;
mod options;
mod reload;
mod settings;
mod status;
#[cfg(test)]
mod tests;
mod values;

use std::future::pending;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kvs::cluster::{NodeError, Security};
use kvs::env::{Background, Env};
use kvs::{ClusterConfig, DbaError, Kvs};
use kvs_frontend::access::users::Users;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::port::command_line::CommandLineSlot;
use kvs_frontend::status::diagnostics::Diagnostics;
use kvs_frontend::status::diagnostics::slow_log::SlowLog;
use kvs_http as http;
use kvs_http::telemetry::Telemetry;
use kvs_redis as resp;
use serde::Serialize;
use tokio::signal::unix::SignalKind;

use crate::flags::store::StoreArgs;
use crate::output::Output;
use crate::signals::{self, Signals};
use backups::{Schedule, Scheduler};
use certificates::CertificateFiles;
use logging::Logger;
use reload::Reloader;
use status::{Member, Startup};

pub(crate) use logging::FILTER_QUIET;
pub(crate) use options::ServeOptions;
use settings::Settings;
pub(crate) use values::Listen;

/// The interval between attempts to start while the disk is full.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The addresses at which a node listens.
#[derive(Serialize)]
pub(crate) struct Addresses {
    pub(crate) http: SocketAddr,
    resp: SocketAddr,
    rpc: SocketAddr,
}

/// Runs a cluster node until SIGTERM or SIGINT.
pub(crate) async fn run(options: ServeOptions, store: StoreArgs, out: &mut Output) -> Result {
    run_with(options, store, logging::FILTER_DEFAULT, async |_, addresses| {
        let Addresses { http, resp, rpc } = addresses;
        let line = format!("serving the Redis protocol on {resp}, HTTP on {http}, nodes on {rpc}");
        out.line(line, &addresses)?;
        out.flush()?;
        pending().await
    })
    .await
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
    let options = options.with_store(store);
    let settings = Settings::new(options.clone().with_config_file()?)?;
    let logger = Logger::start(settings.log_format, settings.log_level.as_deref(), log_filter)?;
    // Everything below takes its sizes from the budget.
    let budget = memory::install(settings.memory);
    let mut cluster = settings.cluster()?;
    let mut certificates = CertificateFiles::default();
    if let Some(tls) = certificates.load_node(&settings)? {
        cluster.node.security = Security::Tls(tls);
    }
    let (passwords, tls) = (settings.passwords()?, certificates.load_client(&settings)?);
    settings.backup.as_ref().map_or(Ok(()), Schedule::check_destination)?;
    let data_dir = (!settings.is_in_memory()).then_some(settings.data_dir.as_path());
    let users = Users::open(passwords.clone(), data_dir).await;
    let mut signals = Signals::new()?;
    let bind_error = |flag: &str, address| {
        let what = format!("{flag}: cannot listen on {address}");
        move |source| Failure::input(what, source)
    };

    // The HTTP port opens first, so that operators can check on a node that has not joined yet.
    let startup = Arc::new(Startup::default());
    let http_addr = settings.http_addr;
    let telemetry = Telemetry::start(settings.metrics)?;
    let token_keys = settings.token_keys()?;
    let reloader = Reloader {
        settings: settings.clone(),
        options,
        node: startup.clone(),
        users: users.clone(),
        passwords: passwords.clone(),
        token_keys: token_keys.clone(),
        logger,
    };
    let _reloading = Background::run(reloader.run(certificates, hangup));
    let command_line = CommandLineSlot::default();
    let slow_log = SlowLog::new(settings.slowlog_log_slower_than, settings.slowlog_max_len);
    let diagnostics = Arc::new(Diagnostics::new(slow_log));
    let app = http::App::new(startup.clone(), telemetry, settings.archive_dir.clone())
        .with_diagnostics(diagnostics.clone())
        .with_command_line(command_line.clone())
        .with_streams_max(settings.http_streams_max())
        .with_token_keys(token_keys);
    let http = http::listen(
        http_addr,
        app.with_id_window(settings.id_window),
        users.clone(),
        tls.clone(),
        settings.http_connections_max(),
    );
    let http = http.map_err(bind_error("--http-addr", http_addr))?;
    tracing::info!(http = %http.address(), "starting");
    budget.log();
    if settings.is_in_memory() {
        tracing::warn!(
            "the memory backend loses this node's data when it stops; it restarts as a new node, and needs --join to get \
             the data back from other replicas"
        );
    }
    let kvs = tokio::select! {
        biased;
        kvs = start(cluster, &startup) => kvs?,
        // A node that is still waiting to join has no requests to finish.
        signal = signals.next() => {
            tracing::info!(signal, "stopped before joining the cluster");
            return Ok(());
        }
    };
    let following_users = users.follow(&kvs).await;
    let (scheduler, backups) = Scheduler::start(&kvs, &settings);
    let member = Member(kvs.clone(), backups);
    let records = Arc::new(kvs.records());
    let server = resp::Server::new(
        records,
        kvs.clone(),
        settings.redis_strings,
        Arc::new(member.clone()),
        users.clone(),
        Env::system(),
    );

    let resp_addr = settings.resp_addr;
    let server = server.with_scripts(settings.scripts).with_diagnostics(diagnostics);
    let server = server.secured(tls).with_id_window(settings.id_window);
    let advertised = settings.advertise_resp_addr.as_deref().and_then(resp::Endpoint::parse);
    let server =
        server.with_topology(settings.redis_cluster.then(|| resp::Topology::new(advertised)));
    let server = Arc::new(server);
    let resp = resp::listen(resp_addr, server.clone()).await;
    let resp = resp.map_err(bind_error("--resp-addr", resp_addr))?;
    command_line.get_or_init(|| Box::new(server));
    startup.set_member(member);

    if let Some(keys) = kvs.node().and_then(|node| node.cluster_keys()) {
        cluster_keys::log("loaded the cluster keys", &keys);
    }
    let (resp_addr, http_addr) = (resp.address(), http.address());
    // `kvs.node()` is always set here. Its address has the actual port if port 0 was requested.
    let rpc_addr = kvs.node().map_or(settings.rpc_addr, |node| node.address());
    tracing::info!(
        settings = %settings.as_json(),
        rpc = %rpc_addr,
        resp = %resp_addr,
        http = %http_addr,
        "serving",
    );
    let outcome = tokio::select! {
        biased;
        outcome = task(&kvs, Addresses { http: http_addr, resp: resp_addr, rpc: rpc_addr }) => outcome,
        signal = signals.next() => {
            tracing::info!(signal, "stopping");
            Ok(())
        }
    };
    tokio::join!(resp.stop(), http.stop(), scheduler.stop());
    drop(following_users);
    kvs.shutdown().await;
    tracing::info!("stopped");
    outcome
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
            tracing::error!("not ready: {obstacle}");
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
