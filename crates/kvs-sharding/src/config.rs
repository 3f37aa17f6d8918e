//! Limits and timeouts.

use std::time::Duration;

/// The maximum length of a region's name, in bytes.
pub const REGION_NAME_BYTES_MAX: usize = 128;
/// The longest deadline of a message. Longer ones are capped.
pub const DEADLINE_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// The maximum length of a panic message in an error, in bytes.
pub const TEXT_BYTES_MAX: usize = 1 << 10;

/// The limits and timeouts of regions. Use the same values on all nodes.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Config {
    /// The default deadline of a message, from `send` to its reply. At most [`DEADLINE_MAX`]. Default 5 s. A node on
    /// a busy machine waits up to eight times as long.
    pub deadline: Duration,
    /// The maximum number of messages that this node has in flight for one entity. Further callers wait in order until
    /// their deadline. At least 1. Default 64.
    pub callers_max: usize,
    /// The maximum number of messages that this node has in flight to one other node. Further messages wait in order.
    /// At least 1. The [limit of the other node](kvs_rng::log::Owners::calls_max) applies too. Default 128.
    pub calls_max: usize,
    /// The maximum total size of the large messages in flight to one node. Smaller ones never wait for them. A large message
    /// has more than 64 KiB, or more than 8 MiB divided by `calls_max`.
    ///
    /// At least `message_bytes_max`, and well below a connection's limit of 64 MiB: replication uses the same connection,
    /// and must not queue behind the messages that wait for it. Default 32 MiB.
    pub calls_bytes_max: usize,
    /// The maximum total size of the messages from other nodes that are queued or running on this node. Further
    /// messages are refused as busy, and their senders retry. At least `message_bytes_max`. Default 256 MiB.
    pub held_bytes_max: usize,
    /// The capacity of an entity's mailbox at its owner. Further messages are refused as busy. Must exceed
    /// `callers_max`, or the owner's own callers could fill it. Default 1,024.
    pub mailbox_max: usize,
    /// The maximum number of idle entities per region whose state stays in memory. Beyond it, the one that has been
    /// idle longest is passivated. Default 100,000.
    pub idle_max: usize,
    /// The maximum size of an encoded message. Default 17 MiB: a store's largest value plus metadata.
    pub message_bytes_max: usize,
    /// The maximum size of an encoded reply. Default 17 MiB.
    pub reply_bytes_max: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            deadline: Duration::from_secs(5),
            callers_max: 64,
            calls_max: 128,
            calls_bytes_max: 32 << 20,
            held_bytes_max: 256 << 20,
            mailbox_max: 1024,
            idle_max: 100_000,
            message_bytes_max: 17 << 20,
            reply_bytes_max: 17 << 20,
        }
    }
}
