//! Commands on data that is about ten times the block cache, on a disk that takes 1 ms for a read.
//!
//! The `n`-th `{random}` of a load is always the same string. It serves as a member whose neighbours in the tables are unrelated.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::try_join;
use tokio::time::sleep;

use super::columns::{Column, Servers, Setup};
use super::options::Options;
use super::slow_disk::SlowDisk;
use super::table::{Figure, RATE};
use crate::Result;
use crate::cluster::pipeline::{Load, mix};
use crate::measure::percentile;

const READ_TIME: Duration = Duration::from_millis(1);
const CLIENTS: usize = 64;
/// The budget gives kvs a block cache of 41 MiB, write buffers of 14 MiB and blocks of 4 KiB. Kvrocks gets the same.
const KVS_FLAGS: [&str; 2] = ["--memory", "256MiB"];
/// Kvrocks reads on its workers, so it gets as many as kvs has reader threads.
const KVROCKS_FLAGS: [&str; 8] = [
    "--workers",
    "16",
    "--rocksdb.block_cache_size",
    "41",
    "--rocksdb.write_buffer_size",
    "14",
    "--rocksdb.block_size",
    "4096",
];
const STRINGS: u64 = 150_000;
const STRING_BYTES: usize = 1_000;
const MEMBERS: u64 = 600_000;
const MEMBER_BYTES: usize = 128;
const PLAYERS: u64 = 200_000;
const PLAYER_DATA_BYTES: usize = 400;
const SCORES: u64 = 1_000_000;
const FILL_ITEMS: u64 = 100;
/// The number of commands in a measurement, and in its warm-up.
const COMMANDS: u64 = 4_000;
const FRIENDS: u64 = 50;
/// The pause between two reads of the top 10.
const TOP_PAUSE: Duration = Duration::from_millis(10);
/// How many seconds to wait for compactions after the fill.
const SETTLE_SECONDS_MAX: u32 = 120;

struct Bench<'a> {
    servers: Servers,
    disk: SlowDisk,
    options: &'a Options,
}

pub(super) async fn measure(column: Column, options: &Options) -> Result<Vec<Figure>> {
    let disk = SlowDisk::build()?;
    let setup = Setup { flags: &KVS_FLAGS, peer_flags: &KVROCKS_FLAGS, variables: &disk.variables };
    let bench = Bench { servers: column.start_with(options, setup).await?, disk, options };
    bench.fill("MSET", "{key} {random}", STRINGS, STRING_BYTES).await?;
    bench.fill("ZADD z", "{number} {random}", MEMBERS, MEMBER_BYTES).await?;
    if column.is_kvs() {
        let declare = bench.load("BOARD.DECLARE b COLUMNS points:i64:high", 0);
        Load { clients: 1, ..declare }.send(0..1, |n| n).await?;
        let submit = "BOARD.MSUBMIT b SET WITHDATA UNRANKED ENTRIES";
        bench.fill(submit, "{key} {number} {random}", PLAYERS, PLAYER_DATA_BYTES).await?;
    }
    bench.wait_for_compactions().await?;
    bench.disk.set_read_time(READ_TIME)?;

    let mut figures = Vec::new();
    // The numbers of each load select other members than those of the earlier ones.
    for (what, request, keys, first) in [
        ("GET", "GET {key}", STRINGS, 0),
        ("ZSCORE", "ZSCORE z {random}", 1, 0),
        ("ZINCRBY", "ZINCRBY z 7 {random}", 1, 2 * COMMANDS),
    ] {
        figures.extend(bench.measure(what, request, keys, first, COMMANDS).await?);
    }
    if column.is_kvs() {
        figures.extend(bench.measure_board().await?);
    }
    Ok(figures)
}

impl Bench<'_> {
    fn load<'a>(&'a self, request: &'a str, value_bytes: usize) -> Load<'a> {
        let load = self.servers.load(request, self.options);
        Load { clients: CLIENTS, depth: 1, scores: SCORES, value_bytes, ..load }
    }

    /// Stores `count` items, each request with many of them after `start`.
    async fn fill(&self, start: &str, item: &str, count: u64, value_bytes: usize) -> Result {
        let request = format!("{start} {}", [item; FILL_ITEMS as usize].join(" "));
        let load = Load { clients: 6, ..self.load(&request, value_bytes) };
        load.send(0..count / FILL_ITEMS, |n| n).await.map(drop)
    }

    /// Waits until the servers use less than a fifth of a core.
    async fn wait_for_compactions(&self) -> Result {
        for _ in 0..SETTLE_SECONDS_MAX {
            let before = self.servers.cpu_seconds()?;
            sleep(Duration::from_secs(1)).await;
            if self.servers.cpu_seconds()? - before < 0.2 {
                return Ok(());
            }
        }
        Err("the servers are still busy after the fill".into())
    }

    /// Sends `count` requests from number `first` on, and then measures as many. Each `{key}` is one of `keys`.
    async fn measure(
        &self,
        what: &str,
        request: &str,
        keys: u64,
        first: u64,
        count: u64,
    ) -> Result<[Figure; 2]> {
        let (load, key) = (self.load(request, MEMBER_BYTES), |n| mix(n) % keys);
        load.send(first..first + count, key).await?;
        let before = self.disk.reads()?;
        let sent = load.send(first + count..first + 2 * count, key).await?;
        // A null reply has five bytes.
        if sent.reply_bytes <= 5 * count {
            return Err(format!("{what} did not find the data that was stored").into());
        }
        let (what, reads) = (format!("cold {what}"), self.disk.reads()? - before);
        Ok([
            Figure::new(&what, RATE, sent.speed.per_second()),
            Figure::new(&what, "disk reads", reads as f64 / count as f64),
        ])
    }

    async fn measure_board(&self) -> Result<Vec<Figure>> {
        let is_done = Cell::new(false);
        let submits = async {
            let submit = "BOARD.SUBMIT b ADD {key} {number}";
            self.measure("board submit", submit, PLAYERS, 0, COMMANDS)
                .await
                .inspect(|_| is_done.set(true))
        };
        let tops = async {
            let (top, mut latencies) =
                (Load { clients: 1, ..self.load("BOARD.TOP b 10", 0) }, vec![]);
            while !is_done.get() {
                latencies.extend(top.send(0..1, |n| n).await?.latencies);
                sleep(TOP_PAUSE).await;
            }
            Ok(percentile(&mut latencies, 99))
        };
        let (submits, top_us) = try_join(submits, tops).await?;
        let mut figures = Vec::from(submits);
        figures.push(Figure::new("cold top 10 during the submits, p99", "µs of latency", top_us));
        let rank = "BOARD.GET b {key}";
        figures.extend(self.measure("rank", rank, PLAYERS, 2 * COMMANDS, COMMANDS).await?);
        let among = format!("BOARD.AMONG b MEMBERS {}", ["{key}"; FRIENDS as usize].join(" "));
        let (what, count) = (format!("ranks of {FRIENDS} friends"), 2 * CLIENTS as u64);
        figures.extend(self.measure(&what, &among, PLAYERS, 4 * COMMANDS, count).await?);
        Ok(figures)
    }
}
