//! Scheduled and continuous backups, and the standby.
//!
//! Every node with a schedule reads the [shared state](kvs_frontend::status::backups) once a second. The job runner chooses one
//! of them. When a backup is due, that node claims it, writes the archive to a local file, verifies it, stores it, reads it back,
//! records it, and applies retention. It renews its claim during that work, and each renewal counts as a heartbeat of the job.
//!
//! - [`schedule`]: the settings. [`runner`]: claims and results. [`attempt`]: one archive.
//! - [`retention`]: which archives to delete. [`cleanup`]: deletes them. [`data_loss`]: protects the last archive before a loss.
//! - [`command`]: a shell command as the destination. [`scrub`]: reads archives back.
//! - [`continuous`]: when the [shipped logs](kvs::archive::shipping) need a base. [`standby`]: the settings of a standby.

mod attempt;
mod cleanup;
mod command;
mod continuous;
mod data_loss;
mod retention;
mod runner;
mod schedule;
mod scrub;
mod standby;

use std::time::Duration;

use futures_util::future::OptionFuture;
use kvs::archive::shipping::{Shipper, Standby};
use kvs::env::Background;
use kvs::internal::jobs::ScheduleJob;
use kvs::{Kvs, env};
use kvs_frontend::ServeError;
use kvs_frontend::message::one_line;
use kvs_frontend::port::shutdown::stopped;
use kvs_frontend::status::backups::Backups;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use continuous::Chain;
use runner::Runner;
pub use schedule::{BackupSchedule, ScheduleError};
pub use standby::StandbyOptions;

/// How long a shutdown waits for a running backup to abort its upload and release its claim.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);
/// How often a node without a schedule reads the state, for its metrics.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);

/// The background tasks of backups and of a standby. Dropping it cancels them.
pub(crate) struct Scheduler {
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
    shipper: Shipper,
    _shipping: Background,
}

impl Scheduler {
    /// Starts the tasks, and returns them with the handle through which the front ends read the state. Call it before clients can
    /// write: only an empty cluster can become a standby, and a primary that a standby has replaced must refuse writes.
    pub(crate) async fn start(
        kvs: &Kvs,
        schedule: Option<BackupSchedule>,
        standby: Option<StandbyOptions>,
        node: String,
    ) -> Result<(Self, Backups), ServeError> {
        let repository =
            schedule.as_ref().map_or(Ok(None), |it| continuous::destination(kvs, it))?;
        let config = standby.map(|options| options.into_config(kvs)).transpose()?;
        let standby = Standby::start(kvs, config).await;
        let standby = standby.map_err(|error| ServeError::Standby(one_line(&error)))?;
        let shipper = Shipper::new(kvs, repository);
        shipper.check_promotion().await;
        let backups = Backups::new(kvs.clone(), schedule.as_ref().map(BackupSchedule::summary))
            .with_shipping(shipper.clone(), standby.clone());
        let (stop, stopping) = watch::channel(false);
        let task = match schedule {
            Some(schedule) => {
                let chain = schedule.is_continuous.then(|| Chain::new(shipper.clone()));
                let (job, kvs, backups) = (ScheduleJob::new(kvs), kvs.clone(), backups.clone());
                env::spawn(run(Runner { kvs, job, backups, schedule, chain, node }, stopping))
            }
            None => env::spawn(observe(backups.clone(), stopping)),
        };
        let running = shipper.clone();
        let shipping = Background::run(async move {
            tokio::join!(standby.run(), running.run());
        });
        Ok((Self { stop, task, shipper, _shipping: shipping }, backups))
    }

    /// Stops a running backup, and releases its claim for the node that takes over. Log shipping continues.
    pub(crate) async fn stop_backups(&mut self) {
        self.stop.send_replace(true);
        let _ = timeout(STOP_TIMEOUT, &mut self.task).await;
    }

    /// Waits for a limited time until all acknowledged writes are shipped, and then stops. Call it once clients can no longer write.
    pub(crate) async fn flush(self) {
        self.shipper.flush().await;
    }
}

impl Drop for Scheduler {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Runs a schedule, and watches whether the continuous backup needs a base or disk space.
async fn run(runner: Runner, stop: watch::Receiver<bool>) {
    let chain = OptionFuture::from(runner.chain.as_ref().map(|it| it.watch(&runner.backups)));
    tokio::select! {
        biased;
        () = runner.job.run() => {}
        () = runner.run(stop) => {}
        () = runner.watch_space() => {}
        () = runner.scrub() => {}
        Some(()) = chain => {}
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
