//! Cancelling the join of nodes that already vote.

use super::*;

/// Lets the fourth and later nodes join with a rebalance.
struct RebalanceFromThree;

#[async_trait]
impl Admission for RebalanceFromThree {
    async fn admit(&self, _: &Layout, _: &Change) -> Result<(), Denial> {
        Ok(())
    }

    async fn admit_moving(&self, layout: &Layout, change: &Change) -> Result<bool, Denial> {
        Ok(matches!(change, Change::Join(_)) && layout.members().len() >= 3)
    }
}

async fn three_members_and_two_joiners() -> Cluster {
    let mut cluster = Cluster { admission: Arc::new(RebalanceFromThree), ..Cluster::new(1) };
    cluster.form(5).await;
    cluster
}

#[tokio::test(start_paused = true)]
async fn cancelled_joiners_can_be_stopped_at_once() {
    let cluster = three_members_and_two_joiners().await;
    cluster.stop(3).await;
    cluster.node(1).propose(&Change::Cancel, LONG).await.unwrap();
    cluster.part(&[1, 2], &[4, 5]);
    let layout = cluster.node(1).propose(&quorum(3, 3, 1), LONG).await.unwrap();
    assert_eq!(layout.members().len(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_join_is_not_cancelled_while_the_majority_needs_its_nodes() {
    let mut cluster = three_members_and_two_joiners().await;
    cluster.stop(2).await;
    cluster.stop(3).await;
    sleep(Duration::from_millis(10)).await;
    let deferred = cluster.node(1).propose(&Change::Cancel, LONG).await;
    assert!(matches!(deferred, Err(ProposeError::NotNow(_))), "{deferred:?}");
    cluster.start(2).await;
    until("the cancel", async || cluster.node(1).propose(&Change::Cancel, LONG).await.is_ok())
        .await;
    assert_eq!(cluster.status(1).voters, ids(1..=3));
}
