//! Answers on the HTTP port while a hung disk blocks every thread of the runtime.
//!
//! Engines do some reads and writes on those threads, so the health checks would go silent just when their reason is needed. A
//! separate thread therefore accepts the port's new connections while the disk has stalled and the runtime runs no task.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::mpsc::{self, RecvTimeoutError, TryRecvError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use kvs::env;
use kvs_frontend::access::tls::Tls;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Handle};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::app::App;
use crate::{listener, router};

/// How often the thread checks for a stall, and how long the runtime then has to run a task.
const PERIOD: Duration = Duration::from_millis(500);
/// How soon the thread notices that the runtime works again.
const RECOVERY_POLL: Duration = Duration::from_millis(20);
const CONNECTIONS_MAX: usize = 64;

/// The handle of the thread. Dropping it waits until the thread has released the socket and the store.
pub(crate) struct StallResponder(Option<(mpsc::Sender<()>, JoinHandle<()>)>);

impl StallResponder {
    /// Starts the thread, which watches the current runtime.
    pub(crate) fn start(listener: &TcpListener, app: App, tls: Tls) -> io::Result<Self> {
        let (stop, stopped) = mpsc::channel();
        let port = Port { socket: listener.as_fd().try_clone_to_owned()?, app, tls, stopped };
        let (runtime, thread) =
            (Handle::current(), thread::Builder::new().name("kvs-http-stall".to_owned()));
        Ok(Self(Some((stop, thread.spawn(move || port.watch(&runtime))?))))
    }
}

impl Drop for StallResponder {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            // A panic of the thread has already been printed.
            let _ = thread.join();
        }
    }
}

struct Port {
    socket: OwnedFd,
    app: App,
    tls: Tls,
    stopped: mpsc::Receiver<()>,
}

impl Port {
    fn watch(&self, runtime: &Handle) {
        let pause = || self.stopped.recv_timeout(PERIOD) == Err(RecvTimeoutError::Timeout);
        while pause() {
            if self.app.stall().is_none() {
                continue;
            }
            // The task also wakes an idle worker, which then polls the sockets in place of a blocked one.
            let heartbeat = runtime.spawn(async {});
            if pause()
                && !heartbeat.is_finished()
                && let Err(error) = self.serve_until(|| heartbeat.is_finished())
            {
                tracing::warn!(%error, "can't answer health checks while the disk hangs");
            }
        }
    }

    fn serve_until(&self, has_recovered: impl Fn() -> bool) -> io::Result<()> {
        Builder::new_current_thread().enable_all().build()?.block_on(async {
            let socket = TcpListener::from_std(self.socket.try_clone()?.into())?;
            let ((stop, stopping), router) = (watch::channel(false), router::stalled(&self.app));
            let serving = env::spawn(listener::serve(
                socket,
                router,
                self.tls.clone(),
                CONNECTIONS_MAX,
                stopping,
            ));
            while !has_recovered() && self.stopped.try_recv() == Err(TryRecvError::Empty) {
                sleep(RECOVERY_POLL).await;
            }
            stop.send_replace(true);
            // The remaining connections close with this runtime.
            let _ = timeout(PERIOD, serving).await;
            Ok(())
        })
    }
}
