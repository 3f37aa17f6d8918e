//! Declared boards.

mod amend;
mod deletion;
mod displaced;
mod league_model;
mod leagues;
mod many;
mod model;
mod periods;
mod replace;
mod rewind;
mod rules;
mod winners;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_consistency::{Board, Command, Entities, Executor, collect_garbage};
use kvs_core::env::{Clock, Env, Random, SeededRandom};
use kvs_core::{CallOptions, EntityStore, IdempotencyKey, Scan};
use kvs_sort::board::{
    Alteration, BoardCommand, BoardError, BoardRefusal, Closing, Column, Correction, Cycle, League,
    Mode, Page, Rules,
};

use crate::commands::{Owner, entity_store};

const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;
/// Friday, 2024-03-29 00:00 UTC. Clocks in Europe went forward on the following Sunday, at 01:00 UTC.
const FRIDAY: u64 = 1_711_670_400_000;

/// A clock that can jump in both directions.
struct JumpingClock {
    now_ms: AtomicU64,
    /// The time of the ring's slowest clock, or 0 if no majority has answered.
    slowest_ms: AtomicU64,
}

impl Clock for JumpingClock {
    fn now_ms(&self) -> u64 {
        self.now_ms.load(Ordering::SeqCst)
    }

    fn confirmed_ms(&self) -> u64 {
        self.now_ms().min(self.slowest_ms.load(Ordering::SeqCst))
    }

    fn is_confirmed(&self) -> bool {
        self.confirmed_ms() > 0
    }

    fn monotonic(&self) -> Duration {
        Duration::ZERO
    }
}

struct Zeros;

impl Random for Zeros {
    fn fill(&self, bytes: &mut [u8]) {
        bytes.fill(0);
    }
}

/// A store that is reached through encoded commands, and has no background tasks.
struct Fixture {
    kvs: Executor,
    store: Arc<dyn EntityStore>,
    env: Env,
    clock: Arc<JumpingClock>,
}

impl Fixture {
    fn new() -> Self {
        Self::with_random(Arc::new(SeededRandom::new(7)))
    }

    fn with_random(random: Arc<dyn Random>) -> Self {
        let clock = Arc::new(JumpingClock { now_ms: FRIDAY.into(), slowest_ms: u64::MAX.into() });
        let env = Env { clock: clock.clone(), random };
        let store: Arc<dyn EntityStore> = entity_store(&env);
        let kvs = Executor::remote(Arc::new(Owner { store: store.clone(), env: env.clone() }));
        Self { kvs, store, env, clock }
    }

    fn set_clock(&self, now_ms: u64) {
        self.clock.now_ms.store(now_ms, Ordering::SeqCst);
    }

    fn set_slowest_clock(&self, time_ms: u64) {
        self.clock.slowest_ms.store(time_ms, Ordering::SeqCst);
    }

    /// Declares the board `b`.
    async fn declare(&self, rules: Rules) -> Board<String, i64> {
        self.kvs.board("b", &rules).await.unwrap()
    }

    /// Runs a command on the board `b`, and returns the encoded reply.
    async fn run(&self, command: BoardCommand) -> Vec<u8> {
        let (name, options) = (b"b".as_slice().into(), CallOptions::default());
        self.kvs.run(&name, Command::Board(command), &options).await.unwrap().into_bytes()
    }

    /// Runs one walk of the background task.
    async fn walk(&self) {
        collect_garbage(&*self.store, &self.env).await;
    }

    /// Returns the rows of the board `b`.
    async fn rows(&self) -> Vec<(Vec<u8>, Vec<u8>)> {
        self.rows_of("b").await
    }

    async fn rows_of(&self, name: &str) -> Vec<(Vec<u8>, Vec<u8>)> {
        let page =
            self.store.rows().scan(name.as_bytes(), &Scan::all().limit(10_000)).await.unwrap();
        page.rows().map(|row| (row.clustering.to_vec(), row.value.to_vec())).collect()
    }

    /// Asserts that the board `b` has these rows, given as `key = value` in hex.
    async fn assert_rows(&self, expected: &[String]) {
        let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        let rows = self.rows().await;
        let rows: Vec<_> =
            rows.iter().map(|(key, value)| format!("{}={}", hex(key), hex(value))).collect();
        for row in expected {
            assert!(rows.contains(&row.replace(' ', "")), "{row} is not in {rows:#?}");
        }
    }

    /// Returns the closings of the board `b`, oldest first.
    async fn closings(&self) -> Vec<Closing> {
        let all = self.kvs.existing_board::<String, i64>("b").closings().all(None);
        let mut all: Vec<_> = all.map_ok(|entry| entry.value.0).try_collect().await.unwrap();
        all.reverse();
        all
    }
}

fn refusal<T: std::fmt::Debug>(result: Result<T, BoardError>) -> BoardRefusal {
    match result {
        Err(BoardError::Refused { reason, .. }) => reason,
        other => panic!("not refused: {other:?}"),
    }
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, BoardError>, message: &str) {
    let refusal = refusal(result).to_string();
    assert!(refusal.contains(message), "{message:?} is not in {refusal:?}");
}

fn keyed(key: &str) -> CallOptions {
    CallOptions::default().idempotency_key(IdempotencyKey::new(key).unwrap())
}

fn score(member: &str, points: i64) -> (String, i64) {
    (member.to_owned(), points)
}

/// Adds the members `0..count`, each with its number as its score.
async fn fill(board: &Board<String, i64>, count: i64) {
    for first in (0..count).step_by(1_000) {
        let scores = (first..count).take(1_000).map(|n| (n.to_string(), n));
        board.submit_unranked(Mode::Set, scores).await.unwrap();
    }
}

fn members<S>(page: Page<String, S>) -> Vec<String> {
    page.entries.into_iter().map(|entry| entry.member).collect()
}

#[tokio::test]
async fn the_stored_format_is_pinned() {
    let f = Fixture::with_random(Arc::new(Zeros));
    f.set_clock(5);
    let rules = Rules::new([Column::int("p")]).keep(10).periods([Cycle::Season]);
    let board = f.kvs.board::<u8, i64>("b", &rules).await.unwrap();
    board.set(&7_u8, 3).data("d").await.unwrap();
    board.close_season().await.unwrap();

    let (season, head) = ("81 0000000000000000 04 00000001", "7ffffffffffffffc 0000000000000001");
    let (declaration, series) = ("01 0170 00 00 00 0104 03555443 0a 00", "01 01 02 040200000500");
    let shapes = "0105 7479706564 0008 0100027538010208";
    f.assert_rows(&[
        format!("= {shapes} 0105626f617264 0101 00 00 {declaration} {series} 01 01 00"),
        format!("{season} = 0101 04010001050105"),
        format!("{season} 00000000 00 07 = {head} 64"),
        format!("{season} 00000000 01 02 {head} 07 ="),
    ])
    .await;
    let closing = f.kvs.feed::<String>("b/closings").head().await.unwrap().unwrap().value;
    assert_eq!(
        closing,
        r#"{"board":"b","period":"season:1","members":1,"starts_ms":5,"ends_ms":5}"#
    );
}

#[tokio::test]
async fn the_stored_format_of_level_3_is_pinned() {
    let f = Fixture::with_random(Arc::new(Zeros));
    f.set_clock(5);
    let rules = Rules::new([Column::int("p")]).keep(10).periods([Cycle::Season]).closings("f");
    let rules = rules.league(League::new(4).tiers(2).promote(1));
    let board = f.kvs.board::<u8, i64>("b", &rules).await.unwrap();
    board.set(&7_u8, 3).data("d").await.unwrap();
    let closed = board.close_season().await.unwrap().id;
    board.correct(&Correction::new(Mode::Set, [closed]), [(7_u8, 4_i64)]).await.unwrap();
    board.alter(Alteration::default().keep(1)).await.unwrap();

    let (season, head) = ("81 0000000000000000 04 00000001", "7ffffffffffffffb 0000000000000002");
    let (seat, tier) = ("000001 0000000000", "81 0000000000000000 10 07");
    let header = "= 0105 7479706564 0008 0100027538010208 0105626f617264 0101 00 00 01 0170 00 00 00 0104 03555443";
    let league = "02 00 01 00 0000000000 0104020100 010166";
    f.assert_rows(&[
        format!("{header} 01 {league} 01 01 02 040200000500 02 01 02 00 01 010a00 00 0000"),
        format!("{season} = 0101 0401000105 02 0105 01 00"),
        format!("{season} 00000000 00 07 = {head} {seat} 64"),
        format!("{season} 00000000 02 {seat} = {head} 07"),
        format!("{season} 00000000 03 00000000 {seat} = 0101 01 01"),
        format!("{season} 00000000 04 01 = 0101 01"),
        format!("{tier} = 0101 01 01"),
    ])
    .await;

    // The first season expires, and GC applies its moves.
    board.close_season().await.unwrap();
    board.alter(Alteration::default().keep(2)).await.unwrap();
    f.walk().await;
    f.assert_rows(&[
        format!("{header} 02 {league} 01 01 03 040300000500 02 01 02 00 01 020a000100 010402 0200"),
        format!("{tier} = 0101 02 01"),
    ])
    .await;
}

#[tokio::test]
async fn the_stored_format_of_level_4_is_pinned() {
    let f = Fixture::with_random(Arc::new(Zeros));
    f.set_clock(5);
    let rules = Rules::new([Column::int("p")]).keep(10).periods([Cycle::Season]);
    let rules = rules.league(League::new(4).tiers(2).promote(1));
    let board = f.kvs.board::<u8, i64>("b", &rules).await.unwrap();
    board.set_tier(&7_u8, 2).await.unwrap();
    board
        .alter(Alteration::default().relegate_inactive(true).promote_min(Some(3.into())))
        .await
        .unwrap();

    let header = "= 0105 7479706564 0008 0100027538010208 0105626f617264 0101 00 00 01 0170 00 00 00 0104 03555443";
    let (league, earlier) = ("02 00 02 01 00 0000000000 0104020100 00 01 010006", "04020100 00 00");
    f.assert_rows(&[
        format!("{header} 0a {league} 01 01 01 040100000500 01 00 02 00 02 00 01 01 {earlier} 01 {earlier} 00 00 0000"),
        "81 0000000000000000 10 07 = 0101 8280808010 01".to_owned(),
    ])
    .await;
}
