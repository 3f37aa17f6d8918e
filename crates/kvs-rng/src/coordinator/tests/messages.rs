//! Valid and malformed messages from peers.

use proptest::prelude::*;

use super::super::message::*;
use super::*;
use crate::bytes::Bytes;
use crate::hash::Bucket;
use crate::replica::{Item, Write};
use crate::tests::block_on;
use crate::tests::peer::FakePeer;

const METHODS: [u16; 12] =
    [WRITE, STORE, READ, SCAN, PAGE, DIGESTS, PROBE, SUMS, ROWS_BUT, KEYS, DIRTY, READ_MANY];

/// Returns one valid request of each kind.
fn requests(layout: &Layout) -> Vec<(u16, Vec<u8>)> {
    let (version, bucket) = (layout.version(), layout.bucket_of(b"p").0);
    let item = Item { key: Key::new("p", "c"), versions: Versions::default() };
    let all = (std::ops::Bound::Unbounded, std::ops::Bound::Unbounded);
    let write = WriteRequest {
        layout: version,
        partition: Bytes(b"p".to_vec()),
        rows: vec![RowMessage::from(&Write::put("c", "value"))],
        deadline_ms: 1000,
    };
    let items = vec![ItemMessage::from(&item)];
    let scan = ScanRequest {
        layout: version,
        partition: Bytes(b"p".to_vec()),
        range: all,
        descending: true,
        rows: 10,
        bytes: 1000,
    };
    let page =
        PageRequest { layout: version, bucket, after: Some((&item.key).into()), rows: 1, bytes: 1 };
    let of_bucket = BucketRequest { layout: version, bucket };
    let rows_but = RowsButRequest {
        layout: version,
        bucket,
        leaves: Bytes(vec![0, 7]),
        after: None,
        upto: Some((&item.key).into()),
        known: vec![1, 300],
        rows: 1,
        bytes: 1,
    };
    let keys = KeysRequest {
        layout: version,
        bucket,
        prefix: Bytes(b"p".to_vec()),
        after: Some((&item.key).into()),
        rows: 1,
    };
    let dirty = DirtyRequest { layout: version, buckets: vec![(Bucket(bucket), 0)] };
    let read_many = ReadManyRequest { layout: version, keys: vec![(&item.key).into()], bytes: 1 };
    vec![
        (WRITE, encode(&write).unwrap()),
        (STORE, encode(&StoreRequest { layout: version, bucket, items }).unwrap()),
        (READ, encode(&ReadRequest { layout: version, key: (&item.key).into() }).unwrap()),
        (SCAN, encode(&scan).unwrap()),
        (PAGE, encode(&page).unwrap()),
        (DIGESTS, encode(&of_bucket).unwrap()),
        (PROBE, encode(&of_bucket).unwrap()),
        (SUMS, encode(&BucketsRequest { layout: version, buckets: vec![bucket] }).unwrap()),
        (ROWS_BUT, encode(&rows_but).unwrap()),
        (KEYS, encode(&keys).unwrap()),
        (DIRTY, encode(&dirty).unwrap()),
        (READ_MANY, encode(&read_many).unwrap()),
    ]
}

#[tokio::test(start_paused = true)]
async fn every_request_is_served_and_read_exactly() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let (node, from) = (cluster.coordinator(0), cluster.ids[1]);
    for (method, body) in requests(&cluster.layout) {
        let answer = node.handle(from, method, &body).await.unwrap();
        assert_eq!(answer[..2], [1, 0], "method {method:#x} is done");
        for cut in 0..body.len() {
            let cut = node.handle(from, method, &body[..cut]).await;
            assert!(matches!(cut, Err(HandleError::Message(_))), "method {method:#x}");
        }
        let longer = [&body[..], &[0]].concat();
        let error = node.handle(from, method, &longer).await.unwrap_err().to_string();
        assert!(error.contains("trailing bytes"), "{error}");
        let other = [&[9], &body[1..]].concat();
        let error = node.handle(from, method, &other).await.unwrap_err().to_string();
        assert!(error.contains("version 9") && error.contains("nothing was done"), "{error}");
    }
    assert!(matches!(node.handle(from, 1, &[]).await, Err(HandleError::Method { method: 1 })));
}

#[tokio::test(start_paused = true)]
async fn invalid_requests_are_rejected() {
    let cluster = Cluster::new(5, "3,2,2").await;
    let (layout, from) = (cluster.layout.version(), cluster.ids[0]);
    let non_replica = cluster.coordinator(cluster.non_replica("p"));
    let bucket = cluster.layout.bucket_of(b"p");
    for (method, body) in requests(&cluster.layout).into_iter().take(4) {
        let answer = non_replica.handle(from, method, &body).await.unwrap();
        assert_eq!(answer[..2], [1, 2], "method {method:#x} is refused");
    }
    assert!(non_replica.replica().is_empty().await.unwrap());

    let replica = cluster.coordinator(cluster.replicas("p")[0]);
    let item = Item { key: Key::from("p"), versions: Versions::default() };
    let items = vec![ItemMessage::from(&item)];
    let wrong = Bucket((bucket.0 + 1) % 16).0;
    let request = StoreRequest { layout, bucket: wrong, items };
    let error = replica.handle(from, STORE, &encode(&request).unwrap()).await.unwrap_err();
    assert!(error.to_string().contains("belongs to another bucket"), "{error}");
    let request = BucketRequest { layout, bucket: 16 };
    let error = replica.handle(from, DIGESTS, &encode(&request).unwrap()).await.unwrap_err();
    assert!(error.to_string().contains("no such bucket"), "{error}");
    for (buckets, problem) in [(vec![0, 16], "no such bucket"), (vec![0; 1_025], "too many")] {
        let request = encode(&BucketsRequest { layout, buckets }).unwrap();
        let error = replica.handle(from, SUMS, &request).await.unwrap_err();
        assert!(error.to_string().contains(problem), "{error}");
    }

    // A request for another layout does nothing, and reports the local version.
    let request = BucketRequest { layout: layout - 1, bucket: 0 };
    let answer = replica.handle(from, PROBE, &encode(&request).unwrap()).await.unwrap();
    assert_eq!(decode::<Response<()>>(&answer).unwrap(), Response::Layout { mine: layout });
    let request = BucketRequest { layout: u64::MAX, bucket: 0 };
    let answer = replica.handle(from, PROBE, &encode(&request).unwrap()).await.unwrap();
    assert_eq!(decode::<Response<()>>(&answer).unwrap(), Response::Layout { mine: layout });
}

#[test]
fn the_format_is_stable() {
    let request = ReadRequest { layout: 300, key: (&Key::new("pa", "c")).into() };
    assert_eq!(encode(&request).unwrap(), [1, 0xAC, 0x02, 2, b'p', b'a', 1, b'c']);
    let row = RowMessage::from(&Write::put("c", "v"));
    let request =
        WriteRequest { layout: 1, partition: Bytes(vec![7]), rows: vec![row], deadline_ms: 9 };
    let expected = [1, 1, 1, 7, 1, 1, b'c', 1, 1, b'v', 0, 0, 0, 0, 9];
    assert_eq!(encode(&request).unwrap(), expected);
    assert_eq!(encode(&Response::<()>::Layout { mine: 5 }).unwrap(), [1, 1, 5]);
}

async fn among_babblers(answer: Vec<u8>) {
    let cluster = Cluster::new(3, "3,2,2").await;
    let store = Store::memory();
    let id = cluster.ids[0];
    let replica = Replica::open(&store, id, cluster.stamps.clone(), None, true).await.unwrap();
    let layouts = Arc::new(Router { me: id, world: cluster.world.clone() });
    let hints = Hints::open(&store).await.unwrap();
    let peers = Arc::new(FakePeer { reply: Some(Ok(answer)), ..FakePeer::default() });
    let env = cluster.env.clone();
    let node = Coordinator::new(id, replica, peers, layouts, hints, env, GATHER_TIMEOUT);
    let ring = Ring::new(node.clone(), Arc::new(LastWriteWins));
    let _ = ring.get(&Key::from("a")).await;
    let _ = ring.put(&Key::from("a"), b"1".into()).await;
    let _ = ring.scan(b"a", &kvs_core::Scan::all()).await;
    let _ = node.digests_at(cluster.ids[1], Bucket(0)).await;
    let _ = node.page_at(cluster.ids[1], Bucket(0), None, 1, 1).await;
    let _ = node.replay_to(cluster.ids[1]).await;
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn garbage_is_answered_or_refused(bodies in prop::collection::vec(any::<Vec<u8>>(), 1..20)) {
        block_on(async {
            let cluster = Cluster::new(1, "1,1,1").await;
            for body in bodies {
                for method in METHODS {
                    for body in [body.clone(), [&[1], &body[..]].concat()] {
                        let _ = cluster.coordinator(0).handle(cluster.ids[0], method, &body).await;
                    }
                }
            }
        });
    }

    #[test]
    fn damaged_requests_are_answered_or_refused(
        damages in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..40),
    ) {
        block_on(async {
            let cluster = Cluster::new(1, "1,1,1").await;
            for (at, byte) in damages {
                for (method, mut body) in requests(&cluster.layout) {
                    let at = at.index(body.len());
                    body[at] = byte;
                    let _ = cluster.coordinator(0).handle(cluster.ids[0], method, &body).await;
                }
            }
            let ring = &cluster.rings[0];
            put(ring, "fine", "1").await.unwrap();
            assert_eq!(get(ring, "fine").await.as_deref(), Some("1"));
        });
    }

    #[test]
    fn garbage_for_an_answer_is_an_error(answer: Vec<u8>, tag in 0..5_u8) {
        block_on(async {
            among_babblers(answer.clone()).await;
            among_babblers([&[1, tag], &answer[..]].concat()).await;
        });
    }
}
