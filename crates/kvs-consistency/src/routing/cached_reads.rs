//! Answers queries from a cache: those that accept a [maximum age](CallOptions::max_age), and identical concurrent ones.
//!
//! Two identical queries may run at once without the cache. Further ones ask it for a reply with an age of zero. They then share
//! a call that starts after they have all arrived, so its reply is linearizable for each of them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::internal::Shards;
use kvs_core::internal::binary;
use kvs_core::{CallOptions, Consistency, DbaError, Result};
use tokio::time::timeout;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::entities::Entities;
use crate::registry::Command;
use crate::reply::Answer;
use crate::reply_cache::ReplyCache;

/// The number of identical queries that run without the cache.
const UNSHARED_MAX: usize = 2;
/// A query with a longer encoding is not shared.
pub(super) const QUERY_BYTES_MAX: usize = 256;

/// The cache of one router.
#[derive(Default)]
pub struct CachedReads {
    replies: ReplyCache<Vec<u8>>,
    /// The number of unshared calls, by the hash of the name and the query. A collision only sends a query to the cache.
    running: Shards<HashMap<usize, usize>>,
}

/// How a query gets its reply.
pub(super) enum Share<'a> {
    /// From a call of its own, during which it holds the guard.
    Own(#[expect(dead_code, reason = "it is only dropped")] Running<'a>),
    /// From [`CachedReads::share`].
    Cache,
}

/// Counts a call until dropped.
pub(super) struct Running<'a>(&'a CachedReads, usize);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let mut running = self.0.running.lock_at(self.1);
        let Some(count) = running.get_mut(&self.1) else { return };
        *count -= 1;
        if *count == 0 {
            running.remove(&self.1);
        }
    }
}

impl CachedReads {
    /// Answers `command` from the cache if `options` allow that, and otherwise runs it on `router` without a maximum age.
    pub async fn run(
        &self,
        router: &dyn Entities,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
    ) -> Result<Answer> {
        let mut options = options.clone();
        let max_age = options.max_age.take().filter(|age| !age.is_zero() && command.is_shareable());
        let Some(max_age) = max_age else { return router.run(name, command, &options).await };
        (options.consistency, options.pending) = (Consistency::Linearizable, None);
        let getting = self.get(router, name, command, &options, max_age);
        let Some(deadline) = options.deadline else { return getting.await };
        let got = timeout(deadline, getting).await;
        got.map_err(|_elapsed| DbaError::Deadline { operation: "a read with a maximum age" })?
    }

    /// Decides how a query gets its reply, without allocating. Returns `None` if it can't be shared.
    pub(super) fn enter(
        &self,
        name: &[u8],
        query: &Command,
        options: &CallOptions,
    ) -> Option<Share<'_>> {
        if options.session.is_some()
            || options.pending.is_some()
            || options.restore.is_some()
            || !query.is_shareable()
        {
            return None;
        }
        let mut buffer = [0; QUERY_BYTES_MAX];
        let encoded = binary::to_slice(query.untyped(), &mut buffer).ok()?;
        let hash = xxh3_64_with_seed(encoded, xxh3_64(name)) as usize;
        let mut running = self.running.lock_at(hash);
        let count = running.entry(hash).or_default();
        if *count == UNSHARED_MAX {
            return Some(Share::Cache);
        }
        *count += 1;
        Some(Share::Own(Running(self, hash)))
    }

    /// Returns the reply of a shared call. After a failure it returns `None`, so that each caller gets its error from a call with
    /// its own options.
    pub(super) async fn share(
        &self,
        owners: &dyn Entities,
        name: &Arc<[u8]>,
        query: &Command,
    ) -> Option<Answer> {
        let options = CallOptions::default();
        let shared = self.get(owners, name, query.clone(), &options, Duration::ZERO).await;
        shared.ok().filter(|answer| answer.failure().is_none())
    }

    async fn get(
        &self,
        router: &dyn Entities,
        name: &Arc<[u8]>,
        query: Command,
        options: &CallOptions,
        max_age: Duration,
    ) -> Result<Answer> {
        // The fetch of a read with an age may share a call in turn. Under the same key, it would wait for itself.
        let kind = [u8::from(max_age.is_zero())];
        let key = [&kind[..], &name.len().to_be_bytes(), name, &query.to_bytes()?].concat();
        let fetch = || async {
            match router.run(name, query, options).await {
                Ok(answer) if answer.failure().is_none() => {
                    let reply = answer.into_bytes();
                    let bytes = reply.capacity();
                    Ok((reply, bytes))
                }
                failed => Err(failed),
            }
        };
        let cached = self.replies.get(&key, max_age, fetch).await;
        cached.map_or_else(|failed| failed, |(reply, _)| Ok(Answer::from_bytes(reply)))
    }
}
