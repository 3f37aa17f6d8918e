//! The commands of a client that are under way.
//!
//! Commands begin in the order in which they were sent, and go on side by side: they share round trips and writes
//! to disk. One that is about the same [`Keys`] as another waits until that is done. The replies come out in
//! order.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::pin;
use std::slice;
use std::task::{Context, Poll};

use xxhash_rust::xxh3::xxh3_64;

use super::commands::{Command, ReplyFuture, Timer};
use super::memory::{Memory, RESERVED_BYTES, Share, reply_or_oom};
use super::request::Request;

/// Most commands of one client that are under way.
pub(crate) const COMMANDS_MAX: usize = 32;
/// What all of them may count for together, by their requests, and by their replies if these are as long as
/// those before. A single one may be larger.
const BYTES_MAX: usize = RESERVED_BYTES;

/// What a command is about, and so which others it can't go on beside.
#[derive(Debug)]
pub(crate) enum Keys {
    /// Everything: it has the connection for itself.
    All,
    /// A key, by its hash. Keys that share one only wait for each other.
    One(u64),
    /// The same for any number of keys.
    These(Vec<u64>),
}

impl Keys {
    /// The keys that a request names for its command. One without keys is about the connection or the server.
    pub(crate) fn of(command: Option<&Command>, request: &Request) -> Self {
        let keys = command.into_iter().flat_map(|command| command.keys(request));
        let mut hashes = keys.map(|key| xxh3_64(key));
        match (hashes.next(), hashes.next()) {
            (None, _) => Self::All,
            (Some(one), None) => Self::One(one),
            (Some(one), Some(other)) => {
                Self::These([one, other].into_iter().chain(hashes).collect())
            }
        }
    }

    fn hashes(&self) -> &[u64] {
        match self {
            Self::All => &[],
            Self::One(hash) => slice::from_ref(hash),
            Self::These(hashes) => hashes,
        }
    }

    fn meet(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::All, _) | (_, Self::All) => true,
            (Self::One(one), Self::One(other)) => one == other,
            _ => self.hashes().iter().any(|hash| other.hashes().contains(hash)),
        }
    }
}

/// The commands of a client that are under way, and the replies that wait for those before.
pub(super) struct Pipeline {
    /// In the order in which they were sent.
    commands: VecDeque<InFlight>,
    /// What their requests count for.
    request_bytes: usize,
    /// How long replies have been lately.
    reply_bytes: usize,
    /// How long the replies are that wait.
    waiting_bytes: usize,
    /// What they hold of the server's memory.
    share: Share,
}

struct InFlight {
    keys: Keys,
    request_bytes: usize,
    /// How many of those before it have to be done first.
    waits_for: usize,
    timer: Timer,
    /// `None` once the reply is there.
    future: Option<ReplyFuture>,
    reply: Option<Vec<u8>>,
}

impl Pipeline {
    /// An empty one, whose replies hold a share of the server's `memory`.
    pub(super) fn new(memory: &Memory) -> Self {
        Self {
            commands: VecDeque::new(),
            request_bytes: 0,
            reply_bytes: 0,
            waiting_bytes: 0,
            share: Share::new(memory.common.clone()),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    /// Whether a command may be added now; if not, once others are done.
    pub(super) fn accepts(&self, keys: &Keys, request_bytes: usize) -> bool {
        let count = self.commands.len() + 1;
        let has_room = count <= COMMANDS_MAX
            && self.request_bytes + request_bytes <= BYTES_MAX
            && self.reply_bytes * count <= BYTES_MAX;
        self.is_empty() || (has_room && !matches!(keys, Keys::All))
    }

    /// Adds a command. It begins once [`advance`](Self::advance) is waited for, and those before it with the same
    /// keys are done.
    pub(super) fn add(
        &mut self,
        keys: Keys,
        request_bytes: usize,
        timer: Timer,
        future: ReplyFuture,
    ) {
        let before = self.commands.iter().filter(|it| it.reply.is_none() && it.keys.meet(&keys));
        let waits_for = before.count();
        let future = Some(future);
        self.request_bytes += request_bytes;
        self.commands.push_back(InFlight {
            keys,
            request_bytes,
            waits_for,
            timer,
            future,
            reply: None,
        });
    }

    /// Waits until more commands are done; at once if none is under way.
    pub(super) async fn advance(&mut self) {
        poll_fn(|context| self.poll(context)).await;
    }

    /// Lets all commands go on that wait for no other. They are few, and mostly done together, so none has a waker of its own.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let mut has_advanced = !self.is_running();
        let mut rest = self.commands.make_contiguous();
        while let Some(command) = rest.split_off_first_mut() {
            let Some(reply) = command.poll(context) else { continue };
            has_advanced = true;
            self.reply_bytes = reply.len().max(self.reply_bytes / 2);
            let has_room = self.share.try_grow(self.waiting_bytes + reply.len());
            self.waiting_bytes += command.reply.insert(reply_or_oom(reply, has_room)).len();
            for later in
                rest.iter_mut().filter(|it| it.waits_for > 0 && it.keys.meet(&command.keys))
            {
                later.waits_for -= 1;
            }
            if self.waiting_bytes > BYTES_MAX {
                // Long replies can be sent before more are made.
                break;
            }
        }
        if has_advanced { Poll::Ready(()) } else { Poll::Pending }
    }

    fn is_running(&self) -> bool {
        self.commands.iter().any(|command| command.future.is_some())
    }

    /// Waits for something else while the commands go on.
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

    /// The next reply, with what its request has counted for; `None` if its command isn't done.
    pub(super) fn next_reply(&mut self) -> Option<(usize, Vec<u8>)> {
        let InFlight { request_bytes, reply, .. } =
            self.commands.pop_front_if(|first| first.reply.is_some())?;
        let reply = reply?;
        self.request_bytes -= request_bytes;
        self.waiting_bytes -= reply.len();
        self.share.shrink(self.waiting_bytes);
        Some((request_bytes, reply))
    }
}

impl InFlight {
    /// Lets the command go on, if it may; gives its reply if it is done by that.
    fn poll(&mut self, context: &mut Context<'_>) -> Option<Vec<u8>> {
        let future = self.future.as_mut().filter(|_| self.waits_for == 0)?;
        let Poll::Ready(reply) = future.as_mut().poll(context) else { return None };
        self.future = None;
        self.timer.stop();
        Some(reply)
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    #[tokio::test]
    async fn long_replies_have_the_next_commands_wait() {
        let mut pipeline = Pipeline::new(&Memory::default());
        let mut add = |key, length: usize| {
            let keys = Keys::One(key);
            let takes = pipeline.accepts(&keys, 100);
            if takes {
                pipeline.add(keys, 100, Timer::start(None), Box::pin(ready(vec![0; length])));
            }
            takes
        };
        assert!(add(1, BYTES_MAX) && add(2, 10));
        pipeline.advance().await;
        pipeline.advance().await;
        assert!(!pipeline.accepts(&Keys::One(3), 100));
        assert_eq!(pipeline.next_reply().unwrap().1.len(), BYTES_MAX);
        assert_eq!(pipeline.next_reply().unwrap(), (100, vec![0; 10]));
        assert!(pipeline.accepts(&Keys::One(3), 100) && pipeline.next_reply().is_none());
    }
}
