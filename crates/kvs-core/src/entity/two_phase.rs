//! The rows of transactions across buckets, and what a store does for them.
//!
//! Such a transaction has a *branch* in each of its buckets, one of which is its *home*. Every other branch commits an [`Intent`],
//! and then home commits its own rows with a [`Decision`]. Both are rows of the bucket's [change log](super::changelog):
//!
//! ```text
//! ┌────┬──────────────────────┐
//! │ F4 │ the branch's id: u64 │   Intent
//! ├────┼──────────────────────┤
//! │ F5 │ home's id: u64       │   Decision
//! └────┴──────────────────────┘
//! ```
//!
//! An intent counts if, and only if, a decision names its branch. An [abort](Intent::abort) is marked in the log, so that its readers
//! can tell it from a finish that applies the rows.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::{Turn, changelog};
use crate::batch::{Batch, Op};
use crate::codec::{Bytes, Value};
use crate::error::Result;
use crate::options::CallOptions;

const INTENTS: u8 = changelog::ROWS + 4;
const DECISIONS: u8 = changelog::ROWS + 5;

/// The range of the clustering keys of all intents and decisions.
pub const KEYS: std::ops::Range<[u8; 1]> = [INTENTS]..[DECISIONS + 1];

/// Identifies a branch. That of home also identifies the transaction.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BranchId {
    /// The change log of the branch's bucket.
    pub log: Bytes,
    /// The random number that the owner chose when it granted the locks.
    pub id: u64,
}

/// A prepared branch. It locks its entities until it is finished.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    /// Where the decision is.
    pub home: BranchId,
    /// The number of the transaction's intents. While all of them exist, no branch has applied its rows.
    pub intents: usize,
    /// The time that the transaction's commands saw, in milliseconds since 1970 UTC.
    pub time_ms: u64,
    /// All entities of the branch, including those that it only read.
    pub entities: Vec<Prepared>,
    /// The name and the keyspace event of each write that reports one.
    pub events: Vec<(Bytes, String)>,
}

/// An entity of an [`Intent`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prepared {
    /// The entity's name.
    pub name: Bytes,
    /// Whether search indexes must learn of the change.
    pub is_logged: bool,
    /// The clustering key and the new value of each written row, with `None` for a delete.
    pub rows: Vec<(Bytes, Option<Bytes>)>,
}

/// The record that a transaction has committed. Home keeps it until all branches have finished.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    /// The other branches.
    pub branches: Vec<BranchId>,
}

impl Intent {
    /// Returns the clustering key of the intent of the branch `id`.
    pub fn key(id: u64) -> Vec<u8> {
        [&[INTENTS][..], &id.to_be_bytes()].concat()
    }

    /// Returns the writes that discard the intent of the branch `id`. The mark is the delete of a decision with that id, which
    /// never exists.
    pub fn abort(id: u64) -> Batch {
        Batch::new().delete(Self::key(id)).delete(Decision::key(id))
    }

    /// Returns whether `rows`, which delete the intent of the branch `id`, [discard](Self::abort) it.
    pub fn is_aborted(id: u64, rows: &[Row]) -> bool {
        rows.contains(&Row::Decision(id, None))
    }
}

impl Decision {
    /// Returns the clustering key of the decision of the transaction `id`.
    pub fn key(id: u64) -> Vec<u8> {
        [&[DECISIONS][..], &id.to_be_bytes()].concat()
    }
}

impl Prepared {
    /// Converts the writes to the entity `name`.
    pub fn new(name: &[u8], is_logged: bool, writes: Batch) -> Self {
        let rows = writes.into_iter().map(|op| match op {
            Op::Put { clustering, value } => (Bytes(clustering), Some(Bytes(value))),
            Op::Delete { clustering } => (Bytes(clustering), None),
        });
        Self { name: Bytes(name.to_vec()), is_logged, rows: rows.collect() }
    }

    /// Iterates over the written rows.
    pub fn rows(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        self.rows.iter().map(|(key, value)| (&*key.0, value.as_ref().map(|it| &*it.0)))
    }

    /// Returns the writes.
    pub fn writes(&self) -> Batch {
        self.rows().fold(Batch::new().folded(), |batch, (key, value)| match value {
            Some(value) => batch.put(key, value),
            None => batch.delete(key),
        })
    }
}

/// An intent or a decision, by id. It is `None` in a write that deletes the row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Row {
    /// The intent of a branch.
    Intent(u64, Option<Intent>),
    /// The decision of a transaction.
    Decision(u64, Option<Decision>),
}

impl Row {
    /// Returns whether this row of the partition `name` is an intent or a decision.
    pub fn is_key(name: &[u8], clustering: &[u8]) -> bool {
        matches!(clustering, [INTENTS | DECISIONS, id @ ..] if id.len() == size_of::<u64>())
            && changelog::is_name(name)
    }

    /// Decodes a row of the partition `name`, or returns `None` if it is any other row.
    pub fn decode(name: &[u8], clustering: &[u8], value: Option<&[u8]>) -> Result<Option<Self>> {
        let id = clustering.last_chunk().filter(|_| Self::is_key(name, clustering));
        let Some(id) = id.copied().map(u64::from_be_bytes) else { return Ok(None) };
        Ok(Some(match clustering.starts_with(&[INTENTS]) {
            true => Self::Intent(id, value.map(Intent::from_bytes).transpose()?),
            false => Self::Decision(id, value.map(Decision::from_bytes).transpose()?),
        }))
    }
}

/// An intent or a decision that its bucket's owner still has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unresolved {
    /// The branch that has the row.
    pub branch: BranchId,
    /// How long this owner has had it.
    pub age: Duration,
    /// What it waits for.
    pub awaits: Awaited,
}

/// What an [`Unresolved`] row waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Awaited {
    /// An intent waits for the verdict of this home.
    Verdict(BranchId),
    /// A decision waits for the finishes of these branches.
    Finishes(Vec<BranchId>),
}

/// A store that enforces intents. They and the decisions are written like other rows of a change log, with these effects:
///
/// - A write to either is synced on a majority before it succeeds, whatever the durability setting.
/// - Locks, linearizable reads, listings and flushes wait for the intents of their entities, also at a later owner.
/// - An intent is refused if it would change a fenced entity.
/// - A flush keeps the decisions.
///
/// A standby can't finish an intent, so it refuses the transactions on its entities instead.
#[async_trait]
pub trait TwoPhase: Send + Sync {
    /// Locks `branch` against concurrent resolutions, without locking any entity. The writes under this lock complete what was admitted
    /// earlier, so neither a full disk nor a full queue, a fence or a block on writes refuses them.
    async fn begin_resolution(&self, branch: &BranchId, options: &CallOptions) -> Result<Turn>;

    /// If this store owns the bucket of `name`, returns a number that changes whenever it loses the bucket and regains it.
    fn epoch(&self, name: &[u8]) -> Option<u64>;

    /// Returns whether this store is the only replica of the bucket of `name`. A transaction on such buckets needs no intents.
    fn is_sole_replica(&self, name: &[u8]) -> bool;

    /// Returns the intents and decisions in the buckets that this store owns.
    fn unresolved(&self) -> Vec<Unresolved>;

    /// On a standby, returns the change log whose owner knows the [applied round](Self::applied_round).
    fn checkpoint_log(&self) -> Option<Arc<[u8]>>;

    /// Identifies the last round of the primary's writes that a standby has applied. Returns `None` while only some buckets have it.
    async fn applied_round(&self, options: &CallOptions) -> Result<Option<(u64, u64)>>;
}

impl BranchId {
    /// Returns the name of the change log.
    pub fn log(&self) -> Arc<[u8]> {
        self.log.0.as_slice().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_formats_are_stable() {
        let (log, branch) = (changelog::name(0), BranchId { log: Bytes(b"l".to_vec()), id: 7 });
        let writes = Batch::new().put("p", "v").delete("d");
        let intent = Intent {
            home: branch.clone(),
            intents: 2,
            time_ms: 9,
            entities: vec![Prepared::new(b"n", true, writes.clone())],
            events: vec![(Bytes(b"n".to_vec()), "e".to_owned())],
        };
        assert_eq!(intent.entities[0].writes(), writes.folded());
        let bytes =
            b"\x01\x01\x01l\x07\x02\x09\x01\x01n\x01\x02\x01p\x01\x01v\x01d\0\x01\x01n\x01e";
        assert_eq!(intent.to_bytes().unwrap(), bytes);
        let row = Row::decode(&log, b"\xf4\0\0\0\0\0\0\x01\x02", Some(bytes)).unwrap();
        assert_eq!(row, Some(Row::Intent(258, Some(intent))));

        let (decision, bytes) = (Decision { branches: vec![branch] }, b"\x01\x01\x01\x01l\x07");
        assert_eq!(decision.to_bytes().unwrap(), bytes);
        let row = Row::decode(&log, b"\xf5\0\0\0\0\0\0\x01\x02", Some(bytes)).unwrap();
        assert_eq!(row, Some(Row::Decision(258, Some(decision))));
    }

    #[test]
    fn only_a_change_log_has_these_rows() {
        for key in [Intent::key(1), Decision::key(1)] {
            assert!(Row::is_key(&changelog::name(0), &key) && !Row::is_key(b"wallet", &key));
        }
        assert!(!Row::is_key(&changelog::name(0), &changelog::APPLIED));
    }
}
