//! Pulling a bucket's missing rows from another replica.

use futures_util::future::join;
use thiserror::Error;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::Coordinator;
use super::calls::item_len;
use super::error::Failure;
use super::message::Flagged;
use super::telemetry::Reason;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::{Layout, Stage};
use crate::replica::{Dirtied, Item, Part, ReplicaError};

/// Rows per page. Client requests wait while a page is read or stored.
const PAGE_ROWS: usize = 250;
/// The byte limit of a page, which one row may exceed.
const PAGE_BYTES: usize = 256 << 10;
/// Pages buffered per bucket, to absorb brief disk stalls at either end.
const PAGES_AHEAD: usize = 8;
/// The number of incoming buckets stored concurrently, so that one is prepared while another is written.
pub(super) const STORED_AT_ONCE: usize = 2;

/// A pull was interrupted. The rows stored so far are kept.
#[derive(Debug, Error)]
pub(super) enum ReadError {
    #[error(transparent)]
    Peer(#[from] Failure),
    #[error(transparent)]
    Replica(#[from] ReplicaError),
    #[error("the replica returned rows that were not requested")]
    UnexpectedRows,
}

/// The result of a pull.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Pulled {
    /// Whether the source has every write that it acknowledged.
    pub(super) is_whole: bool,
    /// The number of rows that were newer at the source.
    pub(super) rows: u64,
}

/// The progress of a pull.
struct Reading {
    from: NodeId,
    bucket: Bucket,
    since: u64,
    /// The remaining part. It has an upper bound if the local digests don't fit in one request.
    part: Part,
    /// The digests of the local rows in that part, once read.
    known: Option<Vec<u64>>,
}

/// A page of rows that differ from the local ones.
struct Page {
    rows: Vec<Item>,
    is_whole: bool,
    is_last: bool,
}

impl Page {
    fn bytes(&self) -> usize {
        self.rows.iter().map(item_len).sum()
    }

    /// Receives pages and concatenates them until they reach `bytes` bytes or the stream ends.
    async fn next(pages: &mut mpsc::Receiver<Self>, bytes: usize) -> Option<Self> {
        let mut all = pages.recv().await?;
        let mut held = all.bytes();
        while !all.is_last
            && held < bytes
            && let Some(page) = pages.recv().await
        {
            held += page.bytes();
            all.rows.extend(page.rows);
            all.is_whole &= page.is_whole;
            all.is_last = page.is_last;
        }
        Some(all)
    }
}

impl Coordinator {
    /// Fetches and stores the rows of a bucket that `from` has and this node lacks. Fails if the bucket's version on
    /// either node differs from that in `layout`.
    ///
    /// A replica that lacks acknowledged writes also lacks their dirty keys, so it adopts those of `from`. The rows of a bucket that
    /// it fills from scratch therefore needn't be shipped again.
    pub(super) async fn pull_bucket(
        &self,
        bucket: Bucket,
        layout: &Layout,
        from: NodeId,
    ) -> Result<Pulled, ReadError> {
        // A new replica counts from the joint stage on, in which it pulls again.
        let adopts = layout.record_chain().is_some()
            && layout.replicas(bucket).contains(&self.id())
            && !self.replica().is_whole(bucket);
        let mut pulled = self.pull_rows(bucket, layout, from).await?;
        if adopts {
            pulled.is_whole &= self.adopt_dirty(bucket, layout, from).await?;
        }
        Ok(pulled)
    }

    async fn pull_rows(
        &self,
        bucket: Bucket,
        layout: &Layout,
        from: NodeId,
    ) -> Result<Pulled, ReadError> {
        let since = layout.records_since(bucket);
        let theirs = self.flagged_digests_at(from, bucket, since).await?;
        let ours = self.replica().digests(bucket).await?;
        let mut pulled = Pulled { is_whole: theirs.is_whole, rows: 0 };
        let leaves = ours.differing(&theirs.held).filter(|leaf| theirs.held.sum(*leaf) != 0);
        let part = Part { leaves: leaves.collect(), ..Part::default() };
        if part.leaves.is_empty() {
            return Ok(pulled);
        }
        // Empty local leaves have no row digests to read.
        let known = part.leaves.iter().all(|leaf| ours.sum(*leaf) == 0).then(Vec::new);
        let is_copied = layout.stage(bucket) == Stage::Copying;
        // Bulk-load new rows if the engine benefits from it.
        let bulk_bytes = self.replica().bulk_bytes().filter(|_| is_copied && known.is_some());
        let mut reading = Reading { from, bucket, since, part, known };
        let page = self.next_page(&mut reading).await?;
        let (pages, mut arrived) = mpsc::channel(PAGES_AHEAD);
        // Prefetch pages while earlier ones are stored or wait for a permit.
        let reading = async move {
            let mut page = page;
            loop {
                let (is_last, bytes) = (page.is_last, page.bytes());
                // With large rows, prefetch only one page.
                let capacity = if bytes <= 2 * PAGE_BYTES { 1 } else { PAGES_AHEAD };
                // If the receiver is gone, the storing side reports the error.
                if pages.send(page).await.is_err()
                    || is_last
                    || pages.reserve_many(capacity).await.is_err()
                {
                    return Ok::<_, ReadError>(());
                }
                page = self.next_page(&mut reading).await?;
            }
        };
        let storing = async move {
            // The semaphore is never closed.
            let _permit = if is_copied { self.inner.copying.acquire().await.ok() } else { None };
            while let Some(page) = Page::next(&mut arrived, bulk_bytes.unwrap_or(0)).await {
                pulled.is_whole &= page.is_whole;
                pulled.rows += self.store_pulled(bucket, layout, page.rows).await?;
                if page.is_last {
                    break;
                }
            }
            Ok(pulled)
        };
        // Received pages are stored even if reading fails.
        let (read, pulled) = join(reading, storing).await;
        read?;
        pulled
    }

    async fn next_page(&self, reading: &mut Reading) -> Result<Page, ReadError> {
        let Reading { from, bucket, since, .. } = *reading;
        if reading.known.is_none() {
            let ours = self.replica().row_digests(bucket, &reading.part).await?;
            (reading.known, reading.part.upto) = (Some(ours.found), ours.next);
        }
        let (part, known) = (&reading.part, reading.known.clone().unwrap_or_default());
        let page = self.rows_but_at(from, bucket, since, part, known, PAGE_ROWS, PAGE_BYTES);
        let Flagged { held, is_whole } = page.await?;
        let next = held.next.or_else(|| {
            reading.known = None;
            reading.part.upto.take()
        });
        if next.is_some() && next <= reading.part.after {
            return Err(ReadError::UnexpectedRows);
        }
        let is_last = next.is_none();
        reading.part.after = next;
        Ok(Page { rows: held.found, is_whole, is_last })
    }

    async fn store_pulled(
        &self,
        bucket: Bucket,
        layout: &Layout,
        items: Vec<Item>,
    ) -> Result<u64, ReadError> {
        if items.iter().any(|item| layout.bucket_of(item.key.partition()) != bucket) {
            return Err(ReadError::UnexpectedRows);
        }
        if items.is_empty() {
            return Ok(0);
        }
        let reason = match layout.stage(bucket) {
            Stage::Settled if self.replica().may_mint(bucket) => Reason::Comparison,
            Stage::Settled => Reason::Recovery,
            Stage::Copying | Stage::Joint => Reason::Move,
        };
        let (count, bytes) = (items.len(), items.iter().map(item_len).sum());
        self.inner.meters.receives(reason, bytes);
        // A joint bucket needs a larger quorum, so it isn't throttled. Other buckets wait longer instead.
        let is_joint = layout.stage(bucket) == Stage::Joint;
        match reason {
            Reason::Recovery => {}
            _ if is_joint => {
                self.inner.throttle.reserve(bytes);
            }
            _ => self.inner.throttle.acquire(bytes).await,
        }
        let stay = self.stay(bucket, layout.records_since(bucket)).await?;
        let began = Instant::now();
        let is_filling = self.replica().is_filling(bucket);
        let dirtied = if is_filling { Dirtied::Nothing } else { Dirtied::Changed };
        let stored = self.replica().store_under(stay, bucket, items, dirtied).await?;
        if reason != Reason::Recovery && !is_joint {
            self.inner.throttle.back_off(began.elapsed()).await;
        }
        // Exclude the keys for which the source's versions were older.
        let newer = count.saturating_sub(stored.more.len()).max(1);
        Ok(if stored.is_changed { newer as u64 } else { 0 })
    }
}
