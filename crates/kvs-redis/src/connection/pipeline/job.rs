//! A command that can overlap with the commits of earlier ones, or travel to its owner together with them.

use std::borrow::Cow;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use kvs::entities::{Held, PendingCommits};
use kvs::{CommandId, DbaError, Outcome};

use crate::call::{AsyncHandler, Call, Client, Command, Handler, ReplyFuture, database};
use crate::commands::PopRequest;
use crate::connection::admission::Cost;
use crate::connection::undelivered::skipped;
use crate::wire::{Request, Response};

/// A command with a larger reply is committed before the next one starts.
const ORDERED_REPLY_BYTES_MAX: usize = 4 << 10;

/// A command whose handler has not started, or may have to start again.
pub(in crate::connection) struct Job {
    pub(super) command: &'static Command,
    pub(super) handler: AsyncHandler,
    pub(super) call: Call,
    pub(super) request: Request,
    pub(super) cost: Cost,
    /// Whether the ring has other members.
    pub(super) has_peers: bool,
    /// Whether an attempt was lost. The next one waits for all earlier commands, runs individually, and is final.
    pub(super) is_retry: bool,
}

/// An attempt that lets later commands start before it is committed.
pub(super) struct Attempt {
    /// Fails if the commit does.
    future: BoxFuture<'static, Result<Response, DbaError>>,
    pending: PendingCommits,
    is_ordered: Arc<AtomicBool>,
}

impl Attempt {
    /// Returns whether the handler has finished, so that later commands at the same owner see its writes.
    pub(super) fn is_ordered(&self) -> bool {
        self.is_ordered.load(Ordering::Relaxed)
    }

    /// Polls the attempt. Commits finish in order, so one that `is_behind` another needs no waker or timer of its own.
    pub(super) fn poll(
        &mut self,
        (context, lock): (&mut Context<'_>, &mut Option<Held>),
        is_behind: impl FnOnce() -> bool,
    ) -> Poll<Result<Response, DbaError>> {
        if !self.is_ordered() {
            let polled = self.pending.with_lock(lock, || self.future.as_mut().poll(context));
            if polled.is_ready() || !self.is_ordered() {
                return polled;
            }
        }
        if is_behind() { Poll::Pending } else { self.future.as_mut().poll(context) }
    }
}

impl Job {
    /// Returns whether `request` uses only entities in one bucket, and nothing that belongs to its connection.
    pub(in crate::connection) fn fits(
        client: &Client,
        command: &Command,
        request: &Request,
    ) -> bool {
        let mut keys = command.keys(request);
        client.server.pipelines.get().is_some()
            && client.transaction.is_none()
            && client.session.is_none()
            && matches!(command.handler, Handler::Async(_) | Handler::Script)
            && database::fits_transaction(command)
            && !database::needs_database_0(command)
            // It reports the closing to another entity, which must not happen before the commit.
            && command.name != "BOARD.CLOSE"
            && keys.next().is_some()
            && (keys.next().is_none() || !database::of(client, Some(command)).is_zero())
    }

    /// Creates the job for a request that [fits](Self::fits).
    pub(in crate::connection) fn new(
        command: &'static Command,
        (handler, call, request): (AsyncHandler, Call, Request),
        cost: Cost,
        has_peers: bool,
    ) -> Box<Self> {
        Box::new(Self { command, handler, call, request, cost, has_peers, is_retry: false })
    }

    /// Returns the stored name of a key, which determines the owner.
    pub(super) fn name(&self) -> Cow<'_, [u8]> {
        let key = self.command.keys(&self.request).next().map_or(&[][..], Vec::as_slice);
        match self.call.database {
            database if database.is_zero() => Cow::Borrowed(key),
            database => Cow::Owned(database.qualify(key)),
        }
    }

    /// Returns the reply of a pop that must not start, because its client [has left](crate::connection::undelivered).
    pub(super) fn skipped(&self) -> Option<Response> {
        let has_left = self.call.blocking.as_ref().is_some_and(|it| it.has_left());
        (has_left && !self.call.is_repeated && PopRequest::is_pop(self.command)).then(skipped)
    }

    /// Gives a pop the id with which it can be repeated after an unknown outcome.
    pub(super) fn identify(&mut self) {
        let (command, request) = (self.command, &self.request);
        let is_atomic_pop = || command.pops(request) && command.keys(request).nth(1).is_some();
        if self.call.pop_id.is_none()
            && (PopRequest::can_undo(command) || is_atomic_pop())
            && self.has_peers
        {
            self.call.pop_id = Some(CommandId::new(&self.call.server.env));
        }
    }

    pub(super) fn may_write(&self) -> bool {
        self.command.may_write(&self.request)
    }

    /// Returns whether the command waits for a commit or a confirmation, which later commands could share.
    pub(super) fn needs_commit(&self) -> bool {
        self.has_peers || self.may_write()
    }

    /// Returns whether the command may give a pop something to take.
    pub(super) fn may_push(&self) -> bool {
        self.may_write() && !PopRequest::can_undo(self.command)
    }

    /// Runs the command until it is committed.
    pub(super) fn run(self) -> ReplyFuture {
        let Self { handler, call, request, cost, .. } = self;
        // Refusing a repeated pop would lose its items.
        if cost == Cost::Free || call.is_repeated {
            return handler(call, request);
        }
        let server = call.server.clone();
        cost.admit(&server, handler(call, request))
    }

    /// Starts an attempt. `is_behind` says whether it follows uncommitted ones.
    pub(super) fn attempt(&mut self, is_behind: bool) -> Attempt {
        self.identify();
        let (pending, is_ordered) = (PendingCommits::new(is_behind), Arc::<AtomicBool>::default());
        let handling = (self.handler)(self.call.pipelined(&pending), self.request.clone());
        // A write keeps its reservation until the commit. A read needs it only until the size of its reply is known.
        let is_write = matches!(self.cost, Cost::Write(_));
        let handling =
            if is_write { handling } else { self.cost.admit(&self.call.server, handling) };
        let (commits, ordered) = (pending.clone(), is_ordered.clone());
        let committing = Box::pin(async move {
            let reply = handling.await;
            // The memory of a large reply is accounted for only once it is final.
            if commits.is_ordered() && reply.len() <= ORDERED_REPLY_BYTES_MAX {
                // Return to `Attempt::poll`, which decides when to continue.
                let pause = |_: &mut Context<'_>| match ordered.swap(true, Ordering::Relaxed) {
                    true => Poll::Ready(()),
                    false => Poll::Pending,
                };
                poll_fn(pause).await;
            }
            commits.wait().await.map(|()| reply)
        });
        if !is_write {
            return Attempt { future: committing, pending, is_ordered };
        }
        let (cost, server) = (self.cost, self.call.server.clone());
        let future = Box::pin(async move {
            let admitted = cost.run(&server, committing, |_| 0).await;
            admitted.unwrap_or_else(|overloaded| Ok(overloaded.into()))
        });
        Attempt { future, pending, is_ordered }
    }

    /// Prepares another attempt after one was lost with this `outcome`, and returns whether that is safe. `is_overtaken` says
    /// whether a later command on the same key may have taken effect.
    pub(super) fn prepare_retry(&mut self, outcome: Outcome, is_overtaken: bool) -> bool {
        self.is_retry = true;
        if outcome == Outcome::NotApplied || !self.may_write() {
            return !is_overtaken;
        }
        // Only a repetition can find the items that a pop has removed.
        self.call.is_repeated = self.call.pop_id.is_some();
        self.call.stores_empty_pop = true;
        self.call.is_repeated
    }
}
