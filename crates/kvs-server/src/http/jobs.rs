//! Long work that goes on when whoever began it has gone: one piece at a time.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::http::StatusCode;
use futures_util::future::BoxFuture;
use kvs::archive::Progress;
use kvs::env::{Background, Env};
use serde::Serialize;

use super::response::Refused;

/// How many jobs are remembered.
const JOBS_MAX: usize = 100;

/// What can be done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Work {
    /// The whole cluster into an archive.
    Save,
    /// An archive into the cluster.
    Load,
    /// Gives back the room of what was removed on this node.
    Compact,
}

/// How far a job is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum State {
    Running,
    Done,
    Failed,
    Stopped,
}

/// A job, as it is shown.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Job {
    pub(super) id: u64,
    job: Work,
    #[serde(skip_serializing_if = "Option::is_none")]
    archive: Option<String>,
    pub(super) state: State,
    /// Rows that are saved or loaded.
    rows: u64,
    /// Rows in all, where that is known.
    total: Option<u64>,
    started_ms: u64,
    ended_ms: Option<u64>,
    error: Option<String>,
}

/// The jobs of this process. Clones are handles of the same.
#[derive(Clone)]
pub(super) struct Jobs {
    list: Arc<Mutex<List>>,
    env: Env,
}

#[derive(Default)]
struct List {
    /// The newest first.
    jobs: VecDeque<Job>,
    last: u64,
    running: Option<Background>,
}

impl Jobs {
    pub(super) fn new() -> Self {
        Self { list: Arc::default(), env: Env::system() }
    }

    fn list(&self) -> MutexGuard<'_, List> {
        self.list.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// All that are remembered, the newest first.
    pub(super) fn all(&self) -> Vec<Job> {
        self.list().jobs.iter().cloned().collect()
    }

    pub(super) fn get(&self, id: u64) -> Option<Job> {
        self.list().jobs.iter().find(|job| job.id == id).cloned()
    }

    /// Begins a job that tells how far it is, unless one is under way.
    pub(super) fn start(
        &self,
        work: Work,
        archive: Option<String>,
        begin: impl FnOnce(Report) -> BoxFuture<'static, Result<(), String>>,
    ) -> Result<Job, Refused> {
        let mut list = self.list();
        if let Some(job) = list.jobs.front().filter(|job| job.state == State::Running) {
            let busy = format!("the job {} is under way; nothing was begun", job.id);
            return Err(Refused::new(StatusCode::CONFLICT, busy));
        }
        list.last += 1;
        let id = list.last;
        let job = Job {
            id,
            job: work,
            archive,
            state: State::Running,
            rows: 0,
            total: None,
            started_ms: self.env.clock.now_ms(),
            ended_ms: None,
            error: None,
        };
        list.jobs.push_front(job.clone());
        list.jobs.truncate(JOBS_MAX);
        tracing::info!(id, job = ?work, "a job begins");
        let (this, doing) = (self.clone(), begin(Report { jobs: self.clone(), id }));
        list.running = Some(Background::run(async move {
            match doing.await {
                Ok(()) => this.end(id, State::Done, None),
                Err(error) => this.end(id, State::Failed, Some(error)),
            }
        }));
        Ok(job)
    }

    /// Stops a job, and gives what became of it.
    pub(super) fn stop(&self, id: u64) -> Result<Job, Refused> {
        let missing = || Refused::nothing(format!("there is no job {id}"));
        let job = self.get(id).ok_or_else(missing)?;
        let conflict = |why: &str| Refused::new(StatusCode::CONFLICT, why);
        let left = match (job.state, job.job) {
            (State::Running, Work::Save | Work::Compact) => None,
            (State::Running, Work::Load) => Some("a part of the archive is loaded: load it again"),
            _ => return Err(conflict("the job has ended already")),
        };
        self.end(id, State::Stopped, left.map(str::to_owned));
        self.get(id).ok_or_else(missing)
    }

    /// Notes how a job ended, unless it has ended already, and lets go of its task.
    fn end(&self, id: u64, state: State, error: Option<String>) {
        let now_ms = self.env.clock.now_ms();
        let mut list = self.list();
        let job = list.jobs.iter_mut().find(|job| job.id == id && job.state == State::Running);
        let Some(job) = job else { return };
        match &error {
            Some(error) => tracing::warn!(id, ?state, %error, "a job ends"),
            None => tracing::info!(id, ?state, "a job ends"),
        }
        (job.state, job.ended_ms, job.error) = (state, Some(now_ms), error);
        let task = list.running.take();
        drop(list);
        // Only now, as it may hold what tells how far it is.
        drop(task);
    }
}

/// By which a job tells how far it is.
pub(super) struct Report {
    jobs: Jobs,
    id: u64,
}

impl Report {
    pub(super) fn progress(&self, Progress { rows, total }: Progress) {
        if let Some(job) = self.jobs.list().jobs.iter_mut().find(|job| job.id == self.id) {
            (job.rows, job.total) = (rows, total);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    #[tokio::test]
    async fn every_kind_of_job_can_be_stopped() {
        let jobs = Jobs::new();
        for work in [Work::Save, Work::Load, Work::Compact] {
            let kept = Arc::new(());
            let held = kept.clone();
            let begun = jobs.start(work, None, |_| {
                Box::pin(async move {
                    pending::<()>().await;
                    drop(held);
                    Ok(())
                })
            });
            let id = begun.unwrap().id;
            assert_eq!(jobs.stop(id).unwrap().state, State::Stopped, "{work:?}");
            while Arc::strong_count(&kept) > 1 {
                tokio::task::yield_now().await;
            }
            assert!(jobs.stop(id).is_err(), "{work:?} has ended");
        }
    }
}
