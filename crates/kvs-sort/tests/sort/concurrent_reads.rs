//! Reads that run concurrently with a writer.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use kvs_core::env::{Random, SeededRandom};
use kvs_core::stream;
use kvs_core::testing::Probe;
use kvs_sort::{Leaderboard, SortedSet};

use crate::{all, counted, rows};

/// Members 0 to 399 change their scores, and the others keep theirs.
const MOVING: u32 = 400;
const MEMBERS: u32 = 1_000;
/// The changing members are always split evenly above and below this one.
const ME: u32 = MEMBERS;

struct Match {
    board: Leaderboard<u32>,
    observed: Arc<Probe>,
    random: Arc<SeededRandom>,
    over: AtomicBool,
}

impl Match {
    async fn begin() -> Self {
        let (observed, random) = (Probe::yielding(rows()), Arc::new(SeededRandom::new(11)));
        let board = Leaderboard::<u32>::new(observed.clone(), "name").with_random(random.clone());
        let this = Self { board, observed, random, over: AtomicBool::new(false) };
        this.board.set(&ME, 0.0).await.unwrap();
        for member in 0..MEMBERS {
            this.score(member).await;
        }
        this
    }

    async fn score(&self, member: u32) {
        let points = 1.0 + (self.random.next_u64() % 1_000) as f64;
        let points = if member.is_multiple_of(2) { points } else { -points };
        self.board.set(&member, points).await.unwrap();
    }

    async fn play(&self) {
        while !self.over.load(Relaxed) {
            self.score((self.random.next_u64() % u64::from(MOVING)) as u32).await;
        }
    }

    fn changes(&self) -> u64 {
        self.observed.batches.load(Relaxed)
    }
}

#[tokio::test]
async fn a_query_of_ranks_reads_one_snapshot() {
    let game = Match::begin().await;
    let exact = u64::from(MEMBERS / 2 + 1);
    let read = async {
        let before = game.changes();
        for _ in 0..300 {
            assert_eq!(game.board.rank(&ME).await.unwrap(), Some(exact));
            assert_eq!(game.board.at(exact).await.unwrap().unwrap().member, ME);
            assert_eq!(game.board.around(&ME, 2).await.unwrap()[2].rank, exact);
        }
        game.over.store(true, Relaxed);
        assert!(game.changes() > before + 100, "the writer must run between the queries");
    };
    tokio::join!(game.play(), read);
}

#[tokio::test]
async fn an_unchanged_member_is_listed_once() {
    let game = Match::begin().await;
    let staying = |member: &u32| (MOVING..MEMBERS).contains(member);
    let table = all(game.board.standings()).await;
    let expected: Vec<_> = table.iter().map(|line| line.member).filter(staying).collect();
    let read = async {
        for _ in 0..100 {
            let table = all(game.board.standings()).await;
            let found: Vec<_> = table.iter().map(|line| line.member).filter(staying).collect();
            assert_eq!(found, expected);
        }
        game.over.store(true, Relaxed);
    };
    tokio::join!(game.play(), read);
}

#[tokio::test]
async fn a_stream_of_standings_reads_one_snapshot() {
    for (rows, members) in [(rows(), 600), (counted(rows()), 600), (counted(rows()), 1_200)] {
        let board = Leaderboard::<u32>::new(rows, "name");
        for member in 0..members {
            board.set(&member, member.into()).await.unwrap();
        }
        let (expected, mut begun) = (all(board.standings()).await, board.standings());
        stream::next(&mut begun).await.unwrap().unwrap();
        // The first and the last member swap places.
        board.set(&(members - 1), -1.0).await.unwrap();
        board.set(&0, 1e9).await.unwrap();
        assert_eq!(all(begun).await, expected[1..]);
    }
}

#[tokio::test]
async fn a_stream_of_elements_reads_one_snapshot() {
    for rows in [rows(), counted(rows())] {
        let set = SortedSet::<u32>::new(rows, "name");
        set.insert_all(&Vec::from_iter(0..100)).await.unwrap();
        let mut begun = set.flatten();
        stream::next(&mut begun).await.unwrap().unwrap();
        set.remove(&50).await.unwrap();
        set.insert(&100).await.unwrap();
        assert_eq!(all(begun).await, Vec::from_iter(1..100));
    }
}
