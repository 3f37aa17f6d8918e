//! Clients' transactions across buckets, which a node coordinates for them.

use async_trait::async_trait;
use futures_util::future::{join, join_all};
use kvs_consistency::{Entities, Executor};
use kvs_core::{CommandId, DbaError, Result};

use super::cross_bucket::{balances, resolved};
use super::transactions::{check, transfer};
use super::*;

/// Sends each command to node 0, and then repeats it with the same id, as if the reply had been lost.
struct Client(Arc<Cluster>);

#[async_trait]
impl Entities for Client {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<kvs_consistency::Answer> {
        use kvs_consistency::Command;
        let (node, mut options) =
            (self.0.entities(0), options.clone().deadline(Duration::from_secs(20)));
        options.command = Some(CommandId::new(&self.0.env));
        // A second request for the locks would wait for the first one's lease.
        if matches!(Command::from_bytes(&command)?, Command::Lease(it) if it.holds_locks()) {
            drop(node.execute(name, command.clone(), &options).await);
        }
        node.execute(name, command, &options).await
    }
}

fn client(cluster: &Arc<Cluster>) -> Executor {
    Executor::remote(Arc::new(Client(cluster.clone())))
}

#[tokio::test(start_paused = true)]
async fn concurrent_transactions_wait_for_each_other_and_count_once() {
    let cluster = Cluster::seeded(5, 1).await;
    let (names, client) = (cluster.strangers(4), client(&cluster));
    let transfers = (0..12).map(|n| transfer(&client, &names, (n % 3, (n + 1) % 3, 7)));
    join_all(transfers).await.into_iter().collect::<Result<()>>().unwrap();
    let step = client.transaction(names.clone(), &CallOptions::default()).await.unwrap();
    assert_eq!(check(step, &names).await.unwrap(), 12);
    resolved(&cluster, 5).await;
}

#[tokio::test(start_paused = true)]
async fn an_idle_transaction_loses_its_locks_and_commits_unless_it_conflicts() {
    let cluster = Cluster::seeded(3, 1).await;
    let (names, client, options) = (cluster.strangers(3), client(&cluster), CallOptions::default());
    let begin = async || {
        let step = client.transaction(names.clone(), &options).await.unwrap();
        step.register::<i64>(&*names[2]).increment(5).await.unwrap();
        step.discard_writes().await.unwrap();
        for name in &names[..2] {
            step.register::<i64>(name.as_str()).increment(100).await.unwrap();
        }
        step
    };
    let step = begin().await;
    sleep(Duration::from_secs(60)).await;
    assert_eq!(step.register::<i64>(&*names[1]).get().await.unwrap(), Some(100));
    step.commit().await.unwrap();

    let step = begin().await;
    assert_eq!(cluster.entities(1).register::<i64>(&*names[1]).increment(1).await.unwrap(), 101);
    assert!(step.commit().await.unwrap_err().is_conflict());

    drop(begin().await);
    let read = tokio::time::timeout(Duration::from_millis(100), balances(&cluster, 1, &names));
    assert_eq!(read.await.unwrap(), [100, 101, 0]);
}

#[tokio::test(start_paused = true)]
async fn an_undeclared_key_may_be_in_another_bucket() {
    let cluster = Cluster::seeded(3, 1).await;
    let (client, options) = (client(&cluster), CallOptions::default());
    let names = Vec::from_iter((0..3).map(|n| cluster.owned_by(n)));
    for declared in &names {
        let (step, _) =
            client.transaction_on_demand([&**declared], &Vec::new(), &options).await.unwrap();
        for name in &names {
            step.register::<i64>(name.as_str()).increment(1).await.unwrap();
        }
        step.commit().await.unwrap();
    }
    assert_eq!(balances(&cluster, 1, &names).await, [3; 3]);
}

/// The coordinator, or the owner of the other bucket, is killed at each millisecond of the commit.
#[tokio::test(start_paused = true)]
async fn a_repeated_commit_learns_the_outcome_after_a_kill() {
    let mut seen = std::collections::BTreeSet::new();
    for (victim, ms) in (1..3).flat_map(|victim| (0..20).map(move |ms| (victim, ms))) {
        let cluster = Cluster::seeded(3, 1).await;
        let (names, client) = ([cluster.owned_by(1), cluster.owned_by(2)], client(&cluster));
        let step = client.transaction(names.clone(), &CallOptions::default()).await.unwrap();
        for name in &names {
            step.register::<i64>(name.as_str()).increment(1).await.unwrap();
        }
        let kill = async {
            sleep(Duration::from_millis(ms)).await;
            cluster.kill(victim);
        };
        let expected = match join(step.commit(), kill).await.0 {
            Ok(()) => 1,
            Err(DbaError::Changed { .. }) => 0,
            Err(error) => panic!("node {victim} after {ms} ms: {error}"),
        };
        assert_eq!(
            balances(&cluster, 0, &names).await,
            [expected; 2],
            "node {victim} after {ms} ms"
        );
        seen.insert(expected);
    }
    assert_eq!(seen.len(), 2);
}
