//! The messages that wait to be sent to one subscriber.

use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::wire::Message;
use super::{Kind, Name};
use crate::state::client_info::ClientInfo;
use crate::wire::Reply;

/// The log target, which operators' filters may name.
const TARGET: &str = "kvs::resp::pubsub::mailbox";
/// Maximum total size of the messages that wait for one subscriber.
const BACKLOG_BYTES_MAX: usize = 32 << 20;

/// A message that all its receivers on this node share. It counts toward the node's total until the last has sent it.
pub(super) struct Shared {
    message: Message,
    bytes: usize,
    total: Arc<AtomicUsize>,
}

impl Shared {
    pub(super) fn new(message: Message, receivers: usize, total: Arc<AtomicUsize>) -> Arc<Self> {
        let bytes = message.bytes() + receivers * size_of::<Delivery>();
        total.fetch_add(bytes, Ordering::Relaxed);
        Arc::new(Self { message, bytes, total })
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// A message for one subscription.
pub(crate) struct Delivery {
    pub(super) shared: Arc<Shared>,
    /// The pattern that matched, if the subscription is to one.
    pub(super) pattern: Option<Name>,
}

impl Delivery {
    /// Writes everything that precedes the bytes of the [payload](Self::payload). A line break must follow those.
    pub(crate) fn write_head(&self, reply: &mut Reply) {
        let Message { kind, channel, payload } = &self.shared.message;
        match &self.pattern {
            Some(pattern) => {
                reply.push(4);
                reply.bulk("pmessage");
                reply.bulk(pattern);
            }
            None => {
                reply.push(3);
                reply.bulk(if *kind == Kind::Shard { "smessage" } else { "message" });
            }
        }
        reply.bulk(&channel.0);
        reply.bulk_head(payload.0.len());
    }

    pub(crate) fn payload(&self) -> &[u8] {
        &self.shared.message.payload.0
    }
}

/// A subscriber's queue, which the broker fills and the connection drains.
pub(crate) struct Mailbox {
    pub(super) client: Arc<ClientInfo>,
    queue: Mutex<Vec<Delivery>>,
    filled: Notify,
    /// The total size of the messages that are queued or being sent.
    backlog: AtomicUsize,
    is_closed: AtomicBool,
}

impl Mailbox {
    pub(super) fn new(client: Arc<ClientInfo>) -> Self {
        Self {
            client,
            queue: Mutex::default(),
            filled: Notify::new(),
            backlog: AtomicUsize::new(0),
            is_closed: AtomicBool::new(false),
        }
    }

    /// Queues a message, or disconnects the subscriber if it is too far behind.
    pub(super) fn push(&self, delivery: Delivery) {
        let bytes = delivery.shared.message.bytes();
        if self.backlog() + bytes > BACKLOG_BYTES_MAX {
            self.disconnect("slow");
        }
        if self.is_closed.load(Ordering::Relaxed) {
            return;
        }
        self.backlog.fetch_add(bytes, Ordering::Relaxed);
        let mut queue = self.queue.lock();
        queue.push(delivery);
        if queue.len() == 1 {
            self.filled.notify_one();
        }
    }

    pub(super) fn backlog(&self) -> usize {
        self.backlog.load(Ordering::Relaxed)
    }

    /// Closes the subscriber's connection. `reason` is the label of a metric.
    pub(super) fn disconnect(&self, reason: &'static str) {
        if !self.is_closed.swap(true, Ordering::Relaxed) {
            metrics::counter!("kvs_redis_subscribers_dropped_total", "outcome" => reason)
                .increment(1);
            tracing::info!(target: TARGET, from = %self.client.from, reason, "disconnected a subscriber");
            self.client.kill();
        }
    }

    /// Waits until a message is queued. Cancel-safe.
    pub(crate) async fn filled(&self) {
        while self.queue.lock().is_empty() {
            self.filled.notified().await;
        }
    }

    /// Removes all queued messages. Each stays in the backlog until it is [sent](Self::sent).
    pub(crate) fn take(&self) -> Vec<Delivery> {
        mem::take(&mut *self.queue.lock())
    }

    pub(crate) fn sent(&self, delivery: &Delivery) {
        self.backlog.fetch_sub(delivery.shared.message.bytes(), Ordering::Relaxed);
    }
}
