//! What only the other crates of kvs use. It may change in any release.

#[cfg(feature = "cluster")]
mod flush_markers;
#[cfg(any(feature = "cluster", feature = "client"))]
pub mod jobs;
#[cfg(feature = "cluster")]
pub mod key_events;
mod reserved;
#[cfg(feature = "cluster")]
mod service;
#[cfg(feature = "cluster")]
mod shared_register;
#[cfg(feature = "cluster")]
pub mod states;
pub mod suspended_ttl;

pub use kvs_collections::hash::HashCommand;
pub use kvs_collections::list::ListCommand;
pub use kvs_collections::register::RegisterCommand;
pub use kvs_collections::set::SetCommand;
pub use kvs_collections::stream::{GroupCommand, StreamCommand};
pub use kvs_collections::string::StringCommand;
pub use kvs_collections::zset::ZSetCommand;
pub use kvs_consistency::internal::{
    Build, ERASURES, Erasure, Fence, Home, KeyUse, ReplyCache, Sorted, Sorter, Split, StepRunner,
    StoredReplies, Undelivered, check_listing, checked_listing, deliver_left_behind, discard,
    for_job, into_waves, remaining_names, serve_steps, without_database_prefixes,
};
pub use kvs_consistency::{KeyCommand, MovePhase, RedisSettings, WholeCommand};
pub use kvs_core::RowRef;
pub use kvs_core::internal::binary;
pub use kvs_core::internal::glob;
pub use kvs_core::internal::simulated::Safeguard;
pub use kvs_core::internal::staging::{FENCED, FenceWait};
pub use kvs_core::internal::{
    IMPORT_JOB, IMPORT_PREFIX, PROTOCOL, PULL_JOB, RunRef, RunState, run_of_partition,
};
pub use kvs_feed::FeedCommand;
pub use kvs_feed::timeline::{TimelineCommand, redact_marker};
#[cfg(feature = "cluster")]
pub use kvs_rng::version::VersionVector;
pub use kvs_sort::board::{BoardCommand, Query};
pub use kvs_sort::internal::{LeagueChange, LeagueHistory, Placement, Restored};
pub use kvs_sort::table::TableCommand;
pub use kvs_sort::{LeaderboardCommand, SortedCommand};

pub use reserved::{BACKUP_STATE, CHUNKS_PREFIX, SCRIPTS_PARTITION, USERS, is_script};
#[cfg(feature = "cluster")]
pub use {
    flush_markers::flushing,
    service::{Service, peers},
    shared_register::{REDIS_SETTINGS, SharedRegister},
};
