//! Sorted sets, leaderboards and tables over a store in memory.

#![cfg(test)]

mod batches;
mod clear;
mod concurrent_reads;
mod concurrent_writes;
mod costs;
mod counts;
mod expiry;
mod format;
mod leaderboard;
mod limits;
mod migration;
mod sorted_set;
mod table;
mod table_columns;
mod table_exact;
mod types;

use std::sync::Arc;

use futures_util::TryStreamExt;
use kvs_core::entity::LocalEntities;
use kvs_core::{BoxStream, Dba, EntityStore, RowKind, Store};

fn rows() -> Arc<dyn Dba> {
    Arc::new(Store::memory().rows(RowKind::Entity))
}

/// Returns the same rows in a store that computes ranks, where leaderboards need no skip list.
fn counted(rows: Arc<dyn Dba>) -> Arc<dyn Dba> {
    LocalEntities::new(rows).rows()
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(future)
}

async fn all<T>(stream: BoxStream<'_, T>) -> Vec<T> {
    stream.try_collect().await.unwrap()
}
