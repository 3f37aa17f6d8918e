//! The encoding of a layout: tag, version and postcard, like every stored value ([`kvs_core::codec`]).

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use kvs_core::Value;
use serde::de::{Error as _, SeqAccess, Visitor};
use serde::ser::SerializeTuple;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use xxhash_rust::xxh3::xxh3_64;

use super::rebalance::{Moving, Stage};
use super::{
    Collection, DatabaseStates, Format, Layout, LayoutError, Member, Quorum, QuorumRule, Saver,
    Shipping, Table,
};
use crate::hash::{Bucket, Hashing};
use crate::identity::{ClusterId, NodeId};

/// A flag in the virtual node count, set once data has been rebalanced. Releases without rebalancing reject such a
/// count.
const HAS_MOVED: u32 = 1 << 16;
/// The flag for a layout that has had a garbage collection.
const HAS_COLLECTED: u32 = 1 << 17;
/// The flag for a layout that has blocked writes.
const HAS_STOPPED: u32 = 1 << 18;
/// The flag for a format after the first.
const HAS_FORMAT: u32 = 1 << 19;
/// The flag for a ring that has shipped its logs, or has been a standby.
const HAS_SHIPPING: u32 = 1 << 20;
/// The flag for a ring with a database that isn't open.
const HAS_STATES: u32 = 1 << 21;
/// The flag for a quorum whose state differs from the [implied](QuorumStateV1::implied_by) one. New in format 6.
const HAS_QUORUM_STATE: u32 = 1 << 22;
const FLAGS: u32 = HAS_MOVED
    | HAS_COLLECTED
    | HAS_STOPPED
    | HAS_FORMAT
    | HAS_SHIPPING
    | HAS_STATES
    | HAS_QUORUM_STATE;
/// The maximum and minimum number of encoded fields.
const FIELDS: usize = 15;
const FIELDS_MIN: usize = 8;

/// Version 1 of the encoding, frozen. The last seven fields are present only if flagged in the virtual node count.
pub(super) struct LayoutV1 {
    cluster: ClusterId,
    name: String,
    version: u64,
    hashing: Hashing,
    virtual_nodes: u32,
    quorum: Quorum,
    /// Sorted by id.
    members: Vec<Member>,
    table: Table,
    moves: Option<MovesV1>,
    collects: Option<CollectsV1>,
    stops: Option<StopsV1>,
    format: Option<Format>,
    shipping: Option<Shipping>,
    states: Option<DatabaseStates>,
    quorum_state: Option<QuorumStateV1>,
}

/// How the quorum is chosen, and whether the ring has ever had enough members for it.
#[derive(PartialEq, Serialize, Deserialize)]
struct QuorumStateV1 {
    rule: QuorumRule,
    /// Whether the quorum before the current rebalance was automatic.
    was_automatic: bool,
    is_forming: bool,
}

impl QuorumStateV1 {
    /// Returns the state of a layout that doesn't store one.
    fn implied_by(quorum: Quorum) -> Self {
        let rule = if quorum.n == 1 { QuorumRule::Undecided } else { QuorumRule::Fixed };
        Self { rule, was_automatic: false, is_forming: false }
    }
}

/// The version in which writes were last blocked, and the backup that is blocking them.
#[derive(Serialize, Deserialize)]
struct StopsV1 {
    stopped: u64,
    saver: Option<Saver>,
}

/// Each bucket's last GC version, and the GC in progress.
#[derive(Serialize, Deserialize)]
struct CollectsV1 {
    collected: Vec<u64>,
    collection: Option<Collection>,
}

/// Each bucket's version, and the rebalance in progress.
#[derive(Serialize, Deserialize)]
struct MovesV1 {
    first_move: u64,
    since: Vec<u64>,
    moving: Option<MovingV1>,
}

#[derive(Serialize, Deserialize)]
struct MovingV1 {
    began: u64,
    quorum: Quorum,
    table: Table,
    stages: Vec<Stage>,
    leaving: BTreeSet<NodeId>,
}

impl Serialize for LayoutV1 {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let flags = [
            (self.moves.is_some(), HAS_MOVED),
            (self.collects.is_some(), HAS_COLLECTED),
            (self.stops.is_some(), HAS_STOPPED),
            (self.format.is_some(), HAS_FORMAT),
            (self.shipping.is_some(), HAS_SHIPPING),
            (self.states.is_some(), HAS_STATES),
            (self.quorum_state.is_some(), HAS_QUORUM_STATE),
        ];
        let flags = flags.into_iter().filter_map(|(is, flag)| is.then_some(flag));
        let count = FIELDS_MIN + flags.clone().count();
        let virtual_nodes = flags.fold(self.virtual_nodes, |all, flag| all | flag);
        let mut fields = to.serialize_tuple(count)?;
        fields.serialize_element(&self.cluster)?;
        fields.serialize_element(&self.name)?;
        fields.serialize_element(&self.version)?;
        fields.serialize_element(&self.hashing)?;
        fields.serialize_element(&virtual_nodes)?;
        fields.serialize_element(&self.quorum)?;
        fields.serialize_element(&self.members)?;
        fields.serialize_element(&self.table)?;
        if let Some(moves) = &self.moves {
            fields.serialize_element(moves)?;
        }
        if let Some(collects) = &self.collects {
            fields.serialize_element(collects)?;
        }
        if let Some(stops) = &self.stops {
            fields.serialize_element(stops)?;
        }
        if let Some(format) = &self.format {
            fields.serialize_element(format)?;
        }
        if let Some(shipping) = &self.shipping {
            fields.serialize_element(shipping)?;
        }
        if let Some(states) = &self.states {
            fields.serialize_element(states)?;
        }
        if let Some(quorum_state) = &self.quorum_state {
            fields.serialize_element(quorum_state)?;
        }
        fields.end()
    }
}

impl<'de> Deserialize<'de> for LayoutV1 {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_tuple(FIELDS, Fields)
    }
}

struct Fields;

impl<'de> Visitor<'de> for Fields {
    type Value = LayoutV1;

    fn expecting(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str("a layout")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut fields: A) -> Result<LayoutV1, A::Error> {
        fn next<'de, T: Deserialize<'de>, A: SeqAccess<'de>>(from: &mut A) -> Result<T, A::Error> {
            from.next_element()?.ok_or_else(|| A::Error::custom("truncated layout"))
        }
        let cluster = next(&mut fields)?;
        let name = next(&mut fields)?;
        let version = next(&mut fields)?;
        let hashing = next(&mut fields)?;
        let virtual_nodes: u32 = next(&mut fields)?;
        let quorum = next(&mut fields)?;
        let members = next(&mut fields)?;
        let table = next(&mut fields)?;
        let has_moved = virtual_nodes & HAS_MOVED != 0;
        let moves = if has_moved { Some(next(&mut fields)?) } else { None };
        let has_collected = virtual_nodes & HAS_COLLECTED != 0;
        let collects = if has_collected { Some(next(&mut fields)?) } else { None };
        let has_stopped = virtual_nodes & HAS_STOPPED != 0;
        let stops = if has_stopped { Some(next(&mut fields)?) } else { None };
        let has_format = virtual_nodes & HAS_FORMAT != 0;
        let format = if has_format { Some(next(&mut fields)?) } else { None };
        let has_shipping = virtual_nodes & HAS_SHIPPING != 0;
        let shipping = if has_shipping { Some(next(&mut fields)?) } else { None };
        let has_states = virtual_nodes & HAS_STATES != 0;
        let states = if has_states { Some(next(&mut fields)?) } else { None };
        let has_quorum_state = virtual_nodes & HAS_QUORUM_STATE != 0;
        let quorum_state = if has_quorum_state { Some(next(&mut fields)?) } else { None };
        let virtual_nodes = virtual_nodes & !FLAGS;
        Ok(LayoutV1 {
            cluster,
            name,
            version,
            hashing,
            virtual_nodes,
            quorum,
            members,
            table,
            moves,
            collects,
            stops,
            format,
            shipping,
            states,
            quorum_state,
        })
    }
}

impl Layout {
    /// Encodes the layout deterministically.
    #[expect(clippy::expect_used, reason = "postcard only fails on sequences of unknown length")]
    pub fn encode(&self) -> Vec<u8> {
        LayoutV1::from(self.clone()).to_bytes().expect("a layout is always serializable")
    }

    /// Decodes a layout. Rejects other tags, newer versions, missing or trailing bytes, and a table that doesn't match
    /// the members.
    pub fn decode(bytes: &[u8]) -> Result<Self, LayoutError> {
        let refused = |error: kvs_core::DbaError| LayoutError::Decode { detail: error.to_string() };
        LayoutV1::from_bytes(bytes).map_err(refused)?.try_into()
    }

    /// Returns the XXH3-64 digest of the encoding, which shows whether two nodes have the same layout for a version.
    pub fn digest(&self) -> u64 {
        xxh3_64(&self.encode())
    }

    /// Returns whether the ring has ever had a rebalance or GC. Releases without those features can't decode such a
    /// layout.
    pub fn has_moved(&self) -> bool {
        !self.since.is_empty()
    }
}

impl From<Layout> for LayoutV1 {
    fn from(layout: Layout) -> Self {
        let has_moved = layout.has_moved();
        let quorum_state = QuorumStateV1 {
            rule: layout.quorum_rule,
            was_automatic: layout.moving.as_ref().is_some_and(|moving| moving.was_automatic),
            is_forming: layout.is_forming,
        };
        let stops = layout
            .has_stopped()
            .then(|| StopsV1 { stopped: layout.stopped, saver: layout.saver.as_deref().cloned() });
        let collects = layout.has_collected().then(|| CollectsV1 {
            collected: layout.collected,
            collection: layout.collection.as_deref().cloned(),
        });
        let moves = has_moved.then(|| MovesV1 {
            first_move: layout.first_move,
            since: layout.since,
            moving: layout.moving.map(|moving| MovingV1 {
                began: moving.began,
                quorum: moving.quorum,
                table: moving.table,
                stages: moving.stages,
                leaving: moving.leaving,
            }),
        });
        Self {
            cluster: layout.cluster,
            name: layout.name,
            version: layout.version,
            hashing: layout.hashing,
            virtual_nodes: layout.virtual_nodes,
            quorum: layout.quorum,
            members: layout.members.into_values().collect(),
            table: layout.table,
            moves,
            collects,
            stops,
            format: (layout.format > Format::FIRST).then_some(layout.format),
            shipping: Some(Arc::unwrap_or_clone(layout.shipping))
                .filter(|it| *it != Shipping::default()),
            states: Some(Arc::unwrap_or_clone(layout.states))
                .filter(|it| *it != DatabaseStates::default()),
            quorum_state: Some(quorum_state)
                .filter(|it| *it != QuorumStateV1::implied_by(layout.quorum)),
        }
    }
}

impl TryFrom<LayoutV1> for Layout {
    type Error = LayoutError;

    fn try_from(bytes: LayoutV1) -> Result<Self, LayoutError> {
        let LayoutV1 {
            cluster,
            name,
            version,
            hashing,
            virtual_nodes,
            quorum,
            members,
            table,
            moves,
            collects,
            stops,
            format,
            shipping,
            states,
            quorum_state,
        } = bytes;
        let refused = |detail: &str| LayoutError::Decode { detail: detail.to_owned() };
        if !members.is_sorted_by(|a, b| a.id < b.id) {
            return Err(refused("the members are out of order"));
        }
        if format == Some(Format::FIRST) {
            return Err(refused("the first format must not be stored explicitly"));
        }
        let members = members.into_iter().map(|member| (member.id, member)).collect();
        let buckets = hashing.buckets() as usize;
        let (first_move, since, moving) =
            moves.map_or((0, Vec::new(), None), |it| (it.first_move, it.since, it.moving));
        if first_move > 0 && since.len() != buckets || since.iter().any(|since| *since > version) {
            return Err(refused("invalid bucket versions"));
        }
        let (collected, collection) =
            collects.map_or((Vec::new(), None), |it| (it.collected, it.collection.map(Arc::new)));
        let was_collected = |bucket: &Bucket| collected.get(bucket.0 as usize) > Some(&0);
        if !collected.is_empty() && (collected.len() != buckets || since.is_empty())
            || collected.iter().any(|collected| *collected > version)
            || collection.as_ref().is_some_and(|it| !it.buckets.iter().all(was_collected))
        {
            return Err(refused("invalid GC state"));
        }
        let (stopped, saver) = stops.map_or((0, None), |it| (it.stopped, it.saver.map(Arc::new)));
        if stopped > version || saver.is_some() && stopped == 0 {
            return Err(refused("invalid write-block version"));
        }
        let QuorumStateV1 { rule: quorum_rule, was_automatic, is_forming } =
            quorum_state.unwrap_or(QuorumStateV1::implied_by(quorum));
        let moving = moving.map(|it| {
            let before = (it.quorum, was_automatic, it.table);
            Moving::new(it.began, before, it.stages, it.leaving, &table)
        });
        let layout = Self {
            cluster,
            name,
            version,
            hashing,
            virtual_nodes,
            quorum,
            quorum_rule,
            is_forming,
            members,
            table,
            moving,
            since,
            first_move,
            collected,
            collection,
            stopped,
            saver,
            format: format.unwrap_or(Format::FIRST),
            shipping: Arc::new(shipping.unwrap_or_default()),
            states: Arc::new(states.unwrap_or_default()),
        };
        layout.check()?;
        let fits = |table: &Table| {
            table.buckets() == buckets
                && table.nodes().iter().all(|node| layout.members.contains_key(node))
        };
        let moves_well = layout.moving.as_ref().is_none_or(|moving| {
            layout.has_moved()
                && moving.quorum.check(true).is_ok()
                && moving.stages.len() == buckets
                && fits(&moving.table)
                && moving.leaving.len() < layout.members.len()
                && moving.leaving.iter().all(|node| layout.members.contains_key(node))
        });
        let is_full = layout.table.copies() == layout.copies() && !layout.table.has_gaps();
        if !fits(&layout.table) || !is_full || !moves_well {
            return Err(refused(
                "the placement table doesn't match the members, buckets and quorum",
            ));
        }
        Ok(layout)
    }
}
