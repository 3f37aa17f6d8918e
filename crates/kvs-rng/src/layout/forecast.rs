//! Dry runs of layout changes.

use std::collections::BTreeMap;

use super::rebalance::same;
use super::{Change, Layout, LayoutError, Share};
use crate::identity::NodeId;

/// The data movement that a [`Change`] would cause.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Forecast {
    /// The buckets whose replicas or quorum would change.
    pub buckets: u32,
    /// The bucket replicas that would be copied to new nodes.
    pub copies: u32,
    /// The effect on each member.
    pub members: BTreeMap<NodeId, Prospect>,
}

/// The effect of a change on one member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Prospect {
    /// The buckets that it holds now.
    pub buckets: u32,
    /// The buckets that it would hold.
    pub then: u32,
    /// The buckets that it would have to receive.
    pub gets: u32,
}

impl Layout {
    /// Computes what `change` would move, assuming that any current rebalance has finished.
    ///
    /// # Errors
    /// The change is invalid.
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
