//! Deletes the row generations that flushes leave behind.
//!
//! The stored head of a bucket says which generations are in use: the live one, and the spare one for snapshots. All
//! others are garbage, so the purger keeps no state of its own and resumes after a restart.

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
                        tracing::warn!(node = %driver.id, %error, "can't delete flushed rows yet");
                        RETRY
                    }
                };
            }
        });
    }

    async fn purge_all(&self) -> Result<()> {
        for (id, head) in format::heads(&self.rows).await? {
            for mut range in unused(id, &head) {
                loop {
                    let began = Instant::now();
                    let Some(last) = self.purge_page(id, &head, range.clone()).await? else {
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
    async fn purge_page(&self, id: Bucket, head: &Head, range: Range) -> Result<Option<Vec<u8>>> {
        let _deleting = self.writer.purger.pause().await;
        let stored = format::head(&self.rows, id).await?.map(|head| head.generation);
        // Readers keep using the old generation briefly after the head is stored.
        let read = self.buckets.get(id).map_or(head.generation, |bucket| bucket.now().generation);
        if self.participation.is_closed() || stored != Some(read) || read != head.generation {
            return Ok(None);
        }
        delete_page(&self.rows, range).await
    }
}

/// Returns the key ranges of a bucket's generations that are neither live nor spare.
fn unused(id: Bucket, head: &Head) -> Vec<Range> {
    let used = [head.generation, head.spare_generation()];
    let unused: Vec<u8> = (0..=u8::MAX).filter(|generation| !used.contains(generation)).collect();
    let runs = unused.chunk_by(|one, next| next - one == 1);
    runs.filter_map(|run| Some(rows::generations(id, *run.first()?..=*run.last()?))).collect()
}
