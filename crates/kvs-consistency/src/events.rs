//! The keyspace events of writes that don't come from a Redis command.
//!
//! The node that receives such a write [marks](CallOptions::reports_events) it (`routing/reporting.rs`). The owner records its events
//! under the entity's lock, and publishes them after the commit. A write that changes nothing has none, and neither has a retry
//! that gets a stored reply. The registry names a command's own event. `new`, `del`, `expire` and `persist` follow from the header.

use std::borrow::Cow;
use std::sync::Arc;

use futures_util::FutureExt;
use kvs_core::codec::Bytes;
use kvs_core::entity::{PendingCommits, Rows, Scope, Submitted, header};
use kvs_core::env::{Env, uncancelled};
use kvs_core::internal::IMPORT_PREFIX;
use kvs_core::internal::key_events::{KeyEvents, Topic};
use kvs_core::{CallOptions, Database, EntityStore, Outcome, Result};

/// The event of a command that only deletes its key or changes its TTL. It is not published itself.
pub(crate) const GENERIC: &str = "";

/// What the generic events depend on.
#[derive(Clone, Copy)]
pub(crate) struct KeyState {
    exists: bool,
    expires_at_ms: Option<u64>,
}

impl KeyState {
    pub(crate) async fn read(scope: &Arc<Scope>, name: &[u8], env: &Env) -> Result<Self> {
        let stored = Rows::new(scope.clone(), name).header().await?;
        let live = header::unless_expired(stored, || env.clock.now_ms());
        Ok(Self {
            exists: live.is_some(),
            expires_at_ms: live.as_deref().and_then(header::expires_at_ms),
        })
    }
}

/// Collects the events of one commit.
pub(crate) struct Recorder {
    subscribers: Arc<KeyEvents>,
    pending: Option<PendingCommits>,
    events: Vec<(Vec<u8>, Cow<'static, str>)>,
    /// Whether the writes are submitted, and their outcome is unknown.
    is_in_doubt: bool,
}

impl Recorder {
    /// Returns a recorder if the call reports its events.
    pub(crate) fn for_call(store: &dyn EntityStore, options: &CallOptions) -> Option<Box<Self>> {
        if !options.reports_events {
            return None;
        }
        let subscribers = store.change_logs().key_events()?.clone();
        let pending = options.pending.clone();
        Some(Box::new(Self { subscribers, pending, events: Vec::new(), is_in_doubt: false }))
    }

    /// Records an event, unless its class is off or kvs uses the name for itself.
    pub(crate) fn add(&mut self, name: &[u8], event: &'static str) {
        let (_, key) = Database::split(name);
        if !key.is_empty()
            && !key.starts_with(IMPORT_PREFIX)
            && self.subscribers.wants_class_of(event)
        {
            self.events.push((name.to_vec(), event.into()));
        }
    }

    /// Records a command's own `event` together with the generic ones, in the order of Redis.
    pub(crate) fn add_write(
        &mut self,
        name: &[u8],
        event: &'static str,
        before: KeyState,
        after: KeyState,
    ) {
        let has_new_ttl = after.exists && after.expires_at_ms != before.expires_at_ms;
        for (applies, event) in [
            (after.exists && !before.exists, "n:new"),
            (!event.is_empty() && (before.exists || after.exists), event),
            (has_new_ttl && after.expires_at_ms.is_some(), "g:expire"),
            (has_new_ttl && after.expires_at_ms.is_none() && event.is_empty(), "g:persist"),
            (before.exists && !after.exists, "g:del"),
        ] {
            if applies {
                self.add(name, event);
            }
        }
    }

    /// Removes the events, for an intent.
    pub(crate) fn take_events(&mut self) -> Vec<(Bytes, String)> {
        self.events.drain(..).map(|(name, event)| (Bytes(name), event.into_owned())).collect()
    }

    /// Records the events of an intent.
    pub(crate) fn extend(&mut self, events: &[(Bytes, String)]) {
        self.events.extend(events.iter().map(|(name, it)| (name.0.clone(), it.clone().into())));
    }

    /// Discards the events so far.
    pub(crate) fn clear(&mut self) {
        self.events.clear();
    }

    fn publish(&mut self) {
        self.is_in_doubt = false;
        for (name, event) in &self.events {
            self.subscribers.publish(Topic::Commands, name, event.clone());
        }
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        if self.is_in_doubt {
            self.subscribers.missed_write();
        }
    }
}

/// Makes a commit publish the recorded events. If its outcome stays unknown, the subscribers learn of a gap instead.
pub(crate) fn publish_after(submitted: Submitted, recorder: Option<Box<Recorder>>) -> Submitted {
    let Some(mut recorder) = recorder.filter(|it| !it.events.is_empty()) else { return submitted };
    let commit = submitted?;
    recorder.is_in_doubt = true;
    let publishing = async move {
        let result = commit.await;
        match (&result, recorder.pending.take()) {
            (Ok(()), Some(pending)) => pending.on_success(move || recorder.publish()),
            (Ok(()), None) => recorder.publish(),
            (Err(error), _) => recorder.is_in_doubt = error.outcome() == Outcome::Unknown,
        }
        result
    };
    // Otherwise a client that hangs up would disconnect every subscriber.
    Some(uncancelled(publishing).boxed())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_cancelled_write_publishes_its_events() {
        let subscribers = Arc::<KeyEvents>::default();
        let subscription = subscribers.subscribe(&[Topic::Commands]);
        let events = vec![(b"a".to_vec(), "g:del".into())];
        let recorder = Recorder { subscribers, pending: None, events, is_in_doubt: false };
        let commit: Submitted = Some(tokio::task::yield_now().map(Ok).boxed());
        let write = publish_after(commit, Some(Box::new(recorder))).unwrap();
        assert!(write.now_or_never().is_none());
        let page = subscription.next().await;
        assert_eq!((page.events.len(), page.gap), (1, None));
    }
}
