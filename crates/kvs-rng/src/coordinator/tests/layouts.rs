//! Nodes whose layouts differ.

use kvs_core::Outcome;

use super::*;
use crate::layout::{Member, Saver};

impl Cluster {
    /// Gives node `n` the next layout version, with the same placement.
    fn renew(&mut self, n: usize) {
        let renamed = Member { name: format!("node of {}", self.layout.version()), ..member(0) };
        self.layout = self.layout.apply(&Change::Update(renamed)).unwrap();
        self.set_layout([n], &self.layout);
    }

    fn versions(&self) -> Vec<u64> {
        (0..self.ids.len()).map(|n| self.coordinator(n).layout().unwrap().version()).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn an_outdated_coordinator_fetches_the_layout_and_retries() {
    let mut cluster = Cluster::new(3, "3,2,2").await;
    let old = cluster.layout.version();
    (1..3).for_each(|n| cluster.renew(n));
    cluster.world.layouts.lock().clear();
    cluster.set_layout([1, 2], &cluster.layout);
    let error = put(&cluster.rings[0], "a", "1").await.unwrap_err();
    assert!(error.to_string().contains("no layout"), "{error}");
    assert!(error.is_retryable());

    let mut cluster = Cluster::new(3, "3,2,2").await;
    cluster.renew(1);
    cluster.set_layout([2], &cluster.layout);
    assert_eq!(cluster.versions(), [old, old + 1, old + 1]);
    assert_eq!(get(&cluster.rings[0], "a").await, None);
    assert_eq!(cluster.versions(), [old + 1; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_replica_behind_fetches_and_serves() {
    let mut cluster = Cluster::new(3, "3,2,2").await;
    cluster.renew(0);
    put(&cluster.rings[0], "a", "1").await.unwrap();
    cluster.settled(&Key::from("a")).await;
    assert_eq!(cluster.versions(), [cluster.layout.version(); 3]);
}

#[tokio::test(start_paused = true)]
async fn writes_versioned_under_an_old_layout_are_stored() {
    let mut cluster = Cluster::new(3, "3,2,2").await;
    cluster.renew(1);
    cluster.renew(2);
    put(&cluster.rings[0], "a", "1").await.unwrap();
    assert_eq!(cluster.settled(&Key::from("a")).await.siblings().len(), 1);
    assert_eq!(cluster.versions()[0], cluster.layout.version());
}

#[tokio::test(start_paused = true)]
async fn a_node_that_missed_a_write_block_acknowledges_nothing() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let saver = Saver { id: 7, name: "a backup".to_owned(), absent: [cluster.ids[0]].into() };
    cluster.set_layout([1, 2], &cluster.layout.apply(&Change::Stop(saver)).unwrap());
    let error = put(&cluster.rings[0], "a", "1").await.unwrap_err();
    assert_eq!(error.outcome(), Outcome::Unknown, "{error}");
    let error = put(&cluster.rings[0], "a", "2").await.unwrap_err();
    assert_eq!(error.outcome(), Outcome::NotApplied, "{error}");
}

/// The row may since have been deleted and garbage-collected.
#[tokio::test(start_paused = true)]
async fn rows_read_under_an_old_layout_are_rejected() {
    let mut cluster = Cluster::new(3, "3,2,2").await;
    cluster.isolate(2, Link::Cut);
    put(&cluster.rings[0], "a", "1").await.unwrap();
    cluster.heal();
    // Make the read query the replica that lacks the row.
    cluster.gossip_down(1);
    cluster.link(0, 2, Link::Slow(Duration::from_millis(100)));
    let before = cluster.calls(message::STORE);
    assert_eq!(get(&cluster.rings[0], "a").await, Some("1".to_owned()));
    sleep(Duration::from_millis(130)).await;
    // A read repair is now in flight.
    assert_eq!(cluster.calls(message::STORE), before + 1);
    (0..3).for_each(|n| cluster.renew(n));
    sleep(PATIENCE).await;
    assert_eq!(cluster.calls(message::STORE), before + 1);
    assert!(cluster.held(2, &Key::from("a")).await.is_empty());
}
