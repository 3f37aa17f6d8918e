//! Handles nodes that restart at a different address.
//!
//! Gossip identifies nodes by id, so it can find one that has moved. It starts from the addresses in the layout, and
//! falls back to the `join` addresses if no member is there.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::Background;
use tokio::time::{sleep, timeout};

use super::error::NodeError;
use super::layouts::LayoutManager;
use super::seeds::Seeds;
use crate::consensus::{Consensus, ProposeError};
use crate::identity::NodeId;
use crate::layout::{Change, Member, WEIGHT_DEFAULT};
use crate::membership::Membership;
use crate::peers::Layouts;

/// How long a starting node waits for the cluster to record its address, which may need an election. After that, the
/// node starts serving and retries in the background.
const FIRST_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout of each retry, and the pause between retries.
const TIMEOUT: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_secs(1);
/// How long to wait for a member to appear before resolving the seeds again.
const RESOLVE_PAUSE: Duration = Duration::from_secs(5);

/// Feeds the `join` addresses to gossip until one other member is seen. Gossip learns the rest from that member.
pub(super) async fn find_others(
    mut seeds: Seeds,
    membership: Arc<Membership>,
    layouts: Arc<LayoutManager>,
    me: NodeId,
) {
    let mut seen = membership.subscribe();
    loop {
        membership.add_seeds(seeds.addresses().await.0);
        let is_found = seen.wait_for(|seen| {
            let layout = layouts.current();
            let is_member = |id| layout.as_ref().is_some_and(|layout| layout.member(id).is_some());
            seen.keys().any(|id| *id != me && is_member(*id))
        });
        if timeout(RESOLVE_PAUSE, is_found).await.is_ok() {
            return;
        }
    }
}

/// Records this node's current address and name in the layout. Its zone and weight are not updated, because they
/// determine data placement.
pub(super) struct Announcement {
    pub(super) consensus: Arc<Consensus>,
    pub(super) layouts: Arc<LayoutManager>,
    pub(super) me: Member,
}

impl Announcement {
    /// Updates the layout if it is out of date. If that times out, returns a background task that retries.
    ///
    /// # Errors
    /// The cluster rejected the update.
    pub(super) async fn announce(self) -> Result<Option<Background>, NodeError> {
        self.warn_if_placement_ignored();
        let is_known = self.try_announce(FIRST_TIMEOUT).await.map_err(NodeError::Update)?;
        Ok((!is_known).then(|| Background::run(self.retry())))
    }

    async fn retry(self) {
        loop {
            match self.try_announce(TIMEOUT).await {
                Ok(true) => return,
                Ok(false) => sleep(PAUSE).await,
                Err(error) => {
                    let (node, address) = (self.me.id, self.me.address);
                    tracing::error!(%node, %address, %error, "the cluster rejected this node's new \
                        address; restart it at an address that no other node uses");
                    return;
                }
            }
        }
    }

    /// Returns whether the layout is now up to date.
    async fn try_announce(&self, time: Duration) -> Result<bool, ProposeError> {
        if self.pending_update().is_none() {
            return Ok(true);
        }
        // Don't overwrite changes that were made to this member while it was down.
        self.layouts.fetch_newest(self.me.id).await;
        let Some(change) = self.pending_update() else { return Ok(true) };
        match self.consensus.propose(&change, time).await {
            Ok(_) => Ok(true),
            // An earlier attempt or the node that took the old address may have made the update, or this node has left.
            Err(ProposeError::Refused { layout: Some(layout), .. })
                if layout.member(self.me.id).is_none_or(|recorded| self.is_known(recorded)) =>
            {
                Ok(true)
            }
            Err(error @ (ProposeError::Refused { .. } | ProposeError::Stopped(_))) => Err(error),
            Err(error) => {
                tracing::warn!(node = %self.me.id, address = %self.me.address, %error,
                    "could not announce this node's address; retrying");
                Ok(false)
            }
        }
    }

    /// Warns if this node's configured zone or weight differs from the layout's.
    fn warn_if_placement_ignored(&self) {
        let Some(layout) = self.layouts.current() else { return };
        let me = &self.me;
        let is_ignored = |recorded: &&Member| {
            me.weight != WEIGHT_DEFAULT && me.weight != recorded.weight
                || !me.zone.is_empty() && me.zone != recorded.zone
        };
        if let Some(Member { weight, zone, .. }) = layout.member(me.id).filter(is_ignored) {
            tracing::warn!(node = %me.id, weight, zone, "the configured zone and weight are ignored, because they \
                apply only when a node joins; change them with `kvs ring place`");
        }
    }

    fn pending_update(&self) -> Option<Change> {
        let layout = self.layouts.newest()?;
        let recorded = layout.member(self.me.id).filter(|recorded| !self.is_known(recorded))?;
        let Member { address, name, .. } = self.me.clone();
        Some(Change::Update(Member { address, name, ..recorded.clone() }))
    }

    fn is_known(&self, recorded: &Member) -> bool {
        (recorded.address, &recorded.name) == (self.me.address, &self.me.name)
    }
}
