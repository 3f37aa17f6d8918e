//! Opens an HTTP port with its options.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use kvs::env::{self, Background, open_files_max};
use kvs::{IdempotencyKey, Kvs};
use kvs_frontend::access::tls::Tls;
use kvs_frontend::port::{Shared, id_window};
use kvs_frontend::status::Member;
use kvs_frontend::{Security, ServeError};
use kvs_transfer::location::{KeyFile, Location, S3Options};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::app::{App, AppState};
use crate::events::{STREAMS_DEFAULT, Streams};
use crate::idempotency::attempts;
use crate::stall_responder::StallResponder;
use crate::transactions::forward::Forwarding;
use crate::{listener, router};

/// The log target, which operators' filters may name.
const TARGET: &str = "kvs::serve::settings";
/// How long requests in progress may take to finish during shutdown.
const DRAIN_MAX: Duration = Duration::from_secs(5);

/// The options of an HTTP port.
///
/// ```
/// let options = kvs_http::Options { archive_dir: "backups".into(), ..Default::default() };
/// assert_eq!(options.max_connections, 4_096);
/// ```
#[derive(Clone, Debug)]
pub struct Options {
    /// The maximum number of connections, capped at an eighth of the open-file limit. Further clients wait. The default
    /// is 4,096.
    pub max_connections: u32,
    /// The maximum number of event streams, which don't count as connections. It is capped at five eighths of the
    /// open-file limit. The default is 50,000.
    pub max_streams: u32,
    /// The directory for backups that are saved and loaded over HTTP. It is created on first use. The default is
    /// `archives` in the working directory.
    pub archive_dir: PathBuf,
    /// How long an idempotency key is remembered at least, up to 30 days. The default is one hour.
    pub id_window: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            max_connections: 4_096,
            max_streams: STREAMS_DEFAULT,
            archive_dir: "archives".into(),
            id_window: IdempotencyKey::WINDOW_DEFAULT,
        }
    }
}

/// An open HTTP port. Dropping it cancels its requests and jobs, and closes the port.
pub struct Listening {
    address: SocketAddr,
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
    app: App,
    stall_responder: Option<StallResponder>,
    /// Further tasks that run for as long as the port is open.
    tasks: Vec<Background>,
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
    let tasks = [shared.follow_users(&kvs).await?, shared.run_diagnostics(&kvs)];
    shared.node.set_member(Member::without_schedule(kvs.clone()));
    let mut listening = serve_shared(address, &shared, options, None, None)?;
    listening.serve_peers(&kvs);
    listening.tasks.extend(tasks);
    Ok(listening)
}

/// Like [`serve`], but shares its state with a Redis port. It reports that the node is starting until `shared` has a store.
/// The console lists the archives in `backups`. Jobs encrypt and decrypt archives with `backup_keys`.
#[doc(hidden)]
pub fn serve_shared(
    address: SocketAddr,
    shared: &Shared,
    options: Options,
    backups: Option<(Location, S3Options)>,
    backup_keys: Option<KeyFile>,
) -> Result<Listening, ServeError> {
    ServeError::ensure(options.max_connections > 0, "max_connections", "must be at least 1")?;
    let streams_max = share_of_open_files("event streams", options.max_streams, 5);
    let app = AppState {
        backups: backups.map(Arc::new),
        backup_keys,
        id_window: id_window(options.id_window)?,
        diagnostics: shared.diagnostics.clone(),
        command_line: shared.command_line.clone(),
        streams: Arc::new(Streams::new(streams_max)),
        token_keys: shared.security.token_keys.clone(),
        users: shared.users.clone(),
        ..AppState::new(shared.node.clone(), options.archive_dir)
    };
    let connections_max = share_of_open_files("HTTP connections", options.max_connections, 1);
    listen(address, app, shared.security.tls.clone(), connections_max)
        .map_err(|source| ServeError::Bind { address, source })
}

/// Caps `wanted` at this many `eighths` of the open-file limit, and logs if that lowers it.
fn share_of_open_files(what: &str, wanted: u32, eighths: usize) -> usize {
    let (wanted, allowed) = (wanted as usize, (open_files_max() / 8).max(1) * eighths);
    if wanted > allowed {
        tracing::info!(
            target: TARGET,
            "{what} are limited to {allowed}, not {wanted}: raise the open files limit to {} (ulimit -n, LimitNOFILE)",
            wanted.div_ceil(eighths) * 8
        );
    }
    wanted.min(allowed)
}

/// Binds `address`, and serves `app` there.
pub(crate) fn listen(
    address: SocketAddr,
    app: AppState,
    tls: Tls,
    connections_max: usize,
) -> io::Result<Listening> {
    let listener = env::net::bind(address)?;
    let address = listener.local_addr()?;
    let (stop, stopping) = watch::channel(false);
    let app = Arc::new(app);
    let router = router::router(&app);
    let stall_responder = Some(StallResponder::start(&listener, app.clone(), tls.clone())?);
    let task = env::spawn(listener::serve(listener, router, tls, connections_max, stopping));
    Ok(Listening { address, stop, task, app, stall_responder, tasks: Vec::new() })
}

/// Connects the port with the state `app` to those of the other nodes.
pub(crate) fn serve_peers(app: &AppState, kvs: &Kvs) {
    attempts::serve_peers(kvs);
    if let Some(forwarding) = Forwarding::start(kvs) {
        app.transactions.get_or_init(|| forwarding);
    }
}

impl Listening {
    /// Returns the bound address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Connects the port to those of the other nodes. Call this after [`serve_shared`], once the store is open.
    #[doc(hidden)]
    pub fn serve_peers(&self, kvs: &Kvs) {
        serve_peers(&self.app, kvs);
    }

    /// Closes the port, and waits up to five seconds for the requests in progress. A running job is cancelled.
    pub async fn stop(mut self) {
        self.stall_responder = None;
        self.stop.send_replace(true);
        // After the timeout, `drop` aborts the task and closes the remaining connections.
        let _ = timeout(DRAIN_MAX, &mut self.task).await;
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        self.task.abort();
        self.app.jobs.cancel();
    }
}
