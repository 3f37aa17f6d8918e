//! Tests of the facade's public API.

#![cfg(test)]

mod archives;
#[cfg(feature = "cluster")]
mod backups;
mod boards;
#[cfg(feature = "cluster")]
mod clocks;
#[cfg(feature = "cluster")]
mod cluster;
mod databases;
mod entities;
mod erasures;
#[cfg(feature = "cluster")]
mod files;
#[cfg(feature = "search")]
mod following;
#[cfg(any(feature = "fjall", feature = "rocksdb"))]
mod garbage;
#[cfg(feature = "search")]
mod hashes;
mod live;
#[cfg(feature = "search")]
mod names;
#[cfg(feature = "cluster")]
mod nodes;
mod records;
mod restores;
#[cfg(feature = "cluster")]
mod services;
#[cfg(feature = "cluster")]
mod shipping;
#[cfg(feature = "cluster")]
mod states;
mod timelines;
mod values;
