//! The messages of a transaction across buckets. Only nodes send them, each to the owner of a bucket's change log.

use kvs_core::Result;
use kvs_core::codec::Bytes;
use kvs_core::internal::two_phase::BranchId;
use kvs_core::limits::{CROSS_BUCKET_SIZE, at_most, transaction_bytes_max};
use serde::{Deserialize, Serialize};

use super::KeyCommand;
use super::transaction::Watched;

/// The maximum size of a transaction's writes.
pub(crate) const BYTES_MAX: usize = 4 << 20;

/// Fails if a transaction across buckets can't write this many `bytes`.
pub(crate) fn check_bytes(bytes: usize) -> Result<()> {
    Ok(at_most(CROSS_BUCKET_SIZE, bytes, BYTES_MAX.min(transaction_bytes_max()))?)
}

/// The clustering key and the value of each row of an entity.
pub(crate) type Exported = Vec<(Bytes, Bytes)>;

/// A message to the owner of a branch. New variants go at the end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Locks entities under a lease. Reply: [`Granted`], or `None` if a lock is taken and the sender doesn't wait.
    Lock { names: Vec<Bytes>, unchanged: Vec<(Bytes, Watched)>, waits: bool },
    /// Continues the branch `id`. It fails with a conflict unless the owner still has the lease.
    Step { id: u64, step: Step },
    /// Extends the lease. Reply: `()`.
    Renew { id: u64 },
    /// Ends the lease, if there still is one. Reply: `()`.
    Release { id: u64 },
    /// Ends the lease, and applies or discards the intent, if there is one. Reply: `()`, once no power failure can undo that.
    Finish { id: u64, commits: bool },
    /// Asks the home `id` whether the intent of `branch` counts. Reply: `bool`, or `None` while the transaction may still commit.
    Resolve { id: u64, branch: u64 },
    /// Locks, runs and prepares a part at the transaction's time, without a lease. Even a part that `waits` for its locks does so
    /// only for about 500 ms. Reply: [`PreparedPart`] or [`PartRefusal`].
    Part { part: Part, prepare: Prepare, waits: bool },
    /// Asks the owner of a standby's checkpoint. Reply: the [applied round](kvs_core::internal::two_phase::TwoPhase::applied_round).
    Round,
}

/// What every intent of a transaction records.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Prepare {
    pub(crate) home: BranchId,
    /// The number of its intents.
    pub(crate) intents: usize,
    /// The time that its commands see.
    pub(crate) time_ms: u64,
}

/// All that a transaction does in one bucket, if its steps don't depend on each other's results.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Part {
    pub(crate) names: Vec<Bytes>,
    pub(crate) unchanged: Vec<(Bytes, Watched)>,
    /// The commands that claim an idempotency key, each after its entity's name.
    pub(crate) claims: Vec<(Bytes, KeyCommand)>,
    /// The port that runs the steps.
    pub(crate) port: String,
    /// The steps, in the encoding of that port.
    pub(crate) steps: Bytes,
}

/// A part that has its intent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct PreparedPart {
    pub(crate) id: u64,
    /// The result of each step.
    pub(crate) results: Vec<Bytes>,
    pub(crate) written_bytes: usize,
}

/// Why a part has changed nothing.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum PartRefusal {
    /// A lock stayed taken, or an entity expired during the wait. Another attempt may succeed.
    Busy,
    /// Only the ordinary protocol can tell the result, for example of a refused step or of a repeated idempotency key.
    Declined,
}

/// What a branch does under its lease. New variants go at the end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Step {
    /// Runs an encoded command at the transaction's time. Reply: [`Ran`].
    Run { name: Bytes, command: Bytes, time_ms: u64 },
    /// Adds an entity if its lock is free. If it has expired since the transaction's time, the branch can't commit. Reply: `bool`.
    Extend { name: Bytes, time_ms: u64 },
    /// Discards the writes. Reply: `()`.
    Discard,
    /// Confirms the reads of a transaction without writes, and ends the lease. Reply: `()`.
    Confirm,
    /// Replaces the lease with an intent. Reply: `()`.
    Prepare(Prepare),
    /// Commits home's writes with the decision, and ends the lease. Reply: `()`.
    Decide { branches: Vec<BranchId> },
    /// Reads the source of a copy or a rename. Reply: [`Exported`].
    Export { name: Bytes, time_ms: u64 },
    /// Replaces the entity `name` with the `rows` of `from`. Reply: [`Ran`].
    Import { name: Bytes, from: Bytes, rows: Exported, is_moved: bool, time_ms: u64 },
    /// Deletes the source of a rename. Reply: [`Ran`].
    RemoveMoved { name: Bytes },
    /// Reply: the name and the [`Watched`] of each entity.
    Watch { time_ms: u64 },
    /// Stores the result of the command with this [id](kvs_core::CommandId). Reply: [`Ran`], or a conflict if it has one.
    Record { name: Bytes, command: [u8; 16], result: Bytes },
}

/// A new branch.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Granted {
    pub(crate) id: u64,
    /// The owner's time once it had the locks.
    pub(crate) time_ms: u64,
    /// When the first of its watched entities expires.
    pub(crate) changes_at_ms: Option<u64>,
}

/// The reply to a command.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Ran {
    /// The encoded [`Answer`](crate::Answer).
    pub(crate) answer: Bytes,
    /// The size of all the branch's writes, or `None` if it has none.
    pub(crate) written_bytes: Option<usize>,
}

impl Request {
    /// Returns whether the request may be repeated after a lost reply. The lease of a lost grant expires.
    pub(crate) fn is_idempotent(&self) -> bool {
        !matches!(self, Self::Step { .. } | Self::Part { .. })
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::Value;

    use super::*;

    #[test]
    fn the_format_is_stable() {
        let (name, id, time_ms) = (|| Bytes(b"n".to_vec()), 7, 9);
        let (home, watched) = (BranchId { log: name(), id }, Watched { number: 8, exists: true });
        let step = |step| Request::Step { id, step };
        let lock =
            Request::Lock { names: vec![name()], unchanged: vec![(name(), watched)], waits: true };
        let part =
            Part { names: vec![name()], port: "p".to_owned(), steps: name(), ..Part::default() };
        let prepare = Prepare { home: home.clone(), intents: 2, time_ms };
        let part = Request::Part { part, prepare: prepare.clone(), waits: true };
        for (request, expected) in [
            (lock, &b"\0\x01\x01n\x01\x01n\x08\x01\x01"[..]),
            (
                step(Step::Run { name: name(), command: name(), time_ms }),
                b"\x01\x07\0\x01n\x01n\x09",
            ),
            (step(Step::Extend { name: name(), time_ms }), b"\x01\x07\x01\x01n\x09"),
            (step(Step::Discard), b"\x01\x07\x02"),
            (step(Step::Confirm), b"\x01\x07\x03"),
            (step(Step::Prepare(prepare)), b"\x01\x07\x04\x01n\x07\x02\x09"),
            (step(Step::Decide { branches: vec![home] }), b"\x01\x07\x05\x01\x01n\x07"),
            (step(Step::Export { name: name(), time_ms }), b"\x01\x07\x06\x01n\x09"),
            (
                step(Step::Import {
                    name: name(),
                    from: name(),
                    rows: Vec::new(),
                    is_moved: true,
                    time_ms,
                }),
                b"\x01\x07\x07\x01n\x01n\0\x01\x09",
            ),
            (step(Step::RemoveMoved { name: name() }), b"\x01\x07\x08\x01n"),
            (step(Step::Watch { time_ms }), b"\x01\x07\x09\x09"),
            (
                step(Step::Record { name: name(), command: *b"0123456789abcdef", result: name() }),
                b"\x01\x07\x0a\x01n0123456789abcdef\x01n",
            ),
            (Request::Renew { id }, b"\x02\x07"),
            (Request::Release { id }, b"\x03\x07"),
            (Request::Finish { id, commits: true }, b"\x04\x07\x01"),
            (Request::Resolve { id, branch: 8 }, b"\x05\x07\x08"),
            (part, b"\x06\x01\x01n\0\0\x01p\x01n\x01n\x07\x02\x09\x01"),
        ] {
            assert_eq!(request.to_bytes().unwrap(), [&[1, 1], expected].concat(), "{request:?}");
        }
        assert_eq!(
            Some(Granted { id, time_ms, changes_at_ms: Some(8) }).to_bytes().unwrap(),
            [1, 1, 1, 7, 9, 1, 8]
        );
        let prepared = PreparedPart { id, results: vec![name()], written_bytes: 3 };
        assert_eq!(Ok::<_, PartRefusal>(prepared).to_bytes().unwrap(), [1, 1, 0, 7, 1, 1, b'n', 3]);
        assert_eq!(Err::<(), _>(PartRefusal::Declined).to_bytes().unwrap(), [1, 1, 1, 1]);
        let ran = Ran { answer: name(), written_bytes: Some(3) };
        assert_eq!(ran.to_bytes().unwrap(), [1, 1, 1, b'n', 1, 3]);
    }
}
