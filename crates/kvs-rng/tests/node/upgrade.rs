//! Feature levels and releases. The tests of `kvs-server` upgrade the rings of earlier releases.

use kvs_rng::layout::Level;

use crate::support::{Machine, cluster, cluster_with, until};

fn level(machine: &Machine) -> Level {
    machine.node().layout().unwrap().level()
}

#[tokio::test]
async fn a_new_ring_starts_at_the_latest_level() {
    let machines = cluster(2, (2, 2, 1)).await;
    assert_eq!(machines.iter().map(level).collect::<Vec<_>>(), [Level::LATEST; 2]);
}

#[tokio::test]
async fn each_member_reports_its_own_version() {
    let machines =
        cluster_with(2, (2, 2, 1), |index, config| config.version = format!("1.0.0+{index}")).await;
    until("both have answered", async || machines[0].node().releases().await.len() == 2).await;
    let releases = machines[0].node().releases().await;
    for (index, machine) in machines.iter().enumerate() {
        assert_eq!(releases[&machine.node().id()].version, format!("1.0.0+{index}"));
    }
}

#[tokio::test]
async fn a_ring_never_starts_below_the_oldest_served_level() {
    let machines = cluster_with(2, (2, 2, 1), |_, config| config.level = Level::BASE).await;
    assert_eq!(machines.iter().map(level).collect::<Vec<_>>(), [Level::OLDEST_SERVED; 2]);
}

#[tokio::test]
async fn the_level_does_not_rise_during_a_restore() {
    let machines = cluster_with(2, (2, 2, 1), |_, config| config.level = Level::V4).await;
    let node = machines[0].node();
    node.begin_restore(7, "ann", false).await.unwrap();
    let refusal = node.upgrade().await.unwrap_err().to_string();
    assert!(refusal.contains("during a restore by ann"), "{refusal}");
    node.finish_restore(7).await.unwrap();
    assert_eq!(node.upgrade().await.unwrap().level(), Level::LATEST);
}
