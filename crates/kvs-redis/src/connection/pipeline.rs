//! The commands that one connection has in flight.
//!
//! Commands start in the order in which they were sent and run concurrently, so they share round trips and disk writes.
//! A command waits for earlier commands with overlapping [`Keys`]. Replies are returned in request order.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::pin;
use std::slice;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use super::latency::Timer;
use crate::call::{Command, Flag, ReplyFuture};
use crate::state::{Memory, Share, reply_or_oom};
use crate::wire::{RESERVED_BYTES, Request, Response};

/// Maximum number of commands in flight per connection.
pub(crate) const COMMANDS_MAX: usize = 32;
/// Maximum total size of the requests in flight, and of their replies as predicted from recent ones. A single command
/// may exceed it.
const BYTES_MAX: usize = RESERVED_BYTES;

/// The keys that a command uses, which decide the commands that it must wait for.
#[derive(Debug)]
pub(crate) enum Keys {
    /// Conflicts with every other command.
    All,
    /// Conflicts with every other command, but can be queued behind them for a [batch](super::batcher).
    Ordered,
    /// The hash of a single key. A hash collision only causes an unnecessary wait.
    One(u64),
    /// The hashes of several keys.
    Many(Vec<u64>),
    /// Publishes a message. Conflicts with all commands but other messages, which keep their order anyway.
    Message,
}

impl Keys {
    /// Extracts a request's keys with its command's key specs. A command without keys affects the connection or the
    /// server, so it conflicts with all others. So does a command that reads keys that it doesn't name.
    pub(crate) fn of(command: Option<&Command>, request: &Request) -> Self {
        if command.is_some_and(|it| it.has(Flag::PubSub) && it.has(Flag::MayReplicate)) {
            return Self::Message;
        }
        let command = command.filter(|command| !command.has(Flag::ReadsOtherKeys));
        let keys = command.into_iter().flat_map(|command| command.keys(request));
        let mut hashes = keys.map(|key| xxh3_64(key));
        match (hashes.next(), hashes.next()) {
            (None, _) => Self::All,
            (Some(one), None) => Self::One(one),
            (Some(one), Some(other)) => {
                Self::Many([one, other].into_iter().chain(hashes).collect())
            }
        }
    }

    /// Orders a command after all earlier ones if it has keys, as databases 1 to 15 do.
    pub(crate) fn in_order(self) -> Self {
        match self {
            Self::One(_) | Self::Many(_) => Self::All,
            keys => keys,
        }
    }

    fn hashes(&self) -> &[u64] {
        match self {
            Self::All | Self::Ordered | Self::Message => &[],
            Self::One(hash) => slice::from_ref(hash),
            Self::Many(hashes) => hashes,
        }
    }

    fn overlap(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Ordered, _) | (_, Self::Ordered) => true,
            (Self::Message, Self::Message) => false,
            (Self::All | Self::Message, _) | (_, Self::All | Self::Message) => true,
            (Self::One(one), Self::One(other)) => one == other,
            _ => self.hashes().iter().any(|hash| other.hashes().contains(hash)),
        }
    }
}

/// The commands in flight, and the finished replies that are queued behind them.
pub(super) struct Pipeline {
    /// In request order.
    commands: VecDeque<InFlight>,
    /// Total size of the requests in `commands`.
    request_bytes: usize,
    /// A decaying maximum of recent reply sizes.
    reply_bytes: usize,
    /// Total size of the queued replies.
    waiting_bytes: usize,
    /// The memory reserved for the queued replies.
    share: Share,
}

struct InFlight {
    keys: Keys,
    request_bytes: usize,
    /// The number of earlier commands that must finish first.
    waits_for: usize,
    timer: Timer,
    /// The command's own time, once it has finished.
    duration: Duration,
    /// `None` once the command has finished.
    future: Option<ReplyFuture>,
    reply: Option<Response>,
}

impl Pipeline {
    /// Creates an empty pipeline that charges its replies to `memory`.
    pub(super) fn new(memory: &Memory) -> Self {
        Self {
            commands: VecDeque::new(),
            request_bytes: 0,
            reply_bytes: 0,
            waiting_bytes: 0,
            share: Share::new(memory.replies.clone()),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    /// Returns whether a command can be added now, or must wait for others to finish.
    pub(super) fn accepts(&self, keys: &Keys, request_bytes: usize) -> bool {
        let count = self.commands.len() + 1;
        let fits = count <= COMMANDS_MAX
            && self.request_bytes + request_bytes <= BYTES_MAX
            && self.reply_bytes * count <= BYTES_MAX;
        self.is_empty() || (fits && !matches!(keys, Keys::All))
    }

    /// Adds a command. It starts when [`advance`](Self::advance) is polled and all earlier commands with the same keys
    /// have finished.
    pub(super) fn add(
        &mut self,
        keys: Keys,
        request_bytes: usize,
        timer: Timer,
        future: ReplyFuture,
    ) {
        let before =
            self.commands.iter().filter(|other| other.reply.is_none() && other.keys.overlap(&keys));
        let waits_for = before.count();
        let future = Some(future);
        self.request_bytes += request_bytes;
        self.commands.push_back(InFlight {
            keys,
            request_bytes,
            waits_for,
            timer,
            duration: Duration::ZERO,
            future,
            reply: None,
        });
    }

    /// Waits until at least one more command finishes. Returns immediately if none is running.
    pub(super) async fn advance(&mut self) {
        poll_fn(|context| self.poll(context)).await;
    }

    /// Polls every command that isn't waiting for another. They share one waker, because there are few and they usually
    /// finish together.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let mut has_advanced = !self.is_running();
        let mut rest = self.commands.make_contiguous();
        while let Some(command) = rest.split_off_first_mut() {
            let Some(reply) = command.poll(context) else { continue };
            has_advanced = true;
            let now = Instant::now();
            command.duration = command.timer.stop(now);
            self.reply_bytes = reply.len().max(self.reply_bytes / 2);
            let fits = self.share.try_grow(self.waiting_bytes + reply.len());
            self.waiting_bytes += command.reply.insert(reply_or_oom(reply, fits)).len();
            for later in rest
                .iter_mut()
                .filter(|other| other.waits_for > 0 && other.keys.overlap(&command.keys))
            {
                later.waits_for -= 1;
                // The first command of a batch runs the others too, so its time is also theirs.
                if !matches!((&command.keys, &later.keys), (Keys::Ordered, Keys::Ordered)) {
                    later.timer.resume(now);
                }
            }
            if self.waiting_bytes > BYTES_MAX {
                // Let the connection send these large replies before more are produced.
                break;
            }
        }
        if has_advanced { Poll::Ready(()) } else { Poll::Pending }
    }

    fn is_running(&self) -> bool {
        self.commands.iter().any(|command| command.future.is_some())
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
        let InFlight { request_bytes, duration, reply, .. } =
            self.commands.pop_front_if(|first| first.reply.is_some())?;
        let reply = reply?;
        self.request_bytes -= request_bytes;
        self.waiting_bytes -= reply.len();
        self.share.shrink(self.waiting_bytes);
        Some((request_bytes, duration, reply))
    }
}

impl InFlight {
    /// Polls the command unless it is waiting for another, and returns its reply if it finishes.
    fn poll(&mut self, context: &mut Context<'_>) -> Option<Response> {
        let future = self.future.as_mut().filter(|_| self.waits_for == 0)?;
        let Poll::Ready(reply) = future.as_mut().poll(context) else { return None };
        self.future = None;
        Some(reply)
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    #[tokio::test]
    async fn large_replies_delay_the_next_commands() {
        let mut pipeline = Pipeline::new(&Memory::default());
        let mut add = |key, length: usize| {
            let keys = Keys::One(key);
            let accepted = pipeline.accepts(&keys, 100);
            if accepted {
                let reply = ready(Response::decode(vec![0; length]));
                pipeline.add(keys, 100, Timer::start(None), Box::pin(reply));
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
