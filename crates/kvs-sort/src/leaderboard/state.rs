//! A leaderboard's header and row keys.

use kvs_core::codec::Initial;
use kvs_core::entity::{Ranking as Entries, Rows, header};
use kvs_core::{Order, Result, Schema, Value, Versioned};
use serde::{Deserialize, Serialize};

use super::ranking::{Ranking, corrupt};
use super::standing::key;
use crate::generation::Generation;
use crate::skip_list::{Shape, SkipList};

/// The byte after the generation in a member row's key.
pub(super) const MEMBERS: u8 = 0x00;
/// The byte after the generation in a skip list node's key.
const NODES: u8 = 0x01;
/// The size of that byte. Index rows have `0x02` there.
pub(super) const KIND_BYTES: usize = 1;

/// The state in a leaderboard's header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct State {
    pub(super) generation: Generation,
    pub(super) representation: Representation,
    #[serde(skip)]
    pub(super) expires_at_ms: Option<u64>,
}

/// How the ranking is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Representation {
    /// As an indexable skip list.
    SkipList(Shape),
    /// As one index row per entry, which the store counts.
    IndexRows {
        /// The number of entries.
        len: u64,
        /// Whether unused skip list nodes remain.
        has_nodes: bool,
    },
    /// As a skip list whose entries up to this key also have index rows, without stored counts. Earlier releases
    /// migrate this way.
    Migrating(Shape, Vec<u8>),
    /// The ranking is not stored: the leaderboard is small enough for the store to sort its scores in memory.
    Derived {
        /// The number of entries.
        len: u64,
        /// Whether unused skip list nodes remain.
        has_nodes: bool,
    },
    /// As a skip list whose entries up to this key also have index rows, with the number of those rows. Each write
    /// migrates and counts some more.
    MigratingCounted(Shape, Vec<u8>, u64),
}

/// The maximum number of entries without a stored ranking at the start of a write.
const DERIVED_MAX: u64 = 1_000;

impl Representation {
    /// An empty ranking in a store that computes ranks.
    pub(super) const COUNTED: Self = Self::Derived { len: 0, has_nodes: false };

    /// Returns the number of entries.
    pub(super) fn len(&self) -> u64 {
        match self {
            Self::SkipList(shape)
            | Self::Migrating(shape, _)
            | Self::MigratingCounted(shape, ..) => shape.len(),
            Self::IndexRows { len, .. } | Self::Derived { len, .. } => *len,
        }
    }

    /// Returns whether unused skip list nodes remain.
    pub(super) fn has_nodes(&self) -> bool {
        let (Self::IndexRows { has_nodes, .. } | Self::Derived { has_nodes, .. }) = self else {
            return false;
        };
        *has_nodes
    }

    /// Records that the unused nodes are deleted.
    pub(super) fn forget_nodes(&mut self) {
        if let Self::IndexRows { has_nodes, .. } | Self::Derived { has_nodes, .. } = self {
            *has_nodes = false;
        }
    }
}

/// The state of a leaderboard with a skip list, which every release can read.
#[derive(Serialize, Deserialize)]
pub(super) struct StateV1 {
    generation: Generation,
    representation: Shape,
}

impl Schema for StateV1 {
    const VERSION: u32 = 1;
    type Previous = Initial;

    fn migrate(previous: Initial) -> Self {
        match previous {}
    }
}

/// The state of a leaderboard without stored counts. It has the same fields as the current version.
#[derive(Serialize, Deserialize)]
pub(super) struct StateV2(State);

impl Schema for StateV2 {
    const VERSION: u32 = 2;
    type Previous = StateV1;

    fn migrate(StateV1 { generation, representation }: StateV1) -> Self {
        Self(State {
            generation,
            representation: Representation::SkipList(representation),
            expires_at_ms: None,
        })
    }
}

/// The state of a leaderboard that has stored counts only after its migration. It has the same fields as the current
/// version.
#[derive(Serialize, Deserialize)]
pub(super) struct StateV3(State);

impl Schema for StateV3 {
    const VERSION: u32 = 3;
    type Previous = StateV2;

    fn migrate(StateV2(state): StateV2) -> Self {
        Self(state)
    }
}

impl Schema for State {
    const VERSION: u32 = 4;
    type Previous = StateV3;

    fn migrate(StateV3(state): StateV3) -> Self {
        state
    }
}

impl State {
    /// Encodes the header, in the oldest version that can express this state.
    pub(super) fn header(&self, kind: &'static str) -> Result<Vec<u8>> {
        let header = match self.representation {
            Representation::SkipList(representation) => header::encode(
                kind,
                &StateV1 { generation: self.generation.clone(), representation },
            ),
            Representation::IndexRows { .. } => {
                header::encode(kind, &Versioned(StateV3(self.clone())))
            }
            Representation::MigratingCounted(..) => header::encode(kind, &Versioned(self.clone())),
            _ => header::encode(kind, &Versioned(StateV2(self.clone()))),
        };
        // An empty leaderboard is deleted after its cleanup, so it loses its TTL now instead of at an arbitrary time.
        let expires_at_ms = self.expires_at_ms.filter(|_| self.representation.len() > 0);
        Ok(header::with_expiry(header?, expires_at_ms))
    }

    /// Returns the key prefix of one kind of row.
    fn prefix(&self, kind: u8) -> Vec<u8> {
        let mut prefix = self.generation.prefix();
        prefix.push(kind);
        prefix
    }

    /// Returns the key prefix of the skip list's nodes.
    pub(super) fn nodes(&self) -> Vec<u8> {
        self.prefix(NODES)
    }

    /// Returns the key of a member's row.
    pub(super) fn row(&self, member: &[u8]) -> Vec<u8> {
        [&self.prefix(MEMBERS), member].concat()
    }

    /// Returns whether the leaderboard has neither members nor rows to clean up, so that its header can be deleted.
    pub(super) fn is_deletable(&self) -> bool {
        self.representation.len() == 0
            && !self.representation.has_nodes()
            && self.generation.is_swept()
    }

    /// Opens the ranking.
    pub(super) fn ranking<'a>(&self, rows: &'a Rows) -> Ranking<'a> {
        let nodes = |shape| SkipList::new(rows, self.nodes(), shape);
        match &self.representation {
            Representation::SkipList(shape) => Ranking::SkipList(nodes(*shape)),
            Representation::IndexRows { len, has_nodes } => {
                Ranking::IndexRows { entries: self.entries(rows, *len), has_nodes: *has_nodes }
            }
            Representation::Derived { len, has_nodes } => {
                let entries = Entries::derived(rows, self.prefix(MEMBERS), sort_key, *len);
                Ranking::Derived { entries, has_nodes: *has_nodes }
            }
            Representation::Migrating(shape, migrated) => Ranking::Migrating {
                nodes: nodes(*shape),
                // One write adds at most 1,000 entries, which is too few for stored counts to be created.
                entries: self.entries(rows, 0),
                migrated: migrated.clone(),
                is_counted: false,
            },
            Representation::MigratingCounted(shape, migrated, len) => Ranking::Migrating {
                nodes: nodes(*shape),
                entries: self.entries(rows, *len),
                migrated: migrated.clone(),
                is_counted: true,
            },
        }
    }

    /// Opens the ranking for a write in a store that computes ranks. A large ranking is converted to index rows.
    pub(super) async fn ranking_for_counted_write<'a>(
        &self,
        rows: &'a Rows,
    ) -> Result<Ranking<'a>> {
        let len = self.representation.len();
        let representation = match &self.representation {
            Representation::SkipList(_) if len <= DERIVED_MAX => {
                Representation::Derived { len, has_nodes: len > 0 }
            }
            Representation::SkipList(shape) => {
                Representation::MigratingCounted(*shape, Vec::new(), 0)
            }
            Representation::Migrating(shape, migrated) => {
                let counted = self.count_up_to(rows, *shape, migrated).await?;
                Representation::MigratingCounted(*shape, migrated.clone(), counted)
            }
            representation => representation.clone(),
        };
        match (Self { representation, ..self.clone() }).ranking(rows) {
            Ranking::Derived { entries: scores, has_nodes } if len > DERIVED_MAX => {
                let mut entries = self.entries(rows, 0);
                scores.scan_all().await?.iter().for_each(|line| entries.insert(line));
                Ok(Ranking::IndexRows { entries, has_nodes })
            }
            order => order.migrate_step().await,
        }
    }

    /// Opens the ranking for a write in a store that doesn't compute ranks. A restored leaderboard without a stored
    /// ranking gets a skip list.
    pub(super) async fn ranking_for_uncounted_write<'a>(
        &self,
        rows: &'a Rows,
        random: u64,
    ) -> Result<Ranking<'a>> {
        match self.ranking(rows) {
            Ranking::Derived { entries, has_nodes: false } => {
                let mut nodes =
                    Ranking::SkipList(SkipList::new(rows, self.nodes(), Shape::new(random)));
                for line in entries.scan_all().await? {
                    nodes.insert(&line).await?;
                }
                Ok(nodes)
            }
            order => Ok(order),
        }
    }

    /// Returns the number of skip list entries up to and including `key`, which need not exist.
    async fn count_up_to(&self, rows: &Rows, shape: Shape, key: &[u8]) -> Result<u64> {
        let mut nodes = SkipList::new(rows, self.nodes(), shape);
        let count = match nodes.beyond(key, Order::Ascending, 1).await?.as_deref() {
            Some([next, ..]) => nodes.rank(next).await?,
            Some([]) => Some(shape.len()),
            None => None,
        };
        count.ok_or_else(|| corrupt("the skip list is inconsistent"))
    }

    fn entries<'a>(&self, rows: &'a Rows, len: u64) -> Entries<'a> {
        Entries::new(rows, self.generation.prefix(), len)
    }
}

/// Derives a member's sort key from its row.
fn sort_key(member: &[u8], score: &[u8]) -> Result<Vec<u8>> {
    key(f64::from_bytes(score)?, member)
}
