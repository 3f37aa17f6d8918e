//! The commands that one connection has in flight.
//!
//! Commands start in the order in which they were sent and run concurrently, so they share round trips and disk writes.
//! A command follows earlier commands with overlapping [`Keys`]. Replies are returned in request order.
//!
//! A [`Job`] doesn't wait for the commits of the jobs that it follows. If this node is the owner, it starts once they are
//! ordered, and joins their batch. Otherwise they all go to the owner in [one call](forward).
//!
//! If the owner changes, the jobs whose attempts are lost run again in order. One that a later job has overtaken fails instead.
//!
//! Two rules keep that order. A command that follows uncommitted ones runs on the same node as they did, or not at all.
//! And no command is repeated after a later one has taken effect, except a pop, whose id makes the repetition safe.

mod attempt;
mod forward;
mod in_flight;
mod job;
mod keys;
mod receive;

use std::collections::VecDeque;
use std::future::{poll_fn, ready};
use std::mem;
use std::pin::pin;
use std::task::{Context, Poll};
use std::time::Duration;

use kvs::entities::Held;
use tokio::time::Instant;

use super::latency::Timer;
use crate::call::Flag;
use crate::state::{Memory, Share, reply_or_oom};
use crate::wire::{Detail, ErrorCode, RESERVED_BYTES, Response};
use forward::{Calls, Group};
use in_flight::{InFlight, Stage};

pub(super) use in_flight::Work;
pub(super) use job::Job;
pub(super) use keys::Keys;
pub(super) use receive::serve_peers;

/// Maximum number of commands in flight per connection.
pub(crate) const COMMANDS_MAX: usize = 64;
/// Maximum total size of the requests in flight, and of their replies as predicted from recent ones. A single command
/// may exceed it.
const BYTES_MAX: usize = RESERVED_BYTES;
/// If a database is unavailable for this long, the queued jobs fail too, because each might take as long.
const SLOW_FAILURE: Duration = Duration::from_secs(2);

/// The commands in flight, and the finished replies that are queued behind them.
pub(super) struct Pipeline {
    /// In request order.
    commands: VecDeque<InFlight>,
    /// The number of the first of them among all commands.
    first: usize,
    /// The calls to other owners. `None` if the commands have been forwarded to this node.
    calls: Option<Calls>,
    /// Whether jobs may start.
    is_open: bool,
    /// Total size of the requests in `commands`.
    request_bytes: usize,
    /// A decaying maximum of recent reply sizes.
    reply_bytes: usize,
    /// Total size of the queued replies.
    waiting_bytes: usize,
    /// The memory reserved for the queued replies.
    share: Share,
}

impl Pipeline {
    /// Creates an empty pipeline that charges its replies to `memory`.
    pub(super) fn new(memory: &Memory) -> Self {
        Self {
            commands: VecDeque::new(),
            first: 0,
            calls: Some(Calls::default()),
            is_open: true,
            request_bytes: 0,
            reply_bytes: 0,
            waiting_bytes: 0,
            share: Share::new(memory.replies.clone()),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    /// Returns the number of the oldest command in flight, which is how many have been answered.
    pub(super) fn first_number(&self) -> usize {
        self.first
    }

    /// Returns the number that the next command gets.
    pub(super) fn next_number(&self) -> usize {
        self.first + self.commands.len()
    }

    /// Returns whether a command can be added now, or must wait for others to finish.
    pub(super) fn accepts(&self, keys: &Keys, request_bytes: usize) -> bool {
        let count = self.commands.len() + 1;
        let fits = count <= COMMANDS_MAX
            && self.request_bytes + request_bytes <= BYTES_MAX
            && self.reply_bytes * count <= BYTES_MAX;
        self.is_empty() || (fits && !matches!(keys, Keys::All))
    }

    /// Adds a command. It doesn't start until [`advance`](Self::advance) is polled.
    pub(super) fn add(&mut self, keys: Keys, request_bytes: usize, timer: Timer, work: Work) {
        self.request_bytes += request_bytes;
        let must_fit =
            self.calls.is_none() && matches!(&work, Work::Job(it) if it.is_unrepeatable());
        let (has_waited, stage) = (false, Stage::Queued(work));
        self.commands.push_back(InFlight {
            keys,
            request_bytes,
            timer,
            has_waited,
            must_fit,
            stage,
        });
    }

    /// Waits until at least one more command finishes. Returns immediately if none is running.
    pub(super) async fn advance(&mut self) {
        poll_fn(|context| self.poll(context)).await;
    }

    /// Polls all commands that can make progress. They share one waker, because there are few and they usually finish together.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let (mut has_advanced, mut lock) = (false, None);
        loop {
            has_advanced |= self.receive(context);
            // Whether a lost attempt has to be looked at again.
            let (mut has_lost, mut is_unsettled) = (false, false);
            for index in 0..self.commands.len() {
                let was_lost = self.is_lost(index);
                let is_done = self.step(index, context, &mut lock);
                has_advanced |= is_done;
                is_unsettled |= was_lost != self.is_lost(index) || is_done && has_lost;
                has_lost |= was_lost;
                if is_done && self.waiting_bytes > BYTES_MAX {
                    // Let the connection send these large replies before more are produced.
                    break;
                }
            }
            if !self.send() && !is_unsettled {
                return if has_advanced || !self.is_running() {
                    Poll::Ready(())
                } else {
                    Poll::Pending
                };
            }
        }
    }

    fn is_lost(&self, index: usize) -> bool {
        self.commands.get(index).is_some_and(|it| it.stage.is_lost())
    }

    /// Starts or polls one command, and returns whether that finished it.
    fn step(&mut self, index: usize, context: &mut Context<'_>, lock: &mut Option<Held>) -> bool {
        let number = self.first.wrapping_add(index);
        let Some((earlier, [command, later @ ..])) =
            self.commands.make_contiguous().split_at_mut_checked(index)
        else {
            return false;
        };
        if matches!(command.stage, Stage::Queued(_)) && self.is_open {
            command.start(number, (earlier, later), self.calls.as_mut());
        }
        let Some(reply) = command.poll((earlier, later), context, lock) else { return false };
        self.finish(index, reply);
        true
    }

    /// Sends the jobs that are bound for other nodes. Returns whether there is anything new to poll.
    fn send(&mut self) -> bool {
        let (commands, first) = (&mut self.commands, self.first);
        let Some(calls) = &mut self.calls else { return false };
        let groups = calls.take_groups();
        let has_groups = !groups.is_empty();
        for Group { node, numbers, .. } in groups {
            let index_of = |number: &usize| number.wrapping_sub(first);
            if let [only] = &numbers[..]
                && let Some(command) = commands.get_mut(index_of(only))
                && let Stage::Sent(job, _) = mem::take(&mut command.stage)
            {
                command.stage = Stage::Running(job.run());
                continue;
            }
            let jobs = numbers.iter().filter_map(|it| match &commands.get(index_of(it))?.stage {
                Stage::Sent(job, _) => Some(&**job),
                _ => None,
            });
            let jobs = Vec::from_iter(jobs);
            calls.send(node, numbers, &jobs);
        }
        has_groups
    }

    /// Takes the results of finished calls, and returns whether a command has finished.
    fn receive(&mut self, context: &mut Context<'_>) -> bool {
        let mut has_finished = false;
        while let Some(results) = self.calls.as_mut().and_then(|calls| calls.poll(context)) {
            for (number, result) in results {
                let index = number.wrapping_sub(self.first);
                let Some(command) = self.commands.get_mut(index) else { continue };
                let Stage::Sent(job, _) = mem::take(&mut command.stage) else { continue };
                match result {
                    Ok(reply) => {
                        let is_script = job.command.has(Flag::RunsScript);
                        self.finish(index, if is_script { reply.of_script() } else { reply });
                        has_finished = true;
                    }
                    Err(error) => command.stage = Stage::Lost(job, error.outcome(), error.into()),
                }
            }
        }
        has_finished
    }

    /// Queues the reply of a command.
    fn finish(&mut self, index: usize, reply: Response) {
        let Some(command) = self.commands.get_mut(index) else { return };
        let duration = command.timer.stop(Instant::now());
        self.reply_bytes = reply.len().max(self.reply_bytes / 2);
        let fits = self.share.try_grow(self.waiting_bytes + reply.len());
        let reply = reply_or_oom(reply, fits);
        self.waiting_bytes += reply.len();
        self.is_open &= self.calls.is_some()
            || self.waiting_bytes <= receive::REPLIES_BYTES_ENOUGH
                && !receive::needs_more_time(&reply);
        let outage = reply.error().filter(|error| {
            matches!(command.keys, Keys::Ordered)
                && error.code() == ErrorCode::Unavailable
                && error.detail() != Detail::Fenced
                && duration >= SLOW_FAILURE
        });
        let outage = outage.cloned();
        command.stage = Stage::Done(reply, duration);
        let Some(error) = outage else { return };
        for later in self.commands.range_mut(index..) {
            if matches!(&later.stage, Stage::Queued(Work::Job(job)) if !job.call.is_repeated) {
                let reply = Box::pin(ready(error.clone().into()));
                later.stage = Stage::Queued(Work::Single(reply));
            }
        }
    }

    fn is_running(&self) -> bool {
        self.commands.iter().any(|command| match command.stage {
            Stage::Queued(_) => self.is_open,
            _ => !command.stage.is_done(),
        })
    }

    /// Awaits `other` while the commands keep running.
    pub(super) async fn run_while<T>(&mut self, other: impl Future<Output = T>) -> T {
        let mut other = pin!(other);
        loop {
            tokio::select! {
                biased;
                done = &mut other => return done,
                () = self.advance(), if self.is_running() => {}
            }
        }
    }

    /// Returns the request size, own time and reply of the oldest command, or `None` if it has not finished.
    pub(super) fn next_reply(&mut self) -> Option<(usize, Duration, Response)> {
        let InFlight { request_bytes, stage, .. } =
            self.commands.pop_front_if(|first| first.stage.is_done())?;
        let Stage::Done(reply, duration) = stage else { return None };
        self.first = self.first.wrapping_add(1);
        self.request_bytes -= request_bytes;
        self.waiting_bytes -= reply.len();
        self.share.shrink(self.waiting_bytes);
        Some((request_bytes, duration, reply))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn large_replies_delay_the_next_commands() {
        let mut pipeline = Pipeline::new(&Memory::default());
        let mut add = |key, length: usize| {
            let keys = Keys::One(key);
            let accepted = pipeline.accepts(&keys, 100);
            if accepted {
                let reply = ready(Response::decode(vec![0; length]));
                pipeline.add(keys, 100, Timer::start(None), Work::Single(Box::pin(reply)));
            }
            accepted
        };
        assert!(add(1, BYTES_MAX) && add(2, 10));
        pipeline.advance().await;
        pipeline.advance().await;
        assert!(!pipeline.accepts(&Keys::One(3), 100));
        assert_eq!(pipeline.next_reply().unwrap().2.len(), BYTES_MAX);
        let (request_bytes, _, reply) = pipeline.next_reply().unwrap();
        assert_eq!((request_bytes, reply.into_bytes()), (100, vec![0; 10]));
        assert!(pipeline.accepts(&Keys::One(3), 100) && pipeline.next_reply().is_none());
    }
}
