//! One node with far more keys than fit in its cache, against Kvrocks, which also stores Redis data in RocksDB.
//!
//! Each server is filled with new keys in scattered order. At each size, `SET` is the rate of the last fifth of the load,
//! and `GET` reads existing keys at random. The servers run one after the other, because the compactions of one would slow
//! the other down. Both have a block cache of 256 MiB and compress with LZ4.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use clap::{Args, ValueEnum, value_parser};
use futures_util::future::try_join_all;
use tokio::runtime::Builder;

use super::pipeline::{Connection, KEY, RANDOM_VALUE, VALUE, VALUE_BYTES, mix};
use super::{kvs, peers};
use crate::Result;
use crate::measure::{Speed, now};
use crate::report::Report;

/// Options of the benchmark.
#[derive(Args)]
pub(crate) struct Settings {
    /// Prints JSON lines instead of tables.
    #[arg(long)]
    json: bool,
    /// The numbers of keys at which to measure. 50 million incompressible values take about 8 GB of temporary files.
    #[arg(long, value_delimiter = ',', default_value = "1000000,10000000,50000000")]
    #[arg(value_parser = value_parser!(u64).range(1_000..KEY_SPACE))]
    keys: Vec<u64>,
    /// The kinds of values, 100 bytes each.
    #[arg(long, value_delimiter = ',', default_value = "small,incompressible")]
    values: Vec<Values>,
    /// The backends of kvs.
    #[arg(long, value_delimiter = ',', default_value = "rocksdb")]
    #[arg(value_parser = ["rocksdb", "fjall"])]
    backend: Vec<String>,
    /// The number of reads at each size, capped at the number of keys. The same number of untimed reads warms the
    /// caches first.
    #[arg(long, default_value = "500000", value_parser = value_parser!(u64).range(1..))]
    gets: u64,
}

#[derive(Clone, Copy, ValueEnum)]
enum Values {
    /// One repeated byte, so that an SSTable holds millions of keys.
    Small,
    /// Random bytes.
    Incompressible,
}

impl Values {
    /// Returns the name for the report and the placeholder for commands.
    fn name_and_word(self) -> (&'static str, &'static str) {
        match self {
            Self::Small => ("small", VALUE),
            Self::Incompressible => ("incompressible", RANDOM_VALUE),
        }
    }
}

const CLIENTS: usize = 50;
/// Commands in each client's pipeline.
const PIPELINE: usize = 16;
/// The ratio to Kvrocks that `SET` and `GET` should reach on RocksDB.
const GOAL: f64 = 0.9;
/// Keys have twelve digits.
const KEY_SPACE: u64 = 1_000_000_000_000;
/// The distance between consecutive keys. It is coprime to [`KEY_SPACE`], so no key repeats.
const KEY_STEP: u128 = 618_033_988_749;

/// The rates of one server at one size.
struct Rates {
    set: Speed,
    get: Speed,
}

/// Runs the benchmark.
pub(crate) fn run(settings: &Settings) -> Result {
    // One thread for all clients, which leaves the other cores to the server.
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let report = Report::new("scale", settings.json);
    report.fill(&runtime, async |report| measure(settings, report).await)
}

async fn measure(settings: &Settings, report: &mut Report) -> Result {
    let mut sizes = settings.keys.clone();
    sizes.sort_unstable();
    sizes.dedup();
    for values in &settings.values {
        let (name, value) = values.name_and_word();
        let mut theirs = Vec::new();
        if let Some(kvrocks) = peers::kvrocks().await? {
            let mut server = Server { address: kvrocks.address()?, value, keys: 0 };
            for size in &sizes {
                theirs.push(server.grow_to(*size, settings.gets).await?);
            }
        }
        for backend in &settings.backend {
            let node = kvs::Processes::single_on(backend).await?;
            node.wait_until_ready().await?;
            let address = *node.addresses().first().ok_or("no address")?;
            let mut server = Server { address, value, keys: 0 };
            for (index, size) in sizes.iter().enumerate() {
                let (ours, theirs) =
                    (server.grow_to(*size, settings.gets).await?, theirs.get(index));
                for (command, ours, theirs) in [
                    ("SET", ours.set, theirs.map(|rates| rates.set)),
                    ("GET", ours.get, theirs.map(|rates| rates.get)),
                ] {
                    let what = format!("{command}, {size} keys, {name} values, {backend}");
                    let reference = theirs.map(|speed| ("kvrocks".to_owned(), speed.per_second()));
                    let goal = (theirs.is_some() && backend == "rocksdb").then_some(GOAL);
                    report.add(&what, "operations/s", reference, ours.per_second(), goal);
                }
            }
        }
    }
    Ok(())
}

/// A server that is being filled.
struct Server {
    address: SocketAddr,
    /// The placeholder of its values.
    value: &'static str,
    /// The current number of keys.
    keys: u64,
}

impl Server {
    /// Adds keys until there are `size`, and measures the rates at that size.
    async fn grow_to(&mut self, size: u64, gets: u64) -> Result<Rates> {
        let (set, get) = (["SET", KEY, self.value], ["GET", KEY]);
        let measured_from = (size - size / 5).max(self.keys);
        self.send(&set, self.keys..measured_from, key).await?;
        let (set, _) = self.send(&set, measured_from..size, key).await?;
        self.keys = size;

        let (gets, existing) = (gets.min(size), |n| key(mix(n) % size));
        self.send(&get, 0..gets, existing).await?;
        let (get, reply_bytes) = self.send(&get, gets..2 * gets, existing).await?;
        if reply_bytes < get.operations() * VALUE_BYTES as u64 {
            return Err("GET did not find the keys that were set".into());
        }
        Ok(Rates { set, get })
    }

    /// Sends a command for each of `numbers`, rounded up to whole pipelines. Returns the rate and the bytes of all replies.
    async fn send(
        &self,
        words: &[&str],
        numbers: Range<u64>,
        key: impl Fn(u64) -> u64,
    ) -> Result<(Speed, u64)> {
        let open = |_| Connection::open(self.address, words, PIPELINE, Arc::default());
        let mut connections = try_join_all((0..CLIENTS).map(open)).await?;
        let (next, start) = (AtomicU64::new(numbers.start), now());
        let client = async |connection: &mut Connection| -> Result<u64> {
            let mut reply_bytes = 0;
            while next.load(Ordering::Relaxed) < numbers.end {
                let next_key = || key(next.fetch_add(1, Ordering::Relaxed));
                reply_bytes += connection.round_with(next_key).await?;
            }
            Ok(reply_bytes)
        };
        let reply_bytes = try_join_all(connections.iter_mut().map(&client)).await?;
        let speed = Speed::new(next.load(Ordering::Relaxed) - numbers.start, start.elapsed());
        Ok((speed, reply_bytes.into_iter().sum()))
    }
}

/// Returns the numeric part of the `n`-th key.
fn key(n: u64) -> u64 {
    (u128::from(n) * KEY_STEP % u128::from(KEY_SPACE)) as u64
}
