//! What only the other crates of kvs use. It may change in any release.

pub use crate::bulk::{Build, Fence, Sorted, Sorter, load_remnant};
pub use crate::executor::database::for_job;
pub use crate::executor::split::{Home, KeyUse, Split, StepRunner, serve_steps};
pub use crate::handles::board::erasure_log::{ERASURES, Erasure};
pub use crate::handles::board::reerase::PendingErasures;
pub use crate::keyspace::{
    StoredReplies, Undelivered, check_listing, checked_listing, deliver_left_behind, discard,
    remaining_names,
};
pub use crate::protocol::{BuildCommand, ReplyCommand};
pub use crate::registry::check_header;
pub use crate::reply_cache::ReplyCache;
pub use crate::routing::database::without_database_prefixes;
pub use crate::routing::{
    BranchHandler, CachedReads, CrossBucket, NearbyReplicas, outcome_unknown,
};
pub use crate::waves::into_waves;
