use super::*;
use crate::tests::disk::Writes;

/// Gossip reports a node with a full disk as up, so only its errors tell the others.
#[tokio::test(start_paused = true)]
async fn an_owner_with_a_full_disk_loses_its_buckets() {
    let mut cluster = Cluster::new(3, "3,2,2").await;
    let owner = cluster.replicas("a")[0];
    let disk = cluster.use_disk(owner).await;
    let mut expected = 0;
    let mut add = async |adds: u64| {
        for n in 0..adds {
            assert_eq!(cluster.add(usize::try_from(n % 3).unwrap(), "a").await, expected);
            expected += 1;
            sleep(Duration::from_millis(20)).await;
        }
        expected
    };
    add(10).await;
    assert_eq!(cluster.logs(owner).unwrap().owners().owner(b"a"), Owner::Here);

    disk.writes(Writes::Refuse);
    let began = Instant::now();
    // Long enough for several retries.
    add(300).await;
    assert!(began.elapsed() < Duration::from_secs(20), "{:?}", began.elapsed());
    assert_ne!(cluster.logs(owner).unwrap().owners().owner(b"a"), Owner::Here);

    disk.writes(Writes::Work);
    sleep(Duration::from_secs(2)).await;
    let all = add(10).await;
    cluster.assert_converges("a", all).await;
}
