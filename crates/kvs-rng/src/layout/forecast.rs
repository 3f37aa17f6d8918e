//! What a change would move, before anything does.

use std::collections::BTreeMap;

use super::rebalance::same;
use super::{Change, Layout, LayoutError, Share};
use crate::identity::NodeId;

/// What a [`Change`] would move.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Forecast {
    /// Buckets that would be on their way: to other replicas, or to another quorum.
    pub buckets: u32,
    /// Copies of buckets that nodes would get which don't have them.
    pub copies: u32,
    /// What becomes of each member.
    pub members: BTreeMap<NodeId, Prospect>,
}

/// What a change would mean for a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Prospect {
    /// Buckets that it holds.
    pub buckets: u32,
    /// Buckets that it would hold.
    pub then: u32,
    /// Those of them that it would have to get.
    pub gets: u32,
}

impl Layout {
    /// What `change` would move. Data that moves already is taken to have arrived.
    ///
    /// # Errors
    /// The change makes no sense.
    pub fn forecast(&self, change: &Change) -> Result<Forecast, LayoutError> {
        let mut now = self.clone();
        if let Some(moving) = now.moving.take() {
            now.members.retain(|node, _| !moving.leaving.contains(node));
        }
        let next = now.apply(change)?;
        let shares = |layout: &Self| layout.shares().into_iter();
        let mut forecast = Forecast::default();
        for (node, Share { replicas, .. }) in shares(&now) {
            forecast.members.entry(node).or_default().buckets = replicas;
        }
        for (node, Share { replicas, .. }) in shares(&next) {
            forecast.members.entry(node).or_default().then = replicas;
        }
        for (old, new) in now.table.lists().zip(next.table.lists()) {
            forecast.buckets += u32::from(now.quorum != next.quorum || !same(old, new));
            for node in new.iter().filter(|node| !old.contains(node)) {
                forecast.copies += 1;
                forecast.members.entry(*node).or_default().gets += 1;
            }
        }
        Ok(forecast)
    }
}
