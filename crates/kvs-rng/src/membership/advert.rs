//! Adverts: the layout version that each member gossips.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use foca::{BroadcastHandler, Invalidates};
use kvs_core::internal::binary;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::identity::Identity;
use super::limits::MEMBERS_MAX;
use crate::identity::{Incarnation, NodeId};

/// Identifies a node's layout, so that peers notice when theirs is outdated. It doesn't contain the layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Advert {
    /// The version of the layout.
    pub layout_version: u64,
    /// The layout's digest. Different digests for the same version indicate a serious fault.
    pub layout_digest: u64,
}

/// The first byte of an advert on the wire.
const VERSION: u8 = 1;

/// An advert in transit. A node's adverts are ordered by incarnation, then sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Item {
    pub(super) node: NodeId,
    pub(super) incarnation: Incarnation,
    /// Counts the adverts of one process.
    pub(super) sequence: u64,
    pub(super) advert: Advert,
}

impl Item {
    pub(super) fn encode(&self) -> Result<Vec<u8>, binary::Error> {
        binary::append(self, vec![VERSION])
    }

    /// Returns `None` unless the bytes are exactly one advert of this version.
    fn decode(bytes: &[u8]) -> Option<Self> {
        let (&VERSION, item) = bytes.split_first()? else { return None };
        let (item, rest) = binary::take(item).ok()?;
        rest.is_empty().then_some(item)
    }

    fn newer_than(&self, other: &Self) -> bool {
        (self.incarnation, self.sequence) > (other.incarnation, other.sequence)
    }
}

/// The newest advert of each node, for at most [`MEMBERS_MAX`] nodes. Clones share state. foca holds one clone, and
/// broadcasts new adverts.
#[derive(Clone, Default)]
pub(super) struct Adverts(Arc<Mutex<BTreeMap<NodeId, Item>>>);

impl Adverts {
    /// Returns the node's advert from this incarnation.
    pub(super) fn of(&self, identity: &Identity) -> Option<Advert> {
        let items = self.0.lock();
        let item = items.get(&identity.node)?;
        (item.incarnation == identity.incarnation).then_some(item.advert)
    }

    /// Removes the node's advert.
    pub(super) fn forget(&self, node: &NodeId) {
        self.0.lock().remove(node);
    }
}

impl BroadcastHandler<Identity> for Adverts {
    type Key = Item;
    type Error = Infallible;

    /// Ignores an advert that it can't decode, and doesn't forward it. It may come from a later release, and the rest
    /// of the packet is still valid.
    fn receive_item(
        &mut self,
        data: &[u8],
        _sender: Option<&Identity>,
    ) -> Result<Option<Item>, Infallible> {
        let Some(item) = Item::decode(data) else { return Ok(None) };
        let mut items = self.0.lock();
        let news = match items.get(&item.node) {
            Some(known) => item.newer_than(known),
            None => items.len() < MEMBERS_MAX,
        };
        if news {
            items.insert(item.node, item);
        }
        Ok(news.then_some(item))
    }
}

impl Invalidates for Item {
    fn invalidates(&self, other: &Self) -> bool {
        self.node == other.node && !other.newer_than(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn item(incarnation: u64, sequence: u64) -> Item {
        Item {
            node: NodeId::from_bytes([7; 16]),
            incarnation: Incarnation(incarnation),
            sequence,
            advert: Advert { layout_version: sequence, layout_digest: u64::MAX },
        }
    }

    fn is_news(adverts: &mut Adverts, item: Item) -> bool {
        adverts.receive_item(&item.encode().unwrap(), None).unwrap().is_some()
    }

    #[test]
    fn only_newer_adverts_are_broadcast() {
        let mut adverts = Adverts::default();
        assert!(is_news(&mut adverts, item(1, 5)));
        assert!(!is_news(&mut adverts, item(1, 5)));
        assert!(!is_news(&mut adverts, item(1, 4)));
        assert!(is_news(&mut adverts, item(1, 6)));
        assert!(is_news(&mut adverts, item(2, 1)));
        assert!(!is_news(&mut adverts, item(1, 7)));
    }

    #[test]
    fn malformed_adverts_are_ignored() {
        let mut adverts = Adverts::default();
        let good = item(1, 1).encode().unwrap();
        let longer = [good.as_slice(), &[0]].concat();
        let shorter = &good[..good.len() - 1];
        let later_version = [&[VERSION + 1], &good[1..]].concat();
        for bad in [&[], longer.as_slice(), shorter, &later_version] {
            assert!(adverts.receive_item(bad, None).unwrap().is_none(), "{bad:?}");
        }
        assert!(adverts.receive_item(&good, None).unwrap().is_some());
    }

    #[test]
    fn the_format_stays() {
        let hex: String =
            item(300, 2).encode().unwrap().iter().map(|b| format!("{b:02x}")).collect();
        assert_eq!(hex, "011007070707070707070707070707070707ac020202ffffffffffffffffff01");
    }

    #[test]
    fn the_number_of_nodes_is_limited() {
        let mut adverts = Adverts::default();
        for n in 0..MEMBERS_MAX as u128 {
            let node = NodeId::from_bytes(n.to_be_bytes());
            assert!(is_news(&mut adverts, Item { node, ..item(1, 1) }));
        }
        assert!(!is_news(&mut adverts, Item { node: NodeId::from_bytes([255; 16]), ..item(1, 1) }));
        let known = NodeId::from_bytes([0; 16]);
        assert!(is_news(&mut adverts, Item { node: known, ..item(1, 2) }));
        adverts.forget(&known);
        assert!(is_news(&mut adverts, Item { node: NodeId::from_bytes([255; 16]), ..item(1, 1) }));
    }
}
