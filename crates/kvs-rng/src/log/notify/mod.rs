//! Wakes waiting readers after a commit, whichever node commits it.
//!
//! A node subscribes to each name that its readers wait for at *every* replica of the name's bucket (`subscriber.rs`). The replica
//! that owns the bucket notifies its subscribers after each commit (`publisher.rs`). A new owner therefore already has the
//! subscription, and it doesn't matter that a deposed owner may never learn of its successor.
//!
//! One subscription per peer carries all names. Its messages (`message.rs`) are short requests of their own, so a waiting reader holds
//! no forwarded call. An idle subscription costs one heartbeat per second, however many readers wait.
//!
//! # No lost wake-up
//! A notification only tells a reader to read again. The subscriber wakes its readers whenever it may have missed one:
//!
//! - when a peer acknowledges a name, because a commit may have come before the subscription;
//! - when a subscription breaks, because the peer may have committed and then crashed;
//! - once per second while it can't subscribe at a peer that is up, or while most replicas of a name are down;
//! - when a standby has replaced the cluster, because all further commits happen there.

mod message;
mod publisher;
mod subscriber;

use std::sync::Arc;

use kvs_core::Result;
use kvs_core::entity::Changes;
use kvs_core::env::{Background, Random};
use kvs_core::internal::key_events::{KeyEvents, Topic};
use parking_lot::Mutex;

use super::disk::format;
use super::disk::writes::Writes;
use super::network::PeerHealth;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::peers::Layouts;
use message::{Notification, WHAT};
use publisher::Publisher;
use subscriber::Subscriber;

/// Both sides of a node's subscriptions.
pub(crate) struct Notifier {
    /// The subscriptions of this node's readers.
    readers: Arc<Changes>,
    publisher: Publisher,
    layouts: Arc<dyn Layouts>,
    subscriber: Mutex<Option<Background>>,
}

impl Notifier {
    pub(crate) fn start(
        id: NodeId,
        peers: Arc<PeerHealth>,
        layouts: Arc<dyn Layouts>,
        random: Arc<dyn Random>,
    ) -> Self {
        let readers = Arc::<Changes>::default();
        let publisher = Publisher::new(peers.clone());
        let subscriber =
            Subscriber { id, readers: readers.clone(), peers, layouts: layouts.clone(), random };
        let subscriber = Mutex::new(Some(Background::run(subscriber.run())));
        Self { readers, publisher, layouts, subscriber }
    }

    /// Returns the table that readers subscribe to.
    pub(crate) fn changes(&self) -> Arc<Changes> {
        self.readers.clone()
    }

    pub(crate) fn key_events(&self) -> &Arc<KeyEvents> {
        self.readers.key_events()
    }

    fn tables(&self) -> [&Changes; 2] {
        [&self.readers, self.publisher.changes()]
    }

    /// Reports that this node has committed a write to the entity `name`.
    pub(crate) fn committed(&self, name: &[u8]) {
        self.tables().iter().for_each(|table| table.notify(name));
        self.key_events().publish(Topic::Commits, name, "");
    }

    /// Reports that this node has committed these log entries of `bucket`.
    pub(crate) fn committed_entries<'a>(
        &self,
        bucket: Bucket,
        entries: impl Iterator<Item = &'a Writes>,
    ) {
        if !self.tables().iter().any(|table| table.has_subscribers())
            && !self.key_events().is_wanted(Topic::Commits)
        {
            return;
        }
        for writes in entries {
            if !writes.is_flush() {
                let names = writes.parts().filter_map(|part| part.entity().ok());
                names.for_each(|name| self.committed(name));
            } else if let Some(layout) = self.layouts.current() {
                self.key_events().all_changed();
                for table in self.tables() {
                    table.notify_if(|name| layout.bucket_of(name) == bucket);
                }
            }
        }
    }

    /// Handles a [`SUBSCRIBE`](super::SUBSCRIBE) request.
    pub(crate) fn handle_subscribe(&self, from: NodeId, body: &[u8]) -> Result<Vec<u8>> {
        format::encode(WHAT, &self.publisher.subscribe(from, format::decode(WHAT, body)?))
    }

    /// Handles a [`NOTIFY`](super::NOTIFY) request.
    pub(crate) fn handle_notify(&self, body: &[u8]) -> Result<Vec<u8>> {
        let Notification { names } = format::decode(WHAT, body)?;
        names.iter().for_each(|name| self.readers.notify(&name.0));
        Ok(Vec::new())
    }

    /// Ends all subscriptions, and wakes the readers so that they notice the shutdown.
    pub(crate) fn close(&self) {
        self.subscriber.lock().take();
        self.publisher.close();
        self.readers.notify_all();
    }
}
