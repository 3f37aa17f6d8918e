//! Publish/subscribe across the nodes of a cluster.
//!
//! A subscription exists only on the node that its client is connected to. The publisher's node sends each message to
//! the members that may have a subscriber for it, and adds up their receivers. Nothing is
//! stored: delivery is at most once, in each publisher's order. A subscriber that may have missed a message is
//! disconnected.
//!
//! - [`subscriber`] has the subscriptions of one connection, and [`mailbox`] the messages that wait for it.
//! - [`broker`] has the subscriptions of one node, and delivers to them.
//! - [`link`] carries requests to another node, in the format of [`wire`].
//! - [`interest`] knows which nodes need a message, from the [`filter`] of each.
//! - [`deferred`] holds the messages of a transaction until it commits.

mod broker;
mod deferred;
mod filter;
mod interest;
mod link;
mod mailbox;
mod subscriber;
mod wire;

use std::collections::BTreeMap;
use std::ops::{Index, IndexMut};
use std::sync::Arc;
use std::time::Duration;

use kvs::Kvs;
use kvs::cluster::NodeId;
use kvs::env::{Background, Env};
use kvs::internal::peers;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::wire::ErrorReply;

use interest::Interests;
use link::{Inbound, Link, Receipt};

pub(crate) use broker::Broker;
pub(crate) use deferred::Deferred;
pub(crate) use mailbox::Mailbox;
pub(crate) use subscriber::Subscriber;
pub(crate) use wire::{Message, Request, Response};

/// Maximum length of a channel name or pattern.
const NAME_BYTES_MAX: usize = 16 << 10;
/// How long a client waits for another node. After that, no client waits for that node until it responds again.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// The kind of a subscription. Each kind has its own namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Kind {
    Channel,
    Pattern,
    /// A shard channel. It reaches all nodes like any other channel, but matches no pattern.
    Shard,
}

impl Kind {
    pub(crate) const ALL: [Self; 3] = [Self::Channel, Self::Pattern, Self::Shard];

    /// Returns the prefix of the words `subscribe`, `unsubscribe` and `message` for this kind.
    fn prefix(self) -> &'static str {
        match self {
            Self::Channel => "",
            Self::Pattern => "p",
            Self::Shard => "s",
        }
    }
}

/// One value for each [`Kind`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PerKind<T>(T, T, T);

impl<T> Index<Kind> for PerKind<T> {
    type Output = T;

    fn index(&self, kind: Kind) -> &T {
        match kind {
            Kind::Channel => &self.0,
            Kind::Pattern => &self.1,
            Kind::Shard => &self.2,
        }
    }
}

impl<T> IndexMut<Kind> for PerKind<T> {
    fn index_mut(&mut self, kind: Kind) -> &mut T {
        match kind {
            Kind::Channel => &mut self.0,
            Kind::Pattern => &mut self.1,
            Kind::Shard => &mut self.2,
        }
    }
}

/// A channel name or pattern.
type Name = Arc<[u8]>;

/// Rejects a channel name or pattern that is too long.
pub(crate) fn check_name(name: &[u8]) -> Result<(), ErrorReply> {
    if name.len() > NAME_BYTES_MAX {
        return Err(ErrorReply::new(format!(
            "ERR a channel name or pattern is limited to {NAME_BYTES_MAX} bytes; nothing was changed"
        )));
    }
    Ok(())
}

/// The pub/sub state of a server.
pub(crate) struct PubSub {
    kvs: Kvs,
    env: Env,
    pub(crate) broker: Arc<Broker>,
    interests: Arc<Interests>,
    /// A link to each other member as of the latest request, and the task that renews its filter.
    links: Mutex<BTreeMap<NodeId, (Link, Background)>>,
}

impl PubSub {
    pub(crate) fn new(kvs: Kvs, env: Env) -> Self {
        let broker = Arc::<Broker>::default();
        let interests = Arc::new(Interests::new(broker.clone()));
        Self { kvs, env, broker, interests, links: Mutex::default() }
    }

    /// Disconnects all subscribers, because messages don't reach this node.
    pub(crate) fn disconnect_subscribers(&self) {
        self.broker.disconnect_older_than(Duration::ZERO);
    }

    /// Starts answering the pub/sub requests of other nodes.
    pub(crate) fn serve_peers(&self) {
        if let Some(node) = self.kvs.node() {
            Inbound::serve(self.broker.clone(), &*node.owners());
            self.interests.clone().serve(&*node.owners());
            for peer in peers(node) {
                self.interests.grant(peer);
            }
        }
    }

    #[cfg(test)]
    pub(crate) fn is_sent_to(&self, node: NodeId, channel: &[u8]) -> bool {
        self.interests.includes(node, channel)
    }

    /// Returns once all nodes send the messages for this node's subscriptions.
    pub(crate) async fn announce_subscriptions(&self) {
        if let Some(node) = self.kvs.node() {
            self.interests.announce(&*node.owners()).await;
        }
    }

    /// Runs `request` on this node and queues it for the others. Every node runs requests in the order of these calls.
    pub(crate) fn broadcast(&self, request: Request) -> Broadcast {
        if let Request::Publish(_) = request {
            metrics::counter!("kvs_redis_messages_published_total").increment(1);
        }
        let local = self.broker.handle(&request);
        Broadcast {
            local,
            remote: self.send_to_peers(request),
            deadline: Instant::now() + WAIT_MAX,
        }
    }

    /// Delivers `message` only to the subscribers of this node.
    pub(crate) fn publish_locally(&self, message: &Message) {
        self.broker.deliver_own(message);
    }

    fn send_to_peers(&self, request: Request) -> Vec<Receipt> {
        let Some(node) = self.kvs.node() else { return Vec::new() };
        let Some(layout) = node.layout() else { return Vec::new() };
        let (members, request) = (layout.members(), Arc::new(request));
        let mut links = self.links.lock();
        for (peer, _) in links.extract_if(.., |peer, _| !members.contains_key(peer)) {
            self.interests.forget(peer);
        }
        let receipts = members.keys().filter(|peer| **peer != node.id()).filter_map(|peer| {
            let (link, _) = links.entry(*peer).or_insert_with(|| {
                let following =
                    Background::run(self.interests.clone().follow(node.owners(), *peer));
                (Link::start(node.owners(), *peer, self.env.random.next_u64()), following)
            });
            let is_needed = request.channel().is_none_or(|it| self.interests.includes(*peer, it));
            is_needed.then(|| link.send(&request))?
        });
        receipts.collect()
    }
}

/// A request that is on its way to the other nodes. Dropping this doesn't cancel it.
pub(crate) struct Broadcast {
    local: Response,
    remote: Vec<Receipt>,
    deadline: Instant,
}

impl Broadcast {
    /// Returns the combined response of the nodes that answer in time.
    pub(crate) async fn response(self) -> Response {
        let mut combined = self.local;
        for receipt in self.remote {
            if let Some(response) = receipt.wait(self.deadline).await {
                combined.merge(response);
            }
        }
        combined
    }
}
