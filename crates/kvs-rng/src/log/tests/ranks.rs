//! The owner's rank counts.

use kvs_core::entity::{Begun, Ranking, Rows, Scope, Started};
use kvs_core::{Order, Scan};

use super::*;
use crate::tests::disk::Writes;

const NAME: &str = "board";
const PREFIX: u8 = 0x20;
/// The row that stores the ranking's length.
const LEN: [u8; 1] = [0x11];

fn key(n: u32) -> Vec<u8> {
    n.wrapping_mul(0x9E37_79B9).to_be_bytes().to_vec()
}

async fn ranking(rows: &Rows) -> Result<Ranking<'_>, DbaError> {
    Ok(Ranking::new(rows, vec![PREFIX], number(rows.get(LEN.to_vec()).await?)))
}

/// Inserts the keys that are absent, and removes the others.
async fn toggle(rows: &Rows, numbers: std::ops::Range<u32>) -> Result<(), DbaError> {
    let (mut ranking, mut batch) = (ranking(rows).await?, Batch::new());
    for key in numbers.map(key) {
        match rows.get([&[PREFIX, 0x02], &key[..]].concat()).await? {
            Some(_) => ranking.remove(&key),
            None => ranking.insert(&key),
        }
    }
    let len = ranking.finish(&mut batch).await?;
    rows.write(batch.put(LEN, len.to_be_bytes())).await
}

/// Compares the rank of every `step`-th key with a scan, and returns the number of keys.
async fn compare_with_scan(rows: &Rows, step: usize) -> Result<u64, DbaError> {
    let (ranking, scan) = (ranking(rows).await?, Scan::prefix([PREFIX, 0x02]).limit(10_000));
    let page = rows.scan(&scan).await?;
    let keys: Vec<_> = page.rows().map(|row| row.clustering[2..].to_vec()).collect();
    for (rank, key) in (0..).zip(&keys).step_by(step) {
        assert_eq!(ranking.rank(key).await?, rank);
        assert_eq!(ranking.select(rank).await?.as_ref(), Some(key));
    }
    assert_eq!(ranking.page(0..u64::MAX, Order::Ascending).await?, keys);
    Ok(ranking.len())
}

/// Starts a command that checks the ranks and then toggles keys. Its result is the length that it found.
async fn start(
    logs: &Logs,
    numbers: std::ops::Range<u32>,
    options: &CallOptions,
) -> Result<Started<u64>, DbaError> {
    entity::start(&*logs.entities(), NAME.as_bytes(), options, |scope| async move {
        let rows = Rows::new(scope, NAME.as_bytes());
        let len = compare_with_scan(&rows, 1).await?;
        toggle(&rows, numbers).await?;
        Ok(len)
    })
    .await
}

/// Runs such a command on node `n`, retrying until that node owns the bucket.
async fn run(cluster: &Cluster, n: usize, numbers: std::ops::Range<u32>) -> u64 {
    let options = CallOptions::default().command(CommandId::new(&cluster.env));
    let until = Instant::now() + PATIENCE;
    loop {
        match start(&cluster.logs(n).unwrap(), numbers.clone(), &options).await {
            Ok((len, None)) => return len,
            Ok((len, Some(commit))) => {
                if commit.await.is_ok() {
                    return len;
                }
            }
            Err(error) => assert!(error.is_retryable(), "{error}"),
        }
        assert!(Instant::now() < until, "node {n} doesn't get the bucket");
        sleep(Duration::from_millis(50)).await;
    }
}

fn rank_bytes(cluster: &Cluster, n: usize) -> usize {
    cluster.logs(n).unwrap().rank_bytes()
}

async fn counts_are_dropped(cluster: &Cluster, n: usize) {
    until("the counts are dropped", async || rank_bytes(cluster, n) == 0).await;
}

#[tokio::test(start_paused = true)]
async fn an_owner_that_was_deposed_with_uncommitted_scores_ranks_correctly_again() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let [first, second, third] = cluster.replicas(NAME)[..] else { panic!() };
    run(&cluster, first, 0..3_000).await;
    assert_eq!(run(&cluster, first, 0..100).await, 3_000);
    assert!(rank_bytes(&cluster, first) > 0);

    cluster.cut(first);
    cluster.world.down.lock().insert(cluster.ids[first]);
    let (logs, mut commits) = (cluster.logs(first).unwrap(), Vec::new());
    for n in 0..5 {
        let numbers = 5_000 + 10 * n..5_010 + 10 * n;
        let (len, commit) = start(&logs, numbers, &CallOptions::default()).await.unwrap();
        assert_eq!(len, 2_900 + 10 * u64::from(n), "the uncommitted scores are counted");
        commits.push(kvs_core::env::spawn(commit.unwrap()));
    }
    for commit in commits {
        assert!(commit.await.unwrap().is_err());
    }
    // As many changes as were lost, so that the length alone doesn't show stale counts.
    assert_eq!(run(&cluster, second, 6_000..6_050).await, 2_900);

    cluster.world.down.lock().clear();
    cluster.heal();
    counts_are_dropped(&cluster, first).await;
    cluster.add(second, NAME).await;
    cluster.assert_converges(NAME, 1).await;
    cluster.kill(second, true);
    assert_eq!(run(&cluster, first, 100..200).await, 2_950);
    assert_eq!(run(&cluster, first, 0..0).await, 2_850);
    assert_eq!(rank_bytes(&cluster, third), 0);
}

#[tokio::test(start_paused = true)]
async fn every_replica_ranks_with_counts() {
    for (nodes, quorum) in [(1, "1,1,1"), (3, "3,2,2")] {
        let cluster = Cluster::new(nodes, quorum).await;
        let owner = cluster.replicas(NAME)[0];
        run(&cluster, owner, 0..3_000).await;
        // Small writes bypass the log of a single replica.
        for n in 0..3 {
            assert_eq!(run(&cluster, owner, n..n + 1).await, 3_000 - u64::from(n));
        }
        cluster.add(owner, NAME).await;
        cluster.assert_converges(NAME, 1).await;
        for n in cluster.replicas(NAME) {
            let view = cluster.view(n, NAME, &Session::new()).await;
            let rows = Rows::new(view.rows(), NAME.as_bytes());
            assert_eq!(compare_with_scan(&rows, 101).await.unwrap(), 2_997);
            assert!(entity::ranks(rows.dba()).is_some());
            assert!(view.end());
            assert!(rank_bytes(&cluster, n) > 0);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn transactions_update_the_counts() {
    for (nodes, quorum, others) in [(1, "1,1,1", 3), (3, "3,2,2", 0)] {
        let cluster = Cluster::new(nodes, quorum).await;
        let owner = cluster.replicas(NAME)[0];
        run(&cluster, owner, 0..2_000).await;
        run(&cluster, owner, 0..0).await;

        let entities = cluster.logs(owner).unwrap().entities();
        let all = names(&cluster, others).into_iter().chain([NAME.to_owned()]);
        let all = all.map(|name| name.as_bytes().into()).collect();
        let begun = entities.transactions().begin_all(all, &CallOptions::default()).await.unwrap();
        let Begun::Turn(turn) = begun else { panic!("it has no id") };
        let scope = Arc::new(Scope::new(NAME.as_bytes(), entities.rows()));
        let rows = Rows::new(scope.clone(), NAME.as_bytes());
        for (numbers, len) in [(1_900..2_200, 2_100), (1_950..2_050, 2_100), (0..10, 2_090)] {
            toggle(&rows, numbers).await.unwrap();
            assert_eq!(compare_with_scan(&rows, 7).await.unwrap(), len);
        }
        let writes = vec![(NAME.as_bytes().into(), scope.take())];
        entities.transactions().submit_all(turn, writes, Vec::new()).await.unwrap();
        assert!(rank_bytes(&cluster, owner) > 0);
        assert_eq!(run(&cluster, owner, 0..0).await, 2_090);
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_append_drops_the_counts() {
    let mut cluster = Cluster::new(1, "1,1,1").await;
    let disk = cluster.use_disk(0).await;
    run(&cluster, 0, 0..2_000).await;
    run(&cluster, 0, 0..0).await;

    disk.writes(Writes::Refuse);
    let (logs, options) = (cluster.logs(0).unwrap(), CallOptions::default());
    let (_, commit) = start(&logs, 0..10, &options).await.unwrap();
    assert!(commit.unwrap().await.is_err());
    counts_are_dropped(&cluster, 0).await;
    disk.writes(Writes::Work);
    assert_eq!(run(&cluster, 0, 0..0).await, 2_000);
}

#[tokio::test(start_paused = true)]
async fn a_flush_drops_the_counts() {
    let cluster = Cluster::new(1, "1,1,1").await;
    run(&cluster, 0, 0..2_000).await;
    run(&cluster, 0, 0..0).await;
    let entities = cluster.logs(0).unwrap().entities();
    entities.cluster().flush(NAME.as_bytes(), &CallOptions::default()).await.unwrap();
    assert_eq!(rank_bytes(&cluster, 0), 0);
    assert_eq!(run(&cluster, 0, 1_000..1_500).await, 0);
    assert_eq!(run(&cluster, 0, 0..0).await, 500);
}
