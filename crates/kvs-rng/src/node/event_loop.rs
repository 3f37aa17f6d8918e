//! Carries news between the parts of a node.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{MissedTickBehavior, interval};

use super::layouts::Published;
use super::peer_incarnations::PeerIncarnations;
use crate::bucket_store::BucketStores;
use crate::identity::NodeId;
use crate::layout::{Layout, Level};
use crate::membership::{Advert, Membership};
use crate::peers::Layouts;
use crate::transport::Transport;

/// How often the parts are looked at.
const PERIOD: Duration = Duration::from_millis(200);

/// The first protocol version that supports [`Level::V2`].
const PROTOCOL_OF_LEVEL_2: u16 = 6;
/// At the base level the layout's contents decide. These are the first protocol versions that can read a layout with groups,
/// after a rebalance, after garbage collection, and after a write pause.
const PROTOCOL_OF_GROUPS: u16 = 2;
const PROTOCOL_OF_MOVES: u16 = 3;
const PROTOCOL_OF_COLLECTIONS: u16 = 4;
const PROTOCOL_OF_STOPS: u16 = 5;

/// The lowest protocol version that a node of this layout has to speak.
pub(super) fn protocol_of(layout: &Layout) -> u16 {
    if layout.level() >= Level::V2 {
        return PROTOCOL_OF_LEVEL_2;
    }
    if layout.has_stopped() {
        return PROTOCOL_OF_STOPS;
    }
    if layout.has_collected() {
        return PROTOCOL_OF_COLLECTIONS;
    }
    match (layout.has_moved(), layout.hashing().has_groups()) {
        (true, _) => PROTOCOL_OF_MOVES,
        (false, true) => PROTOCOL_OF_GROUPS,
        (false, false) => 1,
    }
}

/// Looks at membership and layout, for ever.
pub(super) async fn keep(
    node: NodeId,
    transport: Transport,
    membership: Arc<Membership>,
    layouts: Arc<Published>,
    bucket_stores: BucketStores,
    incarnations: Arc<PeerIncarnations>,
) {
    let mut ticks = interval(PERIOD);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut told = None;
    let mut up = membership.members();
    loop {
        ticks.tick().await;
        let before = std::mem::replace(&mut up, membership.members());
        for back in up.keys().filter(|node| !before.contains_key(node)) {
            bucket_stores.iter().for_each(|bucket_store| bucket_store.seen_up(*back));
        }
        let Some(layout) = layouts.current() else { continue };
        if told != Some(layout.version()) {
            told = Some(layout.version());
            transport.set_protocol_min(protocol_of(&layout));
            let advert =
                Advert { layout_version: layout.version(), layout_digest: layout.digest() };
            membership.advertise(advert);
            if layout.member(node).is_some() {
                incarnations.forget_others(&layout).await;
            }
            let others = layout.members().values().filter(|member| member.id != node);
            membership.add_seeds(others.map(|member| member.address).collect());
            tracing::info!(%node, version = layout.version(), members = layout.members().len(), level = %layout.level(), "layout");
            if let Some(warning) = layout.warning() {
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
