//! The requests and replies of `ENTITY.REPLAY`.

use kvs::Database;
use kvs::entities::Bytes;
use serde::{Deserialize, Serialize};

/// The name of a write that moves the [suspended](crate::rdb::ttl) expiry time of its key back. Redis has no such command.
pub const RESTORE_TTL: &str = "RESTORE TTL";
/// The number of bytes of a name that a message shows.
const SHOWN_BYTES_MAX: usize = 80;

/// A request of an importer. Each is safe to repeat.
#[derive(Debug, Serialize, Deserialize)]
pub struct Request {
    /// Rises with each fence. Buckets refuse the requests of earlier epochs.
    pub epoch: u64,
    pub action: Action,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Action {
    /// Starts the epoch in one bucket per database, or in `all_buckets`, which the keys of database 0 need. A bucket that has
    /// the epoch already stays as it is.
    Fence { checkpoints: Checkpoints, all_buckets: bool },
    /// Applies the writes that are new to their buckets. Stops at a refused write, unless it `skips` them.
    Apply { writes: Vec<Write>, skips: bool },
    /// Between nodes: the writes of one transaction, each with the number of its checkpoint.
    Commit(Vec<(u32, Write)>),
    /// Replaces small keys with those of a snapshot.
    Load(Vec<SnapshotWrite>),
    /// Runs one step of loading a large key. The idempotency key `id` makes it safe to repeat.
    LoadStep { write: SnapshotWrite, id: String },
    /// Between nodes: a snapshot's writes of one transaction, and the number of the checkpoint that must have the epoch.
    CommitLoad { checkpoint: u32, writes: Vec<SnapshotWrite> },
}

/// The stored name of a key, and an encoded entity command that writes its rows.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SnapshotWrite {
    pub name: Bytes,
    pub command: Bytes,
}

/// What a fence does with the positions that the buckets have reached.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Checkpoints {
    Keep,
    Reset,
    Delete,
}

/// One Redis command.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Write {
    /// Rises along the stream. A write without a position is safe to repeat.
    pub position: Option<u64>,
    pub database: Database,
    pub words: Vec<Bytes>,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Reply {
    /// The request is done, except for these writes, which were skipped.
    Done(Vec<Refusal>),
    Refused(Refusal),
    /// Another importer has started a later epoch.
    Superseded,
    /// A bucket doesn't know which writes it has, so only a new snapshot helps.
    PositionLost,
    /// The encoded replies to a snapshot's writes.
    Loaded(Vec<Bytes>),
}

/// A command that can't be applied. All fields are safe to print.
#[derive(Debug, Serialize, Deserialize)]
pub struct Refusal {
    pub command: String,
    /// The first argument, which is usually the key.
    pub argument: String,
    pub reason: String,
}

impl Refusal {
    pub fn new<'a>(words: impl IntoIterator<Item = &'a Vec<u8>>, reason: &str) -> Self {
        let mut words = words.into_iter().map(|word| shown(word));
        Self {
            command: words.next().unwrap_or_default().to_uppercase(),
            argument: words.next().unwrap_or_default(),
            reason: reason.replace(char::is_control, " "),
        }
    }
}

/// Returns the start of a name as printable text.
pub(super) fn shown(name: &[u8]) -> String {
    String::from_utf8_lossy(name.get(..SHOWN_BYTES_MAX).unwrap_or(name)).escape_debug().to_string()
}

#[cfg(test)]
mod tests {
    use kvs::Value;

    use super::*;

    #[test]
    fn the_encoding_is_stable() {
        let write =
            Write { position: Some(9), database: Database::ZERO, words: vec![Bytes(vec![8])] };
        let request =
            Request { epoch: 7, action: Action::Apply { writes: vec![write], skips: true } };
        assert_eq!(request.to_bytes().unwrap(), [1, 1, 7, 1, 1, 1, 9, 0, 1, 1, 8, 1]);
        assert_eq!(Reply::PositionLost.to_bytes().unwrap(), [1, 1, 3]);
    }
}
