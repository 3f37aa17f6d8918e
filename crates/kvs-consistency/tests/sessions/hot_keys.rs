//! Many readers of one key.

use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::{CallOptions, Consistency, Order};
use tokio::time::{sleep, timeout};

use crate::sessions::cluster::Cluster;

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn identical_reads_share_a_call() {
    let cluster = Cluster::new(3).await;
    let replicas = cluster.replicas("goals");
    let goals = cluster.entities(replicas[1]).register::<u64>("goals");
    goals.set(&1).await.unwrap();
    let before = cluster.calls();
    let replies = join_all((0..1_000).map(|_| goals.get())).await;
    assert!(replies.iter().all(|reply| matches!(reply, Ok(Some(1)))));
    assert!(cluster.calls() - before < 20, "{} calls", cluster.calls() - before);
}

#[tokio::test(start_paused = true)]
async fn a_read_with_an_age_may_share_a_call_too() {
    let cluster = Cluster::new(3).await;
    let goals = || cluster.entities(cluster.replicas("goals")[1]).register::<u64>("goals");
    let (current, cached) = (goals(), goals().with(CallOptions::default().max_age(SECOND)));
    current.set(&1).await.unwrap();
    let reads = join_all([&current, &current, &cached].map(|it| it.get()));
    let replies = timeout(SECOND / 2, reads).await.unwrap();
    assert!(replies.iter().all(|reply| matches!(reply, Ok(Some(1)))));
}

#[tokio::test(start_paused = true)]
async fn a_cut_off_node_serves_a_reply_only_up_to_its_age() {
    let cluster = Cluster::new(3).await;
    let [owner, other, _] = cluster.replicas("goals")[..] else { panic!("not three replicas") };
    let goals = |n| cluster.entities(n).register::<u64>("goals");
    let cached = goals(other).with(CallOptions::default().max_age(SECOND));
    cached.set(&1).await.unwrap();
    assert_eq!(cached.get().await.unwrap(), Some(1));
    goals(owner).set(&2).await.unwrap();
    cluster.cut(other);
    assert_eq!(cached.get().await.unwrap(), Some(1));
    sleep(SECOND).await;
    assert!(cached.get().await.is_err());
}

#[tokio::test(start_paused = true)]
async fn the_ranks_of_a_replica_follow_batched_writes() {
    let cluster = Cluster::new(3).await;
    let [owner, replica, _] = cluster.replicas("scores")[..] else { panic!("not three replicas") };
    let scores = cluster.entities(owner).zset::<String>("scores");
    let eventual = CallOptions::default().consistency(Consistency::Eventual);
    let local = cluster.entities(replica).zset::<String>("scores").with(eventual);
    for part in 0..6 {
        scores
            .add_all((part * 1_000..).take(1_000).map(|n| (n.to_string(), f64::from(n))))
            .await
            .unwrap();
    }
    let draw = |below: u64| cluster.env.random.next_u64() % below;
    for round in 0..20 {
        // A batch changes some members several times, so it deletes rows that no replica has had.
        let change = || [((draw(10) * 500 + round).to_string(), draw(6_000) as f64)];
        join_all((0..30).map(|_| scores.add_all(change()))).await;
        sleep(SECOND).await;
        let member = draw(6_000).to_string();
        let expected = scores.rank(&*member, Order::Ascending).await.unwrap();
        let calls = cluster.calls();
        assert_eq!(local.rank(member, Order::Ascending).await.unwrap(), expected);
        assert_eq!(cluster.calls(), calls);
    }
}
