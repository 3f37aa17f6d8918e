//! What only the other crates of kvs use. It may change in any release.

pub mod glob;

pub use crate::entity::names::{IMPORT_PREFIX, partition_names};
pub use crate::entity::ranks::{RankedRows, SortedRanking};
pub use crate::entity::recent_builds::RecentBuilds;
pub use crate::file::chunks::run_of_partition;
pub use crate::file::command::directory_event;
pub use crate::file::rows::file_key;
pub use crate::file::runs::{RunRef, RunState};
pub use crate::records::{CHUNKS_PREFIX, ESSENTIAL_PARTITION, is_chunk};
pub use crate::shards::Shards;
pub use crate::store::sync_once::share_sync;

/// The version of the messages between nodes, and from Rust clients to nodes. Only equal versions work together.
pub const PROTOCOL: u16 = 10;

/// The job id of a live import's calls, in `CallOptions::restore`. The checkpoints fence an importer, so all share this id.
pub const IMPORT_JOB: u64 = u64::from_be_bytes(*b"\0\0import");
/// The job id of a Redis port's calls during a move of database 0. The port pulls a key first, so the target admits them.
pub const PULL_JOB: u64 = u64::from_be_bytes(*b"\0\0\0\0pull");
/// The job id of the background mover, whose writes are admitted only while the layout has a move.
pub const MOVE_JOB: u64 = u64::from_be_bytes(*b"\0\0\0\0move");

/// The `operation` of a `DbaError::Ring` that says that a database has moved, or follows an import.
pub const DATABASE_ACCESS: &str = "database access";

/// The encoding of stored values and messages.
pub mod binary {
    pub use crate::binary::*;
}

/// The events of all keys, for notifications and client-side caches.
pub mod key_events {
    pub use crate::key_events::*;
}

/// Copies of headers, which let a deleted or expired entity empty its outbox.
pub mod remnant {
    pub use crate::entity::remnant::*;
}

/// The stored replies that a restore or a move carries.
pub mod replies {
    pub use crate::entity::replies::*;
}

/// The limits and switches that the simulation sets.
pub mod simulated {
    pub use crate::simulated::*;
}

/// Rows that are built beside an entity's value, and then swapped in.
pub mod staging {
    pub use crate::entity::staging::*;
}

/// The intents and decisions of transactions across buckets.
pub mod two_phase {
    pub use crate::entity::two_phase::*;
}

/// Watching and repairing a store's disk.
pub mod disk {
    pub use crate::data_dir::sync_position::Loss;
    pub use crate::store::disk::{
        DamageReport, Disk, DiskActivity, Rebuild, STALLED_AFTER, Scrub, Spans, Stall, VitalCopy,
    };
}
