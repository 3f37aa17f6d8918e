//! Decides which releases may form a ring with this one.
//!
//! A ring mixes this release only with 0.1.1 and 0.1.2. A node that starts among older members could never serve, so it
//! exits before it has written a row. The operator can then start the old binary again.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use super::config::NodeConfig;
use super::error::NodeError;
use super::seeds::Seeds;
use crate::identity::{Incarnation, NodeId};
use crate::layout::{Layout, Level};
use crate::transport::{self, PROTOCOL, PROTOCOL_MIN};

/// How long a member has to answer. A member that takes longer counts as stopped.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The protocol version of 0.1.2, the first release that supports level 4.
const PROTOCOL_OF_LEVEL_4: u16 = 8;

/// Returns the lowest protocol version that the handshake accepts under `layout`.
pub(super) fn protocol_min(layout: &Layout) -> u16 {
    match layout.level() {
        level if level <= Level::OLDEST_SERVED => PROTOCOL_MIN,
        Level::V4 => PROTOCOL_OF_LEVEL_4,
        _ => PROTOCOL,
    }
}

/// Fails if a reachable member of the stored `layout` is running a release that this one can't form a ring with.
pub(super) async fn check(config: &NodeConfig, layout: &Layout) -> Result<(), NodeError> {
    if layout.is_served() {
        // The handshake has kept older releases out since the level was raised.
        return Ok(());
    }
    let (seeds, _) = Seeds::new(config.join.clone(), config.network.clone()).addresses().await;
    let addresses =
        BTreeSet::from_iter(layout.members().values().map(|it| it.address).chain(seeds));

    // The members must not take this for a start of the node, so it uses a throwaway id.
    let (id, name) = (NodeId::new(&config.env), config.cluster_name.as_str());
    let mut visitor = transport::Config::new(id, Incarnation(1), name, config.listen);
    visitor.security = config.security.clone();
    let handshakes = addresses.into_iter().map(|address| {
        timeout(TIMEOUT, transport::identify(visitor.clone(), config.network.clone(), address))
    });

    let peers = join_all(handshakes).await.into_iter().flatten().flatten();
    match peers.filter(|it| it.protocol < PROTOCOL_MIN).find_map(|it| layout.member(it.node)) {
        Some(member) => Err(NodeError::SkipsRelease { member: member.name.clone() }),
        None => Ok(()),
    }
}
