//! Ordered key listing across the ring, as a k-way merge of the buckets.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::try_join_all;
use futures_util::stream::{self as concurrent, StreamExt, TryStreamExt};
use kvs_core::{
    BoxStream, CallOptions, Dba, DbaError, Iterate, Key, Outcome, RecordPlace, Result, delete_all,
    stream,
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
/// The number of keys per bucket in a [page](Ring::key_page).
const PAGE_KEYS: usize = 256;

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

    /// Returns a page of the keys whose partitions start with `prefix`, bucket by bucket, and the cursor of the next page. An
    /// empty page may have a next one.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let config = kvs_rng::node::NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// # let node = kvs_rng::node::Node::start(&kvs_core::Store::memory(), config).await?;
    /// let (keys, _next) = node.ring().key_page(b"a/", Default::default(), &Default::default()).await?;
    /// assert!(keys.is_empty());
    /// # node.shutdown().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[kvs_macros::boxed]
    pub async fn key_page(
        &self,
        prefix: &[u8],
        cursor: RecordPlace,
        options: &CallOptions,
    ) -> Result<(Vec<Key>, Option<RecordPlace>)> {
        let buckets = self.coordinator().layout_for("listing keys")?.hashing().buckets();
        let count = if cursor.after.is_some() { 1 } else { BUCKETS_AT_ONCE as u32 };
        let end = buckets.min(cursor.part.saturating_add(count));
        let (prefix, mut keys) = (Arc::<[u8]>::from(prefix), Vec::new());
        let pages = (cursor.part..end).map(|part| {
            self.keys_of(Bucket(part), &prefix, cursor.after.clone(), PAGE_KEYS, options)
        });
        let pages = try_join_all(pages).await?;
        for (part, page) in (cursor.part..end).zip(pages) {
            keys.extend(page.keys);
            if page.after.is_some() {
                return Ok((keys, Some(RecordPlace { part, after: page.after })));
            }
        }
        Ok((keys, (end < buckets).then_some(RecordPlace { part: end, after: None })))
    }

    /// Fetches a page of a bucket's keys, with the cursor for the next page.
    async fn keys_of(
        &self,
        bucket: Bucket,
        prefix: &Arc<[u8]>,
        mut after: Option<Key>,
        rows: usize,
        options: &CallOptions,
    ) -> Result<Rest> {
        loop {
            let wanted = Wanted::Keys { prefix: prefix.clone(), after, rows };
            let found = self.coordinator().bucket_rows(bucket, &wanted, options).await?;
            let mut keys = VecDeque::new();
            for (key, versions) in found.rows {
                let is_there = match versions.siblings().len() {
                    0 | 1 => !versions.has_ended(self.now_ms()),
                    // The resolver may need the values to decide.
                    _ => self.get_with(&key, options).await?.is_some(),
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
        let first = concurrent::iter(layout.buckets()).map(|bucket| {
            let (ring, prefix, after) = (&ring, &prefix, after.clone());
            async move {
                let rest =
                    ring.keys_of(bucket, prefix, after, rows, &CallOptions::default()).await?;
                Ok::<_, DbaError>((bucket, rest))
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
            let (after, options) = (rest.after.take(), CallOptions::default());
            *rest = self.ring.keys_of(bucket, &self.prefix, after, self.rows, &options).await?;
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
