//! A conformance suite for implementations of the storage contract.
//!
//! [`dba`] checks [`Dba`], [`iterate`] checks [`Iterate`], and [`model`] compares a store with an ordered map over many
//! random histories. Each takes an empty store, and panics with the failed case's name and the expected and actual
//! results. Use [`InTurn`] to test a store through several handles, such as each node of a ring.
//!
//! Each case uses its own partitions, so all cases share one store. Cases assert only what the contract guarantees: a
//! call with a deadline may or may not time out, and a dropped write may or may not be applied.
//!
//! ```
//! use std::sync::Arc;
//! use kvs_core::{RowKind, Store, conformance};
//!
//! # tokio::runtime::Builder::new_multi_thread().build().unwrap().block_on(async {
//! conformance::dba(Arc::new(Store::memory().rows(RowKind::Plain))).await;
//! # });
//! ```
//!
//! Tasks run in parallel only on a multi-threaded runtime. Use one, unless the store is simulated.
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "a violation is a panic, and so is a failure where the contract allows none"
)]

mod batches;
mod case;
mod concurrency;
mod interrupted;
mod iteration;
mod limits;
mod model;
mod round_robin;
mod scans;
mod semantics;
mod tokens;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use crate::dba::{Dba, Iterate};
use crate::env::Env;
use case::{Named, cases};

pub use round_robin::InTurn;

/// The number of random histories that [`dba`] runs.
const HISTORIES: u32 = 24;

/// The cases that [`dba`] runs.
const CASES: &[Named<dyn Dba>] = cases![
    semantics::puts_gets_and_deletes,
    semantics::overwrites,
    semantics::expiring_records,
    semantics::values_of_any_bytes,
    semantics::keys_of_any_bytes,
    semantics::partitions_do_not_mix,
    batches::apply_in_order,
    batches::empty_one_changes_nothing,
    batches::affect_one_partition,
    batches::refused_one_changes_nothing,
    scans::every_range,
    scans::prefixes,
    scans::page_sizes,
    scans::end_by_bytes,
    scans::streams,
    tokens::can_be_stored,
    tokens::outlive_their_row,
    tokens::see_what_was_written_since,
    tokens::of_another_scan_are_refused,
    limits::at_the_limit,
    limits::above_the_limit,
    concurrency::writers_of_many_partitions,
    concurrency::writers_of_one_partition,
    concurrency::writers_of_one_row,
    concurrency::readers_see_whole_batches,
    interrupted::deadlines,
    interrupted::dropped_writes,
];

/// Checks that an empty store satisfies the [`Dba`] contract.
///
/// Takes about a second on the memory engine. Writes about 80 MiB, including batches of 10,000 rows.
///
/// # Panics
/// Panics with the case's name if the contract is violated.
pub async fn dba(store: Arc<dyn Dba>) {
    case::run(&store, CASES).await;
    model(store, HISTORIES, Env::system().random.next_u64()).await;
}

/// Checks that an empty store satisfies the [`Iterate`] contract.
///
/// # Panics
/// Panics with the case's name if the contract is violated.
pub async fn iterate<S: Dba + Iterate>(store: Arc<S>) {
    let cases: &[Named<S>] = cases![
        iteration::keys_in_order,
        iteration::prefixes,
        iteration::many_pages,
        iteration::deletes_by_prefix,
        iteration::deletes_many_pages,
    ];
    case::run(&store, cases).await;
}

/// Compares a store with an ordered map over `histories` random operation sequences generated from `seed`. A failing
/// sequence is shrunk.
///
/// # Panics
/// Panics with the shrunk sequence and the seed if the two differ.
pub async fn model(store: Arc<dyn Dba>, histories: u32, seed: u64) {
    model::check(store, histories, seed).await;
}
