//! Small hashes in both forms, and their restore.

use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_consistency::{Command, Executor, Expiry, ExpiryCondition, HashCommand, WholeCommand};
use kvs_core::CallOptions;
use kvs_core::codec::Bytes;

use crate::sessions::cluster::Cluster;

async fn dump(kvs: &Executor, name: &str) -> Vec<(Vec<u8>, Vec<u8>)> {
    kvs.rows_of(name).try_concat().await.unwrap()
}

async fn create(kvs: &Executor, name: &str) {
    kvs.hash::<u64>(name).put_all([("goals", 7), ("caps", 9)]).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn only_a_new_hash_is_compact() {
    let cluster = Cluster::new(3).await;
    let kvs = cluster.entities(0);
    create(kvs, "old").await;
    let rows = HashCommand::to_row_form(&dump(kvs, "old").await[0].1).unwrap();
    kvs.load_all(vec![(b"old".to_vec(), rows)]).await.unwrap();
    create(kvs, "old").await;
    create(kvs, "new").await;
    let step = kvs.transaction(["in a transaction"], &CallOptions::default()).await.unwrap();
    create(&step, "in a transaction").await;
    step.commit().await.unwrap();
    for (name, rows) in [("old", 3), ("new", 1), ("in a transaction", 1)] {
        assert_eq!(dump(kvs, name).await.len(), rows, "{name}");
    }
    let fields: Vec<_> = kvs.hash::<u64>("new").fields().try_collect().await.unwrap();
    assert_eq!(fields, [b"goals".to_vec(), b"caps".to_vec()]);
}

#[tokio::test(start_paused = true)]
async fn a_restore_keeps_a_hash_compact() {
    let source = Cluster::new(3).await;
    let (kvs, options) = (source.entities(0), CallOptions::default());
    create(kvs, "h").await;
    let hour = Expiry::After(Duration::from_secs(3_600));
    kvs.hash::<u64>("h").expire(hour, ExpiryCondition::Always).await.unwrap();
    let mut rows = dump(kvs, "h").await;
    // An archive of an embedded store also has the rows of deleted hashes.
    rows.push(([&[0x80][..], &[0; 10], b"deleted"].concat(), vec![1, 1, 0]));

    let mut loader = kvs.load("loaded");
    for (clustering, value) in rows.clone() {
        loader.add(clustering, value).await.unwrap();
    }
    loader.finish().await.unwrap();
    kvs.load_all(vec![(b"batched".to_vec(), rows.clone())]).await.unwrap();
    let rows = rows.iter().cloned().map(|(key, value)| (Bytes(key), Bytes(value)));
    let put = Command::Whole(WholeCommand::Put { rows: rows.collect() });
    let replies = kvs.run_all::<bool>(vec![(b"sent".as_slice().into(), put)]);
    assert_eq!(replies.try_collect::<Vec<_>>().await.unwrap(), [true]);
    for name in ["loaded", "batched", "sent"] {
        assert_eq!(dump(kvs, name).await.len(), 1, "{name}");
        let hash = kvs.hash::<u64>(name);
        assert_eq!(hash.get_all(["goals", "caps"]).await.unwrap(), [Some(7), Some(9)]);
        assert!(hash.lifetime().await.unwrap().unwrap().left.is_some());
        let shapes = kvs.shapes(name, &options).await.unwrap();
        assert!(shapes.is_some(), "{name}");
    }
}
