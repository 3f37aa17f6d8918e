//! Checks how many calls and rows each operation needs.

use std::sync::Arc;

use kvs_core::codec::ordered::{self, OrderedBytes};
use kvs_core::entity::{LocalEntities, operation};
use kvs_core::env::{Env, SeededRandom};
use kvs_core::testing::Probe;
use kvs_core::{CallOptions, stream};
use kvs_sort::board::{
    BoardCommand, BoardRefusal, Column, Cycle, Mode, Number, RankStyle, Rules, Submission,
    Submitted,
};
use kvs_sort::{Leaderboard, SortedSet};

use crate::rows;

#[tokio::test]
async fn a_sorted_set_never_scans_to_change() {
    let observed = Probe::yielding(rows());
    let set = SortedSet::<u32>::new(observed.clone(), "name");
    for element in 0..1_000 {
        set.insert(&element).await.unwrap();
        // Creating the set also looks for the garbage marker.
        assert_eq!(observed.take(), [2 + u64::from(element == 0), 0, 0, 1, 2]);
    }
    set.insert(&5).await.unwrap();
    assert_eq!(observed.take(), [2, 0, 0, 0, 0]);
    set.remove(&5).await.unwrap();
    assert_eq!(observed.take(), [2, 0, 0, 1, 2]);
    set.first().await.unwrap();
    assert_eq!(observed.take(), [1, 1, 1, 0, 0]);
    let mut all = set.flatten();
    assert_eq!(observed.take(), [0; 5], "nothing is read before it is asked for");
    stream::next(&mut all).await.unwrap().unwrap();
    assert_eq!(observed.take(), [1, 1, 16, 0, 0]);
    set.clear().await.unwrap();
    assert_eq!(observed.take(), [1, 0, 0, 1, 1]);
}

/// Returns a leaderboard with members 0 to `size`, scored in random order.
async fn board(size: u32) -> (Arc<Probe>, Leaderboard<u32>) {
    let rows = rows();
    let random = Arc::new(SeededRandom::new(1));
    let board = Leaderboard::<u32>::new(rows.clone(), "name").with_random(random);
    for member in 0..size {
        board.set(&member, f64::from(member.wrapping_mul(0x9E37_79B9))).await.unwrap();
    }
    let observed = Probe::yielding(rows);
    (observed.clone(), Leaderboard::new(observed, "name"))
}

/// Returns the maximum and the mean number of rows that `rank` reads.
async fn rank_cost(size: u32) -> (u64, f64) {
    let (observed, board) = board(size).await;
    let (mut most, mut sum) = (0, 0);
    for n in 0..200 {
        board.rank(&(n * (size / 200))).await.unwrap().unwrap();
        let [gets, _, scanned, ..] = observed.take();
        (most, sum) = (most.max(gets + scanned), sum + gets + scanned);
    }
    (most, sum as f64 / 200.0)
}

#[tokio::test]
async fn a_rank_does_not_scan_the_table() {
    let (_, few) = rank_cost(200).await;
    let (most, many) = rank_cost(20_000).await;
    assert!(most <= 12, "{most} rows");
    assert!(many <= 3.0 * few, "{few} rows on average, {many} with 100 times as many members");
}

#[tokio::test]
async fn a_change_is_one_small_batch() {
    let (observed, board) = board(20_000).await;
    for member in (0..20_000).step_by(997) {
        assert_eq!(board.set(&member, 0.5).await.unwrap().map(|_| ()), Some(()));
        let [gets, scans, _, batches, written] = observed.take();
        assert_eq!((scans, batches), (0, 1));
        assert!(gets <= 24 && written <= 24, "{gets} rows read, {written} written");

        board.set(&member, 0.5).await.unwrap();
        assert_eq!(observed.take(), [2, 0, 0, 0, 0], "the same score again");

        board.remove(&member).await.unwrap();
        let [gets, scans, _, batches, written] = observed.take();
        assert_eq!((scans, batches), (0, 1));
        assert!(gets <= 14 && written <= 14, "{gets} rows read, {written} written");
    }
}

#[tokio::test]
async fn the_table_is_read_in_pages() {
    let (observed, board) = board(2_000).await;
    let mut standings = board.standings();
    assert_eq!(observed.take(), [0; 5], "nothing is read before it is asked for");
    stream::next(&mut standings).await.unwrap().unwrap();
    let [gets, _, rows, ..] = observed.take();
    assert!(gets == 1 && rows < 100, "{rows} rows for the first page");
    for _ in 1..256 {
        stream::next(&mut standings).await.unwrap().unwrap();
    }
    assert_eq!(observed.take(), [0; 5]);
    stream::next(&mut standings).await.unwrap().unwrap();
    let [_, _, rows, ..] = observed.take();
    assert!((1..100).contains(&rows), "{rows} rows for the second page");

    board.top(10).await.unwrap();
    let [gets, scans, rows, ..] = observed.take();
    assert!(gets == 1 && scans <= 4 && rows <= 20, "{rows} rows for 10 lines");
    board.at(1_000).await.unwrap().unwrap();
    let [gets, scans, ..] = observed.take();
    assert!(gets <= 8 && scans == 0, "{gets} rows for a line by its rank");
}

#[tokio::test]
async fn a_submit_reads_two_rows_and_writes_four_in_each_period() {
    let (observed, options) = (Probe::new(rows()), CallOptions::default());
    let (store, (env, _)) = (LocalEntities::new(observed.clone()), Env::manual(1 << 40, 7));
    let rules =
        Rules::new([Column::int("points")]).periods([Cycle::Daily, Cycle::Weekly, Cycle::AllTime]);
    let declare = BoardCommand::Declare { rules };
    let _: bool = operation::run(&store, b"cup", declare, &options, &env).await.unwrap();
    let add = async |members: std::ops::Range<u32>| {
        let member = |n| OrderedBytes(ordered::to_bytes(&n).unwrap());
        let submissions =
            members.map(|n| Submission::new(member(n), vec![Number::Int(1)])).collect();
        let (mode, ranks) = (Mode::Add, RankStyle::Position);
        let submit = BoardCommand::Submit { period: None, mode, ranks, submissions };
        let reply: Result<Vec<Submitted>, BoardRefusal> =
            operation::run(&store, b"cup", submit, &options, &env).await.unwrap();
        reply.unwrap();
    };
    add(0..600).await;
    add(600..1_200).await;
    observed.take();
    for n in 1..=34_u32 {
        add(n..n + 1).await;
        // The member's row and the journal, and then both entries. A full journal adds the checkpoint.
        let checkpoints = u64::from(n.is_multiple_of(17));
        let (read, written) = (3 * (2 + checkpoints), 3 * (4 + checkpoints) + 1);
        assert_eq!(observed.take(), [read, 0, 0, 1, written], "submit {n}");
    }
}
