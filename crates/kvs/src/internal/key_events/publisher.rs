//! Holds the sessions in which other nodes follow this node's key events.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use kvs_core::Value;
use kvs_core::env::spawn;
use kvs_core::internal::key_events::{KeyEvents, Page, Subscription, Topic};
use kvs_rng::log::Owners;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::internal::Service;

pub(super) const SERVICE: Service =
    Service { region: "key-events", timeout: Duration::from_secs(2) };
/// How long a poll waits for an event.
const POLL_WAIT: Duration = Duration::from_millis(500);
/// A session expires after this time without a poll.
const SESSION_TTL: Duration = Duration::from_secs(10);

/// A request with the random id of its session. The reply is a [`Page`], or empty if the session is unknown.
#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    Open(u64, Vec<Topic>),
    Poll(u64),
}

/// Lets the other nodes subscribe to `events`.
pub(crate) fn serve_peers(events: Arc<KeyEvents>, owners: &dyn Owners) {
    let publisher = Arc::new(Publisher { events, sessions: Mutex::default() });
    SERVICE.serve(owners, move |_, request| {
        let publisher = publisher.clone();
        async move { publisher.reply(&request).await?.to_bytes().ok() }
    });
}

struct Publisher {
    events: Arc<KeyEvents>,
    sessions: Mutex<BTreeMap<u64, Weak<Session>>>,
}

/// Owned by a task that waits for it to expire.
struct Session {
    subscription: Subscription,
    polled: Notify,
}

impl Publisher {
    async fn reply(&self, request: &[u8]) -> Option<Page> {
        match Request::from_bytes(request).ok()? {
            Request::Open(id, topics) => {
                let session = Arc::new(Session {
                    subscription: self.events.subscribe(&topics),
                    polled: Notify::new(),
                });
                let mut sessions = self.sessions.lock();
                sessions.retain(|_, session| session.strong_count() > 0);
                sessions.insert(id, Arc::downgrade(&session));
                spawn(async move {
                    while timeout(SESSION_TTL, session.polled.notified()).await.is_ok() {}
                });
                Some(Page::default())
            }
            Request::Poll(id) => {
                let session = self.sessions.lock().get(&id)?.upgrade()?;
                session.polled.notify_one();
                Some(timeout(POLL_WAIT, session.subscription.next()).await.unwrap_or_default())
            }
        }
    }
}
