//! A member's identity in the failure detector.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::identity::{Incarnation, NodeId};

/// A running node, as the failure detector sees it.
///
/// # Members are keyed by node id, not by address
/// A node may restart at another address and is still the same member, so its newer incarnation replaces the older one
/// immediately. An address may also change owners, as when a new node starts on a wiped disk. If members were keyed by
/// address, those two nodes would look like incarnations of one, with an arbitrary winner.
///
/// As a result, an address alone isn't enough to join, because the node there is unknown.
/// [`Message::Knock`](super::message::Message::Knock) asks for its identity.
///
/// # Which identity wins
/// The fields are compared in declaration order. The incarnation counts the node's starts, so the latest process wins.
/// Two processes share an incarnation only if a data directory was copied. The higher address then wins, simply so that
/// all nodes pick the same one. Renewals come last, so they only order the identities of one process and can't outbid
/// another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Identity {
    /// The node.
    pub(crate) node: NodeId,
    /// The incarnation of its process.
    pub(crate) incarnation: Incarnation,
    /// Its gossip address.
    pub(crate) address: SocketAddr,
    /// How often this process has rejoined after being declared down. A down identity stays down, so a falsely accused
    /// node returns under the next one.
    pub(crate) renewals: u32,
}

impl Identity {
    /// Returns this process's next identity, or `None` if the counter overflows.
    pub(crate) fn renewed(self) -> Option<Self> {
        Some(Self { renewals: self.renewals.checked_add(1)?, ..self })
    }
}

impl foca::Identity for Identity {
    type Addr = NodeId;

    /// Disables automatic renewal, with which two processes claiming one node would declare each other down at network
    /// speed. [`Gossip`](super::gossip::Gossip) renews with a rate limit instead.
    fn renew(&self) -> Option<Self> {
        None
    }

    fn addr(&self) -> NodeId {
        self.node
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self > adversary
    }
}

#[cfg(test)]
mod tests {
    use foca::Identity as _;
    use proptest::prelude::*;

    use super::*;

    fn identity() -> impl Strategy<Value = Identity> {
        (0..3_u64, 1..3_u16, 0..3_u32).prop_map(|(incarnation, port, renewals)| Identity {
            node: NodeId::from_bytes([7; 16]),
            incarnation: Incarnation(incarnation),
            address: SocketAddr::from(([127, 0, 0, 1], port)),
            renewals,
        })
    }

    proptest! {
        #[test]
        fn exactly_one_of_two_identities_wins(a in identity(), b in identity()) {
            prop_assume!(a != b);
            prop_assert_ne!(a.win_addr_conflict(&b), b.win_addr_conflict(&a));
            if a.incarnation > b.incarnation {
                prop_assert!(a.win_addr_conflict(&b));
            }
        }

        #[test]
        fn a_renewed_identity_wins_over_its_former_self_only(a in identity(), b in identity()) {
            let renewed = a.renewed().unwrap();
            prop_assert!(renewed.win_addr_conflict(&a));
            if (a.incarnation, a.address) != (b.incarnation, b.address) {
                prop_assert_eq!(renewed.win_addr_conflict(&b), a.win_addr_conflict(&b));
            }
        }
    }
}
