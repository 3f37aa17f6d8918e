//! Tests of how a store drives its engine and handles its failures.

mod compaction;
mod durability;
mod faulty;
mod group_commit;
mod long_writes;
mod partial_failure;
#[cfg(all(feature = "fjall", feature = "rocksdb"))]
mod rebuild;
