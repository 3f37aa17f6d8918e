//! The replica's side: holds the subscriptions of other nodes, and sends them notifications.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use kvs_core::entity::{Changed, Changes};
use kvs_core::env::Background;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::message::{CALL_TIMEOUT, NAMES_MAX, Notification, Subscribe, WHAT, to_wire};
use crate::identity::NodeId;
use crate::log::NOTIFY;
use crate::log::disk::format;
use crate::log::network::PeerHealth;

/// A session expires after this time without a request from its subscriber.
const SESSION_TTL: Duration = Duration::from_secs(10);

/// The subscriptions of other nodes, one per node.
pub(super) struct Publisher {
    /// Separate from the table of this node's readers, so that names and notifications are never passed on to a third node.
    changes: Arc<Changes>,
    peers: Arc<PeerHealth>,
    sessions: Mutex<BTreeMap<NodeId, Session>>,
}

struct Session {
    id: u64,
    /// Owned by the task, so it is gone once the session has expired or a notification was lost.
    subscription: Weak<Changed>,
    renewed: Arc<Notify>,
    _task: Background,
}

impl Publisher {
    pub(super) fn new(peers: Arc<PeerHealth>) -> Self {
        Self { changes: Arc::default(), peers, sessions: Mutex::default() }
    }

    pub(super) fn changes(&self) -> &Changes {
        &self.changes
    }

    /// Applies a request of the node `from`. Returns `false` if its session is unknown or has ended.
    pub(super) fn subscribe(&self, from: NodeId, request: Subscribe) -> bool {
        let mut sessions = self.sessions.lock();
        if request.is_first {
            sessions.retain(|_, session| session.subscription.strong_count() > 0);
            sessions.insert(from, self.open(from, request.session));
        }
        let Some(session) = sessions.get(&from).filter(|it| it.id == request.session) else {
            return false;
        };
        let Some(subscription) = session.subscription.upgrade() else { return false };
        session.renewed.notify_one();
        for name in &request.remove {
            subscription.remove(&name.0);
        }
        for name in &request.add {
            subscription.add(&name.0);
        }
        true
    }

    pub(super) fn close(&self) {
        self.sessions.lock().clear();
    }

    fn open(&self, subscriber: NodeId, id: u64) -> Session {
        let (owned, renewed) = (Arc::new(self.changes.subscribe()), Arc::new(Notify::new()));
        let (subscription, peers, renewals) =
            (Arc::downgrade(&owned), self.peers.clone(), renewed.clone());
        let task = Background::run(async move {
            let expired =
                async { while timeout(SESSION_TTL, renewals.notified()).await.is_ok() {} };
            tokio::select! {
                biased;
                () = expired => {}
                () = publish(&peers, subscriber, &owned) => {}
            }
        });
        Session { id, subscription, renewed, _task: task }
    }
}

/// Sends notifications until one fails. One is in flight at a time, and the commits during that time share the next.
async fn publish(peers: &PeerHealth, subscriber: NodeId, subscription: &Changed) {
    loop {
        let names = to_wire(&subscription.next_names(NAMES_MAX).await);
        let Ok(body) = format::encode(WHAT, &Notification { names }) else { return };
        if peers.call_untracked(subscriber, NOTIFY, body, CALL_TIMEOUT).await.is_err() {
            return;
        }
    }
}
