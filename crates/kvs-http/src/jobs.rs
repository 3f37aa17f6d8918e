//! Background jobs. One runs at a time, and it continues after the client that started it disconnects.

use std::collections::VecDeque;
use std::future::ready;
use std::path::Path;
use std::sync::Arc;

use axum::http::StatusCode;
use futures_util::future::BoxFuture;
use kvs::Kvs;
use kvs::archive::{ArchiveError, Progress, RestoreOptions, RestoredUsers};
use kvs::env::{Background, Env};
use kvs_frontend::access::users::Users;
use kvs_frontend::error::Failure;
use kvs_transfer::location::{KeyFile, LocalArchive, Location, Payload, S3Options, local};
use parking_lot::Mutex;
use serde::Serialize;
use utoipa::ToSchema;

use super::response::ApiError;

const TARGET: &str = "kvs::http::jobs";

/// The number of jobs kept in the history.
const JOBS_MAX: usize = 100;

/// The kind of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, serde::Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum JobKind {
    /// Backs up the cluster to an archive.
    Save,
    /// Restores an archive into the cluster.
    Load,
    /// Reclaims disk space on this node.
    Compact,
}

/// The state of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = JobState)]
pub(super) enum State {
    Running,
    Done,
    Failed,
    Stopped,
}

/// The status of a job, as returned by the API.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub(super) struct Job {
    pub(super) id: u64,
    job: JobKind,
    #[serde(skip_serializing_if = "Option::is_none")]
    archive: Option<String>,
    pub(super) state: State,
    /// The number of rows saved or loaded so far.
    rows: u64,
    /// The total number of rows, if known.
    #[schema(required)]
    total: Option<u64>,
    started_ms: u64,
    #[schema(required)]
    ended_ms: Option<u64>,
    #[schema(required)]
    error: Option<String>,
    /// What a finished load did with the users, if the archive has any: `kept`, `loaded` or `replaced`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    users: Option<RestoredUsers>,
    /// Present if a load may have brought revoked passwords back or couldn't restore the idempotency keys, or if a save has stored its
    /// archive inside the data directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<String>,
}

/// The running job and the job history of this process. Clones share the same state.
#[derive(Clone)]
pub(super) struct Jobs {
    list: Arc<Mutex<List>>,
    env: Env,
}

#[derive(Default)]
struct List {
    /// Newest first.
    jobs: VecDeque<Job>,
    last: u64,
    running: Option<Background>,
}

impl Jobs {
    pub(super) fn new() -> Self {
        Self { list: Arc::default(), env: Env::system() }
    }

    /// Returns the job history, newest first.
    pub(super) fn all(&self) -> Vec<Job> {
        self.list.lock().jobs.iter().cloned().collect()
    }

    pub(super) fn get(&self, id: u64) -> Option<Job> {
        self.list.lock().jobs.iter().find(|job| job.id == id).cloned()
    }

    /// Starts a job, or fails with 409 if another job is running.
    pub(super) fn start(
        &self,
        kind: JobKind,
        archive: Option<String>,
        run: impl FnOnce(ProgressReporter) -> BoxFuture<'static, Result<(), String>>,
    ) -> Result<Job, ApiError> {
        let mut list = self.list.lock();
        if let Some(job) = list.jobs.front().filter(|job| job.state == State::Running) {
            let busy = format!("job {} is still running; no new job was started", job.id);
            return Err(ApiError::new(StatusCode::CONFLICT, busy));
        }
        list.last += 1;
        let id = list.last;
        let job = Job {
            id,
            job: kind,
            archive,
            state: State::Running,
            rows: 0,
            total: None,
            started_ms: self.env.clock.now_ms(),
            ended_ms: None,
            error: None,
            users: None,
            warning: None,
        };
        list.jobs.push_front(job.clone());
        list.jobs.truncate(JOBS_MAX);
        tracing::info!(target: TARGET, id, job = ?kind, "job started");
        let (this, future) = (self.clone(), run(ProgressReporter { jobs: self.clone(), id }));
        list.running = Some(Background::run(async move {
            match future.await {
                Ok(()) => this.finish(id, State::Done, None),
                Err(error) => this.finish(id, State::Failed, Some(error)),
            }
        }));
        Ok(job)
    }

    /// Stops a job and returns its final status.
    pub(super) fn stop(&self, id: u64) -> Result<Job, ApiError> {
        let missing = || ApiError::not_found(format!("there is no job {id}"));
        let job = self.get(id).ok_or_else(missing)?;
        let conflict = |why: &str| ApiError::new(StatusCode::CONFLICT, why);
        let warning = match (job.state, job.job) {
            (State::Running, JobKind::Save | JobKind::Compact) => None,
            (State::Running, JobKind::Load) => Some(
                "the archive may be only partly loaded, and the cluster then stays read-only; repeat the load (with `replace` if the cluster was empty before), or run `kvs dump abort`",
            ),
            _ => return Err(conflict("the job has already finished")),
        };
        self.finish(id, State::Stopped, warning.map(str::to_owned));
        self.get(id).ok_or_else(missing)
    }

    /// Cancels the running job, whose task would otherwise outlive the port.
    pub(super) fn cancel(&self) {
        let last = self.list.lock().last;
        // An error means that no job is running.
        let _ = self.stop(last);
    }

    /// Records the final state of a job that is still running, and drops its task.
    fn finish(&self, id: u64, state: State, error: Option<String>) {
        let now_ms = self.env.clock.now_ms();
        let mut list = self.list.lock();
        let job = list.jobs.iter_mut().find(|job| job.id == id && job.state == State::Running);
        let Some(job) = job else { return };
        match &error {
            Some(error) => tracing::warn!(target: TARGET, id, ?state, %error, "job finished"),
            None => tracing::info!(
                target: TARGET,
                id,
                ?state,
                users = job.users.map(tracing::field::debug),
                "job finished"
            ),
        }
        (job.state, job.ended_ms, job.error) = (state, Some(now_ms), error);
        let task = list.running.take();
        drop(list);
        // Dropped after the lock is released, because the task's `ProgressReporter` may need the lock.
        drop(task);
    }
}

/// Runs a save job. With a key, the archive is completed in a temporary file, and then encrypted to `path`.
pub(super) async fn save(
    kvs: &Kvs,
    path: &Path,
    keys: Option<&KeyFile>,
    is_online: bool,
    report: &ProgressReporter,
) -> Result<(), Failure> {
    let location = Location::Path(path.to_owned());
    let staged = keys.map(|_| LocalArchive::temporary(&location)).transpose()?.map(|it| it.1);
    let file = staged.as_ref().map_or(path, LocalArchive::path).to_owned();
    let progress = |progress| report.progress(progress);
    let saved = match is_online {
        true => kvs.save_online(file, progress).await.map(drop),
        false => kvs.save(file, progress).await.map(drop),
    };
    let Some(staged) = staged else { return Ok(saved?) };
    // An incomplete archive is still stored.
    if matches!(saved, Ok(()) | Err(kvs::Error::Archive(ArchiveError::Incomplete { .. }))) {
        let failed = |source| Failure::input(format!("cannot write {location}"), source);
        let archive = Payload::open(staged.path(), keys).await.map_err(failed)?;
        let reserve = kvs.reserve_guard().await?;
        local::write(archive, Some(path.to_owned()), reserve).await.map_err(failed)?;
    }
    saved.map_err(|error| staged.explain(error))
}

/// Runs a load job: restores the archive at `location`, and applies its Redis settings on all nodes and its users on this one.
pub(super) async fn load(
    kvs: &Kvs,
    users: &Users,
    (location, s3, keys): (Location, S3Options, Option<KeyFile>),
    options: &RestoreOptions,
    report: ProgressReporter,
) -> Result<(), Failure> {
    let reserve = kvs.reserve_guard().await?;
    let local = location.fetch(&s3, ready(reserve)).await?;
    let local = local.decrypt(keys.as_ref(), ready(reserve)).await?;
    let reporter = report.clone();
    let progress = move |progress| reporter.progress(progress);
    let restored = kvs.restore_with_report(local.path().to_owned(), options, progress).await;
    let restored = restored.map_err(|error| local.explain(error))?;
    if restored.users.is_some() {
        users.reload(kvs).await;
    }
    kvs.refresh_redis_ports().await;
    report.loaded(restored.users, restored.retry_warning);
    Ok(())
}

/// The handle through which a job reports its progress.
#[derive(Clone)]
pub(super) struct ProgressReporter {
    jobs: Jobs,
    id: u64,
}

impl ProgressReporter {
    pub(super) fn progress(&self, Progress { rows, total }: Progress) {
        if let Some(job) = self.jobs.list.lock().jobs.iter_mut().find(|job| job.id == self.id) {
            (job.rows, job.total) = (rows, total);
        }
    }

    pub(super) fn warning(&self, warning: Option<&'static str>) {
        if let Some(job) = self.jobs.list.lock().jobs.iter_mut().find(|job| job.id == self.id) {
            job.warning = warning.map(str::to_owned);
        }
    }

    fn loaded(&self, users: Option<RestoredUsers>, retry_warning: Option<&'static str>) {
        let warnings: Vec<_> =
            retry_warning.into_iter().chain(users.and_then(RestoredUsers::warning)).collect();
        if let Some(job) = self.jobs.list.lock().jobs.iter_mut().find(|job| job.id == self.id) {
            job.users = users;
            job.warning = (!warnings.is_empty()).then(|| warnings.join("; "));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    #[tokio::test]
    async fn a_load_reports_all_of_its_warnings() {
        let jobs = Jobs::new();
        let id = jobs.start(JobKind::Load, None, |_| Box::pin(pending())).unwrap().id;
        let (report, users) =
            (ProgressReporter { jobs: jobs.clone(), id }, RestoredUsers::Replaced);
        report.loaded(Some(users), Some("don't retry"));
        let expected = format!("don't retry; {}", users.warning().unwrap());
        assert_eq!(jobs.stop(id).unwrap().warning, Some(expected));
    }

    #[tokio::test]
    async fn every_kind_of_job_can_be_stopped() {
        let jobs = Jobs::new();
        for kind in [JobKind::Save, JobKind::Load, JobKind::Compact] {
            let kept = Arc::new(());
            let held = kept.clone();
            let started = jobs.start(kind, None, |_| {
                Box::pin(async move {
                    pending::<()>().await;
                    drop(held);
                    Ok(())
                })
            });
            let id = started.unwrap().id;
            assert_eq!(jobs.stop(id).unwrap().state, State::Stopped, "{kind:?}");
            while Arc::strong_count(&kept) > 1 {
                tokio::task::yield_now().await;
            }
            assert!(jobs.stop(id).is_err(), "{kind:?} has finished");
        }
    }

    #[tokio::test]
    async fn a_shutdown_reports_a_partial_load() {
        let jobs = Jobs::new();
        let id = jobs
            .start(JobKind::Load, None, |_| Box::pin(pending::<Result<(), String>>()))
            .unwrap()
            .id;
        jobs.cancel();
        assert!(jobs.get(id).unwrap().error.unwrap().contains("partly loaded"));
    }
}
