//! Sends the concurrent writes of a restore together, so that they share round trips and syncs.
//!
//! A batch is only an optimization. Each request that gets no reply from it is sent again on its own, which yields the usual
//! retries and the exact error.

use std::mem::take;
use std::sync::Arc;

use kvs_core::codec::Bytes;
use kvs_core::env::spawn;
use kvs_core::{Result, Value};
use kvs_macros::boxed;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, oneshot};

use super::protocol::{BatchReplies, Request};
use crate::kvs::Kvs;

/// The number of batches in flight. Requests queue for the next one meanwhile.
const BATCHES_AT_ONCE: usize = 4;
/// The number of requests in flight outside batches.
pub(super) const SINGLES_AT_ONCE: usize = 64;
/// The number of requests of a batch that a node serves.
pub(super) const REQUESTS_MAX: usize = 512;
/// The size of the largest request or reply in a batch.
pub(super) const ITEM_BYTES_MAX: usize = 16 << 10;

/// Sends requests to a cluster. The callers limit their concurrency, and thereby the queue.
pub(super) struct Batches {
    cluster: Kvs,
    /// The encoded requests of the next batch.
    queue: Mutex<Vec<(Bytes, oneshot::Sender<Bytes>)>>,
    batches: Semaphore,
    singles: Semaphore,
}

impl Batches {
    pub(super) fn new(cluster: Kvs) -> Arc<Self> {
        let (batches, singles) = (Semaphore::new(BATCHES_AT_ONCE), Semaphore::new(SINGLES_AT_ONCE));
        Arc::new(Self { cluster, queue: Mutex::default(), batches, singles })
    }

    /// Sends a [`Request::Command`] or a [`Request::Write`], and returns its reply.
    #[boxed]
    pub(super) async fn send(self: Arc<Self>, request: Request) -> Result<Vec<u8>> {
        if request.is_repeatable() {
            let encoded = request.to_bytes()?;
            if encoded.len() <= ITEM_BYTES_MAX
                && let Ok(Bytes(reply)) = self.enqueue(encoded).await
            {
                return Ok(reply);
            }
        }
        let _permit = self.singles.acquire().await;
        self.cluster.send(request).await
    }

    fn enqueue(self: &Arc<Self>, request: Vec<u8>) -> oneshot::Receiver<Bytes> {
        let (sender, receiver) = oneshot::channel();
        let mut queue = self.queue.lock();
        queue.push((Bytes(request), sender));
        if queue.len() == 1 {
            spawn(self.clone().send_queued());
        }
        receiver
    }

    async fn send_queued(self: Arc<Self>) {
        let _permit = self.batches.acquire().await;
        let queued = take(&mut *self.queue.lock()).into_iter();
        let (requests, senders): (Vec<_>, Vec<_>) =
            queued.filter(|(_, sender)| !sender.is_closed()).unzip();
        if requests.is_empty() {
            return;
        }
        let replies = self.cluster.send(Request::Batch { requests }).await;
        let replies = replies.and_then(|bytes| BatchReplies::from_bytes(&bytes));
        for (sender, reply) in senders.into_iter().zip(replies.unwrap_or_default()) {
            if let Some(reply) = reply {
                let _ = sender.send(reply);
            }
        }
    }
}
