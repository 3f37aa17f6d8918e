//! A Rust client sends each command to its owner.

use kvs::Database;
use kvs::client::Servers;

use super::nodes::Ring;
use super::*;

const KEYS: u64 = 200;

fn servers(ring: &Ring) -> Servers {
    let addresses = ring.ports.iter().map(|port| port.address().to_string().parse().unwrap());
    Servers::new(addresses.collect(), None, Env::system())
}

/// Increments some keys, and returns about how many of those calls the nodes have forwarded.
async fn forwarded_by(client: &Kvs, nodes: &[Kvs]) -> u64 {
    let count = |kvs: &Kvs| kvs.node().unwrap().logs().counters().forwarded;
    let forwarded = || nodes.iter().map(count).sum::<u64>();
    let (before, start) = (forwarded(), tokio::time::Instant::now());
    for n in 0..KEYS / 2 {
        client.increment(format!("key {n}"), 1).await.unwrap();
        client.increment(format!("{{tag {n}}} key"), 1).await.unwrap();
    }
    let after = forwarded();
    // The nodes also forward their own polls, so count those for as long.
    tokio::time::sleep(start.elapsed()).await;
    (after - before).saturating_sub(forwarded() - after)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_busy_client_routes_to_the_owner_also_after_a_failover() {
    let mut ring = Ring::start::<3>().await;
    let unrouted = Kvs::of_servers(servers(&ring).without_routing());
    for _ in 0..2 {
        assert!(forwarded_by(&unrouted, &ring.nodes).await > KEYS / 3);
    }
    let client = Kvs::of_servers(servers(&ring));
    let is_routed = async |client: &Kvs, ring: &Ring| {
        eventually(async || forwarded_by(client, &ring.nodes).await < KEYS / 8).await;
    };
    is_routed(&client, &ring).await;
    for database in Database::all().skip(1).take(3) {
        is_routed(&client.database(database), &ring).await;
    }

    let before = client.increment("key 0", 0).await.unwrap();
    ring.stop_last().await;
    forwarded_by(&client, &ring.nodes).await;
    assert_eq!(client.increment("key 0", 0).await.unwrap(), before + 1);
    is_routed(&client, &ring).await;
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_cannot_write_claims_no_keys() {
    let mut ring = Ring::start::<3>().await;
    let redis = resp2(ring.ports[0].address()).await;
    let claims_keys = async || {
        let mut redis = redis.clone();
        let hint: Value =
            serde_json::from_str(&query::<String>(&mut redis, "RING.OWNED").await).unwrap();
        hint["owned"] != json!([]) || hint["databases"] != json!([])
    };
    assert!(claims_keys().await);

    let node = ring.nodes[0].node().unwrap();
    node.stop_writes(7, "a test").await.unwrap();
    assert!(!claims_keys().await);
    node.resume_writes(7).await.unwrap();
    eventually(async || claims_keys().await).await;

    ring.stop_last().await;
    ring.stop_last().await;
    eventually(async || !claims_keys().await).await;
    ring.stop().await;
}
