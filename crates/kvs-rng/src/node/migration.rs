//! Migrates a ring that an earlier release has stored.
//!
//! Nodes with different protocols can't form a ring. So a node that finds a member on its old release exits before it has
//! written a row, and the operator can start the old binary again. Otherwise the nodes raise the ring's [`Format`] as soon as a
//! majority of the voters is up, and serve nothing until then. A lost member doesn't block that.
//!
//! [`Format`]: crate::layout::Format

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{sleep, timeout};

use super::ENTER_MAX;
use super::config::NodeConfig;
use super::error::NodeError;
use super::layouts::LayoutManager;
use super::seeds::Seeds;
use crate::consensus::{Consensus, ProposeError};
use crate::identity::{Incarnation, NodeId};
use crate::layout::Layout;
use crate::peers::Layouts;
use crate::transport::{self, PROTOCOL};

/// How long a member has to answer. A member that takes longer counts as stopped.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The pause between two attempts to raise the format.
const PAUSE: Duration = Duration::from_millis(200);

/// Fails if a reachable member of the stored `layout` still runs the release that has stored it.
pub(super) async fn check_members(config: &NodeConfig, layout: &Layout) -> Result<(), NodeError> {
    if layout.is_served() {
        // The handshake keeps out a member that has missed the upgrade.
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
    match peers.filter(|it| it.protocol < PROTOCOL).find_map(|it| layout.member(it.node)) {
        Some(member) => Err(NodeError::OtherProtocol { member: member.name.clone() }),
        None => Ok(()),
    }
}

/// Tries once to raise the ring's format, if that is necessary.
pub(super) async fn migrate(node: NodeId, consensus: &Consensus, layouts: &LayoutManager) {
    if layouts.newest().is_none_or(|layout| layout.is_served()) {
        return;
    }
    match consensus.migrate(ENTER_MAX).await {
        // Another node may have been first.
        Ok(newer) | Err(ProposeError::Refused { layout: Some(newer), .. }) => {
            let _ = timeout(ENTER_MAX, layouts.reach(newer.version())).await;
        }
        Err(error) => tracing::warn!(%node, %error, "the ring has not been upgraded yet"),
    }
}

/// Repeats [`migrate`] until the ring serves.
pub(super) async fn retry(node: NodeId, consensus: Arc<Consensus>, layouts: Arc<LayoutManager>) {
    while !layouts.is_served() {
        sleep(PAUSE).await;
        migrate(node, &consensus, &layouts).await;
    }
}
