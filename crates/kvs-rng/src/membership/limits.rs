//! Limits.

/// The maximum datagram size in bytes, which avoids fragmentation on common networks (RFC 8085, section 3.2).
pub(super) const DATAGRAM_MAX: usize = 1400;

/// The maximum number of known nodes, including down ones.
pub(super) const MEMBERS_MAX: usize = 1024;

/// The maximum number of seeds.
pub(super) const SEEDS_MAX: usize = 64;

/// The maximum number of queued datagrams. Further ones are dropped.
pub(super) const OUTGOING_MAX: usize = 1024;

/// The maximum number of datagrams received between timer checks.
pub(super) const RECEIVE_BURST: u32 = 64;

/// The maximum length of a cluster name, in bytes.
pub(super) const CLUSTER_NAME_MAX: usize = 255;

/// The maximum number of keys in use.
pub(super) const KEYS_MAX: usize = 8;
