//! Ordered key listing across the ring, as a k-way merge of the buckets.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use async_trait::async_trait;
use futures_util::stream::{self as concurrent, StreamExt, TryStreamExt};
use kvs_core::{
    BoxStream, CallOptions, Dba, DbaError, Iterate, Key, Outcome, Result, delete_all, stream,
};

use super::Ring;
use super::records::Wanted;
use crate::hash::Bucket;

/// The number of buckets whose first page is fetched concurrently.
const BUCKETS_AT_ONCE: usize = 32;
/// The approximate number of buffered keys across all buckets, and the limits per bucket.
const KEYS_HELD: usize = 1 << 16;
const KEYS_MIN: usize = 16;
const KEYS_MAX: usize = 1_000;

/// The state of the merge.
struct Merge {
    ring: Ring,
    prefix: Arc<[u8]>,
    /// The page size per bucket.
    rows: usize,
    /// The next key of each non-empty bucket.
    heads: BTreeMap<Key, Bucket>,
    rest: BTreeMap<Bucket, Rest>,
}

/// A bucket's buffered keys, and the cursor for its next page.
#[derive(Default)]
struct Rest {
    keys: VecDeque<Key>,
    after: Option<Key>,
}

impl Ring {
    /// Like [`keys`](Iterate::keys), but starts after `after`.
    pub fn keys_after(&self, prefix: &[u8], after: Option<Key>) -> BoxStream<'static, Key> {
        let (ring, prefix): (_, Arc<[u8]>) = (self.clone(), prefix.into());
        stream::pages(None, move |merge: Option<Merge>| {
            let (ring, prefix, after) = (ring.clone(), prefix.clone(), after.clone());
            Box::pin(async move {
                let mut merge = match merge {
                    Some(merge) => merge,
                    None => Merge::begin(ring, prefix, after).await?,
                };
                let keys = merge.next().await?;
                let is_more = !merge.heads.is_empty();
                Ok((keys, is_more.then_some(Some(merge))))
            })
        })
    }

    /// Fetches a page of a bucket's keys, with the cursor for the next page.
    async fn keys_of(
        &self,
        bucket: Bucket,
        prefix: &Arc<[u8]>,
        mut after: Option<Key>,
        rows: usize,
    ) -> Result<Rest> {
        loop {
            let wanted = Wanted::Keys { prefix: prefix.clone(), after, rows };
            let options = CallOptions::default();
            let found = self.coordinator().bucket_rows(bucket, &wanted, &options).await?;
            let mut keys = VecDeque::new();
            for (key, versions) in found.rows {
                let is_there = match versions.siblings().len() {
                    0 | 1 => !versions.has_ended(self.now_ms()),
                    // The resolver may need the values to decide.
                    _ => self.get(&key).await?.is_some(),
                };
                keys.extend(is_there.then_some(key));
            }
            after = found.frontier;
            if !keys.is_empty() || after.is_none() {
                return Ok(Rest { keys, after });
            }
        }
    }
}

impl Merge {
    async fn begin(ring: Ring, prefix: Arc<[u8]>, after: Option<Key>) -> Result<Self> {
        let layout = ring.coordinator().layout().ok_or_else(|| DbaError::Ring {
            operation: "listing keys",
            reason: "this node has no layout yet".to_owned(),
            outcome: Outcome::NotApplied,
            is_retryable: true,
        })?;
        layout.check_served("listing keys")?;
        let buckets = layout.hashing().buckets();
        let rows = (KEYS_HELD / buckets as usize).clamp(KEYS_MIN, KEYS_MAX);
        let first =
            concurrent::iter(layout.buckets()).map(|bucket| {
                let (ring, prefix, after) = (&ring, &prefix, after.clone());
                async move {
                    Ok::<_, DbaError>((bucket, ring.keys_of(bucket, prefix, after, rows).await?))
                }
            });
        let rest = first.buffer_unordered(BUCKETS_AT_ONCE).try_collect().await?;
        let mut merge = Self { ring, prefix, rows, heads: BTreeMap::new(), rest };
        for bucket in layout.buckets() {
            merge.advance(bucket).await?;
        }
        Ok(merge)
    }

    /// Moves a bucket's next key, if any, into `heads`.
    async fn advance(&mut self, bucket: Bucket) -> Result<()> {
        let Some(rest) = self.rest.get_mut(&bucket) else { return Ok(()) };
        if rest.keys.is_empty() && rest.after.is_some() {
            *rest = self.ring.keys_of(bucket, &self.prefix, rest.after.take(), self.rows).await?;
        }
        match rest.keys.pop_front() {
            Some(key) => drop(self.heads.insert(key, bucket)),
            None => drop(self.rest.remove(&bucket)),
        }
        Ok(())
    }

    /// Returns the next page of keys.
    async fn next(&mut self) -> Result<Vec<Key>> {
        let mut keys = Vec::new();
        while keys.len() < KEYS_MAX
            && let Some((key, bucket)) = self.heads.pop_first()
        {
            keys.push(key);
            self.advance(bucket).await?;
        }
        Ok(keys)
    }
}

#[async_trait]
impl Iterate for Ring {
    fn keys(&self, prefix: &[u8]) -> BoxStream<'static, Key> {
        self.keys_after(prefix, None)
    }

    async fn delete_prefix(&self, prefix: &[u8]) -> Result<u64> {
        delete_all(self, self.keys(prefix)).await
    }
}
