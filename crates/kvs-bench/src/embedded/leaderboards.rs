//! Leaderboards, against puts into the raw engine.

use std::ops::Range;

use kvs::{Backend, Kvs};
use kvs_sort::MEMBERS_AT_ONCE_MAX;
use tokio::runtime::Runtime;

use super::open;
use super::rows::{load_raw, shuffled};
use crate::Result;
use crate::measure::{interleaved, now};
use crate::raw::{self, Engine};
use crate::report::Report;

/// The size of the small leaderboard. The large one has `--keys` members.
const FEW_MEMBERS: u64 = 1_000;
/// The number of timed operations of each kind.
const OPERATIONS: u64 = 200_000;
/// The exclusive upper bound of scores.
const SCORES: u64 = 1 << 40;

/// Measures a small leaderboard and one with `n` members.
pub(super) fn measure(runtime: &Runtime, backend: Backend, n: u64, report: &mut Report) -> Result {
    let (raw_directory, directory) = (tempfile::tempdir()?, tempfile::tempdir()?);
    let raw = raw::open(Engine::under(backend), raw_directory.path())?;
    let kvs = open(runtime, backend, directory.path())?;
    // The baseline keeps its data between comparisons, as the leaderboards do.
    let mut keys = 0;
    let mut compare = |what: &str, operations, ours: &dyn Fn(Range<u64>) -> Result, goal| {
        let put = |range: Range<u64>| load_raw(&*raw, keys + range.start..keys + range.end);
        let (theirs, ours) = interleaved(operations, put, ours)?;
        keys += operations;
        report.compare(what, ("raw put", theirs), ours, Some(goal));
        Result::Ok(())
    };

    let small = Board::new(runtime, &kvs, "small", FEW_MEMBERS);
    small.load(0..FEW_MEMBERS)?;
    let large = Board::new(runtime, &kvs, "large", n);
    compare(&format!("leaderboard load in batches, {n} members"), n, &|i| large.load(i), 1.35)?;
    for (board, goal) in [(&small, 0.54), (&large, 0.4)] {
        let what = format!("leaderboard update, {} members", board.members);
        compare(&what, OPERATIONS, &|i| board.update(i), goal)?;
    }
    for (board, goal) in [(&small, 0.68), (&large, 0.68)] {
        let what = format!("leaderboard rank, {} members", board.members);
        compare(&what, OPERATIONS, &|i| board.rank(i), goal)?;
    }
    for board in [&small, &large] {
        let what = format!("leaderboard top 10, {} members", board.members);
        compare(&what, OPERATIONS, &|i| board.top(i), 0.5)?;
    }

    let last = runtime.block_on(large.board.at(n))?.ok_or("the leaderboard has too few members")?;
    drop((small, large, kvs));
    let kvs = open(runtime, backend, directory.path())?;
    let start = now();
    if runtime.block_on(kvs.leaderboard::<u64>("large").rank(&last.member))? != Some(n) {
        return Err("the last member has a different rank after reopening".into());
    }
    let what = format!("leaderboard first rank after reopening, {n} members");
    report.add(&what, "ms", None, start.elapsed().as_secs_f64() * 1e3, None);
    Ok(())
}

struct Board<'a> {
    runtime: &'a Runtime,
    board: kvs::Leaderboard<u64>,
    members: u64,
}

impl<'a> Board<'a> {
    fn new(runtime: &'a Runtime, kvs: &Kvs, name: &str, members: u64) -> Self {
        Self { runtime, board: kvs.leaderboard(name), members }
    }

    /// Adds new members in batches.
    fn load(&self, members: Range<u64>) -> Result {
        let scores: Vec<_> = members.map(|it| (it, shuffled(it, SCORES) as f64)).collect();
        self.runtime.block_on(async {
            for scores in scores.chunks(MEMBERS_AT_ONCE_MAX) {
                self.board.set_all(scores).await?;
            }
            Ok(())
        })
    }

    /// Changes the scores of existing members.
    fn update(&self, operations: Range<u64>) -> Result {
        self.runtime.block_on(async {
            for i in operations {
                let score = shuffled(i + self.members, SCORES) as f64;
                self.board.set(&shuffled(i, self.members), score).await?;
            }
            Ok(())
        })
    }

    fn rank(&self, operations: Range<u64>) -> Result {
        self.runtime.block_on(async {
            for i in operations {
                self.board.rank(&shuffled(i, self.members)).await?;
            }
            Ok(())
        })
    }

    fn top(&self, operations: Range<u64>) -> Result {
        self.runtime.block_on(async {
            for _ in operations {
                self.board.top(10).await?;
            }
            Ok(())
        })
    }
}
