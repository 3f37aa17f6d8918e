//! The facade on a single-node cluster.

use futures_util::future::try_join_all;
use futures_util::{TryStreamExt, stream};
use kvs::cluster::NodeError;
use kvs::{ClusterConfig, Error, Kvs, Options};
use kvs_core::entity::{EntityStore, LocalEntities};

use crate::nodes::start_node;

#[tokio::test]
async fn node_and_embedded_directories_are_not_interchangeable() {
    let temp = tempfile::tempdir().unwrap();
    let any_port = "127.0.0.1:0".parse().unwrap();

    let node = temp.path().join("node");
    let kvs = Kvs::cluster(ClusterConfig::new(&node, any_port)).await.unwrap();
    kvs.put("greeting", &"hello".to_owned()).await.unwrap();
    kvs.shutdown().await;
    drop(kvs);
    let opened = opened(&node).await;
    assert!(matches!(opened, Err(Error::NodeFolder)), "{:?}", opened.err());

    let embedded = temp.path().join("embedded");
    let kvs = Options::new().open(&embedded).await.unwrap();
    kvs.put("greeting", &"hello".to_owned()).await.unwrap();
    drop(kvs);
    let error = Kvs::cluster(ClusterConfig::new(&embedded, any_port)).await.err().unwrap();
    assert!(matches!(error, Error::Node(NodeError::Embedded)), "{error}");
    // The directory is unchanged.
    let kvs = self::opened(&embedded).await.unwrap();
    assert_eq!(kvs.get::<String>("greeting").await.unwrap().as_deref(), Some("hello"));
}

#[tokio::test]
async fn bulk_writes_work_on_a_cluster() {
    let temp = tempfile::tempdir().unwrap();
    let kvs = start_node(temp.path()).await;
    let numbers: Vec<u32> = (0..200).collect();
    kvs.put_all(numbers.iter().map(|n| (n.to_string(), n))).await.unwrap();
    assert_eq!(kvs.get("199").await.unwrap(), Some(199_u32));

    let feed = kvs.feed::<u32>("feed");
    assert_eq!(feed.add_all(&numbers).await.unwrap().last().map(|eid| eid.0), Some(200));
    assert_eq!(feed.head().await.unwrap().map(|entry| entry.value), Some(199));
    assert_eq!(kvs.sorted::<u32>("set").insert_all(&numbers).await.unwrap(), 200);
    let scores: Vec<_> = numbers.iter().map(|n| (*n, f64::from(*n))).collect();
    let board = kvs.leaderboard::<u32>("board");
    assert_eq!(board.set_all(&scores).await.unwrap(), 200);
    assert_eq!(board.rank(&199).await.unwrap(), Some(1));
    kvs.shutdown().await;
}

/// Opens a directory, waiting for the previous store to release its lock.
async fn opened(dir: &std::path::Path) -> Result<Kvs, Error> {
    for _ in 0..600 {
        match Options::new().open(dir).await {
            Err(Error::Dba(_)) => tokio::time::sleep(std::time::Duration::from_millis(50)).await,
            opened => return opened,
        }
    }
    Options::new().open(dir).await
}

#[tokio::test]
async fn file_chunks_are_not_listed_as_records() {
    let temp = tempfile::tempdir().unwrap();
    let kvs = start_node(temp.path()).await;
    let files = kvs.files("replays");
    let content = Box::pin(stream::iter([Ok(vec![7; 3_000_000])]));
    files.put("final.bin", content).await.unwrap();
    kvs.put("greeting", &"hello".to_owned()).await.unwrap();
    assert_eq!(kvs.delete_prefix("").await.unwrap(), 1);
    let content: Vec<u8> = files.read("final.bin").await.unwrap().try_concat().await.unwrap();
    assert_eq!(content.len(), 3_000_000);
    kvs.shutdown().await;
}

#[tokio::test]
async fn data_types_refuse_to_write_to_a_bare_ring() {
    let temp = tempfile::tempdir().unwrap();
    let kvs = start_node(temp.path()).await;
    let ring = kvs.records();

    let feed = kvs_feed::Feed::<u32>::new(ring.clone(), b"feed");
    let set = kvs_sort::SortedSet::<u32>::new(ring.clone(), b"set");
    let board = kvs_sort::Leaderboard::<u32>::new(ring.clone(), b"board");
    let errors = [
        feed.add(&1).await.unwrap_err().to_string(),
        set.insert(&1).await.unwrap_err().to_string(),
        board.set(&1, 1.0).await.unwrap_err().to_string(),
    ];
    assert!(errors.iter().all(|error| error.contains("use `Kvs::feed`")), "{errors:?}");

    // The alternative that the message offers to a single process loses no concurrent add.
    let locked = kvs_feed::Feed::<u32>::new(LocalEntities::new(ring).rows(), b"feed");
    let numbers: Vec<u32> = (0..20).collect();
    try_join_all(numbers.iter().map(|number| locked.add(number))).await.unwrap();
    assert_eq!(feed.len().await.unwrap(), 20, "reads still work on the bare ring");
    kvs.shutdown().await;
}

#[tokio::test]
async fn a_new_ttl_hides_no_concurrent_write() {
    let temp = tempfile::tempdir().unwrap();
    let kvs = start_node(temp.path()).await;
    let (ring, key) = (kvs.node().unwrap().ring(), kvs::Key::from("k"));
    let hour = kvs::CallOptions::default().lasting(std::time::Duration::from_secs(3_600));
    let set_ttl = async || ring.prepare_write(&key, &hour).await?.set_ttl(&hour).await;
    assert!(!set_ttl().await.unwrap());
    for n in 0..30_u32 {
        kvs.put("k", &(2 * n)).await.unwrap();
        let write = async {
            for _ in 0..n % 3 {
                tokio::task::yield_now().await;
            }
            kvs.put("k", &(2 * n + 1)).await.unwrap();
        };
        assert!(tokio::join!(biased; set_ttl(), write).0.unwrap());
        assert_eq!(kvs.get("k").await.unwrap(), Some(2 * n + 1));
    }
    kvs.shutdown().await;
}
