//! Indexed tables: writes against a table without indexes, and queries against reads by key.

use std::ops::Range;

use kvs::{Backend, Indexes, JsonRecord, Kvs, Table};
use tokio::runtime::Runtime;

use super::open;
use super::rows::shuffled;
use crate::Result;
use crate::measure::interleaved;
use crate::report::Report;

/// The number of records that each query returns.
const RESULTS: u64 = 10;
/// The baseline for one query, in reads by key.
const GETS: u64 = 15;
/// The number of timed queries.
const OPERATIONS: u64 = 20_000;
/// The batch size of the initial load.
const BATCH: usize = 250;

/// Measures tables of `n` records.
pub(super) fn measure(runtime: &Runtime, backend: Backend, n: u64, report: &mut Report) -> Result {
    let directory = tempfile::tempdir()?;
    let kvs = open(runtime, backend, directory.path())?;
    let plain = Players::new(runtime, &kvs, "plain", &Indexes::new(), n)?;
    let indexes = Indexes::new().on(["team", "rating"]).on(["name"]);
    let indexed = Players::new(runtime, &kvs, "indexed", &indexes, n)?;

    let (theirs, ours) = interleaved(n.min(200_000), |i| plain.put(i), |i| indexed.put(i))?;
    report.compare("table put, two indexes", ("put, no index", theirs), ours, Some(0.5));
    indexed.load(0..n)?;
    let (theirs, ours) = interleaved(OPERATIONS, |i| indexed.get(i), |i| indexed.find(i))?;
    let what = format!("table find {RESULTS} of {n}");
    report.compare(&what, (&format!("{GETS} gets"), theirs), ours, Some(1.0));
    Ok(())
}

struct Players<'a> {
    runtime: &'a Runtime,
    table: Table<u64, JsonRecord>,
    records: u64,
}

impl<'a> Players<'a> {
    fn new(
        runtime: &'a Runtime,
        kvs: &Kvs,
        name: &str,
        indexes: &Indexes,
        records: u64,
    ) -> Result<Self> {
        Ok(Self { runtime, table: runtime.block_on(kvs.table(name, indexes))?, records })
    }

    /// Builds a player record. Each team has ten players.
    fn player(&self, number: u64) -> (u64, JsonRecord) {
        let (team, rating) = (number / RESULTS, shuffled(number, 100));
        let text = format!(
            r#"{{"name":"player {number}","team":"team {team}","rating":{rating},"country":"England","foot":"left"}}"#
        );
        (number, JsonRecord { version: 1, text })
    }

    /// Puts players one by one.
    fn put(&self, numbers: Range<u64>) -> Result {
        self.runtime.block_on(async {
            for number in numbers {
                let (key, player) = self.player(number);
                self.table.put(&key, &player).await?;
            }
            Ok(())
        })
    }

    fn load(&self, numbers: Range<u64>) -> Result {
        let numbers: Vec<_> = numbers.collect();
        self.runtime.block_on(async {
            for batch in numbers.chunks(BATCH) {
                let players: Vec<_> = batch.iter().map(|number| self.player(*number)).collect();
                self.table.put_all(&players).await?;
            }
            Ok(())
        })
    }

    fn get(&self, operations: Range<u64>) -> Result {
        self.runtime.block_on(async {
            for i in operations.start * GETS..operations.end * GETS {
                self.table.get(&shuffled(i, self.records)).await?;
            }
            Ok(())
        })
    }

    fn find(&self, operations: Range<u64>) -> Result {
        self.runtime.block_on(async {
            for i in operations {
                let team = format!("team {}", shuffled(i, self.records / RESULTS));
                self.table.find(["team", "rating"]).equal(team).limit(RESULTS as usize).await?;
            }
            Ok(())
        })
    }
}
