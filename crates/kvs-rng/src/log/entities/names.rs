//! Lists entity names, one bucket at a time.
//!
//! A listing skips each bucket that is empty on a majority of its replicas, so empty buckets need no owner. For any
//! other bucket, the owner confirms its ownership with a majority, applies the committed entries, and reads the
//! headers.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::join_all;
use kvs_core::entity::capability::{Catalog, Usage};
use kvs_core::entity::{KeyCount, Names, Place, Survey};
use kvs_core::internal::partition_names;
use kvs_core::store::Heads;
use kvs_core::{CallOptions, Database, Outcome, Result};
use tokio::time::{Instant, timeout_at};

use super::Entities;
use crate::hash::{Bucket, Hashing};
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::log::bucket::Role;
use crate::log::disk::rows;
use crate::log::driver::Driver;
use crate::log::recovery::{HOLDS_MAX, LogContents};
use crate::log::{USED, error};

/// A placeholder entity name for error messages.
const NAME: &[u8] = b"names";
/// The number of buckets in the first round of a search. Each further round checks four times as many.
const FIRST_ROUND_BUCKETS: u32 = 16;

/// Returns a name that hashes to `bucket`.
pub(crate) fn name_in(bucket: Bucket, hashing: Hashing) -> Vec<u8> {
    let mut names = (0..=u32::MAX).map(u32::to_be_bytes);
    names.find(|name| hashing.bucket(name) == bucket).unwrap_or_default().to_vec()
}

#[async_trait]
impl Catalog for Entities {
    async fn names(
        &self,
        prefix: &[u8],
        cursor: &Place,
        limit: usize,
        options: &CallOptions,
    ) -> Result<Names> {
        // A load may begin or finish during the listing.
        let admit = || self.driver.layouts.admit(prefix, Usage::List, options.restore);
        admit()?;
        let names = self.driver.names(prefix, cursor, limit, self.until(options)?).await?;
        admit().map(|()| names)
    }

    async fn partitions(
        &self,
        prefix: &[u8],
        cursor: &Place,
        limit: usize,
        options: &CallOptions,
    ) -> Result<Names> {
        let heads = self.driver.headers(prefix, cursor, limit, self.until(options)?).await?;
        partition_names(&heads, rows::PREFIX, cursor.part, self.driver.env.clock.now_ms())
    }

    async fn count(
        &self,
        database: Database,
        cursor: &Place,
        limit: usize,
        options: &CallOptions,
    ) -> Result<KeyCount> {
        let prefix = database.qualify(b"");
        let admit = || self.driver.layouts.admit(&prefix, Usage::List, options.restore);
        admit()?;
        let count = self.driver.count_keys(database, cursor, limit, self.until(options)?).await?;
        admit().map(|()| count)
    }

    async fn survey(&self, cursor: &Place, limit: usize) -> Result<Survey> {
        self.driver.survey(cursor, limit).await
    }
}

impl Driver {
    /// Returns a page of the names in a bucket that this node owns or can take over. It includes every entity that
    /// existed when the call started.
    pub(crate) async fn names(
        self: &Arc<Self>,
        prefix: &[u8],
        cursor: &Place,
        limit: usize,
        until: Instant,
    ) -> Result<Names> {
        let heads = self.headers(prefix, cursor, limit, until).await?;
        Names::of(&heads, rows::PREFIX, cursor.part, self.env.clock.now_ms())
    }

    /// Counts the entities on a page of [`names`](Self::names).
    pub(crate) async fn count_keys(
        self: &Arc<Self>,
        database: Database,
        cursor: &Place,
        limit: usize,
        until: Instant,
    ) -> Result<KeyCount> {
        let heads = self.headers(&database.qualify(b""), cursor, limit, until).await?;
        KeyCount::of(&heads, database, rows::PREFIX, cursor.part, self.env.clock.now_ms())
    }

    /// Returns a page of the bucket's committed entity headers.
    async fn headers(
        self: &Arc<Self>,
        prefix: &[u8],
        cursor: &Place,
        limit: usize,
        until: Instant,
    ) -> Result<Heads> {
        let id = Bucket(cursor.part);
        let is_ours = |layout: Arc<Layout>| layout.replicas(id).contains(&self.id);
        if !self.layouts.current().is_some_and(is_ours) {
            return Err(error::not_owner(NAME, self.likely_owner(id)));
        }
        let mut bucket = self.bucket(id).await?;
        let epoch = self.own(&mut bucket, NAME, until).await?;
        self.await_intents((&bucket, epoch), |name| name.starts_with(prefix), until).await?;
        let timed_out = |_elapsed| {
            let voters = bucket.lock().voters.all().len();
            error::no_majority(voters, "names", Outcome::NotApplied)
        };
        let confirmed = timeout_at(until, self.confirm(&bucket)).await.map_err(timed_out)?;
        confirmed.map_err(|_unread| error::lost(Outcome::NotApplied))?;
        self.counters.confirmed();
        // Apply the committed entries, since the scan reads only the stored rows.
        let upto = {
            let mut state = bucket.lock();
            self.checkpoint(&bucket, &mut state);
            state.head.commit
        };
        let applied = bucket.progress.until(|it| it.applied >= upto || it.role == Role::Dead);
        timeout_at(until, applied).await.map_err(timed_out)?;
        loop {
            let generation = bucket.now().generation;
            let heads =
                rows::heads(&self.rows, id, generation, prefix, &cursor.after, limit).await?;
            if bucket.is_dead() {
                return Err(error::lost(Outcome::NotApplied));
            }
            // Retry if a snapshot replaced the rows during the scan.
            if bucket.now().generation == generation {
                return Ok(heads);
            }
        }
    }

    /// Returns the first bucket at or after `from` that may have entities, and a name that hashes to it. A bucket that
    /// is empty on a majority is skipped without needing an owner.
    pub(crate) async fn first_used(&self, mut from: u32) -> Result<Option<(u32, Vec<u8>)>> {
        let Some(layout) = self.layouts.current() else {
            return Err(error::unavailable("it has not joined a ring yet"));
        };
        let (hashing, mut round_size) = (layout.hashing(), FIRST_ROUND_BUCKETS);
        while from < hashing.buckets() {
            let end = from.saturating_add(round_size).min(hashing.buckets());
            let (mut found, mut unsure) = (None, Vec::new());
            for id in (from..end).map(Bucket) {
                let contents = self.trusted_contents(id, &layout).await?;
                if contents > LogContents::Empty {
                    found = Some(id);
                    break;
                }
                unsure.push((id, contents));
            }
            if let Some(id) = self.first_not_empty(&unsure, &layout).await.map(|it| it.0).or(found)
            {
                return Ok(Some((id.0, name_in(id, hashing))));
            }
            (from, round_size) = (end, (round_size * 4).min(HOLDS_MAX as u32));
        }
        Ok(None)
    }

    /// Returns whether the bucket of `name` has a log, without electing an owner.
    ///
    /// # Errors
    /// Fails if too few replicas know.
    pub(crate) async fn is_used(&self, name: &[u8]) -> Result<bool> {
        let Some(layout) = self.layouts.current() else {
            return Err(error::unavailable("it has not joined a ring yet"));
        };
        let id = layout.bucket_of(name);
        let own = self.trusted_contents(id, &layout).await?;
        if own > LogContents::Empty {
            return Ok(true);
        }
        match self.first_not_empty(&[(id, own)], &layout).await {
            None => Ok(false),
            Some((_, has_log)) if has_log || layout.has_moved() => Ok(true),
            Some(_) => Err(error::unavailable("too few replicas have answered")),
        }
    }

    /// Returns the state of the local log, or `Unknown` if it may have lost entries.
    async fn trusted_contents(&self, id: Bucket, layout: &Layout) -> Result<LogContents> {
        let is_ours = layout.replica_sets(id).0.nodes.contains(&self.id);
        match is_ours && !self.buckets.doubts.is_in_doubt(id) {
            true => match self.participation.unless_stalled(self.contents_of(id)).await {
                Err(error) if error.is_retryable() => Ok(LogContents::Unknown),
                contents => contents,
            },
            false => Ok(LogContents::Unknown),
        }
    }

    /// Returns the first of these buckets that a majority doesn't report as empty, and whether any replica has its log. `unsure` has the local state of
    /// each.
    async fn first_not_empty(
        &self,
        unsure: &[(Bucket, LogContents)],
        layout: &Layout,
    ) -> Option<(Bucket, bool)> {
        let mut replies: BTreeMap<Bucket, Vec<LogContents>> =
            unsure.iter().map(|(id, contents)| (*id, vec![*contents])).collect();
        let is_empty = |id: Bucket, replies: &[LogContents]| {
            let nothing =
                replies.iter().filter(|contents| **contents == LogContents::Empty).count();
            replies.iter().all(|contents| *contents <= LogContents::Empty)
                && nothing * 2 > layout.replica_sets(id).0.nodes.len()
        };
        let mut asked: BTreeMap<NodeId, Vec<Bucket>> = BTreeMap::new();
        for (id, _) in replies.iter().filter(|(id, replies)| !is_empty(**id, replies)) {
            let replicas = layout.replica_sets(*id).0.nodes;
            let others = replicas.iter().filter(|node| **node != self.id);
            others.for_each(|node| asked.entry(*node).or_default().push(*id));
        }
        let asked = asked.iter().filter(|(node, _)| self.seems_up(**node));
        let answers = join_all(asked.map(|(node, ids)| self.ask_contents(*node, ids, USED))).await;
        for (id, contents) in answers.into_iter().flatten() {
            replies.entry(id).or_default().push(contents);
        }
        replies
            .into_iter()
            .find(|(id, replies)| !is_empty(*id, replies))
            .map(|(id, replies)| (id, replies.iter().any(|it| *it > LogContents::Empty)))
    }
}
