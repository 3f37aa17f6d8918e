//! Finds a [relay](super::relay) for each member that is up but can't be connected to, and drops it when the direct link
//! works again. Tells the logs if no member can be connected to at all.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use metrics::gauge;
use tokio::time::{Instant, sleep};

use super::dispatcher::Dispatcher;
use super::layouts::LayoutManager;
use super::link::PeerClient;
use super::{methods, relay};
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::peers::Layouts;
use crate::transport::{CallError, Channel, Target};

/// The pause between two checks of the routes.
const PERIOD: Duration = Duration::from_millis(200);
/// How long a probe may take, directly or through a relay.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// How many new relays one check tries for a member.
const CANDIDATES_MAX: usize = 3;
/// Relaying for less than this is not logged, because it also happens while reconnecting to a restarted node.
const LOGGED_AFTER: Duration = Duration::from_secs(5);

/// A member and where gossip has seen it.
type Located = (NodeId, SocketAddr);

/// Keeps the transport's relays up to date.
pub(super) struct RouteFinder {
    pub(super) id: NodeId,
    pub(super) client: PeerClient,
    pub(super) dispatcher: Arc<Dispatcher>,
    pub(super) layouts: Arc<LayoutManager>,
}

/// Tracks how long a member has been reached through a relay.
struct Detour {
    since: Instant,
    is_logged: bool,
}

impl RouteFinder {
    /// Runs until the node stops.
    pub(super) async fn run(self) {
        let mut detours = BTreeMap::new();
        for round in 0..=usize::MAX {
            sleep(PERIOD).await;
            let Some(layout) = self.layouts.current() else { continue };
            let relays = self.relays(&layout, round).await;
            self.report(&layout, &relays, &mut detours);
            self.client.transport.set_relays(relays);
            if let Some(logs) = self.dispatcher.logs.get() {
                logs.set_isolated(self.is_isolated(&layout));
            }
        }
    }

    /// Returns the other members that are up.
    fn others(&self, layout: &Layout) -> Vec<Located> {
        let others = layout.members().keys().filter(|id| **id != self.id);
        others.filter_map(|id| Some((*id, self.client.address(*id)?))).collect()
    }

    /// Returns whether this node needs other replicas, and can connect to none of those that are up.
    fn is_isolated(&self, layout: &Layout) -> bool {
        let others = self.others(layout);
        let has_failed = |(_, address): &Located| self.client.transport.has_failed(*address);
        layout.quorum().n > 1 && !others.is_empty() && others.iter().all(has_failed)
    }

    /// Returns a relay for each member that needs one, where one was found.
    async fn relays(&self, layout: &Layout, round: usize) -> BTreeMap<NodeId, Target> {
        let up = self.others(layout).into_iter();
        let (cut, mut direct): (Vec<_>, Vec<_>) = up.partition(|(id, address)| {
            self.client.transport.has_failed(*address)
                || self.client.transport.relay_to(*id).is_some()
        });
        // The next round tries other candidates.
        let first = round.wrapping_mul(CANDIDATES_MAX).checked_rem(direct.len()).unwrap_or(0);
        direct.rotate_left(first);
        let candidates = direct.iter().take(CANDIDATES_MAX);
        let candidates: Vec<_> =
            candidates.map(|&(id, address)| Target { id: Some(id), address }).collect();
        let found = join_all(cut.iter().map(|member| self.find(*member, &candidates))).await;
        cut.iter().zip(found).filter_map(|((id, _), relay)| Some((*id, relay?))).collect()
    }

    /// Returns the relay for `member`, or `None` if it needs none or no relay can reach it.
    async fn find(&self, member: Located, candidates: &[Target]) -> Option<Target> {
        let (transport, (id, address)) = (&self.client.transport, member);
        if transport.peer(address, Channel::Control, PROBE_TIMEOUT).await.is_ok() {
            return None;
        }
        let mut fallback = None;
        if let Some(current) = transport.relay_to(id) {
            match self.probe(current, member).await {
                Ok(_) => return Some(current),
                // A relay that is only slow is better than none.
                Err(error) => fallback = matches!(error, CallError::Lost { .. }).then_some(current),
            }
        }
        let probed = join_all(candidates.iter().map(|relay| self.probe(*relay, member))).await;
        let working = candidates.iter().zip(probed).find(|(_, answer)| answer.is_ok());
        working.map(|(relay, _)| *relay).or(fallback)
    }

    async fn probe(&self, relay: Target, member: Located) -> Result<Vec<u8>, CallError> {
        let how = (Channel::Control, methods::CLOCK);
        relay::call(&self.client.transport, relay, member, how, Vec::new(), PROBE_TIMEOUT).await
    }

    fn report(
        &self,
        layout: &Layout,
        relays: &BTreeMap<NodeId, Target>,
        detours: &mut BTreeMap<NodeId, Detour>,
    ) {
        gauge!("kvs_peers_relayed").set(relays.len() as f64);
        let (node, name) = (self.id, |id: &NodeId| layout.member(*id).map_or("", |it| &it.name));
        detours.retain(|id, detour| {
            if detour.is_logged && !relays.contains_key(id) {
                tracing::info!(%node, member = ?name(id), "requests to the member are no longer relayed");
            }
            relays.contains_key(id)
        });
        for (id, relay) in relays {
            let new = || Detour { since: Instant::now(), is_logged: false };
            let detour = detours.entry(*id).or_insert_with(new);
            if !detour.is_logged && detour.since.elapsed() >= LOGGED_AFTER {
                detour.is_logged = true;
                tracing::warn!(
                    %node, member = ?name(id), relay = %relay.address,
                    "the member is up but can't be connected to, so requests are relayed; check the network between the two"
                );
            }
        }
    }
}
