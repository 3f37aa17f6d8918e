//! Taking over what another replica holds of a bucket.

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
use crate::replica::{Item, Part, ReplicaError};

/// Rows of a page. Requests of clients wait while one is read or stored.
const PAGE_ROWS: usize = 250;
/// Bytes after which a page ends; one row may pass them.
const PAGE_BYTES: usize = 256 << 10;
/// Pages of a bucket that may wait to be stored, so that a disk may be slow for a moment at either end.
const PAGES_AHEAD: usize = 8;
/// So many buckets that are copied are stored at once: one is made ready while another goes to the disk.
pub(super) const STORED_AT_ONCE: usize = 2;

/// Another replica could not be read to the end. What was taken over stays.
#[derive(Debug, Error)]
pub(super) enum ReadError {
    #[error(transparent)]
    Peer(#[from] Failure),
    #[error(transparent)]
    Replica(#[from] ReplicaError),
    #[error("the replica returned rows that were not requested")]
    UnexpectedRows,
}

/// What came from another replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Pulled {
    /// Whether that has all that it ever acknowledged.
    pub(super) is_whole: bool,
    /// How many rows were newer there.
    pub(super) rows: u64,
}

/// How far another replica has been read.
struct Reading {
    from: NodeId,
    bucket: Bucket,
    since: u64,
    /// What is left of it; up to a key if a request has no room for the digests of all rows here.
    part: Part,
    /// The digests of the rows here in that part, once they were read.
    known: Option<Vec<u64>>,
}

/// Rows that are others at another replica than here.
struct Page {
    rows: Vec<Item>,
    is_whole: bool,
    is_last: bool,
}

impl Page {
    fn bytes(&self) -> usize {
        self.rows.iter().map(item_len).sum()
    }

    /// The next page, together with those behind it until there are so many bytes, or no more come.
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
    /// Stores what `from` holds of a bucket and this node doesn't, as long as both go by the same replicas as `layout`.
    pub(super) async fn pull_bucket(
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
        // Where nothing is held there is nothing to read.
        let known = part.leaves.iter().all(|leaf| ours.sum(*leaf) == 0).then(Vec::new);
        let is_copied = layout.stage(bucket) == Stage::Copying;
        // Rows that are new here are stored many at once, if that is of use.
        let bulk_bytes = self.replica().bulk_bytes().filter(|_| is_copied && known.is_some());
        let mut reading = Reading { from, bucket, since, part, known };
        let page = match self.next_page(&mut reading).await {
            // A release that doesn't know how refuses, and gives all. One that can't be reached gives nothing.
            Err(ReadError::Peer(error @ Failure::NotSent(_))) => {
                tracing::debug!(%from, %bucket, %error, "falling back to reading the whole bucket");
                return self.pull_whole_bucket(bucket, layout, from, pulled).await;
            }
            page => page?,
        };
        let (pages, mut arrived) = mpsc::channel(PAGES_AHEAD);
        // The next pages come while others are stored, or wait for their turn.
        let reading = async move {
            let mut page = page;
            loop {
                let (is_last, bytes) = (page.is_last, page.bytes());
                // Of long rows no more than one page is on its way beside the one that is stored.
                let capacity = if bytes <= 2 * PAGE_BYTES { 1 } else { PAGES_AHEAD };
                // Who stores no more has said why.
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
            // It is never closed.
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
        // What has come is stored, also if no more does.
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

    async fn pull_whole_bucket(
        &self,
        bucket: Bucket,
        layout: &Layout,
        from: NodeId,
        mut pulled: Pulled,
    ) -> Result<Pulled, ReadError> {
        let mut after = None;
        loop {
            let since = layout.records_since(bucket);
            let page =
                self.flagged_page_at(from, bucket, since, after.as_ref(), PAGE_ROWS, PAGE_BYTES);
            let Flagged { held: (items, more), is_whole } = page.await?;
            pulled.is_whole &= is_whole;
            let last = items.last().map(|item| item.key.clone());
            if more && (last.is_none() || last == after) {
                return Err(ReadError::UnexpectedRows);
            }
            pulled.rows += self.store_pulled(bucket, layout, items).await?;
            if !more {
                return Ok(pulled);
            }
            after = last;
        }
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
        // A joint bucket needs more replicas than others, so it doesn't wait: they do in its place.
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
        let stored = self.replica().store_under(stay, bucket, items).await?;
        if reason != Reason::Recovery && !is_joint {
            self.inner.throttle.back_off(began.elapsed()).await;
        }
        // Of some keys there may have been older versions.
        let newer = count.saturating_sub(stored.more.len()).max(1);
        Ok(if stored.is_changed { newer as u64 } else { 0 })
    }
}
