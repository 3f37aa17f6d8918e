//! The snapshot messages between nodes.

use serde::{Deserialize, Serialize};

use crate::bytes::Bytes;
use crate::hash::Bucket;
use crate::log::Position;

/// A request to a member. New variants go at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Request {
    /// Can the member take a snapshot under this layout version? Reply: `()`.
    Probe { layout: u64 },
    /// Pause writes and take an engine snapshot. Reply: `bool`, false if the backend has no snapshots.
    Pause { id: u64, layout: u64 },
    /// Resume writes and keep the snapshot. Refused if the pause has timed out. Reply: `()`.
    Resume { id: u64 },
    /// The snapshot is still needed. Reply: `()`.
    Keep { id: u64 },
    /// Drop the snapshot, and resume writes if they are paused for it. Reply: `()`.
    Release { id: u64 },
    /// Reply: the encoded layout of the snapshot, as `Bytes`.
    Layout { id: u64 },
    /// Reply: [`Tail`](crate::log::tails::Tail).
    Tail { id: u64, bucket: Bucket },
    /// Rows of entities as of a log position, after a stored key, with those of the intents of the `committed` branches.
    /// Reply: [`Rows`].
    Entities { id: u64, bucket: Bucket, upto: Position, after: Option<Bytes>, committed: Vec<u64> },
    /// The replica's stored rows, after a record's stored key. Reply: [`Rows`].
    Records { id: u64, bucket: Bucket, after: Option<Bytes> },
    /// The intents and decisions as of a log position. Reply: [`Summary`](super::verdicts::Summary).
    TwoPhase { id: u64, bucket: Bucket, upto: Position },
}

impl Request {
    pub(super) fn reads_rows(&self) -> bool {
        matches!(self, Self::Entities { .. } | Self::Records { .. })
    }
}

/// A page of stored keys and values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Rows {
    pub(super) rows: Vec<(Bytes, Bytes)>,
    /// The key after which there may be more rows.
    pub(super) end: Option<Bytes>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::tails::Tail;
    use crate::node::backup::verdicts::Summary;
    use crate::node::methods::encode;

    #[test]
    fn the_bytes_on_the_wire_stay_the_same() {
        let (id, bucket, upto) = (7, Bucket(3), Position::start());
        let start = [&[0, 16][..], &[0; 16], &[0, 0]].concat();
        let key = || Some(Bytes(b"k".to_vec()));
        for (request, bytes) in [
            (Request::Probe { layout: 9 }, vec![1, 0, 9]),
            (Request::Pause { id, layout: 9 }, vec![1, 1, 7, 9]),
            (Request::Resume { id }, vec![1, 2, 7]),
            (Request::Keep { id }, vec![1, 3, 7]),
            (Request::Release { id }, vec![1, 4, 7]),
            (Request::Layout { id }, vec![1, 5, 7]),
            (Request::Tail { id, bucket }, vec![1, 6, 7, 3]),
            (
                Request::Entities { id, bucket, upto, after: None, committed: vec![5] },
                [&[1, 7, 7, 3][..], &start, &[0, 1, 5]].concat(),
            ),
            (Request::Records { id, bucket, after: key() }, vec![1, 8, 7, 3, 1, 1, b'k']),
            (Request::TwoPhase { id, bucket, upto }, [&[1, 9, 7, 3][..], &start].concat()),
        ] {
            assert_eq!(encode(&request).unwrap(), bytes, "{request:?}");
        }
        let tail = Tail { position: upto, is_in_doubt: true };
        assert_eq!(encode(&tail).unwrap(), [&[1][..], &start, &[1]].concat());
        let summary = Summary { homes: [bucket].into(), decided: vec![(bucket, 5)] };
        assert_eq!(encode(&summary).unwrap(), [1, 1, 3, 1, 3, 5]);
        let rows = Rows { rows: vec![(Bytes(vec![4]), Bytes(vec![5]))], end: key() };
        assert_eq!(encode(&rows).unwrap(), [1, 1, 1, 4, 1, 5, 1, 1, b'k']);
    }
}
