//! Keeps messages away from nodes that have no subscriber for them.
//!
//! A publishing node leases each other node's [`Filter`], and sends it only the messages that match. Without a lease it sends
//! all. Before a node confirms a subscription to a new name, it revokes its leases or waits until they have expired. So a
//! confirmed subscription can't miss a later message. Like read leases, this depends only on the rates of the clocks.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use kvs::cluster::{NodeId, OwnerCallError, Owners};
use kvs::entities::Bytes;
use kvs::internal::Service;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, sleep_until};
use xxhash_rust::xxh3::xxh3_64;

use super::broker::Broker;
use super::filter::Filter;
use super::wire::{decode, encode};

const SERVICE: Service = Service { region: "redis/pubsub/filters", timeout: HELD_FOR };
/// How long a node honors a lease.
const GRANTED_FOR: Duration = Duration::from_secs(2);
/// How long the holder uses it, counted from its request. The difference allows for clock drift.
const HELD_FOR: Duration = Duration::from_millis(1_800);
/// The pause between renewals.
const PERIOD: Duration = Duration::from_millis(500);

#[derive(Serialize, Deserialize)]
enum Request {
    /// Asks for a lease, with the hash of the sender's filter. The reply is the encoded filter, or `None` if it is unchanged.
    Renew(Option<u64>),
    /// Ends the receiver's lease.
    Revoke,
}

/// The leases that this node holds and has granted.
pub(super) struct Interests {
    broker: Arc<Broker>,
    held: Mutex<BTreeMap<NodeId, Held>>,
    granted: Mutex<BTreeMap<NodeId, Grant>>,
    /// Lets concurrent subscriptions share one round of revocations.
    revoking: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct Held {
    /// The filter, and the hash of its encoding.
    filter: Option<(Filter, u64)>,
    until: Option<Instant>,
    /// Detects a revocation that overtakes the reply to a renewal.
    revocations: u64,
}

#[derive(Clone, Copy)]
struct Grant {
    /// The holder's filter covers at least this many [additions](Broker::additions).
    additions: u64,
    until: Instant,
}

impl Interests {
    pub(super) fn new(broker: Arc<Broker>) -> Self {
        Self { broker, held: Mutex::default(), granted: Mutex::default(), revoking: ().into() }
    }

    /// Records a lease. A starting node does so for all members, because it has forgotten its earlier ones.
    pub(super) fn grant(&self, to: NodeId) {
        let (additions, until) = (self.broker.additions(), Instant::now() + GRANTED_FOR);
        // The holder keeps its older filter if the reply is lost.
        self.granted.lock().entry(to).or_insert(Grant { additions, until }).until = until;
    }

    /// Returns whether `node` may have a confirmed subscription to `channel`.
    pub(super) fn includes(&self, node: NodeId, channel: &[u8]) -> bool {
        let held = self.held.lock();
        let valid = held.get(&node).filter(|it| it.until > Some(Instant::now()));
        valid.and_then(|it| it.filter.as_ref()).is_none_or(|(filter, _)| filter.matches(channel))
    }

    /// Drops the filter of a node that is no longer a member.
    pub(super) fn forget(&self, node: NodeId) {
        self.held.lock().remove(&node);
    }

    /// Keeps renewing the lease from `node`.
    pub(super) async fn follow(self: Arc<Self>, owners: Arc<dyn Owners>, node: NodeId) {
        loop {
            self.renew(&*owners, node).await;
            sleep(PERIOD).await;
        }
    }

    async fn renew(&self, owners: &dyn Owners, node: NodeId) -> Option<()> {
        let state = |held: &Held| (held.filter.as_ref().map(|(_, hash)| *hash), held.revocations);
        let (hash, revocations) = state(self.held.lock().entry(node).or_default());
        let until = Instant::now() + HELD_FOR;
        let reply = SERVICE.call(owners, node, encode(&Request::Renew(hash))).await.ok()?;
        let filter = match decode::<Option<Bytes>>(&reply)? {
            Some(Bytes(encoded)) => Some((decode(&encoded)?, xxh3_64(&encoded))),
            None => None,
        };
        let mut held = self.held.lock();
        let held = held.get_mut(&node).filter(|held| held.revocations == revocations)?;
        (held.filter, held.until) = (filter.or_else(|| held.filter.take()), Some(until));
        Some(())
    }

    /// Returns once no node uses a filter that lacks one of the current subscriptions.
    pub(super) async fn announce(&self, owners: &dyn Owners) {
        let needed = self.broker.additions();
        let _one_round = self.revoking.lock().await;
        let additions = self.broker.additions();
        let mut outdated = self.granted.lock().clone();
        outdated.retain(|_, grant| grant.additions < needed);
        let revoking = outdated.into_iter().map(|(node, Grant { until, .. })| async move {
            if let Some(left) = until.checked_duration_since(Instant::now()) {
                let service = Service { timeout: left, ..SERVICE };
                let revoked = service.call(owners, node, encode(&Request::Revoke)).await;
                if !matches!(revoked, Ok(_) | Err(OwnerCallError::NoRegion { .. })) {
                    sleep_until(until).await;
                }
            }
            let mut granted = self.granted.lock();
            match granted.get_mut(&node) {
                Some(renewed) if renewed.until > until => renewed.additions = additions,
                _ => drop(granted.remove(&node)),
            }
        });
        join_all(revoking).await;
    }

    /// Replies to the other nodes' requests.
    pub(super) fn serve(self: Arc<Self>, owners: &dyn Owners) {
        SERVICE.serve(owners, move |from, request| ready(self.reply(from, &request)));
    }

    fn reply(&self, from: NodeId, request: &[u8]) -> Option<Vec<u8>> {
        match decode::<Request>(request)? {
            Request::Renew(hash) => {
                self.grant(from);
                let filter = self.broker.encoded_filter();
                Some(encode(&(hash != Some(xxh3_64(&filter))).then(|| Bytes(filter.to_vec()))))
            }
            Request::Revoke => {
                if let Some(held) = self.held.lock().get_mut(&from) {
                    (held.until, held.revocations) = (None, held.revocations + 1);
                }
                None
            }
        }
    }
}
