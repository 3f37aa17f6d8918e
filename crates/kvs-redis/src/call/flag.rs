//! The flags in a command's row.

/// A property of a command. Those with a [name](Self::name) are Redis' command flags.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flag {
    /// May modify data.
    Write,
    /// Reads data and modifies none.
    ReadOnly,
    /// May increase the amount of stored data.
    DenyOom,
    /// Administers the node or the cluster.
    Admin,
    /// Belongs to publish/subscribe.
    PubSub,
    /// Changes no data itself, but has effects that a read-only client must not cause.
    MayReplicate,
    /// Is not allowed in scripts.
    NoScript,
    /// May wait for another client's write.
    Blocking,
    /// Redis allows it while it loads its data set.
    Loading,
    /// Redis allows it on a stale replica.
    Stale,
    /// Takes constant or logarithmic time.
    Fast,
    /// Is allowed before authentication.
    NoAuth,
    /// Has key specs, but a request without keys is valid.
    NoMandatoryKeys,
    /// Is rejected inside `MULTI`, which aborts the transaction. A transaction covers only the entities that its
    /// commands name as keys, so this is set on commands that use records, files, indexes or the whole key space.
    /// It is also set on commands that would block while the transaction holds its locks.
    NoMulti,
    /// Runs immediately inside `MULTI` instead of being queued.
    NotQueued,
    /// Ends the transaction that `MULTI` has begun.
    EndsMulti,
    /// Doesn't count as the next command after `CLIENT CACHING`.
    KeepsCaching,
    /// Needs totally ordered writes, and is therefore rejected with `redis_strings = ring`.
    Ordered,
    /// Runs a script, which may read and write any key.
    RunsScript,
    /// Is [audited](Command::audit_of) although it needs no admin.
    Audited,
    /// Also reads keys that the request doesn't name, so a pipeline orders it with all other commands.
    ReadsOtherKeys,
    /// Lists or deletes all keys of a database, outside any transaction.
    AllKeys,
    /// May use a database other than the selected one.
    OtherDatabases,
    /// Gets a transaction of its own if it isn't in one, because its handler takes several steps.
    Atomic,
    /// Gets a transaction in database 0 if one can hold its keys, and otherwise handles each key separately.
    AtomicIfPossible,
    /// Begins the transactions that it needs, because it may use another database or build a large result.
    OwnTransactions,
    /// Compares its key before and after the write to find its events, so it needs a transaction while they are on.
    ComparesKey,
    /// Changes a string's TTL, and so has generic events such as `expire`.
    SetsTtl,
    /// Must not start before the earlier commands of its pipeline are committed, nor finish before its own commit.
    NotPipelined,
    /// Only reads its keys, but its reply depends on something else too.
    NotCached,
    /// Replies with a number, although its key specs say that it returns data.
    ReturnsNumber,
    /// Replies with data, although its key specs don't say so.
    ReturnsData,
    /// Replies with text for people, which the console shows without quotes.
    ReturnsText,
    /// Replies with a length, so `INFO` counts 0 as a miss.
    ReturnsLength,
    /// Replies with one value for each key, which `INFO` counts as a hit or a miss.
    ReturnsEachValue,
    /// Replies with the number of its keys that exist, which `INFO` counts as hits.
    ReturnsKeyCount,
    /// Starts its reply with the key that it has popped from.
    ReturnsKey,
    /// Is sent for the items that it takes, like a pop, but can't be undone.
    Consumes,
    /// Belongs to no numbered database, because it works on records or takes stored names.
    OnlyDatabase0,
    /// Its keys are stored names, which include their database.
    StoredNames,
    /// Works on files or indexes, which stay where they are when the ring serves another database as database 0.
    NeverMoved,
    /// Is sent by typed clients, which fail over on `UNAVAILABLE` and not on `CLUSTERDOWN`.
    TypedClient,
    /// Has arguments or replies in the node protocol, so its connection must have sent `RING.PROTOCOL`.
    Encoded,
    /// Is a write that readers send too, such as a declaration. A standby runs it, and refuses it only if it changes something.
    TriedOnStandby,
    /// Only affects the rest of its connection.
    ConnectionState,
    /// Is allowed while a RESP2 connection has subscriptions.
    WhileSubscribed,
    /// Is offered by the port that is only a sentinel.
    InSentinel,
}

impl Flag {
    /// Returns the name in `COMMAND INFO`, or `None` for a flag that it doesn't show.
    pub(crate) fn name(self) -> Option<&'static str> {
        Some(match self {
            Self::Write => "write",
            Self::ReadOnly => "readonly",
            Self::DenyOom => "denyoom",
            Self::Admin => "admin",
            Self::PubSub => "pubsub",
            Self::NoScript => "noscript",
            Self::Blocking => "blocking",
            Self::Loading => "loading",
            Self::Stale => "stale",
            Self::Fast => "fast",
            Self::NoAuth => "no_auth",
            Self::NoMandatoryKeys => "no_mandatory_keys",
            Self::NoMulti => "no_multi",
            // Redis hides `MayReplicate`, and lacks the others.
            _ => return None,
        })
    }

    /// Returns the flag's bit in a set of flags.
    pub(super) const fn bit(self) -> u64 {
        1 << self as u32
    }
}
