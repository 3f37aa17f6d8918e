//! How put throughput scales with the number of buckets, keys per bucket, and nodes.

use std::time::Duration;

use kvs::cluster::Hashing;
use kvs::{ClusterConfig, Key, Kvs};

use super::kvs::Processes;
use super::load::{self, Keys, Load, Operation};
use super::process::free_address;
use crate::Result;
use crate::measure::now;
use crate::report::Report;

/// The number of timed puts.
const PUTS: u64 = 20_000;

/// Measures one node with increasing numbers of buckets and keys, and then clusters of increasing size.
pub(super) async fn measure(report: &mut Report) -> Result {
    let mut series = Series::new("1 bucket", None);
    for buckets in [1, 1_024, 65_536] {
        series.add(&format!("put on one node, {buckets} buckets"), puts(buckets, 0).await?, report);
    }
    let mut series = Series::new("10 keys", Some(0.8));
    for keys in [10, 10_000, 1_000_000] {
        series.add(&format!("put into a bucket of {keys} keys"), puts(1, keys).await?, report);
    }
    let mut series = Series::new("3 nodes", None);
    for nodes in [3, 5] {
        let processes = Processes::start(nodes, &[]).await?;
        let (operation, keys, time) = (Operation::Put, Keys::Own, Duration::from_secs(4));
        let load = Load { operation, keys, clients: 16, time };
        let speed = load::run(&processes.clients(), load).await?.per_second();
        series.add(&format!("put, 16 clients, {nodes} nodes"), speed, report);
    }
    Ok(())
}

/// Rates that are compared with the first one.
struct Series {
    /// The name of the first rate.
    baseline: &'static str,
    first: Option<f64>,
    goal: Option<f64>,
}

impl Series {
    fn new(baseline: &'static str, goal: Option<f64>) -> Self {
        Self { baseline, first: None, goal }
    }

    fn add(&mut self, what: &str, speed: f64, report: &mut Report) {
        let reference = self.first.map(|first| (self.baseline.to_owned(), first));
        report.add(what, "operations/s", reference, speed, self.first.and(self.goal));
        self.first.get_or_insert(speed);
    }
}

/// Returns the sequential puts per second on one node with `buckets` buckets and `keys` existing keys.
async fn puts(buckets: u32, keys: u64) -> Result<f64> {
    let directory = tempfile::tempdir()?;
    let mut config = ClusterConfig::new(directory.path(), free_address()?);
    config.storage = crate::raw::like_peers();
    config.node.hashing = Some(Hashing::new(32, buckets)?);
    let kvs = Kvs::cluster(config).await?;
    let records = kvs.records();
    let key = |n: u64| Key::from(format!("key/{n:012}"));
    for n in 0..keys {
        records.put(&key(n), vec![b'.'; 100]).await?;
    }
    let start = now();
    for n in keys..keys + PUTS {
        records.put(&key(n), vec![b'.'; 100]).await?;
    }
    let speed = PUTS as f64 / start.elapsed().as_secs_f64();
    kvs.shutdown().await;
    Ok(speed)
}
