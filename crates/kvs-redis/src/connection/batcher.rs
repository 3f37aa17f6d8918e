//! Runs a connection's pipelined commands in databases 1 to 15, in order and in batches.
//!
//! There each command waits for the one before it. To save a commit and a round trip per command, the first one takes
//! those behind it along, as one transaction at the database's owner.
//!
//! A transaction must not change any command's result. So if a command fails in it, or its reply is large, the owner
//! discards the transaction and names that command. The commands before it then form a batch, and it runs individually.
//! A script that was stopped doesn't run again: the owner sends its error along.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use kvs::CallOptions;
use kvs::entities::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::admission::Cost;
use super::undelivered::skipped;
use crate::batch::{self, BatchError, BatchResult};
use crate::call::{
    AsyncHandler, Batch, Call, Client, Command, Handler, ReplyFuture, Server, Step, database,
};
use crate::commands::{PopRequest, retry_key};
use crate::wire::{ErrorCode, ErrorReply, Protocol, Request, Response};

/// The commands of a batch that took this long to fail aren't tried individually, because each might take as long.
const SLOW_FAILURE: Duration = Duration::from_secs(2);
/// How often a batch with an idempotency key is sent again after its reply was lost.
const RETRIES_MAX: usize = 3;

/// Collects the consecutive commands of one connection.
#[derive(Default)]
pub(super) struct Batcher(Option<Arc<Mutex<Queue>>>);

#[derive(Default)]
struct Queue {
    /// The replies of the oldest commands, which have run in a batch.
    replies: VecDeque<Response>,
    /// The commands after those.
    waiting: VecDeque<Waiting>,
}

struct Waiting {
    command: &'static Command,
    handler: AsyncHandler,
    call: Call,
    request: Request,
    cost: Cost,
    runs_individually: bool,
    /// The reply of a script that was stopped in a batch, or of a pop that is skipped.
    error: Option<Response>,
}

impl Batcher {
    /// Returns `command` if it can be part of a batch. If not, later commands start a new batch.
    pub(super) fn accept(
        &mut self,
        client: &Client,
        command: Option<&'static Command>,
        request: &Request,
    ) -> Option<&'static Command> {
        let accepted = command.filter(|command| {
            !database::of(client, Some(command)).is_zero()
                && client.transaction.is_none()
                && client.session.is_none()
                && matches!(command.handler, Handler::Async(_) | Handler::Script)
                && database::fits_transaction(command)
                && command.keys(request).next().is_some()
        });
        if accepted.is_none() {
            self.0 = None;
        }
        accepted
    }

    /// Adds an [accepted](Self::accept) command. Its future must not be polled until all earlier ones have finished.
    pub(super) fn add(
        &mut self,
        command: &'static Command,
        handler: AsyncHandler,
        call: Call,
        request: Request,
        cost: Cost,
    ) -> ReplyFuture {
        let queue = self.0.get_or_insert_default().clone();
        let waiting = Waiting {
            command,
            handler,
            call,
            request,
            cost,
            runs_individually: false,
            error: None,
        };
        queue.lock().waiting.push_back(waiting);
        Box::pin(async move {
            loop {
                let work = queue.lock().next();
                match work {
                    Work::Done(reply) => return reply,
                    Work::Single(running) => return running.await,
                    Work::Batch(run) => {
                        let (count, outcome) = (run.count, Box::pin(run.execute()).await);
                        queue.lock().finish(count, outcome);
                    }
                }
            }
        })
    }
}

/// What the oldest command has to do next.
enum Work {
    Done(Response),
    Single(ReplyFuture),
    Batch(Run),
}

/// A batch of the first `count` waiting commands.
struct Run {
    server: Arc<Server>,
    batch: Batch,
    count: usize,
    cost: Cost,
    is_idempotent: bool,
}

enum Outcome {
    /// The replies of the first commands. The others haven't run.
    Replies(Vec<Response>),
    /// Nothing was applied, and the command with this index must run individually.
    Split(usize),
    /// Nothing was applied, because the script with this index was stopped with this error.
    Stopped(usize, Response),
    /// Nothing was applied, for a reason that may concern only some commands.
    Refused,
}

impl Queue {
    fn next(&mut self) -> Work {
        if let Some(reply) = self.replies.pop_front() {
            return Work::Done(reply);
        }
        self.skip_abandoned_pops();
        // A batch has one user, and so one database.
        let user = self.waiting.front().map(|first| &first.call.user);
        let fits = |it: &&Waiting| {
            !it.runs_individually && user.is_some_and(|user| Arc::ptr_eq(user, &it.call.user))
        };
        let count = self.waiting.iter().take_while(fits).count();
        if count > 1
            && let Some(run) = Run::of(self.waiting.make_contiguous().split_at(count).0)
        {
            return Work::Batch(run);
        }
        match self.waiting.pop_front() {
            Some(Waiting { error: Some(error), .. }) => Work::Done(error),
            Some(Waiting { handler, call, request, cost, .. }) => {
                let server = call.server.clone();
                Work::Single(cost.admit(&server, handler(call, request)))
            }
            None => Work::Done(ErrorReply::new("UNKNOWN the command has no reply").into()),
        }
    }

    /// Keeps the waiting pops from running if their client [has left](super::undelivered).
    fn skip_abandoned_pops(&mut self) {
        let blocking = self.waiting.back().and_then(|last| last.call.blocking.as_ref());
        if blocking.is_some_and(|it| it.has_left()) {
            for pop in self.waiting.iter_mut().filter(|it| PopRequest::is_pop(it.command)) {
                (pop.runs_individually, pop.error) = (true, Some(skipped()));
            }
        }
    }

    fn finish(&mut self, count: usize, outcome: Outcome) {
        let individual = match outcome {
            Outcome::Replies(replies) => {
                self.waiting.drain(..replies.len());
                return self.replies.extend(replies);
            }
            Outcome::Split(index) => index..index + 1,
            Outcome::Stopped(index, error) => {
                if let Some(script) = self.waiting.get_mut(index) {
                    script.error = Some(error);
                }
                index..index + 1
            }
            Outcome::Refused => 0..count,
        };
        self.waiting.range_mut(individual).for_each(|it| it.runs_individually = true);
    }
}

impl Run {
    fn of(commands: &[Waiting]) -> Option<Self> {
        let call = &commands.first()?.call;
        let mut keys = Vec::from_iter(commands.iter().flat_map(|it| it.command.keys(&it.request)));
        keys.sort_unstable();
        keys.dedup();
        let mut steps = Vec::from_iter(Step::user(&call.server, &call.user));
        steps.extend([Step::Select(call.database), Step::Pipelined]);
        steps.extend(commands.iter().map(|it| Step::next(it.request.clone())));
        // Like a single pop, a batch must not lose the items of a reply that is lost between nodes.
        let has_pops = commands.iter().any(|it| it.command.pops(&it.request));
        let key = if has_pops { retry_key(&call.server).ok()? } else { None };
        let is_idempotent = key.is_some();
        steps.extend(key.map(|key| Step::Once(key.request(b""))));
        let batch = Batch {
            is_resp3: call.reply.protocol == Protocol::Resp3,
            keys: keys.into_iter().map(|key| Bytes(call.database.qualify(key))).collect(),
            unchanged: Vec::new(),
            steps,
        };
        let cost = commands.iter().fold(Cost::Free, |cost, it| cost.and(it.cost));
        Some(Self {
            server: call.server.clone(),
            batch,
            count: commands.len(),
            cost,
            is_idempotent,
        })
    }

    async fn execute(self) -> Outcome {
        let Self { server, batch, count, cost, is_idempotent } = self;
        let started = Instant::now();
        let sending = Box::pin(send(&server, batch, is_idempotent));
        let bytes = |result: &BatchResult| result.as_ref().map_or(0, |reply| reply.len());
        let result = cost.run(&server, sending, bytes).await;
        let for_all = |error: ErrorReply| Outcome::Replies(vec![Response::from(error); count]);
        match result.unwrap_or_else(|overloaded| Err(overloaded.into())) {
            Ok(replies) => match batch::pipelined_replies(replies, count) {
                Some(replies) => Outcome::Replies(replies),
                None => for_all(ErrorReply::new("UNKNOWN the owner's reply is invalid")),
            },
            Err(BatchError::Split { index, .. }) if index >= count => Outcome::Refused,
            Err(BatchError::Split { index, error: None }) => Outcome::Split(index),
            Err(BatchError::Split { index, error: Some(error) }) => {
                Outcome::Stopped(index, server.fail(error))
            }
            Err(BatchError::Failed(error)) => match error.code() {
                ErrorCode::Unknown => for_all(error),
                ErrorCode::Unavailable if started.elapsed() >= SLOW_FAILURE => for_all(error),
                _ => Outcome::Refused,
            },
        }
    }
}

/// Runs a batch at its owner, and repeats it if that is safe and its outcome is unknown.
async fn send(server: &Arc<Server>, batch: Batch, is_idempotent: bool) -> BatchResult {
    let (options, again) = (CallOptions::default(), is_idempotent.then(|| batch.clone()));
    let result = batch::run(batch, server, &options).await;
    let is_unknown =
        matches!(&result, Err(BatchError::Failed(it)) if it.code() == ErrorCode::Unknown);
    if let Some(batch) = again.filter(|_| is_unknown) {
        for _ in 0..RETRIES_MAX {
            // After an error, the first attempt may still be applied.
            if let Ok(replies) = batch::run(batch.clone(), server, &options).await {
                return Ok(replies);
            }
        }
    }
    result
}
