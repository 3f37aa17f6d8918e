//! Notifies subscribers when this node loses ownership of a bucket.

use tokio::sync::broadcast;

use crate::hash::Bucket;

/// The number of notifications that are buffered for a slow subscriber.
const CAPACITY: usize = 4_096;

pub(crate) struct LostBuckets(broadcast::Sender<Bucket>);

impl Default for LostBuckets {
    fn default() -> Self {
        Self(broadcast::Sender::new(CAPACITY))
    }
}

impl LostBuckets {
    pub(crate) fn send(&self, bucket: Bucket) {
        // There may be no subscriber.
        let _ = self.0.send(bucket);
    }

    pub(crate) fn subscribe(&self) -> broadcast::Receiver<Bucket> {
        self.0.subscribe()
    }
}
