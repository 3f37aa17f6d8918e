use super::*;

/// The node retries even if no more commands arrive.
#[tokio::test(start_paused = true)]
async fn a_bucket_is_reported_until_it_has_an_owner() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let here = cluster.replicas("a")[0];
    let logs = cluster.logs(here).unwrap();
    cluster.cut(here);
    let error = add_at(&logs, "a", &CallOptions::default()).await.unwrap_err();
    assert!(error.is_retryable(), "{error}");
    assert_eq!(logs.buckets_unserved(), 1);
    logs.retry_unserved().await;
    assert_eq!(logs.buckets_unserved(), 1);

    cluster.heal();
    let served = async {
        while logs.buckets_unserved() > 0 {
            sleep(Duration::from_millis(100)).await;
            logs.retry_unserved().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), served).await.unwrap();
    assert_eq!(cluster.add(here, "a").await, 0);
}

/// Otherwise the node would never become ready again.
#[tokio::test(start_paused = true)]
async fn a_bucket_that_moved_away_is_no_longer_reported() {
    let cluster = Cluster::new(4, "3,2,2").await;
    let here = cluster.replicas("a")[0];
    let logs = cluster.logs(here).unwrap();
    cluster.cut(here);
    add_at(&logs, "a", &CallOptions::default()).await.unwrap_err();
    assert_eq!(logs.buckets_unserved(), 1);
    let moved = cluster.layout.apply(&Change::Leave(cluster.ids[here])).unwrap();
    *cluster.world.layout.lock() = Some(Arc::new(moved));
    logs.retry_unserved().await;
    assert_eq!(logs.buckets_unserved(), 0);
}

/// Each attempt would raise its promise, and depose the owner as soon as one of the owner's messages gets through.
#[tokio::test(start_paused = true)]
async fn a_node_whose_calls_fail_stops_trying_to_take_over() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let here = cluster.replicas("a")[0];
    let logs = cluster.logs(here).unwrap();
    cluster.cut(here);
    let attempts_after_a_command = async || {
        add_at(&logs, "a", &CallOptions::default()).await.unwrap_err();
        logs.counters().take_overs
    };
    let first = attempts_after_a_command().await;
    for _ in 0..3 {
        assert_eq!(attempts_after_a_command().await, first);
    }
    cluster.heal();
    assert_eq!(cluster.add(here, "a").await, 0);
}

#[tokio::test(start_paused = true)]
async fn an_isolated_owner_gives_way() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let (owner, next) = (cluster.replicas("a")[0], cluster.replicas("a")[1]);
    assert_eq!(cluster.add(owner, "a").await, 0);
    cluster.logs(owner).unwrap().set_isolated(true);
    let logs = cluster.logs(next).unwrap();
    let owners = logs.owners();
    let forwarded = owners.call(cluster.ids[owner], "any", Vec::new(), Duration::from_secs(1));
    assert!(matches!(forwarded.await, Err(crate::log::OwnerCallError::Peer(_))));
    assert_eq!(owners.owner(b"a"), crate::log::Owner::Here);
    assert_eq!(add_at(&logs, "a", &CallOptions::default()).await.unwrap(), 1);
}

#[tokio::test(start_paused = true)]
async fn no_command_runs_before_the_migration() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let (logs, options) = (cluster.logs(0).unwrap(), CallOptions::default());
    cluster.set_format(Format(5));
    let error = add_at(&logs, "a", &options).await.unwrap_err();
    assert!(error.is_retryable() && error.to_string().contains("upgrades itself"), "{error}");

    cluster.set_format(Format::LATEST);
    add_at(&logs, "a", &options).await.unwrap();
    cluster.assert_converges("a", 1).await;
}
