//! The messages of log shipping. Requests and replies carry their sender's latest stamp.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::entries::{Offset, Offsets, ShippedEntry, Step};
use crate::bucket_store::Cursor;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::disk::writes::Writes;
use crate::log::entry::Position;
use crate::log::tails::Tail;

/// The method of small requests.
pub(crate) const SHIP: u16 = 0x030C;
/// The method of the requests that transfer entries, which must not delay commands.
pub(crate) const SHIP_BULK: u16 = 0x030D;

pub(super) const WHAT: &str = "log shipping message";

/// New variants go at the end.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// Only exchanges stamps. Reply: `()`.
    Stamp,
    /// The backup has stored these entries of `chain`, which include all up to `complete_ms`. Reply: `()`.
    Release { chain: u64, shipped: Offsets, complete_ms: u64 },
    /// Reply: a [`LogEnd`] for each of these buckets whose replicas haven't changed since version `layout`.
    Ends { chain: u64, layout: u64, buckets: Vec<Bucket> },
    /// Reads committed entries that are stamped up to `until_ms`. Reply: a [`Fetched`] for each of the first few logs.
    Fetch { until_ms: u64, wanted: Vec<Wanted> },
    /// To an owner: commits a copy of writes to records. Reply: `Result<(), Refusal>`.
    Append { restore: Option<u64>, copy: Writes },
    /// To an owner on a standby. Reply: `Result<Applied, Refusal>`.
    Apply { writer: u64, bucket: Bucket, step: Step },
    /// To an owner: copies the dirty records of these buckets soon. Reply: each bucket's likely owner, if any.
    CopyRecords { buckets: Vec<Bucket> },
    /// To a replica: the copies of these dirty keys are committed. Reply: `()`.
    ClearDirty { cursors: Vec<Cursor> },
    /// Waits briefly for the copies of the member's dirty keys. `layout` is the sender's version. Reply: a
    /// [`Backlog`].
    Drain { chain: u64, layout: u64 },
    /// To an owner on a standby: reads the bucket's intents and decisions. Reply: `Result<Vec<Writes>, Refusal>`.
    OpenTransactions { writer: u64, bucket: Bucket },
}

impl Request {
    pub(super) fn method(&self) -> u16 {
        match self {
            Self::Stamp | Self::Release { .. } | Self::Ends { .. } => SHIP,
            Self::CopyRecords { .. } | Self::ClearDirty { .. } | Self::Drain { .. } => SHIP,
            Self::Fetch { .. } | Self::Append { .. } | Self::Apply { .. } => SHIP_BULK,
            Self::OpenTransactions { .. } => SHIP_BULK,
        }
    }
}

/// A member's report on its dirty keys.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Backlog {
    /// For each bucket, how many milliseconds before the request its oldest key became dirty, or 0 if none did. The buckets in which
    /// the member can't tell are left out.
    Ages(BTreeMap<Bucket, u64>),
    /// The member has dropped keys that may still need a copy, so it can't tell.
    GivenUp,
}

/// The end of one replica's log.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct LogEnd {
    pub(super) bucket: Bucket,
    pub(super) tail: Tail,
    /// The last entry that the replica knows to be committed.
    pub(super) commit: Position,
}

/// The entries of one log from `after` to at least `upto`, or to the entry that has replaced it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Wanted {
    pub(super) bucket: Bucket,
    pub(super) after: Offset,
    pub(super) upto: Position,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Fetched {
    pub(super) entries: Vec<ShippedEntry>,
    pub(super) rest: Rest,
}

/// What a replica knows of the wanted entries that it hasn't returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Rest {
    /// There are none.
    None,
    /// They didn't fit in the reply.
    More,
    /// It doesn't know yet that they are committed.
    Uncommitted,
    /// It doesn't have them, and never will.
    Missing,
    /// Its log has another entry than the last shipped one.
    Diverged,
}

/// Why a node didn't carry out a request to an owner.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Refusal {
    pub(super) reason: String,
    pub(super) is_retryable: bool,
    /// The node to ask next.
    pub(super) owner: Option<NodeId>,
}
