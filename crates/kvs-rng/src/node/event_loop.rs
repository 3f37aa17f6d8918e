//! Connects gossip, the layout, the transport and the bucket stores.
//!
//! The loop advertises the layout version through gossip, fetches newer layouts that gossip reports, tells the
//! bucket stores when a node is back up, and tells the clock when the ring has grown.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{MissedTickBehavior, interval};

use super::layouts::LayoutManager;
use super::peer_incarnations::PeerIncarnations;
use super::ring_clock::RingClock;
use crate::bucket_store::BucketStores;
use crate::identity::NodeId;
use crate::membership::{Advert, Membership};
use crate::peers::Layouts;

/// The polling interval.
const PERIOD: Duration = Duration::from_millis(200);

/// Runs until the node stops.
pub(super) async fn run(
    node: NodeId,
    membership: Arc<Membership>,
    layouts: Arc<LayoutManager>,
    bucket_stores: BucketStores,
    incarnations: Arc<PeerIncarnations>,
    clock: Arc<RingClock>,
) {
    let mut ticks = interval(PERIOD);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut advertised = None;
    let mut up = membership.members();
    loop {
        ticks.tick().await;
        let before = std::mem::replace(&mut up, membership.members());
        for back in up.keys().filter(|node| !before.contains_key(node)) {
            bucket_stores.iter().for_each(|bucket_store| bucket_store.seen_up(*back));
        }
        let Some(layout) = layouts.current() else { continue };
        clock.note_members(layout.members().len());
        if advertised != Some(layout.version()) {
            advertised = Some(layout.version());
            let advert =
                Advert { layout_version: layout.version(), layout_digest: layout.digest() };
            membership.advertise(advert);
            if layout.member(node).is_some() {
                incarnations.forget_others(&layout).await;
            }
            let others = layout.members().values().filter(|member| member.id != node);
            membership.add_seeds(others.map(|member| member.address).collect());
            tracing::info!(%node, version = layout.version(), members = layout.members().len(), "applied a new layout");
            if let Some(warning) =
                layout.warning().map(str::to_owned).or_else(|| layout.zone_warning())
            {
                tracing::warn!(%node, "{warning}");
            }
        }
        let newer = up.iter().find_map(|(id, seen)| {
            let advert = seen.advert?;
            (advert.layout_version > layout.version()).then_some((*id, seen.address))
        });
        if let Some((newer, address)) = newer {
            layouts.fetch(newer, address).await;
        }
    }
}
