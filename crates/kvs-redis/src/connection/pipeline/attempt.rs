//! A run of a [`Job`] that lets later commands start before it is committed.

use std::mem;
use std::task::{Context, Poll, ready};

use futures_util::future::{BoxFuture, FutureExt};
use kvs::DbaError;
use kvs::entities::{Held, PendingCommits};
use kvs::internal::FenceWait;

use super::job::Job;
use crate::commands::runner;
use crate::connection::admission::Cost;
use crate::state::Reservation;
use crate::wire::Response;

/// A reply counts towards the memory budget only once it is final. So if the tentative replies of a pipeline exceed this
/// size, the last one is committed before the next command starts.
const REPLIES_BYTES_MAX: usize = 192 << 10;
/// Replies up to this size are exempt. They add at most 64 KiB.
const SMALL_BYTES: usize = 1 << 10;

pub(super) struct Attempt {
    /// The handler, until it has finished.
    handling: Option<BoxFuture<'static, (Response, Option<Reservation>)>>,
    /// Its reply, which is valid once the `pending` commits have succeeded.
    reply: Response,
    reservation: Option<Reservation>,
    pending: PendingCommits,
    is_ordered: bool,
}

impl Attempt {
    /// Starts an attempt. `is_behind` says whether it follows uncommitted ones.
    pub(super) fn new(job: &mut Job, is_behind: bool) -> Self {
        job.identify();
        let (pending, cost) = (PendingCommits::new(is_behind), job.cost);
        let handling = runner::run(job.command, job.call.pipelined(&pending), job.request.clone());
        // A write keeps its reservation until the commit. A read needs it only until the size of its reply is known.
        let handling = if let Cost::Write(_) = cost {
            let server = job.call.server.clone();
            Box::pin(async move {
                match cost.reserve(&server).await {
                    Ok(mut reservation) => {
                        (FenceWait::releasing(&mut reservation, handling).await, reservation)
                    }
                    Err(overloaded) => (overloaded.into(), None),
                }
            })
        } else {
            cost.admit(&job.call.server, handling).map(|reply| (reply, None)).boxed()
        };
        let (handling, reply) = (Some(handling), Response::default());
        Self { handling, reply, reservation: None, pending, is_ordered: false }
    }

    /// Returns whether the next command may start. At the same owner, it sees this one's writes.
    pub(super) fn is_ordered(&self) -> bool {
        self.is_ordered
    }

    /// Returns the size of the tentative reply.
    pub(super) fn reply_bytes(&self) -> usize {
        self.reply.len()
    }

    /// Polls the attempt, which fails if its commit does. `other_bytes` returns the size of the other tentative replies.
    ///
    /// Commits finish in order, so one that `is_behind` another needs no waker or timer of its own.
    pub(super) fn poll(
        &mut self,
        (context, lock): (&mut Context<'_>, &mut Option<Held>),
        other_bytes: impl FnOnce() -> usize,
        is_behind: impl FnOnce() -> bool,
    ) -> Poll<Result<Response, DbaError>> {
        if let Some(handling) = &mut self.handling {
            let handled = ready!(self.pending.with_lock(lock, || handling.poll_unpin(context)));
            ((self.reply, self.reservation), self.handling) = (handled, None);
            let bytes = self.reply_bytes();
            self.is_ordered = self.pending.is_ordered()
                && (bytes <= SMALL_BYTES || bytes + other_bytes() <= REPLIES_BYTES_MAX);
        }
        if self.is_ordered && is_behind() {
            return Poll::Pending;
        }
        self.pending.poll_wait(context).map_ok(|()| mem::take(&mut self.reply))
    }
}
