//! Nodes that come back at other addresses: this one, or the others, or all of them.
//!
//! Nodes find each other by gossip, which knows them by their ids. It begins at the addresses of the
//! layout; if nobody is there any more, at those that the node was told to join.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::Background;
use tokio::time::{sleep, timeout};

use super::error::NodeError;
use super::layouts::Published;
use super::seeds::Seeds;
use crate::consensus::{Consensus, ProposeError};
use crate::identity::NodeId;
use crate::layout::{Change, Member, WEIGHT_DEFAULT};
use crate::membership::Membership;
use crate::peers::Layouts;

/// How long a node that starts waits until the cluster knows its address: an election may have to come
/// first. After that it serves all the same, and goes on trying.
const FIRST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long each further try takes, and the pause after it.
const TIMEOUT: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_secs(1);
/// How long others have to show up before the addresses are looked at again.
const LOOK_PAUSE: Duration = Duration::from_secs(5);

/// Looks for the other members at the addresses to join, until one of them is seen: it knows the rest.
pub(super) async fn find_others(
    mut seeds: Seeds,
    membership: Arc<Membership>,
    layouts: Arc<Published>,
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
        if timeout(LOOK_PAUSE, is_found).await.is_ok() {
            return;
        }
    }
}

/// What the cluster is to know of this node: where it is, and what it is called. Its zone and weight stay
/// as they were when it joined: they decide where data is.
pub(super) struct Announcement {
    pub(super) consensus: Arc<Consensus>,
    pub(super) layouts: Arc<Published>,
    pub(super) me: Member,
}

impl Announcement {
    /// Tells the cluster, if it knows something else. If nobody takes note of it in time, gives a task
    /// that goes on telling.
    ///
    /// # Errors
    /// The cluster won't have it.
    pub(super) async fn tell(self) -> Result<Option<Background>, NodeError> {
        self.warn_of_ignored();
        let is_known = self.tell_within(FIRST_TIMEOUT).await.map_err(NodeError::Update)?;
        Ok((!is_known).then(|| Background::run(self.tell_on())))
    }

    async fn tell_on(self) {
        loop {
            match self.tell_within(TIMEOUT).await {
                Ok(true) => return,
                Ok(false) => sleep(PAUSE).await,
                Err(error) => {
                    let (node, address) = (self.me.id, self.me.address);
                    tracing::error!(%node, %address, %error, "the cluster does not take over where \
                        this node is: restart it at an address that no other node has");
                    return;
                }
            }
        }
    }

    /// Says whether the cluster knows now.
    async fn tell_within(&self, time: Duration) -> Result<bool, ProposeError> {
        if self.news().is_none() {
            return Ok(true);
        }
        // What was changed of this node while it was away is to stay.
        self.layouts.fetch_newest(self.me.id).await;
        let Some(change) = self.news() else { return Ok(true) };
        match self.consensus.propose(&change, time).await {
            Ok(_) => Ok(true),
            // It may have been told meanwhile, by an earlier try or by who has taken the address. Or the node has left.
            Err(ProposeError::Refused { layout: Some(layout), .. })
                if layout.member(self.me.id).is_none_or(|held| self.is_known(held)) =>
            {
                Ok(true)
            }
            Err(error @ (ProposeError::Refused { .. } | ProposeError::Stopped(_))) => Err(error),
            Err(error) => {
                tracing::warn!(node = %self.me.id, address = %self.me.address, %error,
                    "the cluster does not know yet where this node is: tried again");
                Ok(false)
            }
        }
    }

    /// Warns if this node was given another zone or weight than the ring has it with.
    fn warn_of_ignored(&self) {
        let Some(layout) = self.layouts.current() else { return };
        let me = &self.me;
        let is_ignored = |held: &&Member| {
            me.weight != WEIGHT_DEFAULT && me.weight != held.weight
                || !me.zone.is_empty() && me.zone != held.zone
        };
        if let Some(Member { weight, zone, .. }) = layout.member(me.id).filter(is_ignored) {
            tracing::warn!(node = %me.id, weight, zone, "the zone and the weight of this node are those of its ring; \
                its settings count when it joins, and `kvs ring place` changes them");
        }
    }

    fn news(&self) -> Option<Change> {
        let layout = self.layouts.newest()?;
        let held = layout.member(self.me.id).filter(|held| !self.is_known(held))?;
        let Member { address, name, .. } = self.me.clone();
        Some(Change::Update(Member { address, name, ..held.clone() }))
    }

    fn is_known(&self, held: &Member) -> bool {
        (held.address, &held.name) == (self.me.address, &self.me.name)
    }
}
