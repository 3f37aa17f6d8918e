//! A member of the layout.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::LayoutError;
use crate::identity::NodeId;

/// The maximum length of a cluster, node or zone name, in bytes.
pub const NAME_LEN_MAX: usize = 255;
/// The default weight of a node.
pub const WEIGHT_DEFAULT: u32 = 100;
/// The maximum weight.
pub const WEIGHT_MAX: u32 = 1000;

/// A node's entry in the layout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The node's id.
    pub id: NodeId,
    /// A display name of 1 to 255 bytes, not necessarily unique.
    pub name: String,
    /// The address that peers connect to.
    pub address: SocketAddr,
    /// The failure domain, such as a rack or region. A bucket's replicas are spread over as many zones as possible. At
    /// most 255 bytes. Nodes with an empty zone form one zone together.
    pub zone: String,
    /// The node's relative share of the data, from 1 to 1000. The default is 100.
    pub weight: u32,
}

impl Member {
    /// Creates a member with the default weight and no zone.
    pub fn new(id: NodeId, name: impl Into<String>, address: SocketAddr) -> Self {
        Self { id, name: name.into(), address, zone: String::new(), weight: WEIGHT_DEFAULT }
    }

    /// Validates the member's settings.
    pub(super) fn check(&self) -> Result<(), LayoutError> {
        let problem = if self.name.is_empty() || self.name.len() > NAME_LEN_MAX {
            "its name must have 1 to 255 bytes"
        } else if self.zone.len() > NAME_LEN_MAX {
            "its zone may have at most 255 bytes"
        } else if !(1..=WEIGHT_MAX).contains(&self.weight) {
            "its weight must be 1 to 1000"
        } else if self.address.port() == 0 || self.address.ip().is_unspecified() {
            "its address must have a specific IP and a nonzero port"
        } else if matches!(self.address, SocketAddr::V6(v6) if v6.scope_id() | v6.flowinfo() != 0) {
            "its address must not have an IPv6 scope or flow label"
        } else {
            return Ok(());
        };
        Err(LayoutError::Member { id: self.id, address: self.address, problem })
    }
}
