//! Errors, each with its outcome and whether it can be retried.

use std::error::Error as StdError;
use std::path::PathBuf;

use thiserror::Error;

use crate::limits::LimitError;

/// The words by which the message of a [`DbaError::Fenced`] names its cause.
pub const FENCED: &str = "a command is copying or replacing this large key";

/// Whether a failed write may have been applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The write was not and will not be applied, so a retry is safe.
    NotApplied,
    /// The write may have been applied, or may still be. Read to find out, or retry with the same command id.
    Unknown,
}

impl Outcome {
    /// Returns the words with which a message states this outcome.
    fn suffix(self) -> &'static str {
        match self {
            Self::NotApplied => "; nothing was changed",
            Self::Unknown => "; it may have been applied, or may still be",
        }
    }

    /// Removes the statement of this outcome from `message`, so that an error with an outcome of its own can quote it. The message
    /// may have come from another node, as text.
    ///
    /// ```
    /// let message = "the disk is full; nothing was changed";
    /// assert_eq!(kvs_core::Outcome::NotApplied.remove_from(message), "the disk is full");
    /// ```
    pub fn remove_from(self, message: &str) -> String {
        message.replace(self.suffix(), "")
    }
}

/// The source of an error that damaged data on disk has caused.
#[derive(Debug, Error)]
#[error("the data on disk is damaged ({cause}); {}", self.remedy())]
pub(crate) struct Damage {
    /// The engine's message.
    pub(crate) cause: String,
    /// Whether other replicas have the data.
    pub(crate) is_replicated: bool,
}

impl Damage {
    pub(crate) fn new(cause: impl ToString) -> Self {
        Self { cause: cause.to_string(), is_replicated: false }
    }

    fn remedy(&self) -> &'static str {
        match self.is_replicated {
            true => "the node repairs it from another replica, so retry",
            false => "restore a backup into an empty directory",
        }
    }
}

/// The source of a read error without damage, such as too many open files, on a node whose data has other replicas.
#[derive(Debug, Error)]
#[error(transparent)]
pub(crate) struct TransientRead(pub(crate) Box<dyn std::error::Error + Send + Sync>);

/// An error from a store.
///
/// [`outcome`](Self::outcome) tells whether anything may have changed, and [`is_retryable`](Self::is_retryable) whether
/// the same call may succeed later.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum DbaError {
    /// A key, value, batch or page exceeded a limit. Not applied; not retryable.
    #[error(transparent)]
    Limit(#[from] LimitError),

    /// The deadline passed before the operation started. Not applied; retryable.
    #[error("{operation}: the deadline passed before it started; nothing was done")]
    Deadline {
        /// The requested operation.
        operation: &'static str,
    },

    /// The name belongs to an entity of another type. Not applied; not retryable.
    #[error("{name:?} is of type {found}, not {expected}")]
    WrongType {
        /// The entity's name.
        name: String,
        /// The entity's actual type.
        found: String,
        /// The requested type.
        expected: &'static str,
    },

    /// The handle's type would misread the entity's values, whose [shapes](crate::codec::Shapes) differ from its own. Not
    /// applied; not retryable.
    #[error("{kind} {name:?} {problem}")]
    TypeMismatch {
        /// The entity's data type, such as `feed`.
        kind: String,
        /// The entity's name.
        name: String,
        /// What the entity holds, and how the handle's type differs.
        problem: String,
    },

    /// A value could not be serialized. Not applied; not retryable.
    #[error("{} can't be encoded: {detail}", without_paths(what))]
    Encode {
        /// The type of the value.
        what: &'static str,
        /// The encoder's message.
        detail: String,
    },

    /// Stored bytes could not be deserialized. Nothing changed; not retryable.
    #[error("{} can't be decoded: {detail}", without_paths(what))]
    Decode {
        /// The type or item that was being read.
        what: &'static str,
        /// The reason.
        detail: String,
    },

    /// The resume token doesn't belong to this scan. Nothing changed; not retryable.
    #[error("not a resume token of this scan: {detail}")]
    ResumeToken {
        /// The reason.
        detail: &'static str,
    },

    /// The command's id is older than the retained results, so the store can't tell whether it ran and refuses to run
    /// it. Outcome unknown; not retryable.
    #[error(
        "command {id} on {name:?} is older than the {kept} results that are kept, so it is unknown whether it \
         ran; if this is its first attempt, the client's clock is more than a minute behind: create the id from \
         the server's clock, as `Kvs::command_id` does"
    )]
    CommandForgotten {
        /// The command's id.
        id: String,
        /// The entity's name.
        name: String,
        /// The number of results retained per entity.
        kept: usize,
    },

    /// The command's id was already used for a different command. Not applied; not retryable. Create a new id for each
    /// command.
    #[error(
        "command id {id} on {name:?} was already used for a different command; this one was not applied"
    )]
    CommandReused {
        /// The command's id.
        id: String,
        /// The entity's name.
        name: String,
    },

    /// The command's id is too far ahead of the clock of the entity's owner. Results are retained in id order, so such
    /// an id would evict those of other commands. Not applied; fails until the wrong clock is fixed.
    #[error(
        "command id {id} on {name:?} is {ahead_ms} ms ahead of the owner's clock, and the limit is {limit_ms} ms; \
         fix the clock of the client or the server; nothing was changed"
    )]
    CommandAhead {
        /// The command's id.
        id: String,
        /// The entity's name.
        name: String,
        /// The id's lead over the owner's clock, in milliseconds.
        ahead_ms: u64,
        /// The allowed lead, in milliseconds.
        limit_ms: u64,
    },

    /// A [conflict](Self::is_conflict): an entity of a transaction was changed concurrently, or may have been. Not
    /// applied; the whole transaction may be retried.
    #[error(
        "conflict: {name:?} was changed concurrently, or may have been; nothing was done; retry the transaction"
    )]
    Changed {
        /// The entity's name.
        name: String,
    },

    /// Two entities of a transaction are in different buckets, and it may not span those. Not applied; not retryable.
    #[error(
        "{name:?} and {other:?} can't be changed atomically because they are in different buckets of the ring; \
         give the keys the same {{hash tag}}; nothing was done"
    )]
    Apart {
        /// The first entity's name.
        name: String,
        /// The second entity's name.
        other: String,
    },

    /// A write would cut into the disk space reserve, or there is too little space to open the store. Not applied;
    /// retryable once space is freed. Reads still work, and deletes may use half of the reserve.
    #[error(
        "the disk of {} is full: {free} bytes are free, the store keeps {reserve} in reserve; \
         the write was refused; free up disk space", path.display()
    )]
    DiskFull {
        /// The data directory.
        path: PathBuf,
        /// The free bytes on its file system.
        free: u64,
        /// The bytes that the store keeps free for flushes and compactions.
        reserve: u64,
    },

    /// The data of an in-memory store has reached its limit. Not applied; retryable once data is deleted or has expired.
    /// Reads and deletes still work.
    #[error(
        "the memory backend is full: it holds {used} bytes, and its share of the memory budget is {limit}; the write \
         was refused; delete data, or raise the budget"
    )]
    MemoryFull {
        /// The memory that the data uses, in bytes.
        used: u64,
        /// The memory that it may use.
        limit: u64,
    },

    /// A majority of the key's replicas has no space for the write. Not applied; retryable once space is freed. Reads and
    /// deletes still work.
    #[error(
        "the disk of {} is full, so too few replicas have space; the write was refused; free up disk space",
        nodes.join(" and of ")
    )]
    ReplicasFull {
        /// The names of the nodes that are full.
        nodes: Vec<String>,
    },

    /// A multi-write operation failed after some of its writes, which remain applied. Outcome unknown. Repeating the
    /// operation is safe, and it is retryable if the cause is.
    #[error("{operation} stopped halfway and is partly applied; it is safe to repeat: {source}")]
    Halfway {
        /// The requested operation.
        operation: &'static str,
        /// The cause.
        source: Box<Self>,
    },

    /// The data directory can't be used. Nothing changed; fails until the directory is fixed.
    #[error("data directory {}: {problem}", path.display())]
    Folder {
        /// The data directory.
        path: PathBuf,
        /// A description of the problem.
        problem: String,
        /// The underlying error, if any.
        #[source]
        source: Option<Box<dyn StdError + Send + Sync>>,
    },

    /// Synced writes are missing because the engine's log is corrupt or incomplete. Nothing changed; fails until the
    /// directory is restored or the loss is accepted.
    #[error(
        "data directory {}: synced writes are missing: the log is corrupt or incomplete, or the directory was \
         copied while in use; nothing was changed; restore it from a backup, or create a file named LOST in it \
         to continue with the remaining data", path.display()
    )]
    LostWrites {
        /// The data directory.
        path: PathBuf,
    },

    /// The engine failed.
    #[error("{operation} failed in the {engine} engine: {source}")]
    Engine {
        /// The requested operation.
        operation: &'static str,
        /// The engine's name.
        engine: &'static str,
        /// Whether anything may have changed.
        outcome: Outcome,
        /// The engine's error.
        source: Box<dyn StdError + Send + Sync>,
    },

    /// A sync failed or the sync thread can't be started, so durability can't be guaranteed. The store refuses writes
    /// until it is reopened. Not applied; not retryable on this handle.
    #[error("writes are refused because they can't be synced to disk: {reason}")]
    Poisoned {
        /// The cause.
        reason: String,
    },

    /// This kind of store doesn't support the operation. Not applied; not retryable.
    #[error("{operation} is not available {on}")]
    Unsupported {
        /// The requested operation.
        operation: &'static str,
        /// The kind of store, as in `on a cluster`.
        on: &'static str,
    },

    /// Too few replicas responded. Retryable.
    #[error(
        "{operation}: {needed} replicas had to answer; answered: {}; failed: {}{}",
        list(answered), list(failed), consequence(*outcome, "")
    )]
    Quorum {
        /// The requested operation.
        operation: &'static str,
        /// The size of the quorum.
        needed: usize,
        /// The replicas that responded.
        answered: Vec<String>,
        /// The replicas that failed, with their errors.
        failed: Vec<String>,
        /// Whether anything may have changed.
        outcome: Outcome,
    },

    /// The ring could not serve the call, for a reason other than a missed quorum.
    #[error("{operation}: {reason}{}", consequence(*outcome, reason))]
    Ring {
        /// The requested operation.
        operation: &'static str,
        /// The cause, and the node on which it occurred.
        reason: String,
        /// Whether anything may have changed.
        outcome: Outcome,
        /// Whether the same call may succeed later.
        is_retryable: bool,
    },

    /// A backup blocks all writes to the ring. Not applied; retryable once the backup is done.
    #[error(
        "writes are blocked while {by} backs up the ring; retry when the backup is done; nothing was changed"
    )]
    WritesBlocked {
        /// The node that is taking the backup.
        by: String,
    },

    /// A restore is replacing the ring's data, or was interrupted, or a move is filling the database. Not applied; retryable
    /// once that has finished.
    #[error("{reason}; nothing was changed")]
    Restoring {
        /// The state of the restore, and what to do.
        reason: String,
    },

    /// The cluster is a standby, or a primary that has stopped its writes for one. A primary that a standby has replaced refuses
    /// reads too. Not applied; not retryable on this cluster.
    #[error(
        "this cluster is a read-only standby, or a standby is taking or has taken its place; use the current primary, or see `kvs dump status` and `kvs dump promote`; nothing was changed"
    )]
    Standby,

    /// Another node currently owns the entity. Not applied; retryable on that node.
    #[error(
        "{name:?} is owned by {}; nothing was changed",
        owner.as_deref().unwrap_or("another node")
    )]
    NotOwner {
        /// The entity's name.
        name: String,
        /// The owner, if known.
        owner: Option<String>,
    },

    /// A command on a large key has fenced the entity, and holds back its other writers. Not applied; retryable once that
    /// command is done.
    // Nodes send this error as its message, and recognize it by that. So the wording is part of the wire format.
    #[error("command: the owner of the bucket is busy: {FENCED}; nothing was changed")]
    Fenced,

    /// I/O on a source or destination outside the store failed.
    #[error("{what}: {source}")]
    Io {
        /// The item that was being read or written.
        what: String,
        /// The operating system's error.
        source: std::io::Error,
    },
}

impl DbaError {
    /// Returns whether anything may have changed.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Engine { outcome, .. }
            | Self::Quorum { outcome, .. }
            | Self::Ring { outcome, .. } => *outcome,
            Self::CommandForgotten { .. } | Self::Halfway { .. } | Self::Io { .. } => {
                Outcome::Unknown
            }
            _ => Outcome::NotApplied,
        }
    }

    /// Returns whether a transaction conflicted with a concurrent change. Nothing was applied, and running the whole
    /// transaction again may succeed. Every later command of that transaction, and its commit, report the same
    /// conflict.
    ///
    /// ```
    /// let error = kvs_core::DbaError::Changed { name: "goals".to_owned() };
    /// assert!(error.is_conflict() && error.is_retryable());
    /// ```
    pub fn is_conflict(&self) -> bool {
        match self {
            Self::Halfway { source, .. } => source.is_conflict(),
            error => matches!(error, Self::Changed { .. }),
        }
    }

    /// Returns whether the same call may succeed later. Inside a transaction, retry the whole transaction.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Deadline { .. }
            | Self::Changed { .. }
            | Self::DiskFull { .. }
            | Self::MemoryFull { .. }
            | Self::ReplicasFull { .. }
            | Self::Quorum { .. }
            | Self::WritesBlocked { .. }
            | Self::Restoring { .. }
            | Self::Fenced
            | Self::NotOwner { .. } => true,
            Self::Ring { is_retryable, .. } => *is_retryable,
            Self::Halfway { source, .. } => source.is_retryable(),
            Self::Engine { source, .. } if source.is::<TransientRead>() => true,
            error => error.damage().is_some_and(|damage| damage.is_replicated),
        }
    }

    /// Returns whether the cause is damaged data on this process's disk. On a node whose data has other replicas, such an
    /// error is [retryable](Self::is_retryable).
    ///
    /// ```
    /// assert!(!kvs_core::DbaError::Deadline { operation: "get" }.is_damage());
    /// assert_eq!(kvs_core::DbaError::Deadline { operation: "get" }.damage_cause(), None);
    /// ```
    pub fn is_damage(&self) -> bool {
        self.damage().is_some()
    }

    /// Returns the engine's own message about damaged data, without advice, or `None` for any other error.
    /// See [`is_damage`](Self::is_damage) for an example.
    pub fn damage_cause(&self) -> Option<&str> {
        self.damage().map(|damage| damage.cause.as_str())
    }

    fn damage(&self) -> Option<&Damage> {
        match self {
            Self::Engine { source, .. } | Self::Folder { source: Some(source), .. } => {
                source.downcast_ref()
            }
            Self::Halfway { source, .. } => source.damage(),
            _ => None,
        }
    }

    /// Wraps the error in [`DbaError::Halfway`], for use after `operation` has written something.
    pub(crate) fn halfway(self, operation: &'static str) -> Self {
        match self {
            Self::Halfway { .. } => self,
            source => Self::Halfway { operation, source: Box::new(source) },
        }
    }

    /// Creates a [`DbaError::Decode`].
    pub fn decode(what: &'static str, detail: impl ToString) -> Self {
        Self::Decode { what, detail: detail.to_string() }
    }

    /// Creates a [`DbaError::Encode`].
    pub fn encode(what: &'static str, detail: impl ToString) -> Self {
        Self::Encode { what, detail: detail.to_string() }
    }
}

/// Removes the module paths from a type name: `alloc::vec::Vec<game::Match>` becomes `Vec<Match>`.
pub(crate) fn without_paths(type_name: &str) -> String {
    let is_separator = |c: char| !c.is_alphanumeric() && c != '_' && c != ':';
    type_name.split_inclusive(is_separator).filter_map(|path| path.rsplit("::").next()).collect()
}

fn list(nodes: &[String]) -> String {
    if nodes.is_empty() { "none".to_owned() } else { nodes.join(", ") }
}

/// Returns a message suffix that states the outcome, unless `reason` (which may quote another error) already does.
fn consequence(outcome: Outcome, reason: &str) -> &'static str {
    let words = match outcome {
        Outcome::NotApplied => "nothing was changed",
        Outcome::Unknown => "may have been applied",
    };
    if reason.contains(words) { "" } else { outcome.suffix() }
}

/// The result of an operation on a store.
pub type Result<T, E = DbaError> = std::result::Result<T, E>;
