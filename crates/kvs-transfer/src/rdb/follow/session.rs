//! An import from its start or resumption to its finish.

use std::future::pending;
use std::time::Duration;

use kvs::Outcome;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message::one_line;
use kvs_macros::boxed;
use tokio::sync::watch;
use tokio::time::timeout;

use super::endpoint::Endpoint;
use super::follower::{Break, Follower, POSITION_LOST};
use super::protocol::{Action, Checkpoints, RESTORE_TTL, Request};
use super::receiver::{Event, Receiver, Resume};
use super::state::{Lease, State};
use super::status::Phase;
use super::target::Target;
use crate::rdb::plan::{OptionNames, Options, Plan};

/// How long a failed import tries to release its lease, which otherwise lapses.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

/// An import that follows a source.
pub struct Import<'a> {
    pub source: &'a Endpoint,
    pub target: &'a Target,
    pub options: Options,
    pub names: &'static OptionNames,
    /// Counts the requests to stop. The first finishes the import, and the second interrupts it.
    pub stops: watch::Receiver<u32>,
}

impl Import<'_> {
    /// Follows the source until it is stopped, applies the remaining writes, and restores the TTLs.
    ///
    /// # Errors
    /// After [`Failure::Incomplete`], the import can be resumed or [finished](finish). After any other, nothing has changed.
    #[boxed(local)]
    pub async fn run(&self) -> Result {
        let (lease, plan, receiver) = tokio::select! {
            started = Box::pin(self.start()) => started?,
            failure = self.stopped(2) => return Err(failure),
        };
        let work = async {
            Box::pin(self.follow(&lease, plan, receiver)).await?;
            Box::pin(restore_ttls(&lease)).await
        };
        let result = tokio::select! {
            result = lease.during(work) => result,
            failure = self.stopped(2) => Err(failure),
        };
        conclude(&lease, result).await?;
        // Before this, a client could see a key that has expired, and lose a write to it.
        self.target.monitor.note("caught up; clients can use kvs now");
        Ok(())
    }

    /// Completes once there have been `count` requests to stop.
    fn stopped(&self, count: u32) -> impl Future<Output = Failure> + Send + use<> {
        let mut stops = self.stops.clone();
        async move {
            let is_closed = stops.wait_for(|stops| *stops >= count).await.is_err();
            if is_closed {
                pending::<()>().await;
            }
            interrupted()
        }
    }

    async fn start(&self) -> Result<(Lease<'_>, Plan, Receiver)> {
        let target = self.target;
        // An empty request checks the user's rights.
        let action = Action::Apply { writes: Vec::new(), skips: false };
        target.send(&Request { epoch: 0, action }).await?;
        let stored = State::read(target).await?;
        if stored.is_none() {
            // A wrong address fails at once. Only an import that has begun waits for its source.
            self.source.head().await?;
        }
        // The source's backlog may not outlast the wait for the lease.
        let early = stored.as_ref().filter(|state| state.cursor.is_some());
        let early = early.map(|it| ((it.id.clone(), it.cursor, it.sent), self.receiver(it)));
        let lease = Lease::acquire(target, stored).await?;
        // The plan follows the lease, so that a move of database 0 either sees this import or is seen by it.
        let plan = match Plan::new(Some(&target.kvs), self.options, self.names).await {
            Ok(plan) => plan.live(),
            Err(failure) => return lease.release().await.and(Err(failure)),
        };
        let mapping = (self.options.source_database, self.options.database, plan.zero);
        let state = lease.state();
        if lease.has_begun() && (state.is_finishing || state.mapping != mapping) {
            lease.release().await?;
            let problem = match state.is_finishing {
                true => "was interrupted while it finished; run `kvs import --finish`",
                false => "uses other databases; repeat its options, or run `kvs import --finish`",
            };
            return Err(Failure::Refused(format!("the import from {} {problem}", state.address)));
        }
        lease.update(|state| state.mapping = mapping);
        let early = early.filter(|(from, _)| *from == (state.id.clone(), state.cursor, state.sent));
        Ok((lease, plan, early.map_or_else(|| self.receiver(&state), |(_, receiver)| receiver)))
    }

    fn receiver(&self, state: &State) -> Receiver {
        let (id, sent) = (state.id.clone(), state.sent);
        let resume = state.cursor.map(|cursor| Resume { id, offset: cursor.offset, sent });
        Receiver::start(self.source, resume, &self.target.monitor)
    }

    async fn follow(&self, lease: &Lease<'_>, plan: Plan, mut receiver: Receiver) -> Result {
        let monitor = &self.target.monitor;
        loop {
            match self.apply(lease, plan, receiver).await {
                Ok(()) => return Ok(()),
                Err(Break::Failed(failure)) => return Err(failure),
                Err(Break::Resync(reason)) => {
                    monitor.note(&format!("{reason}; loading a new snapshot"))
                }
            }
            monitor.update(|status| (status.phase, status.waiting_since) = (Phase::Starting, None));
            lease.save(|state| state.cursor = None).await?;
            receiver = self.receiver(&lease.state());
        }
    }

    /// Applies events until the import is stopped and has caught up.
    async fn apply(
        &self,
        lease: &Lease<'_>,
        plan: Plan,
        mut receiver: Receiver,
    ) -> Result<(), Break> {
        let (monitor, address) = (&self.target.monitor, self.source.address.to_string());
        if lease.state().cursor.is_some() {
            if !lease.fence(Checkpoints::Keep).await? {
                return Err(Break::Resync(POSITION_LOST));
            }
            monitor.update(|status| status.phase = Phase::Following);
        }
        let mut follower = Follower::new(lease, plan);
        // After a stop: the source's replication id and offset at that time, if it has replied.
        let mut head: Option<Result<(String, u64)>> = None;
        loop {
            let is_done = match &head {
                Some(Ok((id, offset))) => {
                    follower.parsed.offset >= *offset && lease.state().id == *id
                }
                Some(Err(_)) => receiver.is_idle(),
                None => false,
            };
            if is_done {
                follower.send().await?;
                break;
            }
            let event = tokio::select! {
                biased;
                failure = self.stopped(1), if head.is_none() => {
                    lease.state().cursor.ok_or(failure)?;
                    head = Some(self.source.head().await);
                    continue;
                }
                event = receiver.event() => event?,
            };
            match event {
                Event::Snapshot { .. } if head.is_some() => return Err(interrupted().into()),
                Event::Snapshot { id, offset, source } => {
                    if lease.state().cursor.is_some() {
                        follower.send().await?;
                        monitor.note("the source has restarted, or its backlog is too short to resume; it has sent a new snapshot");
                    }
                    let origin = (address.clone(), id, offset);
                    Box::pin(follower.load(&source, origin, self.stopped(1))).await?;
                }
                Event::Continued(id) => {
                    lease.update(|state| (state.address, state.id) = (address.clone(), id));
                    monitor.note(&format!("resumed at offset {}", follower.parsed.offset));
                }
                Event::Chunk(chunk) => Box::pin(follower.add(&chunk)).await?,
            }
            if receiver.is_idle() {
                follower.send().await?;
            }
        }
        if let Some(Err(failure)) = head {
            let problem = format!("{}; its last writes may be missing", one_line(&failure));
            return Err(Failure::Refused(problem).into());
        }
        Ok(())
    }
}

fn interrupted() -> Failure {
    Failure::Refused("interrupted".to_owned())
}

/// Ends an interrupted import without its source, and keeps the keys as they are.
///
/// # Errors
/// [`Failure::Incomplete`] if the import had no complete snapshot. It is finished nevertheless.
#[boxed(local)]
pub async fn finish(target: &Target) -> Result {
    let state = State::read(target).await?;
    let state = state.ok_or_else(|| Failure::not_found("this ring has no unfinished import"))?;
    let lease = Lease::acquire(target, Some(state)).await?;
    let has_snapshot = lease.state().cursor.is_some();
    conclude(&lease, lease.during(Box::pin(restore_ttls(&lease))).await).await?;
    if has_snapshot {
        return Ok(());
    }
    let what = "the import is finished, but it had no complete snapshot, so keys may be missing";
    Err(Failure::Incomplete { what: what.to_owned(), source: None })
}

async fn restore_ttls(lease: &Lease<'_>) -> Result {
    lease.target.monitor.update(|status| status.phase = Phase::Finishing);
    lease.update(|state| state.is_finishing = true);
    lease.fence(Checkpoints::Reset).await?;
    for database in lease.state().databases.into_keys() {
        lease.sweep(database, RESTORE_TTL).await?;
    }
    lease.fence(Checkpoints::Delete).await.map(drop)
}

/// Gives up the lease, and adds to an error how to continue.
async fn conclude<T>(lease: &Lease<'_>, result: Result<T>) -> Result<T> {
    let problem = match result {
        Ok(value) => return lease.delete().await.map(|()| value),
        Err(failure) => one_line(&failure),
    };
    // The first failure is the one to report.
    let _ = timeout(RELEASE_TIMEOUT, lease.release()).await;
    if !lease.has_begun() {
        let problem = Outcome::NotApplied.remove_from(&problem);
        return Err(Failure::Refused(format!("{problem}; nothing was changed")));
    }
    let advice = match lease.state().is_finishing {
        true => "run `kvs import --finish`",
        false => {
            "run it again to resume, or run `kvs import --finish` to keep the keys as they are"
        }
    };
    let what = format!("{problem}. The import is unfinished, so its keys don't expire: {advice}");
    Err(Failure::Incomplete { what, source: None })
}
