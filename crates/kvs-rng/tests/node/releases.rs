//! The releases of the members. The tests of `kvs-server` upgrade the rings of earlier releases.

use crate::support::{cluster_with, until};

#[tokio::test]
async fn each_member_reports_its_own_version() {
    let machines =
        cluster_with(2, (2, 2, 1), |index, config| config.version = format!("1.0.0+{index}")).await;
    until("both have answered", async || machines[0].node().releases().await.len() == 2).await;
    let releases = machines[0].node().releases().await;
    for (index, machine) in machines.iter().enumerate() {
        assert_eq!(releases[&machine.node().id()], format!("1.0.0+{index}"));
    }
}
