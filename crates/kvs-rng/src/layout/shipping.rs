//! The ring's part in log shipping: whether it ships its logs to a backup, or follows those of another ring.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Layout, LayoutError};

/// The state of log shipping.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shipping {
    /// The number of the latest *chain*, an unbroken sequence of shipped entries.
    pub chain: u64,
    /// Whether entries are stamped, and stay on disk until they are shipped.
    pub is_on: bool,
    /// On a standby, the id that its own writes carry, like those of a restore. All other writes are refused.
    pub standby_writer: Option<u64>,
    /// How the chain began, and what the ring follows or has followed as a standby, encoded by the layer above.
    pub source: Vec<u8>,
}

#[doc(hidden)]
impl Shipping {
    /// The [`standby_writer`](Self::standby_writer) of a primary that has stopped its writes for a switch.
    pub const STOPPED: u64 = 1;
    /// That of a primary whose successor has been promoted.
    pub const REPLACED: u64 = 2;
}

#[doc(hidden)]
impl Layout {
    /// Returns the state of log shipping.
    pub fn shipping(&self) -> &Shipping {
        &self.shipping
    }

    /// Returns whether the ring is a standby.
    pub fn is_standby(&self) -> bool {
        self.shipping.standby_writer.is_some()
    }

    /// Returns whether the ring refuses writes like a standby, because another has replaced it or is about to. It still ships.
    pub fn is_stopped_primary(&self) -> bool {
        self.is_standby() && self.shipping.is_on
    }

    /// Returns whether the ring applies the backup of another, unlike a stopped primary.
    pub fn is_following(&self) -> bool {
        self.is_standby() && !self.shipping.is_on
    }

    /// Returns whether a promoted standby has replaced the ring. Its data is outdated, so it refuses reads too.
    pub fn is_replaced(&self) -> bool {
        self.shipping.is_on && self.shipping.standby_writer == Some(Shipping::REPLACED)
    }

    /// Returns the chain to which the ring ships its records, if it ships.
    pub fn record_chain(&self) -> Option<u64> {
        self.shipping.is_on.then_some(self.shipping.chain)
    }

    /// Returns the next layout version, in which `next` replaces the state `expected`.
    pub(crate) fn with_shipping(
        &self,
        expected: &Shipping,
        next: &Shipping,
    ) -> Result<Self, LayoutError> {
        if *self.shipping != *expected {
            return Err(LayoutError::Outdated { of: self.version });
        }
        // Replicas refuse the record requests of nodes that don't know the new state.
        let version = self.version + 1;
        let shipping = Arc::new(next.clone());
        Ok(Self { version, stopped: version, shipping, ..self.clone() }.opened_if_idle())
    }
}
