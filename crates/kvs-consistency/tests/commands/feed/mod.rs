//! Feed entries with times, keys and retention, and the stream of changes.

mod changes;
mod entries;
mod model;
mod retention;

use std::sync::Arc;
use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_consistency::{Executor, Feed, collect_garbage};
use kvs_core::entity::LocalEntities;
use kvs_core::env::{Env, ManualClock};
use kvs_core::{CallOptions, Dba, EntityStore, Scan};
use kvs_feed::{FeedItem, FeedRange};

const START_MS: u64 = 1_000_000;
const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_secs(86_400);

/// An embedded store with a manual clock, and its feed `f`.
struct Fixture {
    kvs: Executor,
    feed: Feed<u64>,
    store: Arc<LocalEntities>,
    env: Env,
    clock: Arc<ManualClock>,
}

impl Fixture {
    fn new() -> Self {
        let (env, clock) = Env::manual(START_MS, 7);
        let store = crate::commands::entity_store(&env);
        let kvs = Executor::local(store.clone(), env.clone());
        Self { feed: kvs.feed("f"), kvs, store, env, clock }
    }

    /// Returns a handle that writes version 1 of the format.
    fn old_feed(&self) -> kvs_feed::Feed<u64> {
        kvs_feed::Feed::new(self.store.rows(), "f")
    }

    async fn collect_garbage(&self) {
        collect_garbage(&*self.store, &self.env).await;
    }

    /// Counts the stored rows of `f`, including its header.
    async fn rows(&self) -> usize {
        let rows: Arc<dyn Dba> = self.store.rows();
        rows.stream(b"f", Scan::all()).try_collect::<Vec<_>>().await.unwrap().len()
    }

    async fn delete(&self) {
        self.kvs.remove("f", &CallOptions::default()).await.unwrap();
    }

    async fn copy(&self, from: &str, to: &str) {
        let step = self.kvs.transaction([from, to], &CallOptions::default()).await.unwrap();
        step.copy(from, to).await.unwrap();
        step.commit().await.unwrap();
    }
}

/// Returns all entries, oldest first.
async fn items(feed: &Feed<u64>) -> Vec<FeedItem<u64>> {
    feed.items(FeedRange::default().oldest_first()).try_collect().await.unwrap()
}

async fn eids(feed: &Feed<u64>) -> Vec<u64> {
    items(feed).await.iter().map(|item| item.eid.0).collect()
}
