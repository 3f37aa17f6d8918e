//! Limits on a core's log and messages.

use std::time::Duration;

/// The limits of one core. Sizes are measured with [`Payload::size`](crate::log::Payload::size).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Limits {
    /// The maximum size of the entries in one message. A larger entry is sent by itself.
    pub message_bytes: usize,
    /// The size of uncommitted entries above which the owner rejects commands.
    pub uncommitted_bytes: usize,
    /// The maximum number of reads that wait for confirmation.
    pub reads: usize,
    /// The size of the entries that are kept in memory for a lagging replica. Beyond it, they are trimmed.
    pub held_bytes: usize,
    /// The log is trimmed once this many entries are no longer needed. Frequent trimming is cheaper: with
    /// 128, commands take 10% less time than with 1,024.
    pub trim_entries: u64,
    /// The log is also trimmed once it has this many bytes.
    pub trim_bytes: usize,
    /// The duration of granted leases. Zero neither grants nor requests leases.
    pub lease: Duration,
}

impl Limits {
    /// The production limits.
    pub const DEFAULT: Self = Self {
        message_bytes: 1024 * 1024,
        uncommitted_bytes: 16 * 1024 * 1024,
        reads: 65_536,
        held_bytes: 64 * 1024 * 1024,
        trim_entries: 128,
        trim_bytes: 1024 * 1024,
        lease: Duration::ZERO,
    };
}

impl Default for Limits {
    fn default() -> Self {
        Self::DEFAULT
    }
}
