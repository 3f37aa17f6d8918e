//! The handlers of `/v1`, with a module per resource. They use the same typed handles as the Redis port and
//! applications.
//!
//! Each module lists its routes in `routes()`. [`replies`] and [`schemas`] have the JSON types that belong to no single one.

pub(super) mod archives;
pub(super) mod backups;
pub(super) mod boards;
pub(super) mod commands;
pub(super) mod diagnostics;
pub(super) mod export;
pub(super) mod feed_entries;
pub(super) mod feeds;
pub(super) mod files;
pub(super) mod hashes;
#[cfg(feature = "search")]
pub(super) mod indexes;
pub(super) mod jobs;
pub(super) mod keys;
pub(super) mod leaderboards;
pub(super) mod lists;
pub(super) mod names;
pub(super) mod records;
pub(super) mod registers;
mod replies;
pub(super) mod ring;
mod schemas;
pub(super) mod sets;
pub(super) mod sorted;
pub(super) mod streams;
pub(super) mod tables;
pub(super) mod timelines;
pub(super) mod transactions;
pub(super) mod users;
pub(super) mod zsets;
