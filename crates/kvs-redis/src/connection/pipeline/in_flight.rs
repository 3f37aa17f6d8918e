//! The stages of one command in a pipeline.

use std::future::ready;
use std::mem;
use std::task::{Context, Poll};
use std::time::Duration;

use kvs::Outcome;
use kvs::entities::Held;
use tokio::time::Instant;

use super::attempt::Attempt;
use super::forward::{Calls, Route};
use super::job::Job;
use super::keys::Keys;
use crate::call::ReplyFuture;
use crate::connection::latency::Timer;
use crate::wire::{ErrorReply, Response};

/// What runs a command.
pub(in crate::connection) enum Work {
    /// A future that is polled once the commands that it follows have finished.
    Single(ReplyFuture),
    Job(Box<Job>),
}

pub(super) struct InFlight {
    pub(super) keys: Keys,
    pub(super) request_bytes: usize,
    pub(super) timer: Timer,
    /// Whether the command has waited for an earlier one.
    pub(super) has_waited: bool,
    /// Whether the command was forwarded to this node, and is [unrepeatable](Job::is_unrepeatable). Its reply must fit the
    /// response, so it starts only once the sizes of the earlier such replies are known.
    pub(super) must_fit: bool,
    pub(super) stage: Stage,
}

pub(super) enum Stage {
    Queued(Work),
    Running(ReplyFuture),
    Attempting(Box<Job>, Attempt),
    /// Part of a call to this node.
    Sent(Box<Job>, [u8; 16]),
    /// The attempt has failed, and later ones decide whether it can be repeated.
    Lost(Box<Job>, Outcome, ErrorReply),
    /// The reply, and the command's own time.
    Done(Response, Duration),
}

impl Default for Stage {
    fn default() -> Self {
        Self::Done(Response::default(), Duration::ZERO)
    }
}

impl Stage {
    pub(super) fn is_done(&self) -> bool {
        matches!(self, Self::Done(..))
    }

    pub(super) fn is_lost(&self) -> bool {
        matches!(self, Self::Lost(..))
    }

    fn is_active(&self) -> bool {
        matches!(self, Self::Running(_) | Self::Attempting(..) | Self::Sent(..))
    }

    fn tentative_bytes(&self) -> usize {
        if let Self::Attempting(_, attempt) = self { attempt.reply_bytes() } else { 0 }
    }

    /// Returns the route on which the next job can follow this unfinished command without waiting for it.
    fn route(&self) -> Option<Route> {
        match self {
            Self::Attempting(_, attempt) if attempt.is_ordered() => Some(Route::Here),
            Self::Sent(_, node) => Some(Route::At(*node)),
            _ => None,
        }
    }
}

/// Returns the stages of those of `others` that conflict with `keys`.
fn conflicting<'a>(
    others: &'a [InFlight],
    keys: &'a Keys,
) -> impl DoubleEndedIterator<Item = &'a Stage> {
    others.iter().filter(|other| other.keys.overlap(keys)).map(|other| &other.stage)
}

/// The commands before and after one command.
type Neighbors<'a> = (&'a [InFlight], &'a [InFlight]);

impl InFlight {
    /// Starts the queued command with this `number`, unless it has to wait for an earlier one.
    pub(super) fn start(
        &mut self,
        number: usize,
        (earlier, later): Neighbors<'_>,
        calls: Option<&mut Calls>,
    ) {
        // Each unfinished command has passed this check, so the last one stands for all of them.
        let last = conflicting(earlier, &self.keys).rfind(|stage| !stage.is_done());
        let may_be_large =
            |it: &Self| it.must_fit && !it.stage.is_done() && it.stage.route().is_none();
        let route = match (&self.stage, last) {
            _ if self.must_fit && earlier.iter().rev().any(may_be_large) => None,
            (_, Some(_)) if earlier.iter().any(|it| it.stage.is_lost()) => None,
            (Stage::Queued(Work::Job(job)), _) if !job.is_retry => {
                let is_alone = earlier.is_empty() && later.is_empty();
                Route::of(job, last.map(Stage::route), calls.filter(|_| !is_alone), number)
            }
            (_, None) => Some(Route::Single),
            (_, Some(_)) => None,
        };
        let Some(route) = route else {
            self.has_waited = true;
            return;
        };
        if self.has_waited {
            self.timer.resume(Instant::now());
        }
        if let Stage::Queued(Work::Job(job)) = &mut self.stage
            && job.call.pop_id.is_some()
        {
            // If the sender repeats this pop, it must not take what a later command has pushed.
            let may_push = |it: &Stage| matches!(it, Stage::Queued(Work::Job(it)) if it.may_push());
            job.call.stores_empty_pop |= conflicting(later, &self.keys).any(may_push);
        }
        let is_followed = |keys: &Keys| {
            self.must_fit || conflicting(later, keys).any(|it| matches!(it, Stage::Queued(_)))
        };
        self.stage = match (mem::take(&mut self.stage), route) {
            (Stage::Queued(Work::Single(future)), _) => Stage::Running(future),
            (Stage::Queued(Work::Job(mut job)), Route::At(node)) => {
                job.identify();
                Stage::Sent(job, node)
            }
            (Stage::Queued(Work::Job(mut job)), route) => match job.skipped() {
                Some(reply) => Stage::Running(Box::pin(ready(reply))),
                None if route == Route::Here
                    && (last.is_some() || job.needs_commit() && is_followed(&self.keys)) =>
                {
                    let attempt = Attempt::new(&mut job, last.is_some());
                    Stage::Attempting(job, attempt)
                }
                None => Stage::Running(job.run()),
            },
            (stage, _) => stage,
        };
    }

    /// Polls the command, and returns its reply if it finishes. `lock` passes from one attempt to the next.
    pub(super) fn poll(
        &mut self,
        (earlier, later): Neighbors<'_>,
        cx: &mut Context<'_>,
        lock: &mut Option<Held>,
    ) -> Option<Response> {
        match &mut self.stage {
            Stage::Running(future) => match future.as_mut().poll(cx) {
                Poll::Ready(reply) => Some(reply),
                Poll::Pending => None,
            },
            Stage::Attempting(_, attempt) => {
                let is_behind = || conflicting(earlier, &self.keys).rev().any(Stage::is_active);
                let others =
                    || earlier.iter().chain(later).map(|it| it.stage.tentative_bytes()).sum();
                let Poll::Ready(result) = attempt.poll((cx, lock), others, is_behind) else {
                    return None;
                };
                let Stage::Attempting(job, _) = mem::take(&mut self.stage) else { return None };
                result.map_err(|it| self.stage = Stage::Lost(job, it.outcome(), it.into())).ok()
            }
            Stage::Lost(..) if !conflicting(later, &self.keys).any(Stage::is_active) => {
                let Stage::Lost(mut job, outcome, error) = mem::take(&mut self.stage) else {
                    return None;
                };
                let is_overtaken = conflicting(later, &self.keys).any(|stage| match stage {
                    Stage::Lost(job, Outcome::Unknown, _) => job.may_write(),
                    stage => stage.is_done(),
                });
                if !job.prepare_retry(outcome, is_overtaken) {
                    return Some(error.into());
                }
                self.stage = Stage::Queued(Work::Job(job));
                None
            }
            _ => None,
        }
    }
}
