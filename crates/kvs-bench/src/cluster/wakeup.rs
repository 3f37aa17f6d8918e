//! The delay from adding a feed entry to its arrival at a watcher on another node, after a quiet second.

use std::time::Duration;

use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Client, cmd};
use tokio::time::sleep;

use super::kvs::Processes;
use super::results::Results;
use crate::Result;
use crate::measure::now;
use crate::report::Report;

/// Each round uses another feed, and therefore a random owner.
const ROUNDS: usize = 45;
/// How long the watcher waits before the entry is added.
const QUIET: Duration = Duration::from_secs(1);
/// The highest acceptable ratio of the watcher's latency to the add's.
const GOAL: f64 = 3.0;

/// Reports the median latencies of the watcher and of the add. Both count from the start of the add.
pub(super) async fn measure(processes: &Processes, report: &mut Report) -> Result {
    processes.wait_until_ready().await?;
    let config = AsyncConnectionConfig::new().set_response_timeout(Some(30 * QUIET));
    let mut nodes = Vec::new();
    for address in processes.addresses() {
        let client = Client::open(format!("redis://{address}/"))?;
        nodes.push(client.get_multiplexed_async_connection_with_config(&config).await?);
    }
    let (mut adds, mut wakeups) = (Vec::new(), Vec::new());
    let pairs = nodes.iter().cycle().zip(nodes.iter().cycle().skip(1));
    for (n, (writer, watcher)) in pairs.take(ROUNDS).enumerate() {
        let (add, wakeup) = round(&format!("wakeup/{n}"), writer.clone(), watcher.clone()).await?;
        adds.push(add);
        wakeups.push(wakeup);
    }
    let [add, wakeup] = [adds, wakeups].map(|mut latencies| {
        latencies.sort();
        Results::percentile(&latencies, 0.5) * 1e3
    });
    let reference = Some(("the add".to_owned(), add));
    report.add("add to watcher on another node, p50", "µs", reference, wakeup, Some(GOAL));
    Ok(())
}

/// Returns the latencies of one add and of its watcher.
async fn round(
    feed: &str,
    mut writer: MultiplexedConnection,
    mut watcher: MultiplexedConnection,
) -> Result<(Duration, Duration)> {
    let mut add = cmd("FEED.ADD");
    add.arg(feed).arg("entry");
    // The first entry gives the feed's bucket an owner.
    let last: u64 = add.query_async(&mut writer).await?;
    let watching = async {
        let entries: Vec<(u64, String)> =
            cmd("FEED.WATCH").arg(feed).arg(last).query_async(&mut watcher).await?;
        Result::Ok(entries.first().map(|_| now()).ok_or("the watcher got no entry")?)
    };
    let adding = async {
        sleep(QUIET).await;
        let start = now();
        add.exec_async(&mut writer).await?;
        Result::Ok((start, start.elapsed()))
    };
    let (woken, (start, took)) = futures_util::future::try_join(watching, adding).await?;
    Ok((took, woken - start))
}
