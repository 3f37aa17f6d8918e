//! The Rust client library against a running node.

use std::collections::BTreeMap;

use futures_util::TryStreamExt;
use kvs::file::source;
use kvs::{Error, Kvs};
use kvs_core::conformance;

use crate::serve::Node;
use crate::store::Store;

#[tokio::test(flavor = "multi_thread")]
async fn remote_records_pass_the_store_contract() {
    let (_store, node) = Node::with_client();
    let kvs = Kvs::connect([&node.resp], None).await.unwrap();
    conformance::dba(kvs.records()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_with_a_token_loses_no_concurrent_write() {
    let (store, node) = Node::with_client();
    let kvs = Kvs::connect([&node.resp], None).await.unwrap();
    let values = async || kvs.get_siblings::<String>("cart").await.unwrap().values;
    let nothing = kvs.get_siblings::<String>("cart").await.unwrap().token;
    kvs.put_with_token("cart", &"milk".to_owned(), &nothing).await.unwrap();
    store.kvs(&format!("put cart eggs --for 1h --causal-token {nothing}")).done();
    assert_eq!(values().await, ["milk", "eggs"]);
    let refused = kvs.delete_with_token("other", &nothing).await.unwrap_err();
    assert_eq!(refused.outcome(), kvs::Outcome::NotApplied);

    let both = kvs.get_siblings::<String>("cart").await.unwrap().token;
    store.kvs("get cart --siblings").prints(&format!("{both}\nmilk\neggs\n"));
    kvs.put_with_token("cart", &"salt".to_owned(), &nothing).await.unwrap();
    store.kvs(&format!("delete cart --causal-token {both}")).done();
    assert_eq!(values().await, ["salt"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn typed_handles_work_remotely() {
    let store = Store::new();
    let password = store.write("password", "pass word\n");
    let node = Node::start(&store, &["--password-file", &password]);
    assert!(matches!(Kvs::connect([&node.resp], None).await, Err(Error::Server(_))));
    assert!(matches!(Kvs::connect(["nowhere"], None).await, Err(Error::Address(_))));

    let kvs = Kvs::connect(["127.0.0.1:1", &node.resp], Some("pass word")).await.unwrap();
    kvs.ready().await.unwrap();
    let squad = BTreeMap::from([(7, "Saka".to_owned()), (8, "Ødegaard".to_owned())]);
    kvs.put("squad/arsenal", &squad).await.unwrap();
    assert_eq!(kvs.get("squad/arsenal").await.unwrap(), Some(squad));

    let goals = kvs.feed::<String>("match/7/goals");
    assert_eq!(goals.add(&"12' Saka".to_owned()).await.unwrap().0, 1);
    let entries: Vec<_> = goals.all(None).try_collect().await.unwrap();
    assert_eq!(entries[0].value, "12' Saka");
    assert_eq!(kvs.increment("visitors", 2).await.unwrap(), 2);

    let files = kvs.files("replays");
    let replay: Vec<u8> = (0..3_000_000_u32).map(|n| n as u8).collect();
    files.put("7.bin", source::bytes(&replay)).await.unwrap();
    let file = files.open("7.bin").await.unwrap();
    let pieces: Vec<_> = file.read(..).unwrap().try_collect().await.unwrap();
    assert!(pieces.concat() == replay, "the file came back as another one");
    assert!(files.delete("7.bin").await.unwrap());
    files.cleanup().await.unwrap();
}
