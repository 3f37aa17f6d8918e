//! Nodes that restart with an empty disk.

use std::net::SocketAddr;

use kvs_core::Store;
use kvs_rng::identity::NodeId;
use kvs_rng::node::{NodeConfig, NodeError};
use kvs_rng::replica::Condition;
use tokio::time::timeout;

use crate::entities::add;
use crate::support::{
    Machine, PATIENCE, all_up, assert_reads_at_once, cluster, config, kept_waiting, key, started,
    until, until_all, write_keys,
};

const KEYS: usize = 40;

/// Wipes a node's disk, and makes the other nodes its seeds.
async fn wipe(machines: &mut [Machine], at: usize) -> NodeId {
    let old = machines[at].node().id();
    machines[at].kill().await;
    machines[at].store = Store::memory();
    let others = machines.iter().enumerate().filter(|(other, _)| *other != at);
    let seeds = others.map(|(_, machine)| machine.config.listen.to_string()).collect();
    machines[at].config.join = seeds;
    old
}

/// Waits until no node has `old` in its layout.
async fn is_forgotten(machines: &[Machine], old: NodeId) {
    until_all("nothing is left of the old node", machines, async |machine| {
        let status = machine.node().status().await.unwrap();
        let hints = machine.node().ring().coordinator().hints().counts().await;
        let voters = status.members.iter().filter(|member| member.votes).count();
        let is_member = status.members.iter().any(|member| member.id == old);
        !is_member && !hints.contains_key(&old) && voters == machines.len()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wiped_node_replaces_its_old_member() {
    let mut machines = cluster(5, (3, 2, 2)).await;
    write_keys(&machines, KEYS, "old").await;
    // Including the first node, which was the leader and the others' seed.
    for at in [3, 0] {
        let before = machines[at].node().layout().unwrap();
        let old = wipe(&mut machines, at).await;
        // Some of these writes are for the node that is down.
        let others = [&machines[(at + 1) % 5], &machines[(at + 2) % 5]];
        for n in 0..KEYS {
            others[n % 2].put(&key(n), "new").await;
        }
        machines[at].restart().await;
        let new = machines[at].node().id();
        assert_ne!(new, old);
        let after = machines[at].node().layout().unwrap();
        assert_eq!((after.members().len(), after.member(old)), (5, None));
        for (before, after) in before.table().lists().zip(after.table().lists()) {
            let place = |id: &NodeId| if *id == old { new } else { *id };
            assert_eq!(after, before.iter().map(place).collect::<Vec<_>>());
        }
        assert_reads_at_once(&machines, KEYS, "new").await;
        machines[at].is(Condition::Clean).await;
        all_up(&machines).await;
        is_forgotten(&machines, old).await;
        // Every acknowledged write is fully replicated again.
        let is_replica =
            |n: &usize| after.replicas(after.bucket_of(key(*n).as_bytes())).contains(&new);
        machines[at].assert_stores((0..KEYS).filter(is_replica), "new").await;
        write_keys(&machines, KEYS, "old").await;
        assert_reads_at_once(&machines, KEYS, "old").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wiped_node_joins_no_quorum_until_it_is_repaired() {
    let mut machines = cluster(5, (3, 2, 2)).await;
    write_keys(&machines, KEYS, "old").await;
    // Buckets that the other absent node also replicates have only one copy left, which is too few for a repair.
    machines[1].kill().await;
    wipe(&mut machines, 4).await;
    machines[4].restart().await;
    let (id, layout) = (machines[4].node().id(), machines[4].node().layout().unwrap());
    let away = layout.members().values().find(|member| member.name == "node 1").unwrap().id;
    let is_short = |n: &usize| {
        let replicas = layout.replicas(layout.bucket_of(key(*n).as_bytes()));
        replicas.contains(&id) && replicas.contains(&away)
    };
    let short: Vec<_> = (0..KEYS).filter(is_short).collect();
    assert!(!short.is_empty());
    for boot in ["first boot", "first boot", "second boot"] {
        for n in &short {
            assert!(machines[4].get_here(&key(*n)).await.is_err(), "{}", key(*n));
        }
        assert_eq!(machines[4].condition().await, Condition::Recovering);
        // A crash during the repair changes nothing.
        machines[4].kill().await;
        machines[4].config.boot_id = Some(boot.to_owned());
        machines[4].restart().await;
        assert_eq!(machines[4].node().id(), id);
    }
    machines[1].restart().await;
    machines[4].is(Condition::Clean).await;
    machines[4].assert_stores(short, "old").await;
    all_up(&machines).await;
    assert_reads_at_once(&machines, KEYS, "old").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn entities_survive_losing_each_disk_in_turn() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    all_up(&machines).await;
    let names: Vec<String> = (0..8).map(|n| format!("counter {n}")).collect();
    for name in &names {
        assert_eq!(add(&machines, name).await, 0);
        assert_eq!(add(&machines, name).await, 1);
    }
    // The entities are idle from here on.
    for at in [1, 0, 2] {
        let old = wipe(&mut machines, at).await;
        machines[at].restart().await;
        until("it has everything", async || {
            let status = machines[at].node().status().await.unwrap();
            status.condition == Condition::Clean && status.logs_in_doubt == 0
        })
        .await;
        all_up(&machines).await;
        is_forgotten(&machines, old).await;
    }
    for name in &names {
        assert_eq!(add(&machines, name).await, 2);
    }
}

async fn refused(config: NodeConfig) -> String {
    let store = Store::memory();
    match timeout(PATIENCE, started(&store, &config)).await.unwrap() {
        Err(error @ NodeError::Join(_)) => error.to_string(),
        Err(error) => panic!("{error}"),
        Ok(_) => panic!("the node was admitted"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_replacements_are_rejected() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    write_keys(&machines, KEYS, "old").await;
    let seeds: Vec<SocketAddr> = machines.iter().map(|machine| machine.config.listen).collect();
    let before = machines[0].node().layout().unwrap();

    // A node that advertises a live member's address.
    for at in [0, 1, 2] {
        let mut impostor = config("impostor", &seeds);
        impostor.advertise = Some(seeds[at]);
        let said = refused(impostor).await;
        assert!(said.contains("is the address of") && said.contains("answers there"), "{said}");
    }
    // A node that advertises an address where no node is running.
    machines[2].kill().await;
    let mut nobody = config("nobody", &seeds[..2]);
    nobody.advertise = Some(seeds[2]);
    // The node may still come up at the advertised address, so its join is deferred.
    drop(kept_waiting(nobody).await);
    // A node at the right address, but in another zone.
    let mut elsewhere = config("elsewhere", &seeds[..2]);
    elsewhere.listen = seeds[2];
    elsewhere.zone = "east".to_owned();
    let said = refused(elsewhere).await;
    assert!(said.contains(r#"its zone is "east", not """#), "{said}");

    machines[2].restart().await;
    all_up(&machines).await;
    for machine in &machines {
        assert_eq!(machine.node().layout().unwrap().encode(), before.encode());
    }
    assert_reads_at_once(&machines, KEYS, "old").await;
}
