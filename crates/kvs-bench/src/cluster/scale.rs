//! One node with far more keys than fit in its cache, against Kvrocks, which also stores Redis data in RocksDB.
//!
//! Each server is filled with new keys in scattered order. At each size, `SET` is the rate of the last fifth of the load,
//! and `GET` reads existing keys at random. The servers run one after the other, because the compactions of one would slow
//! the other down. Both have a block cache of 256 MiB and compress with LZ4.

use std::net::SocketAddr;

use clap::{Args, ValueEnum, value_parser};

use super::pipeline::{KEY, KEY_SPACE, RANDOM_VALUE, VALUE, VALUE_BYTES, mix, scattered, send};
use super::{kvs, peers};
use crate::Result;
use crate::measure::Speed;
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

/// The ratio to Kvrocks that `SET` and `GET` should reach on RocksDB.
const GOAL: f64 = 0.9;

/// The rates of one server at one size.
struct Rates {
    set: Speed,
    get: Speed,
}

/// Runs the benchmark.
pub(crate) fn run(settings: &Settings) -> Result {
    let report = Report::new("scale", settings.json);
    report.fill_on_one_thread(async |report| measure(settings, report).await)
}

async fn measure(settings: &Settings, report: &mut Report) -> Result {
    let mut sizes = settings.keys.clone();
    sizes.sort_unstable();
    sizes.dedup();
    for values in &settings.values {
        let (name, value) = values.name_and_word();
        let mut theirs = Vec::new();
        if let Some(kvrocks) = peers::kvrocks().await? {
            let mut server = Server { address: kvrocks.address, value, keys: 0 };
            for size in &sizes {
                theirs.push(server.grow_to(*size, settings.gets).await?);
            }
        }
        for backend in &settings.backend {
            let node = kvs::Processes::start(1, &["--backend", backend.as_str()]).await?;
            let address = node.address()?;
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
        send(self.address, &set, self.keys..measured_from, scattered).await?;
        let (set, _) = send(self.address, &set, measured_from..size, scattered).await?;
        self.keys = size;

        let (gets, existing) = (gets.min(size), |n| scattered(mix(n) % size));
        send(self.address, &get, 0..gets, existing).await?;
        let (get, reply_bytes) = send(self.address, &get, gets..2 * gets, existing).await?;
        if reply_bytes < get.operations() * VALUE_BYTES as u64 {
            return Err("GET did not find the keys that were set".into());
        }
        Ok(Rates { set, get })
    }
}
