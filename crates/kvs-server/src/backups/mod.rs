//! Scheduled backups.
//!
//! Every node with a schedule reads the [shared state](kvs_frontend::status::backups) once a second. When a backup is due,
//! the node that claims it first writes the archive to a local file, verifies it, stores it, records it, and applies
//! retention. It renews its claim during that work. Another node takes over a claim that is no longer renewed.
//!
//! - [`schedule`]: the settings. [`runner`]: claims and attempts. [`retention`]: which archives to delete.
//! - [`command`]: a shell command as the destination.

mod command;
mod retention;
mod runner;
mod schedule;

use std::time::Duration;

use kvs::{Kvs, env};
use kvs_frontend::port::shutdown::stopped;
use kvs_frontend::status::backups::Backups;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use runner::Runner;
pub use schedule::{BackupSchedule, ScheduleError};

/// How long a shutdown waits for a running backup to abort its upload and release its claim.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);
/// How often a node without a schedule reads the state, for its metrics.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);

/// The background task of scheduled backups. Dropping it cancels the task.
pub(crate) struct Scheduler {
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl Scheduler {
    /// Starts the task, and returns it with the handle through which the front ends read the state.
    pub(crate) fn start(
        kvs: &Kvs,
        schedule: Option<BackupSchedule>,
        node: String,
    ) -> (Self, Backups) {
        let backups = Backups::new(kvs.clone(), schedule.as_ref().map(BackupSchedule::summary));
        let (stop, stopping) = watch::channel(false);
        let task = match schedule {
            Some(schedule) => {
                let runner = Runner { kvs: kvs.clone(), backups: backups.clone(), schedule, node };
                let backups = backups.clone();
                env::spawn(async move {
                    tokio::select! {
                        biased;
                        () = runner.run(stopping) => {}
                        () = backups.watch_restores() => {}
                    }
                })
            }
            None => env::spawn(observe(backups.clone(), stopping)),
        };
        (Self { stop, task }, backups)
    }

    /// Stops a running backup, and lets another node start one at once.
    pub(crate) async fn stop(mut self) {
        self.stop.send_replace(true);
        let _ = timeout(STOP_TIMEOUT, &mut self.task).await;
    }
}

impl Drop for Scheduler {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Follows the backups that other nodes run.
async fn observe(backups: Backups, mut stop: watch::Receiver<bool>) {
    let refreshing = async {
        loop {
            sleep(REFRESH_INTERVAL).await;
            backups.refresh().await;
        }
    };
    tokio::select! {
        biased;
        () = stopped(&mut stop) => {}
        () = refreshing => {}
    }
}
