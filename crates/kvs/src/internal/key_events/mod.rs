//! Collects the [key events](kvs_core::internal::key_events) of all nodes.
//!
//! A subscriber opens a session at each other member, and long-polls it. A failed call is never repeated: the subscriber is told of
//! the gap, and a new session starts.

pub(crate) mod publisher;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kvs_consistency::Entities as _;
use kvs_core::Value;
use kvs_core::env::Background;
pub use kvs_core::internal::key_events::{Gap, KeyEvents, Page, Subscription, Topic};
use kvs_macros::boxed;
use kvs_rng::identity::NodeId;
use kvs_rng::node::Node;
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::internal::peers;
use crate::kvs::Kvs;
use publisher::{Request, SERVICE};

/// The pause after a failed call, and between two checks for new members.
const PAUSE: Duration = Duration::from_millis(250);

#[doc(hidden)]
impl Kvs {
    /// Returns the events of this node or embedded store.
    pub fn key_events(&self) -> Arc<KeyEvents> {
        let events = match self.node() {
            Some(node) => node.entities().change_logs().key_events().cloned(),
            None => self.entities().changes().map(|changes| changes.key_events().clone()),
        };
        events.unwrap_or_default()
    }

    /// Subscribes to the events of the whole ring until the results are dropped. Returns once the reachable members send theirs.
    #[boxed]
    pub async fn follow_keys(&self, topics: &[Topic]) -> (Arc<Subscription>, Background) {
        let subscription = Arc::new(self.key_events().subscribe(topics));
        let follower = Follower {
            kvs: self.clone(),
            topics: topics.to_vec(),
            subscription: subscription.clone(),
        };
        let (starting, mut started) = mpsc::channel(1);
        let task = Background::run(follower.run(Some(starting)));
        started.recv().await;
        (subscription, task)
    }
}

/// Returns a handle whose writes cause no keyspace events, for a caller that reports its own.
pub fn without_events(kvs: &Kvs) -> Kvs {
    Kvs { entities: kvs.entities.without_events(), ..kvs.clone() }
}

/// Held by each task that the subscriber still waits for.
type Starting = Option<mpsc::Sender<()>>;

#[derive(Clone)]
struct Follower {
    kvs: Kvs,
    topics: Vec<Topic>,
    subscription: Arc<Subscription>,
}

impl Follower {
    async fn run(self, mut starting: Starting) {
        let mut tasks = BTreeMap::new();
        while let Some(node) = self.kvs.node() {
            let peers = peers(node);
            if tasks.extract_if(.., |peer, _| !peers.contains(peer)).count() > 0 {
                self.report_gap();
            }
            for peer in peers {
                tasks.entry(peer).or_insert_with(|| {
                    Background::run(self.clone().follow(peer, starting.clone()))
                });
            }
            starting = None;
            sleep(PAUSE).await;
        }
    }

    async fn follow(self, peer: NodeId, mut starting: Starting) {
        let Some(node) = self.kvs.node() else { return };
        loop {
            let (session, was_up) = (node.env().random.next_u64(), node.logs().is_up(peer));
            let is_open =
                call(node, peer, Request::Open(session, self.topics.clone())).await.is_some();
            if starting.take().is_none() && is_open {
                self.report_gap();
            }
            while is_open && let Some(page) = call(node, peer, Request::Poll(session)).await {
                self.subscription.add(page);
            }
            if is_open {
                self.report_gap();
            }
            sleep(PAUSE).await;
            // A member that is down commits nothing, unless it only seems so because this node is cut off.
            if was_up || !node.reaches_entities().await {
                self.report_gap();
            }
        }
    }

    fn report_gap(&self) {
        self.subscription.add(Page { events: Vec::new(), gap: Some(Gap::Unreported) });
    }
}

async fn call(node: &Node, peer: NodeId, request: Request) -> Option<Page> {
    let reply = SERVICE.call(&*node.owners(), peer, request.to_bytes().ok()?).await;
    Page::from_bytes(&reply.ok()?).ok()
}
