//! Indexes with the old text analysis, and their rebuild.

use std::sync::atomic::Ordering;

use kvs_core::env::spawn;
use serde_json::{Value, json};

use super::following::OneHash;
use super::text::keys;
use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_rebuild_keeps_concurrent_writes() {
    let temp = tempfile::tempdir().unwrap();
    let (store, ring) = (Shared::dir(temp.path()), Arc::new(OneHash::default()));
    ring.is_old.store(true, Ordering::SeqCst);
    let indexes = Indexes::new(store.copies(), store.env().clone()).source(ring.clone());
    let fields = Fields::new().text("title");
    let index: Index<Value> =
        indexes.open("any", files(&store, "any"), Some(&fields)).await.unwrap();
    let titled = |title: &str| (title.to_owned(), json!({ "title": title }));
    index.put(["FC東京", "Spider-Man"].map(titled)).await.unwrap();
    index.put((0..500).map(|n| titled(&format!("old {n}")))).await.unwrap();
    assert_eq!(index.analysis().await.unwrap(), Some(1));
    assert_eq!(keys(index.search("東京")).await, "");
    assert_eq!(keys(index.search_text("spiderman")).await, "Spider-Man");
    let refused = index.rebuild().await.unwrap_err().to_string();
    assert!(refused.contains("kvs ring upgrade"), "{refused}");

    ring.is_old.store(false, Ordering::SeqCst);
    let rebuilt = index.clone();
    let (rebuild, mut writes) = (spawn(async move { rebuilt.rebuild().await }), 0);
    while writes < 500 && (writes == 0 || !rebuild.is_finished()) {
        index.put([titled(&format!("new {writes}"))]).await.unwrap();
        index.delete([format!("old {writes}")]).await.unwrap();
        writes += 1;
        assert_eq!(index.search("new").await.unwrap().total, writes);
    }
    assert!(rebuild.await.unwrap().unwrap() && !index.rebuild().await.unwrap());
    assert_eq!(index.analysis().await.unwrap(), Some(2));
    assert_eq!(keys(index.search("東京")).await, "FC東京");
    assert_eq!(index.search("new").await.unwrap().total, writes);
    assert_eq!(index.search("old").await.unwrap().total, 500 - writes);
    index.put([titled("東京都")]).await.unwrap();
    assert_eq!(index.verify().await.unwrap().documents, 503);

    // As after a restore into a ring that isn't upgraded.
    ring.is_old.store(true, Ordering::SeqCst);
    indexes.downgrade("any", files(&store, "any")).await.unwrap();
    assert_eq!((index.analysis().await.unwrap(), index.len().await.unwrap()), (Some(1), 503));
}
