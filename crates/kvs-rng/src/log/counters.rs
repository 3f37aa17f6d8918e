//! Statistics of a node's logs.

use std::sync::atomic::{AtomicU64, Ordering};

/// Statistics of a node's logs since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogCounters {
    /// Commands that this node committed as the owner.
    pub commands: u64,
    /// Replication rounds that committed them. All waiting commands share a round.
    pub rounds: u64,
    /// Take-overs that this node attempted.
    pub take_overs: u64,
    /// Reads that a majority confirmed for this owner. Many share a round.
    pub reads_confirmed: u64,
    /// Session reads that this node served from its own rows.
    pub reads_here: u64,
    /// Requests to other nodes. One request can serve many buckets.
    pub calls: u64,
    /// Disk writes. One write can serve many buckets.
    pub writes: u64,
    /// Bytes of snapshot rows that this node received from owners.
    pub received_bytes: u64,
    /// Bytes of log entries that this node read from disk and sent to lagging replicas.
    pub replayed_bytes: u64,
    /// Buckets that this node handed over to their preferred owners.
    pub handoffs: u64,
    /// Calls that this node forwarded to another node, such as commands for their owner.
    pub forwarded: u64,
}

/// The live values behind [`LogCounters`].
#[derive(Default)]
pub(crate) struct Counters {
    commands: AtomicU64,
    rounds: AtomicU64,
    take_overs: AtomicU64,
    reads_confirmed: AtomicU64,
    reads_here: AtomicU64,
    received_bytes: AtomicU64,
    replayed_bytes: AtomicU64,
    handoffs: AtomicU64,
    forwarded: AtomicU64,
}

impl Counters {
    pub(crate) fn committed(&self, commands: usize) {
        self.commands.fetch_add(commands as u64, Ordering::Relaxed);
    }

    pub(crate) fn finished_round(&self) {
        self.rounds.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn takes_over(&self) {
        self.take_overs.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn confirmed(&self) {
        self.reads_confirmed.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn viewed(&self) {
        self.reads_here.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn received(&self, bytes: usize) {
        self.received_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn replayed(&self, bytes: usize) {
        self.replayed_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn handed_over(&self) {
        self.handoffs.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn forwards(&self) {
        self.forwarded.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns all counters. `calls` and `writes` come from the outbox and the writer.
    pub(crate) fn read(&self, calls: u64, writes: u64) -> LogCounters {
        LogCounters {
            commands: self.commands.load(Ordering::Relaxed),
            rounds: self.rounds.load(Ordering::Relaxed),
            take_overs: self.take_overs.load(Ordering::Relaxed),
            reads_confirmed: self.reads_confirmed.load(Ordering::Relaxed),
            reads_here: self.reads_here.load(Ordering::Relaxed),
            calls,
            writes,
            received_bytes: self.received_bytes.load(Ordering::Relaxed),
            replayed_bytes: self.replayed_bytes.load(Ordering::Relaxed),
            handoffs: self.handoffs.load(Ordering::Relaxed),
            forwarded: self.forwarded.load(Ordering::Relaxed),
        }
    }
}
