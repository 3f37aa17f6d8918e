//! Large leaderboards store their counts, so the first rank after a restart reads few rows.

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs_core::entity::{self, LocalEntities, header};
use kvs_core::env::{Random, SeededRandom};
use kvs_core::testing::Probe;
use kvs_core::{Batch, CallOptions, Dba, EntityStore, Key, Scan};
use kvs_sort::{CLEANUP_ROWS_MAX, Leaderboard, LeaderboardError};

use crate::{all, counted, rows};

const MEMBERS: u32 = 20_000;
/// One block, its growth by one write, and one page.
const READ_MAX: u64 = 4_096 + 1_000 + 1_024;

/// Scores by member.
type Model = BTreeMap<u32, f64>;

fn board(rows: Arc<dyn Dba>) -> Leaderboard<u32> {
    Leaderboard::new(rows, "name")
}

async fn load(rows: &Arc<dyn Dba>, members: u32, score: fn(u32) -> u32) -> Model {
    let scores: Vec<_> = (0..members).map(|n| (n, f64::from(score(n)))).collect();
    for some in scores.chunks(1_000) {
        board(counted(rows.clone())).set_all(some).await.unwrap();
    }
    scores.into_iter().collect()
}

/// Returns a sample of members with their ranks.
fn sample(model: &Model) -> Vec<(u64, u32)> {
    let mut lines: Vec<_> = model.iter().collect();
    lines.sort_by(|one, other| other.1.total_cmp(one.1));
    (1..).zip(lines.into_iter().map(|(member, _)| *member)).step_by(model.len() / 4 - 1).collect()
}

/// Checks the first ranks after a restart, with and without in-memory counts. Returns the largest number of rows
/// scanned.
async fn first_answers(rows: &Arc<dyn Dba>, model: &Model) -> u64 {
    let (observed, mut most) = (Probe::yielding(rows.clone()), 0);
    for (rank, member) in sample(model) {
        for open in [counted, |rows| rows] {
            assert_eq!(board(open(observed.clone())).rank(&member).await.unwrap(), Some(rank));
            most = most.max(observed.take()[2]);
            assert_eq!(
                board(open(observed.clone())).at(rank).await.unwrap().unwrap().member,
                member
            );
            most = most.max(observed.take()[2]);
        }
    }
    most
}

#[tokio::test]
async fn the_first_rank_reads_one_block_in_whatever_order_the_scores_came() {
    for score in [|n: u32| n.wrapping_mul(0x9E37_79B9), |n| n, |_| 7] {
        let rows = rows();
        let model = load(&rows, MEMBERS, score).await;
        let most = first_answers(&rows, &model).await;
        assert!(most <= READ_MAX, "{most} rows");
    }
}

/// Members move to the top, so blocks split there and merge below.
#[tokio::test]
async fn counts_in_memory_and_stored_ones_follow_the_changes() {
    let (rows, random, options) = (rows(), SeededRandom::new(7), CallOptions::default());
    let mut model = load(&rows, 9_000, |n| n).await;
    let store = LocalEntities::new(rows.clone());
    for step in 1..=2_000_u32 {
        let changes = (0..=step % 9).map(|_| (random.next_u64() % 9_500) as u32);
        let changes: Vec<_> = changes.map(|it| (it, f64::from(9_000 + step / 3))).collect();
        let removed = (random.next_u64() % 9_500) as u32;
        model.extend(changes.iter().copied());
        model.remove(&removed);
        let expected = if step % 250 == 0 { sample(&model) } else { Vec::new() };
        let change = async |board: Leaderboard<u32>| {
            board.set_all(&changes).await?;
            board.remove(&removed).await?;
            for (rank, member) in &expected {
                assert_eq!(board.rank(member).await?, Some(*rank), "step {step}");
            }
            Ok::<_, LeaderboardError>(())
        };
        if step % 777 < 20 {
            // As on a cluster.
            change(board(rows.clone())).await.unwrap();
            store.forget();
        } else {
            entity::run(&store, *b"name", &options, |it| change(board(it))).await.unwrap();
        }
        if !expected.is_empty() {
            assert!(first_answers(&rows, &model).await <= READ_MAX);
            assert_eq!(all(board(store.rows()).standings()).await.len(), model.len());
        }
    }
}

#[tokio::test]
async fn a_table_of_version_2_gets_its_counts_with_the_next_change() {
    let rows = rows();
    let mut model = load(&rows, MEMBERS, |n| n).await;
    let header = |version| {
        [b"\x01\x0bleaderboard\x01", &[version][..], b"\0\x01\x10\x01\xa0\x9c\x01\0"].concat()
    };
    let older = Batch::new().delete([0x10, 0]).delete([0x10, 0, 0xFF]);
    rows.write(b"name", older.put(header::CLUSTERING, header(2))).await.unwrap();
    assert!(first_answers(&rows, &model).await > READ_MAX);

    board(counted(rows.clone())).set(&7, 1e9).await.unwrap();
    model.insert(7, 1e9);
    assert!(first_answers(&rows, &model).await <= READ_MAX);
    assert_eq!(rows.get(&Key::new("name", header::CLUSTERING)).await.unwrap(), Some(header(3)));
}

#[tokio::test]
async fn an_emptied_leaderboard_leaves_no_counts() {
    let rows = rows();
    let board = board(counted(rows.clone()));
    let clean = async || while board.cleanup(CLEANUP_ROWS_MAX).await.unwrap().more {};
    for _generation in 0..3 {
        load(&rows, 2_100, |n| n).await;
        clean().await;
        board.clear().await.unwrap();
    }
    clean().await;
    assert!(rows.scan(b"name", &Scan::all()).await.unwrap().is_empty());
    for member in load(&rows, 2_100, |n| n).await.keys() {
        board.remove(member).await.unwrap();
    }
    assert!(rows.scan(b"name", &Scan::all()).await.unwrap().is_empty());
}

#[tokio::test]
async fn reads_after_writes_in_a_transaction_use_the_counts() {
    let rows = rows();
    load(&rows, MEMBERS, |n| n).await;
    let observed = Probe::yielding(rows);
    let (store, options) = (LocalEntities::new(observed.clone()), CallOptions::default());
    board(store.rows()).top(10).await.unwrap();
    observed.take();
    let transaction = async |board: Leaderboard<u32>| {
        for member in 0..200 {
            board.set(&member, f64::from(MEMBERS + member)).await?;
            assert_eq!(board.top(3).await?[0].member, member);
            assert_eq!(board.rank(&0).await?, Some(u64::from(member) + 1));
        }
        Ok::<_, LeaderboardError>(())
    };
    entity::run(&store, *b"name", &options, |it| transaction(board(it))).await.unwrap();
    let [gets, scans, ..] = observed.take();
    assert!(gets < 2_500 && scans < 10, "{gets} rows read, {scans} scans");
}
