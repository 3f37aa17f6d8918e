//! `kvs serve`: a node that runs until it is told to stop.
//!
//! Settings come from flags, else from the environment (`KVS_…`), else from a TOML file, else from
//! defaults. On SIGTERM or SIGINT a node takes in nobody else, answers what was asked, and ends with
//! exit code 0. SIGHUP reloads its [`certificates`], whose [`certificate_expiry`] it monitors.
//!
//! - [`options`]: what can be said, and where. [`settings`]: what is meant, checked. [`values`]:
//!   its parts.
//! - [`logging`]: what a node tells about itself. [`status`]: what the ports tell of the ring.

mod certificate_expiry;
mod certificates;
mod logging;
mod options;
mod settings;
mod status;
#[cfg(test)]
mod tests;
mod values;

use std::sync::Arc;
use std::time::Duration;

use kvs::cluster::{NodeError, Security};
use kvs::env::{Background, Env};
use kvs::{ClusterConfig, DbaError, Kvs};
use serde_json::json;
use tokio::signal::unix::SignalKind;

use crate::common::error::{Failure, Result};
use crate::common::output::Output;
use crate::common::signals::{self, Signals};
use crate::common::store::StoreArgs;
use crate::http;
use crate::resp;
use crate::telemetry::Telemetry;
use certificates::Reloader;
use status::{Awaited, Member};

pub(crate) use options::ServeOptions;
use settings::Settings;

/// How often a node tries to start that has no room on its disk.
const TRY_EVERY: Duration = Duration::from_secs(2);

/// Serves as a member of a cluster until a signal says stop.
pub(crate) async fn run(options: ServeOptions, store: StoreArgs, out: &mut Output) -> Result {
    let hangup = signals::listen(SignalKind::hangup())?;
    let settings = Settings::new(options.with_store(store).complete()?)?;
    let mut cluster = settings.cluster()?;
    logging::start(settings.log_format)?;
    let mut certificates = Reloader::default();
    if let Some(tls) = certificates.load_node(&settings)? {
        cluster.node.security = Security::Tls(tls);
    }
    let (passwords, tls) = (settings.passwords()?, certificates.load_client(&settings)?);
    let mut signals = Signals::new()?;
    let unusable = |flag: &str, address| {
        let what = format!("{flag}: {address} can't be listened at");
        move |source| Failure::input(what, source)
    };

    // Whoever looks after the node wants to know how it is before it is a member.
    let awaited = Arc::new(Awaited::default());
    let http_addr = settings.http_addr;
    let telemetry = Telemetry::start(settings.metrics)?;
    let _reloading = Background::run(certificates.run(hangup));
    let app = http::App::new(awaited.clone(), telemetry, settings.archive_dir.clone());
    let http = http::listen(
        http_addr,
        app,
        passwords.clone(),
        tls.clone(),
        settings.http_connections_max(),
    );
    let http = http.map_err(unusable("--http-addr", http_addr))?;
    tracing::info!(http = %http.address(), "starting");
    let kvs = tokio::select! {
        biased;
        kvs = start(cluster, &awaited) => kvs?,
        // A node that waits to be taken in has nothing to finish.
        signal = signals.next() => {
            tracing::info!(signal, "stopped before it was a member");
            return Ok(());
        }
    };
    let member = Member(kvs.clone());
    let records = Arc::new(kvs.records());
    let server = resp::Server::new(
        records,
        kvs.clone(),
        settings.redis_strings,
        Arc::new(member.clone()),
        passwords,
        Env::system(),
    );

    let resp_addr = settings.resp_addr;
    let resp = resp::listen(resp_addr, Arc::new(server.secured(tls))).await;
    let resp = resp.map_err(unusable("--resp-addr", resp_addr))?;
    awaited.has_come(member);

    let (resp_addr, http_addr) = (resp.address(), http.address());
    // A node of a cluster, which it always is here, listens for others.
    let rpc_addr = kvs.node().map_or(settings.rpc_addr, |node| node.address());
    tracing::info!(
        settings = %settings.as_json(),
        rpc = %rpc_addr,
        resp = %resp_addr,
        http = %http_addr,
        "serving",
    );
    out.line(
        format!(
            "serving the Redis protocol on {resp_addr}, HTTP on {http_addr}, nodes on {rpc_addr}"
        ),
        &json!({ "rpc": rpc_addr, "resp": resp_addr, "http": http_addr }),
    )?;
    out.flush()?;

    let signal = signals.next().await;
    tracing::info!(signal, "stopping");
    tokio::join!(resp.stop(), http.stop());
    kvs.shutdown().await;
    tracing::info!("stopped");
    Ok(())
}

/// Starts the node, once there is room for that on its disk.
async fn start(cluster: ClusterConfig, awaited: &Awaited) -> kvs::Result<Kvs> {
    loop {
        let full = match Kvs::cluster(cluster.clone()).await {
            Err(kvs::Error::Dba(full @ DbaError::DiskFull { .. })) => full,
            Err(kvs::Error::Node(NodeError::Store(full @ DbaError::DiskFull { .. }))) => full,
            started => return started,
        };
        let obstacle = format!("the node can't start: {full}");
        if awaited.is_kept_by(obstacle.clone()) {
            tracing::error!("not ready: {obstacle}");
        }
        tokio::time::sleep(TRY_EVERY).await;
    }
}
