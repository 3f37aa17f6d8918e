//! What a search asks for, and its limits.

use std::collections::BTreeMap;
use std::ops::Bound;

use serde::{Deserialize, Serialize};

use crate::query::HashQuery;

/// The maximum of a search's `offset` plus `limit`.
pub const HITS_MAX: usize = 10_000;
/// The maximum total size of the returned documents as JSON, in bytes.
pub const ANSWER_BYTES_MAX: usize = 64 << 20;
/// The maximum number of facet counts per field. The most frequent keywords are returned.
pub const COUNTS_MAX: usize = 1_000;

/// A query, and what its reply holds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct QuerySpec {
    pub(crate) query: String,
    pub(crate) limit: usize,
    pub(crate) offset: usize,
    pub(crate) sort: Option<String>,
    pub(crate) is_descending: bool,
    pub(crate) counts: Vec<String>,
    pub(crate) highlights: bool,
    /// The minimum change count that the index must have reached, for read-your-writes.
    pub(crate) changes: u64,
    /// Replaces `query` for an index of hashes. Such queries always run locally.
    #[serde(skip)]
    pub(crate) hashes: Option<Box<HashQuery>>,
}

/// How a query matches and ranks documents.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct SearchOptions {
    /// Whether the query is typed text, without syntax.
    pub(crate) is_text: bool,
    pub(crate) weights: BTreeMap<String, f32>,
    pub(crate) tie_break: Option<String>,
    /// A query that the hits must match too.
    pub(crate) filter: Option<String>,
    /// Whether the search must see all earlier writes, on any node.
    pub(crate) is_fresh: bool,
    /// If set, the hits are in key order and start at this bound. A page may then be shorter than the limit.
    pub(crate) cursor: Option<Bound<String>>,
    /// Whether to match the markers of [skipped](crate::skipped) records instead of the documents.
    pub(crate) is_skipped: bool,
}
