//! Makes a cluster that has no snapshots refuse writes while it is saved.

use std::path::Path;
use std::time::Duration;

use kvs_core::env::spawn;
use kvs_core::{DbaError, Outcome, Result};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::kvs::{Kvs, Mode};

/// How often the cluster is told that the save goes on. It takes writes again after 30 s of silence.
const PERIOD: Duration = Duration::from_secs(5);
/// How much of a program's name is told.
const NAME_CHARS_MAX: usize = 40;

/// As long as it lives, the cluster takes no writes.
pub(super) struct ReadOnly {
    kvs: Kvs,
    id: u64,
    _end: oneshot::Sender<()>,
    keeping: JoinHandle<()>,
}

/// What a cluster is told of its writes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Writes {
    Stop,
    Keep,
    Resume,
}

impl ReadOnly {
    /// Begins to stop writing; what is given second says when that is done.
    pub(super) fn begin(kvs: &Kvs) -> (Self, impl Future<Output = Result<()>> + Send + use<>) {
        let id = kvs.env.random.next_u64();
        let (stopping, stopped) = oneshot::channel();
        let (_end, mut ended) = oneshot::channel();
        let at = kvs.clone();
        // A task of its own: it has writing go on also if nobody waits for the save any more.
        let keeping = spawn(async move {
            let stop = at.tell_writes(Writes::Stop, id).await;
            let is_refused = stop.as_ref().is_err_and(|it| it.outcome() == Outcome::NotApplied);
            let _ = stopping.send(stop);
            if is_refused {
                return;
            }
            while timeout(PERIOD, &mut ended).await.is_err() {
                // What is wrong shows in the end.
                let _ = at.tell_writes(Writes::Keep, id).await;
            }
            let _ = at.tell_writes(Writes::Resume, id).await;
        });
        let stopped = async {
            let ended = |_closed| Err(error("its task has ended", Outcome::Unknown, true));
            stopped.await.unwrap_or_else(ended).map_err(|it| {
                let reason = format!(
                    "writing can't be stopped meanwhile: {it}; to let it go on, use `--online` or `Kvs::save_online`"
                );
                error(reason, it.outcome(), it.is_retryable())
            })
        };
        (Self { kvs: kvs.clone(), id, _end, keeping }, stopped)
    }

    /// Makes sure that nothing was written until now.
    ///
    /// # Errors
    /// Something may have been.
    pub(super) async fn check(&self) -> Result<()> {
        self.kvs.tell_writes(Writes::Keep, self.id).await
    }

    /// Has writing go on, and waits for that.
    pub(super) async fn end(self) {
        let Self { _end, keeping, .. } = self;
        drop(_end);
        let _ = keeping.await;
    }
}

impl Kvs {
    /// Has the cluster stop writing, or go on.
    async fn tell_writes(&self, writes: Writes, id: u64) -> Result<()> {
        match &self.mode {
            Mode::Embedded { .. } => Ok(()),
            #[cfg(feature = "cluster")]
            Mode::Cluster { node, .. } => {
                let told = match writes {
                    Writes::Stop => node.stop_writes(id, &who()).await,
                    Writes::Keep => node.keep_stopped(id).await,
                    Writes::Resume => node.resume_writes(id).await,
                };
                told.map_err(|it| error(it.to_string(), it.outcome(), it.is_retryable()))
            }
            #[cfg(feature = "client")]
            Mode::Client(servers) => {
                let id = id.to_string();
                match writes {
                    Writes::Stop => servers.ring_writes(&["STOP", &id, &who()]).await,
                    Writes::Keep => servers.ring_writes(&["KEEP", &id]).await,
                    Writes::Resume => servers.ring_writes(&["RESUME", &id]).await,
                }
            }
        }
    }
}

/// This program, as it is shown to those who have to wait for it.
fn who() -> String {
    let program = std::env::current_exe().ok();
    let name = program.as_deref().and_then(Path::file_stem).unwrap_or_default().to_string_lossy();
    let name: String = name.chars().take(NAME_CHARS_MAX).collect();
    format!("{name}, process {}", std::process::id())
}

fn error(reason: impl Into<String>, outcome: Outcome, is_retryable: bool) -> DbaError {
    DbaError::Ring { operation: "save", reason: reason.into(), outcome, is_retryable }
}
