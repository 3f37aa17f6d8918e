//! Full-text indexes that follow hashes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::TryStreamExt;
use kvs::ExpiryCondition::Always;
use kvs::search::{Attribute, HashQuery, HashSchema, Index, SearchError};
use kvs::{Error, Expiry, Kvs, Raw};
use kvs_testkit::eventually;
use proptest::prelude::*;
use serde_json::Value;

use crate::following::cancel_after;

const HOUR: Duration = Duration::from_secs(3_600);

#[derive(Clone, Debug)]
enum Step {
    Put(u8, u8),
    /// Removes the only field.
    Remove(u8),
    Clear(u8),
    /// Expires the hash immediately, or removes its TTL.
    Expire(u8, bool),
    Rename(u8, u8),
    Copy(u8, u8),
    /// Replaces the hash with another type.
    Replace(u8),
    /// Changes several hashes in a transaction, which is committed or dropped.
    Transaction([u8; 2], u8, bool),
    Search,
    /// A search that is cancelled after this many polls.
    CancelledSearch(u16),
}

fn step() -> impl Strategy<Value = Step> {
    let (name, n) = (0..6_u8, 0..4_u8);
    prop_oneof![
        6 => (name.clone(), n.clone()).prop_map(|(name, n)| Step::Put(name, n)),
        1 => name.clone().prop_map(Step::Remove),
        1 => name.clone().prop_map(Step::Clear),
        2 => (name.clone(), any::<bool>()).prop_map(|(name, ends)| Step::Expire(name, ends)),
        2 => (name.clone(), name.clone()).prop_map(|(from, to)| Step::Rename(from, to)),
        2 => (name.clone(), name.clone()).prop_map(|(from, to)| Step::Copy(from, to)),
        1 => name.clone().prop_map(Step::Replace),
        2 => ([name.clone(), name], n, any::<bool>())
            .prop_map(|(names, n, commits)| Step::Transaction(names, n, commits)),
        2 => Just(Step::Search),
        4 => (0..2_000_u16).prop_map(Step::CancelledSearch),
    ]
}

fn schema() -> HashSchema {
    HashSchema::new(["h:"]).with(Attribute::numeric("n"))
}

fn named(name: u8) -> String {
    format!("h:{name}")
}

async fn found(index: &Index<Value>, text: &str) -> Vec<String> {
    let mut query = HashQuery::new(text);
    query.limit = 100;
    let found = index.search_hashes(query).await.unwrap();
    assert_eq!(found.total, found.hits.len() as u64);
    let mut names: Vec<_> = found.hits.into_iter().map(|hit| hit.key).collect();
    names.sort();
    names
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn a_search_finds_exactly_the_existing_hashes(steps in prop::collection::vec(step(), 1..30)) {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(async {
            let kvs = Kvs::memory();
            let hash = |name: u8| kvs.hash::<Raw>(named(name));
            let text = |n: u8| Raw(n.to_string().into_bytes());
            hash(9).put("n", &text(9)).await.unwrap();
            kvs.hash::<Raw>("other").put("n", &text(9)).await.unwrap();
            let mut model = BTreeMap::from([(9, 9)]);
            let index = kvs.index_of_hashes("hashes", &schema()).await.unwrap();
            for step in steps.into_iter().chain([Step::Search]) {
                match step {
                    Step::Put(name, n) => {
                        hash(name).put("n", &text(n)).await.unwrap();
                        model.insert(name, n);
                    }
                    Step::Remove(name) => {
                        hash(name).remove("n").await.unwrap();
                        model.remove(&name);
                    }
                    Step::Clear(name) => {
                        hash(name).clear().await.unwrap();
                        model.remove(&name);
                    }
                    Step::Expire(name, true) => {
                        hash(name).expire(Expiry::AtMs(1), Always).await.unwrap();
                        model.remove(&name);
                    }
                    Step::Expire(name, false) => {
                        hash(name).expire(Expiry::After(HOUR), Always).await.unwrap();
                    }
                    Step::Rename(from, to) | Step::Copy(from, to) => {
                        let is_moved = matches!(step, Step::Rename(..));
                        let step = kvs.transaction([named(from), named(to)]).await.unwrap();
                        let entities = if is_moved {
                            step.rename(named(from), named(to)).await.unwrap()
                        } else {
                            step.copy(named(from), named(to)).await.unwrap()
                        };
                        step.commit().await.unwrap();
                        assert_eq!(entities, model.contains_key(&from));
                        if let Some(n) = model.get(&from).copied() {
                            if is_moved {
                                model.remove(&from);
                            }
                            model.insert(to, n);
                        }
                    }
                    Step::Replace(name) => {
                        kvs.register::<u8>("r").set(&1).await.unwrap();
                        let step = kvs.transaction([named(name), "r".to_owned()]).await.unwrap();
                        assert!(step.rename("r", named(name)).await.unwrap());
                        step.commit().await.unwrap();
                        kvs.register::<u8>(named(name)).delete().await.unwrap();
                        model.remove(&name);
                    }
                    Step::Transaction(names, n, commits) => {
                        let step = kvs.transaction(names.map(named)).await.unwrap();
                        for name in names {
                            step.hash::<Raw>(named(name)).put("n", &text(n)).await.unwrap();
                        }
                        if commits {
                            step.commit().await.unwrap();
                            model.extend(names.map(|name| (name, n)));
                        }
                    }
                    Step::Search => {
                        for n in 0..10 {
                            let expected = model.iter().filter(|(_, it)| **it == n);
                            let expected: Vec<_> = expected.map(|(name, _)| named(*name)).collect();
                            assert_eq!(found(&index, &format!("@n:[{n} {n}]")).await, expected);
                        }
                    }
                    Step::CancelledSearch(polls) => {
                        cancel_after(polls.into(), index.search_hashes(HashQuery::new("*"))).await;
                    }
                }
            }
        });
    }
}

/// Hashes are written concurrently with the creation of the index.
#[tokio::test(flavor = "multi_thread")]
async fn an_index_misses_no_concurrently_created_hash() {
    let kvs = Kvs::memory();
    for round in 0..20 {
        let clients = (0..8).map(|client| {
            let kvs = kvs.clone();
            kvs::env::spawn(async move {
                for n in 0..20 {
                    let name = format!("h:{round}-{client}-{n}");
                    kvs.hash::<Raw>(name).put("n", &Raw(b"1".to_vec())).await.unwrap();
                }
            })
        });
        let clients: Vec<_> = clients.collect();
        let index = kvs.index_of_hashes("hashes", &schema()).await.unwrap();
        for client in clients {
            client.await.unwrap();
        }
        let found = index.search_hashes(HashQuery::new("@n:[1 1]")).await.unwrap();
        assert_eq!(found.total, (round + 1) * 160);
        assert!(kvs.remove_index("hashes").await.unwrap());
    }
}

#[tokio::test]
async fn expired_hashes_leave_the_index() {
    let kvs = Kvs::memory();
    let index = kvs.index_of_hashes("i", &schema()).await.unwrap();
    let hashes = ["h:1", "h:2"].map(|name| kvs.hash::<Raw>(name));
    for hash in &hashes {
        hash.put("n", &Raw(b"1".to_vec())).await.unwrap();
    }
    assert_eq!(found(&index, "*").await, ["h:1", "h:2"]);
    for hash in &hashes {
        hash.expire(Expiry::After(Duration::from_millis(300)), Always).await.unwrap();
    }
    eventually(async || found(&index, "*").await.is_empty()).await;
    kvs.hash::<Raw>("h:3").put("n", &Raw(b"1".to_vec())).await.unwrap();
    assert_eq!(found(&index, "*").await, ["h:3"]);
    assert_eq!(index.verify().await.unwrap().documents, 1);
}

#[tokio::test]
async fn an_index_includes_restored_hashes() {
    let temp = tempfile::tempdir().unwrap();
    let archive = temp.path().join("archive");
    let put = async |kvs: &Kvs, name: &str, n: &str| {
        kvs.hash::<Raw>(name).put("n", &Raw(n.as_bytes().to_vec())).await.unwrap();
    };
    let (saved, kvs) = (Kvs::memory(), Kvs::memory());
    put(&saved, "h:1", "1").await;
    put(&saved, "h:2", "1").await;
    saved.index_of_hashes("theirs", &schema()).await.unwrap();
    saved.save(&archive, |_| {}).await.unwrap();

    put(&kvs, "h:2", "2").await;
    put(&kvs, "h:3", "1").await;
    let ours = kvs.index_of_hashes("ours", &schema()).await.unwrap();
    crate::restores::merge(&kvs, &archive).await;
    // This deletion is not in the change log.
    kvs.hash::<Raw>("h:3").clear().await.unwrap();
    let theirs = kvs.index_of_hashes("theirs", &schema()).await.unwrap();
    for _ in 0..2 {
        for index in [&ours, &theirs] {
            assert_eq!(found(index, "@n:[1 1]").await, ["h:1", "h:2"]);
            assert_eq!(found(index, "*").await, ["h:1", "h:2"]);
        }
    }
}

#[tokio::test]
async fn an_index_of_hashes_reports_misuse() {
    let kvs = Kvs::memory();
    let schema =
        HashSchema::new(["h:"]).with(Attribute::text("name")).with(Attribute::numeric("n"));
    let index = kvs.index_of_hashes("i", &schema).await.unwrap();
    assert_eq!(index.hashes().await.unwrap().as_ref(), Some(&schema));
    assert_eq!(index.table().await.unwrap(), None);
    kvs.index_of_hashes("i", &schema).await.unwrap();
    let other = schema.clone().with(Attribute::tag("t"));
    let other = kvs.index_of_hashes("i", &other).await.err().unwrap();
    assert!(matches!(other, Error::Search(SearchError::OtherFields { .. })), "{other}");
    let direct_write = index.put([("1", &serde_json::json!({ "n": 1 }))]).await.unwrap_err();
    assert!(matches!(direct_write, SearchError::FollowsHashes), "{direct_write}");

    let weighted = format!("*=>{{{}}}", "$weight:2;".repeat(6_000));
    assert_eq!(found(&index, &weighted).await, [""; 0]);
    let weightless = HashSchema::new(["h:"]).with(Attribute::text("name").weight(f64::NAN));
    let refused = kvs.index_of_hashes("w", &weightless).await.err().unwrap().to_string();
    assert!(refused.contains("non-negative number, not NaN"), "{refused}");
    assert_eq!(kvs.indexes().await.unwrap(), ["i"]);

    // An invalid hash doesn't affect others, and removes its previous version from the index.
    for (name, n) in [("h:1", "1"), ("h:2", "2"), ("h:1", "one"), ("h:3", "3")] {
        kvs.hash::<Raw>(name).put("n", &Raw(n.as_bytes().to_vec())).await.unwrap();
        found(&index, "*").await;
    }
    assert_eq!(found(&index, "*").await, ["h:2", "h:3"]);
    assert!(kvs.remove_index("i").await.unwrap());
    let gone = index.search_hashes(HashQuery::new("*")).await.unwrap_err();
    assert!(matches!(gone, SearchError::NoIndex), "{gone}");
}

#[tokio::test]
async fn non_utf8_names_do_not_block_indexing() {
    let kvs = Kvs::memory();
    // More than one batch of names, all sorted before the UTF-8 ones.
    for n in 0..2_500_u16 {
        let name = [&b"\x01\xff"[..], &n.to_be_bytes()].concat();
        kvs.hash::<Raw>(name).put("n", &Raw(b"1".to_vec())).await.unwrap();
    }
    kvs.hash::<Raw>("h:1").put("n", &Raw(b"1".to_vec())).await.unwrap();
    let schema = HashSchema::new([""]).with(Attribute::numeric("n"));
    let index = kvs.index_of_hashes("i", &schema).await.unwrap();
    assert_eq!(found(&index, "*").await, ["h:1"]);
    assert_eq!(index.skipped().await.unwrap(), 2_500);
    // Only the subscription row is left.
    assert_eq!(change_log_rows(&kvs).await, 1);
}

/// Returns the number of rows in the change log: dirty keys and subscriptions.
async fn change_log_rows(kvs: &Kvs) -> usize {
    let pages: Vec<_> = kvs.entities().rows_of(*b"\0ledger/\0\0\0\0").try_collect().await.unwrap();
    pages.iter().map(Vec::len).sum()
}

#[tokio::test]
async fn dropped_indexes_leave_no_change_log_rows() {
    let temp = tempfile::tempdir().unwrap();
    let archive = temp.path().join("archive");
    let kvs = Kvs::memory();
    for name in ["h:1", "h:2"] {
        kvs.hash::<Raw>(name).put("n", &Raw(b"1".to_vec())).await.unwrap();
    }
    let index = kvs.index_of_hashes("i", &schema()).await.unwrap();
    kvs.save(&archive, |_| {}).await.unwrap();
    kvs.hash::<Raw>("h:3").put("n", &Raw(b"1".to_vec())).await.unwrap();
    assert_eq!(change_log_rows(&kvs).await, 2);
    // The index is rebuilt with a new subscription.
    crate::restores::merge(&kvs, &archive).await;
    assert_eq!(found(&index, "*").await, ["h:1", "h:2", "h:3"]);
    assert!(kvs.remove_index("i").await.unwrap());
    assert_eq!(change_log_rows(&kvs).await, 0);

    // The creation of an index can be cancelled at any point.
    let (mut polls, mut is_done) = (0, false);
    while !is_done {
        polls += polls / 4 + 1;
        is_done = cancel_after(polls, kvs.index_of_hashes("i", &schema())).await;
        // Either the index exists and can be dropped, or nothing is left.
        let is_made = !kvs.indexes().await.unwrap().is_empty();
        assert_eq!(is_made, kvs.remove_index("i").await.unwrap());
        assert_eq!(change_log_rows(&kvs).await, 0, "after {polls} polls");
    }
}
