//! Indexes that follow hashes, on the nodes of a cluster.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::DbaError;
use kvs_search::{Answer, Attribute, HashSchema, News, Remote, Request, Source};

use super::*;

/// A store with one hash and no tables.
#[derive(Default)]
struct OneHash {
    /// The generation of the subscribed index.
    subscribed: Mutex<Option<u32>>,
    is_dirty: AtomicBool,
}

#[async_trait]
impl Source for OneHash {
    async fn begin(&self, _: &str, _: &str, _: u32) -> Result<()> {
        Ok(())
    }

    async fn end(&self, _: &str, _: &str) -> Result<()> {
        Ok(())
    }

    async fn news(&self, _: &str, _: &str) -> Result<Option<News>> {
        Ok(None)
    }

    async fn seen(&self, _: &str, _: &str, _: News) -> Result<()> {
        Ok(())
    }

    async fn begin_hashes(&self, _: &HashSchema, _: &str, number: u32) -> Result<()> {
        *self.subscribed.lock().unwrap() = Some(number);
        self.is_dirty.store(true, Ordering::SeqCst);
        Ok(())
    }

    async fn news_of_hashes(&self, schema: &HashSchema, number: u32) -> Result<Option<News>> {
        let mut news = News::default();
        if self.is_dirty.load(Ordering::SeqCst) {
            let document = schema.document(vec![Some(b"saka".to_vec())], None);
            news.records.push(("player:7".to_owned(), Some(document)));
        }
        let is_subscribed = *self.subscribed.lock().unwrap() == Some(number);
        Ok(is_subscribed.then_some(news))
    }

    async fn seen_of_hashes(&self, _: u32, _: News) -> Result<()> {
        self.is_dirty.store(false, Ordering::SeqCst);
        Ok(())
    }
}

/// Other nodes that refuse every change.
#[derive(Default)]
struct Refusing {
    is_full: AtomicBool,
}

#[async_trait]
impl Remote for Refusing {
    async fn carry_out(&self, _: &str, request: &Request) -> Result<Option<Answer>> {
        let refusal = DbaError::ReplicasFull { nodes: vec!["n1".to_owned()] };
        if request.is_query() { Ok(None) } else { Err(refusal.into()) }
    }

    fn has_full_disk(&self) -> bool {
        self.is_full.load(Ordering::SeqCst)
    }
}

/// Returns the registry of a node. Any commit interval lets its searches lag.
fn node(store: &Shared, source: &Arc<OneHash>) -> Indexes {
    let indexes = Indexes::new(Copies::in_memory(), store.env().clone());
    indexes.pause(Duration::from_nanos(1)).source(source.clone())
}

async fn players(store: &Shared, node: &Indexes) -> Index<()> {
    let schema = HashSchema::new(["player:"]).with(Attribute::text("name"));
    node.open_hashes("players", files(store, "players"), &schema).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn searches_lag_while_the_disks_of_other_nodes_are_full() {
    let (store, others) = (Shared::memory(), Arc::new(Refusing::default()));
    let here = node(&store, &Arc::default()).remote(others.clone());
    let index = players(&store, &here).await;
    assert!(index.len().await.is_err(), "other failures are reported");

    others.is_full.store(true, Ordering::SeqCst);
    assert_eq!(index.len().await.unwrap(), 0);
    assert!(index.search("*").limit(0).fresh().await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fresh_search_rebuilds_an_index_that_another_process_has_emptied() {
    let (store, source) = (Shared::memory(), Arc::new(OneHash::default()));
    let (here, restoring) = (node(&store, &source), node(&store, &source));
    let index = players(&store, &here).await;
    assert_eq!(index.len().await.unwrap(), 1);

    assert!(restoring.reset("players", files(&store, "players")).await.unwrap());
    assert_eq!(index.search("*").limit(0).fresh().await.unwrap().total, 1);
}
