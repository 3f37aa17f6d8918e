//! Lets identical concurrent queries share one call to their owner.
//!
//! Two identical queries may run at once. Further ones wait, and share the *next* call. That call starts after they have all
//! arrived, so its reply is linearizable for each of them. The reply of a call that is already running would not be.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::CallOptions;
use kvs_core::env::spawn;
use kvs_core::shards::Shards;
use tokio::sync::{Notify, watch};
use tokio::time::timeout;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::entities::Entities;
use crate::registry::Command;
use crate::reply::Answer;

/// The number of identical queries that run without waiting.
const RUNNING_MAX: usize = 2;
/// How long the next call waits for those. They may have stalled with their connections.
const WAIT_MAX: Duration = Duration::from_millis(100);
/// A query with a longer encoding is not shared.
pub(super) const QUERY_BYTES_MAX: usize = 256;

/// The running queries of one node.
pub(super) struct SharedReads {
    owners: Arc<dyn Entities>,
    /// By the hash of the name and the query. A collision only makes a query wait.
    queries: Shards<HashMap<usize, Calls>>,
}

#[derive(Default)]
struct Calls {
    running: usize,
    next: Option<Arc<NextCall>>,
}

struct NextCall {
    name: Arc<[u8]>,
    query: Command,
    start: Notify,
    /// Closes without a reply if the call fails.
    reply: watch::Sender<Vec<u8>>,
}

/// How a query gets its reply.
pub(super) enum Share<'a> {
    /// From a call of its own, during which it holds the guard.
    Own(#[expect(dead_code, reason = "it is only dropped")] Running<'a>),
    Next(SharedReply),
}

/// Counts a call until dropped.
pub(super) struct Running<'a>(&'a SharedReads, usize);

pub(super) struct SharedReply(watch::Receiver<Vec<u8>>);

impl SharedReply {
    /// Returns `None` if the call has failed. Each caller then gets its error from a call of its own.
    pub(super) async fn wait(&mut self) -> Option<Answer> {
        self.0.changed().await.ok()?;
        Some(Answer::from_bytes(self.0.borrow().clone()))
    }
}

impl SharedReads {
    pub(super) fn new(owners: Arc<dyn Entities>) -> Arc<Self> {
        Arc::new(Self { owners, queries: Shards::default() })
    }

    /// Registers a query, unless it can't be shared. Allocates only if it has to wait.
    pub(super) fn enter(
        self: &Arc<Self>,
        name: &Arc<[u8]>,
        query: &Command,
        options: &CallOptions,
    ) -> Option<Share<'_>> {
        if options.session.is_some() || options.pending.is_some() || !query.is_shareable() {
            return None;
        }
        let mut buffer = [0; QUERY_BYTES_MAX];
        let encoded = postcard::to_slice(query.untyped(), &mut buffer).ok()?;
        let hash = xxh3_64_with_seed(encoded, xxh3_64(name)) as usize;
        let mut queries = self.queries.lock_at(hash);
        let calls = queries.entry(hash).or_default();
        if let Some(next) = &calls.next {
            let is_same = next.name == *name && next.query == *query;
            return is_same.then(|| Share::Next(SharedReply(next.reply.subscribe())));
        }
        if calls.running < RUNNING_MAX {
            calls.running += 1;
            return Some(Share::Own(Running(self, hash)));
        }
        let ((reply, receiver), start) = (watch::channel(Vec::new()), Notify::new());
        let next = Arc::new(NextCall { name: name.clone(), query: query.clone(), start, reply });
        // A task of its own, because the call must outlive its first caller.
        spawn(self.clone().call(hash, calls.next.insert(next).clone()));
        Some(Share::Next(SharedReply(receiver)))
    }

    async fn call(self: Arc<Self>, hash: usize, call: Arc<NextCall>) {
        let _may_time_out = timeout(WAIT_MAX, call.start.notified()).await;
        let start = |calls: &mut Calls| *calls = Calls { running: calls.running + 1, next: None };
        start(self.queries.lock_at(hash).entry(hash).or_default());
        let _running = Running(&self, hash);
        let ran = self.owners.run(&call.name, call.query.clone(), &CallOptions::default()).await;
        if let Some(answer) = ran.ok().filter(|answer| answer.failure().is_none()) {
            call.reply.send_replace(answer.into_bytes());
        }
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let mut queries = self.0.queries.lock_at(self.1);
        let Some(calls) = queries.get_mut(&self.1) else { return };
        calls.running -= 1;
        match &calls.next {
            Some(next) => next.start.notify_one(),
            None if calls.running == 0 => drop(queries.remove(&self.1)),
            None => {}
        }
    }
}
