//! The messages of a transaction or script, which are published only if it commits.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use kvs::entities::Bytes;
use parking_lot::Mutex;

use super::{Kind, Message, PubSub, Request};
use crate::wire::ErrorReply;

/// Maximum total size of a transaction's messages.
const BYTES_MAX: usize = 32 << 20;

/// The buffer of one attempt at a transaction. Clones share it, and dropping the last one discards the messages.
#[derive(Clone, Default)]
pub(crate) struct Deferred(Arc<Mutex<Buffer>>);

#[derive(Default)]
struct Buffer {
    messages: Vec<Message>,
    /// The keyspace events, each after the stored name of its key.
    events: Vec<(Vec<u8>, &'static str)>,
    bytes: usize,
    /// The number of receivers of each channel. The other nodes are asked once per channel.
    receivers: BTreeMap<(Kind, Bytes), u64>,
}

impl Deferred {
    /// Buffers a message, and returns the number of receivers that it would have now.
    pub(crate) async fn add(&self, pubsub: &PubSub, message: Message) -> Result<u64, ErrorReply> {
        let (kind, channel) = (message.kind, message.channel.clone());
        let key = (kind, channel.clone());
        {
            let mut buffer = self.0.lock();
            if buffer.bytes + message.bytes() > BYTES_MAX {
                return Err(ErrorReply::limit(format!(
                    "ERR a transaction or script can publish at most {BYTES_MAX} bytes; nothing was changed"
                )));
            }
            buffer.bytes += message.bytes();
            buffer.messages.push(message);
            if let Some(count) = buffer.receivers.get(&key) {
                return Ok(*count);
            }
        }
        let count = pubsub.broadcast(Request::Receivers { kind, channel }).response().await.count();
        self.0.lock().receivers.insert(key, count);
        Ok(count)
    }

    /// Buffers keyspace events, as far as they fit.
    pub(crate) fn add_events(&self, events: Vec<(Vec<u8>, &'static str)>) {
        let mut buffer = self.0.lock();
        let bytes: usize = events.iter().map(|event| size_of_val(event) + event.0.len()).sum();
        if buffer.bytes + bytes <= BYTES_MAX {
            buffer.bytes += bytes;
            buffer.events.extend(events);
        }
    }

    pub(crate) fn take_events(&self) -> Vec<(Vec<u8>, &'static str)> {
        mem::take(&mut self.0.lock().events)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().messages.is_empty()
    }

    /// Publishes the buffered messages in order, and waits for the other nodes to deliver them.
    pub(crate) async fn publish(&self, pubsub: &PubSub) {
        let messages = mem::take(&mut *self.0.lock()).messages;
        let sent: Vec<_> =
            messages.into_iter().map(|it| pubsub.broadcast(Request::Publish(it))).collect();
        for broadcast in sent {
            broadcast.response().await;
        }
    }
}
