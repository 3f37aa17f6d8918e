//! The feature level rises only when every member supports it.

use kvs_rng::consensus::ProposeError;
use kvs_rng::layout::Level;

use crate::support::{Machine, all_up, cluster, cluster_with, until};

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
async fn a_member_that_is_down_blocks_the_upgrade() {
    let mut machines = cluster_with(3, (3, 2, 2), |_, config| config.level = Level::BASE).await;
    machines[2].kill().await;
    let error = machines[1].node().upgrade().await.unwrap_err();
    assert!(matches!(error, ProposeError::Refused { .. }), "{error}");
    assert!(error.to_string().contains("node 2 must confirm"), "{error}");
    assert_eq!(level(&machines[1]), Level::BASE);

    machines[2].restart().await;
    all_up(&machines).await;
    until("the ring is upgraded", async || machines[1].node().upgrade().await.is_ok()).await;
    until("all know", async || machines.iter().all(|it| level(it) == Level::LATEST)).await;
    let version = machines[1].node().layout().unwrap().version();
    assert_eq!(machines[0].node().upgrade().await.unwrap().version(), version);
    until("all have answered", async || machines[0].node().releases().await.len() == 3).await;
}

#[tokio::test]
async fn a_ring_of_one_node_upgrades_itself_when_it_restarts() {
    let mut machines = cluster_with(1, (1, 1, 1), |_, config| config.level = Level::BASE).await;
    assert_eq!(level(&machines[0]), Level::BASE);
    machines[0].crash().await;
    until("the ring is upgraded", async || level(&machines[0]) == Level::LATEST).await;
}
