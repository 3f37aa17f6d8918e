//! Deletes the row generations that flushes and snapshots leave behind.
//!
//! The stored head of a bucket says which generations are in use: the live one, and the spare one for snapshots. All
//! others are garbage, so the purger keeps no state of its own and resumes after a restart. The spare generation is
//! garbage too, unless a snapshot is arriving.

use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use kvs_core::env::spawn;
use kvs_core::{Range, Result};
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};

use super::format::{self, Head};
use super::rows;
use crate::bucket_store::delete_page;
use crate::hash::Bucket;
use crate::log::bucket::Spare;
use crate::log::driver::Driver;

/// The delay before a pass, which lets the other buckets finish their flush, and the delay after an error.
const DELAY: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct Purger {
    /// Held while a page is deleted.
    deleting: Mutex<()>,
    /// Requests that no finished pass covers. A task is running unless it is 0.
    requests: AtomicUsize,
}

impl Purger {
    /// Blocks the purger. Hold the guard while changing which generations of a bucket are in use.
    pub(crate) async fn pause(&self) -> MutexGuard<'_, ()> {
        self.deleting.lock().await
    }
}

impl Driver {
    /// Starts deleting the unused generations of all buckets in the background.
    pub(crate) fn purge(self: &Arc<Self>) {
        if self.writer.purger.requests.fetch_add(1, Ordering::AcqRel) > 0 {
            return;
        }
        let driver = Arc::downgrade(self);
        spawn(async move {
            let mut pause = DELAY;
            loop {
                sleep(pause).await;
                let Some(driver) = driver.upgrade() else { return };
                let requests = &driver.writer.purger.requests;
                let covered = requests.load(Ordering::Acquire);
                pause = match driver.purge_all().await {
                    Ok(()) if requests.fetch_sub(covered, Ordering::AcqRel) == covered => return,
                    Ok(()) => DELAY,
                    Err(error) => {
                        tracing::warn!(node = %driver.id, %error, "can't delete obsolete rows yet");
                        RETRY
                    }
                };
            }
        });
    }

    async fn purge_all(&self) -> Result<()> {
        for (id, head) in format::heads(&self.rows).await? {
            let spare = rows::bucket_range(id, head.spare_generation(), None);
            let unused = unused(id, &head).into_iter().map(|range| (range, false));
            for (mut range, is_spare) in unused.chain([(spare, true)]) {
                loop {
                    let began = Instant::now();
                    let Some(last) = self.purge_page(id, &head, range.clone(), is_spare).await?
                    else {
                        break;
                    };
                    range.0 = Bound::Excluded(last);
                    // Leaves half of the time to clients.
                    sleep(began.elapsed()).await;
                }
            }
        }
        Ok(())
    }

    /// Deletes a page, unless the bucket has changed its generation, which requests another pass.
    async fn purge_page(
        &self,
        id: Bucket,
        head: &Head,
        range: Range,
        is_spare: bool,
    ) -> Result<Option<Vec<u8>>> {
        let _deleting = self.writer.purger.pause().await;
        let stored = format::head(&self.rows, id).await?.map(|head| head.generation);
        // Readers keep using the old generation briefly after the head is stored.
        let log = self.buckets.get(id);
        let read = log.as_ref().map_or(head.generation, |bucket| bucket.now().generation);
        if self.participation.is_closed() || stored != Some(read) || read != head.generation {
            return Ok(None);
        }
        let Some(log) = log.filter(|_| is_spare) else {
            return delete_page(&self.rows, range).await;
        };
        let is_garbage = {
            let state = log.lock();
            // If the generations differ, the last page of a snapshot is queued, and these rows are about to be live.
            state.spare == Spare::Garbage && state.head.generation == head.generation
        };
        if !is_garbage {
            return Ok(None);
        }
        let last = delete_page(&self.rows, range).await?;
        if last.is_none() {
            log.lock().spare = Spare::Staged(0);
        }
        Ok(last)
    }
}

/// Returns the key ranges of a bucket's generations that are neither live nor spare.
fn unused(id: Bucket, head: &Head) -> Vec<Range> {
    let used = [head.generation, head.spare_generation()];
    let unused: Vec<u8> = (0..=u8::MAX).filter(|generation| !used.contains(generation)).collect();
    let runs = unused.chunk_by(|one, next| next - one == 1);
    runs.filter_map(|run| Some(rows::generations(id, *run.first()?..=*run.last()?))).collect()
}
