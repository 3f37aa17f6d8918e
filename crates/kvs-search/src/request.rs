//! Serializable requests to an index, which run locally or are forwarded to another process.

use async_trait::async_trait;
use kvs_core::entity::idempotency::FencingToken;
use serde::{Deserialize, Serialize};

use crate::document::Change;
use crate::error::{Result, SearchError};
use crate::results::{Found, Verified};
use crate::source::Moment;
use crate::spec::{QuerySpec, SearchOptions};
use crate::wire_error::WireError;

/// A request to an index. `docs/internals/format.md` describes its encoding.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Request(pub(crate) Task);

/// A wire format: add new variants only at the end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Task {
    /// Tests whether the index exists, without downloading it. The reply has no hits.
    Probe,
    Change(Vec<Change>),
    Verify,
    /// Changes from the source that the index follows.
    Follow(Moment, Vec<Change>),
    Search(QuerySpec, SearchOptions),
    /// Starts or awaits a rebuild.
    Rebuild,
    /// Indexes all earlier changes of the source that the index follows.
    CatchUp,
    /// Like `Change`, but only while the token is valid.
    FencedChange(Vec<Change>, FencingToken),
}

/// The response to a [`Request`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Answer(pub(crate) Outcome);

/// A wire format: add new variants only at the end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Outcome {
    Failed(WireError),
    Found(Found<String>),
    /// The index's change count after this write.
    Changed(u64),
    Verified(Verified),
}

/// Forwards index requests to another process.
#[async_trait]
pub trait Remote: Send + Sync + 'static {
    /// Sends `request` for the index `name` and returns the response, or `None` if the caller should execute it
    /// locally.
    async fn carry_out(&self, name: &str, request: &Request) -> Result<Option<Answer>>;

    /// Returns whether another node is known to have a full disk, which may keep all nodes from indexing.
    fn has_full_disk(&self) -> bool {
        false
    }

    /// Returns whether the store is a standby. Its indexes change only when the primary's commits arrive.
    #[doc(hidden)]
    fn is_standby(&self) -> bool {
        false
    }
}

impl Request {
    /// Returns a request that only tests whether the index exists.
    pub(crate) fn probe() -> Self {
        Self(Task::Probe)
    }

    /// Returns whether the request is read-only.
    pub fn is_query(&self) -> bool {
        !self.overwrites() && !matches!(self.0, Task::Follow(..) | Task::Rebuild | Task::CatchUp)
    }

    /// Returns whether the request could overwrite newer writes if it were delayed.
    pub fn overwrites(&self) -> bool {
        matches!(self.0, Task::Change(_) | Task::FencedChange(..))
    }
}

impl Answer {
    /// Returns whether the response says that the index doesn't exist.
    pub(crate) fn lacks_index(&self) -> bool {
        matches!(self.0, Outcome::Failed(WireError::NoIndex))
    }

    /// Returns the error, if the request failed and a retry may succeed.
    pub fn retryable(&self) -> Option<SearchError> {
        let Outcome::Failed(wire) = &self.0 else { return None };
        Some(SearchError::from(wire.clone())).filter(SearchError::is_retryable)
    }
}

impl From<SearchError> for Answer {
    fn from(error: SearchError) -> Self {
        Self(Outcome::Failed(WireError::from(&error)))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use kvs_core::Value;

    use super::*;
    use crate::highlight::Highlight;
    use crate::results::Hit;

    #[test]
    fn the_wire_format_is_stable() {
        let spec = QuerySpec {
            query: "q".to_owned(),
            limit: 10,
            offset: 1,
            sort: Some("s".to_owned()),
            is_descending: true,
            counts: vec!["c".to_owned()],
            highlights: false,
            changes: 9,
            hashes: None,
        };
        let options = SearchOptions {
            is_text: true,
            weights: BTreeMap::from([("w".to_owned(), 1.0)]),
            tie_break: Some("t".to_owned()),
            filter: Some("f".to_owned()),
            is_fresh: true,
            cursor: Some(std::ops::Bound::Excluded("k".to_owned())),
            is_skipped: false,
        };
        let put = Change::Put { key: "k".to_owned(), record: "{}".to_owned() };
        let delete = Change::Delete { key: "k".to_owned() };
        for (task, bytes) in [
            (Task::Probe, &b"\x00"[..]),
            (Task::Change(vec![put, delete.clone()]), b"\x01\x02\x00\x01k\x02{}\x01\x01k"),
            (Task::Verify, b"\x02"),
            (
                Task::Search(spec, options),
                b"\x04\x01q\x0a\x01\x01\x01s\x01\x01\x01c\x00\x09\x01\x01\x01w\0\0\x80\x3f\x01\x01t\x01\x01f\x01\x01\x02\x01k\0",
            ),
            (Task::Rebuild, b"\x05"),
            (Task::CatchUp, b"\x06"),
            (Task::Change(vec![Change::Skip { key: "k".to_owned() }]), b"\x01\x01\x02\x01k"),
            (
                Task::Follow(Moment { number: 1, changes: 9 }, vec![delete]),
                b"\x03\x01\x09\x01\x01\x01k",
            ),
        ] {
            let (request, bytes) = (Request(task), [b"\x01\x01", bytes].concat());
            assert_eq!(request.to_bytes().unwrap(), bytes);
            assert_eq!(Request::from_bytes(&bytes).unwrap(), request);
        }

        let highlight = Highlight { text: "t".to_owned(), found: Vec::from([0..1, 2..3]) };
        let hit = Hit {
            key: "k".to_owned(),
            record: "{}".to_owned(),
            score: 1.0,
            highlights: BTreeMap::from([("f".to_owned(), highlight)]),
        };
        let counts = BTreeMap::from([("c".to_owned(), vec![("w".to_owned(), 3)])]);
        let verified = Verified { documents: 1, files: 2, bytes: 3, mended: vec!["m".to_owned()] };
        let other =
            WireError::Other { problem: "p".to_owned(), is_unknown: true, is_retryable: false };
        for (outcome, bytes) in [
            (Outcome::Failed(other), &b"\x00\x00\x01p\x01\x00"[..]),
            (Outcome::Failed(WireError::NoIndex), b"\x00\x01"),
            (
                Outcome::Found(Found { total: 5, hits: vec![hit], counts }),
                b"\x01\x05\x01\x01k\x02{}\x00\x00\x80\x3f\x01\x01f\x01t\x02\x00\x01\x02\x03\x01\x01c\x01\x01w\x03",
            ),
            (Outcome::Changed(9), b"\x02\x09"),
            (Outcome::Verified(verified), b"\x03\x01\x02\x03\x01\x01m"),
        ] {
            let (answer, bytes) = (Answer(outcome), [b"\x01\x01", bytes].concat());
            assert_eq!(answer.to_bytes().unwrap(), bytes);
            assert_eq!(Answer::from_bytes(&bytes).unwrap(), answer);
        }
    }
}
