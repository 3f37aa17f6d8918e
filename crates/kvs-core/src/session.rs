//! Session guarantees for reads from replicas.
//!
//! A read at an entity's owner sees every write. A read at any replica is cheaper, but replicas lag, so a second read
//! could return older data than the first. A session records how far its client has read, and a replica that is behind
//! waits or declines (Terry et al., *Session Guarantees for Weakly Consistent Replicated Data*, 1994: *monotonic reads*
//! and *read your writes*).
//!
//! Progress is a position in a bucket's log. The session treats positions as opaque bytes that compare
//! lexicographically.

use std::collections::BTreeMap;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::binary;
use crate::codec::Bytes;
use crate::error::{DbaError, Result};
use crate::limits::at_most;

/// The maximum number of buckets that a session tracks. Reads of other buckets go to their owners.
pub const SESSION_BUCKETS_MAX: usize = 4_096;

/// The maximum length of a position, in bytes.
pub const POSITION_BYTES_MAX: usize = 64;

const VERSION: u8 = 1;

/// A client's read progress. Clones share it, and a cluster advances it on each entity read and write that uses it (see
/// [`CallOptions::session`](crate::CallOptions::session)). Embedded stores and plain records leave it unchanged.
///
/// A session can be serialized and continued in another process. It holds at most 4,096 buckets of about a dozen bytes
/// each, and is only meaningful on the cluster that it came from.
///
/// ```
/// use kvs_core::session::{Reached, Session};
///
/// let session = Session::new();
/// session.advance(7, b"later");
/// session.advance(7, b"earlier"); // changes nothing
/// assert_eq!(session.reached(7), Reached::Position(b"later".to_vec()));
///
/// let elsewhere = Session::from_bytes(&session.to_bytes()?)?;
/// assert_eq!(elsewhere.reached(7), session.reached(7));
/// assert_eq!(elsewhere.reached(8), Reached::Nothing);
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct Session(Arc<Mutex<Seen>>);

impl UnwindSafe for Session {}
impl RefUnwindSafe for Session {}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Seen {
    positions: BTreeMap<u32, Bytes>,
    /// Whether some buckets are untracked because a limit was exceeded.
    is_partial: bool,
}

/// A session's progress in a bucket's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reached {
    /// The session has seen nothing of the bucket, so any replica can serve it.
    Nothing,
    /// Any replica that has reached this position can serve the session.
    Position(Vec<u8>),
    /// The position is untracked, so only the owner can serve the session.
    Forgotten,
}

impl Session {
    /// Creates a session that has seen nothing yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the session's progress in a bucket.
    pub fn reached(&self, bucket: u32) -> Reached {
        let seen = self.0.lock();
        match seen.positions.get(&bucket) {
            Some(position) => Reached::Position(position.0.clone()),
            None if seen.is_partial => Reached::Forgotten,
            None => Reached::Nothing,
        }
    }

    /// Advances a bucket to `position`. A lower position is ignored. One longer than [`POSITION_BYTES_MAX`] bytes makes
    /// the bucket untracked.
    pub fn advance(&self, bucket: u32, position: &[u8]) {
        let mut seen = self.0.lock();
        let has_capacity = seen.positions.len() < SESSION_BUCKETS_MAX;
        match seen.positions.get_mut(&bucket) {
            Some(before) if before.0.as_slice() >= position => {}
            _ if position.len() > POSITION_BYTES_MAX => {
                seen.positions.remove(&bucket);
                seen.is_partial = true;
            }
            Some(before) => *before = Bytes(position.to_vec()),
            None if has_capacity => {
                seen.positions.insert(bucket, Bytes(position.to_vec()));
            }
            None => seen.is_partial = true,
        }
    }

    /// Merges the progress of `other` into this session. A bucket that is untracked in either stays untracked.
    pub fn join(&self, other: &Self) {
        let Seen { positions, is_partial } = other.0.lock().clone();
        if is_partial {
            let mut seen = self.0.lock();
            seen.positions.retain(|bucket, _| positions.contains_key(bucket));
        }
        for (bucket, position) in positions {
            if self.reached(bucket) != Reached::Forgotten {
                self.advance(bucket, &position.0);
            }
        }
        self.0.lock().is_partial |= is_partial;
    }

    /// Serializes the session.
    pub fn to_bytes(&self) -> Result<Vec<u8>> {
        let bytes = binary::append(&*self.0.lock(), vec![VERSION]);
        bytes.map_err(|error| DbaError::encode("session", error))
    }

    /// Deserializes a session. Fails on an unknown version, trailing bytes, too many buckets or an oversized position.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        let wrong = |detail: String| DbaError::decode("session", detail);
        let [VERSION, body @ ..] = bytes else {
            return Err(wrong("its version is unknown".to_owned()));
        };
        let (seen, rest): (Seen, _) =
            binary::take(body).map_err(|error| wrong(error.to_string()))?;
        if !rest.is_empty() {
            return Err(wrong(format!("{} bytes are left over", rest.len())));
        }
        at_most("buckets of a session", seen.positions.len(), SESSION_BUCKETS_MAX)?;
        for position in seen.positions.values() {
            at_most("position length in bytes", position.0.len(), POSITION_BYTES_MAX)?;
        }
        Ok(Self(Arc::new(Mutex::new(seen))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn untracked_buckets_are_read_at_the_owner() {
        let session = Session::new();
        let many = SESSION_BUCKETS_MAX as u32;
        for bucket in 0..many {
            session.advance(bucket, b"a");
        }
        assert_eq!(session.reached(many), Reached::Nothing);
        session.advance(many, b"a");
        assert_eq!(session.reached(many), Reached::Forgotten);
        session.advance(0, b"b");
        assert_eq!(session.reached(0), Reached::Position(b"b".to_vec()));
        session.advance(0, &[b'c'; POSITION_BYTES_MAX + 1]);
        assert_eq!(session.reached(0), Reached::Forgotten);
        let sent = session.to_bytes().unwrap();
        assert_eq!(Session::from_bytes(&sent).unwrap().reached(many), Reached::Forgotten);
    }

    #[test]
    fn clones_share_what_was_seen() {
        let session = Session::new();
        session.clone().advance(1, b"a");
        assert_eq!(session.reached(1), Reached::Position(b"a".to_vec()));
    }

    #[test]
    fn sessions_join() {
        let (one, other) = (Session::new(), Session::new());
        one.advance(1, b"b");
        other.advance(1, b"a");
        other.advance(2, b"c");
        one.join(&other);
        one.join(&one.clone());
        assert_eq!(one.reached(1), Reached::Position(b"b".to_vec()));
        assert_eq!(one.reached(2), Reached::Position(b"c".to_vec()));
        assert_eq!(one.reached(3), Reached::Nothing);

        other.advance(1, &[b'c'; POSITION_BYTES_MAX + 1]);
        one.join(&other);
        assert_eq!(one.reached(1), Reached::Forgotten);
        assert_eq!(one.reached(2), Reached::Position(b"c".to_vec()));
        let third = Session::new();
        third.advance(1, b"a");
        one.join(&third);
        assert_eq!(one.reached(1), Reached::Forgotten, "it had seen more");
    }

    #[test]
    fn invalid_bytes_are_refused() {
        for (bytes, expected) in [
            (&[][..], "version"),
            (&[9, 0, 0], "version"),
            (&[1, 0, 0, 0], "left over"),
            (&[1, 1, 7], "decoded"),
        ] {
            let error = Session::from_bytes(bytes).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
