//! The delay from a write to its arrival at a reader that waits on another node.

use std::time::Duration;

use futures_util::future::{try_join, try_join_all};
use redis::aio::MultiplexedConnection;
use redis::{Cmd, Value, cmd};
use tokio::time::sleep;

use super::kvs::Processes;
use super::resp::connect_to;
use crate::Result;
use crate::measure::{now, percentile};
use crate::report::Report;

/// The highest acceptable ratio of the reader's latency to the write's.
const GOAL: f64 = 3.0;

/// A write and the read that waits for it.
pub(super) struct Case {
    what: &'static str,
    /// The write's name in the report.
    baseline: &'static str,
    database: u8,
    rounds: usize,
    /// How long the reader waits before the write.
    quiet: Duration,
    /// The commands, without their key. Each takes one argument after it.
    write: [&'static str; 2],
    read: [&'static str; 2],
    /// Whether the read removes the element.
    is_pop: bool,
}

/// Each round uses another feed, and therefore a random owner.
pub(super) const FEED: Case = Case {
    what: "add to watcher on another node, p50",
    baseline: "the add",
    database: 0,
    rounds: 45,
    quiet: Duration::from_secs(1),
    write: ["FEED.ADD", "entry"],
    read: ["FEED.WATCH", "1"],
    is_pop: false,
};

/// The owner is the writer's node, the reader's node and the third node equally often.
pub(super) const LIST: Case = Case {
    what: "push to a blocked pop on another node, p50",
    baseline: "the push",
    database: 1,
    rounds: 300,
    quiet: Duration::from_millis(30),
    write: ["LPUSH", "job"],
    read: ["BRPOP", "0"],
    is_pop: true,
};

/// Reports the median latencies of the reader and of the write. Both count from the start of the write.
pub(super) async fn measure(processes: &Processes, case: &Case, report: &mut Report) -> Result {
    let addresses = processes.addresses().iter();
    let nodes = try_join_all(addresses.map(|address| connect_to(*address, case.database))).await?;
    let (mut writes, mut wakeups) = (Vec::new(), Vec::new());
    let pairs = nodes.iter().cycle().zip(nodes.iter().cycle().skip(1));
    for (n, (writer, reader)) in pairs.take(case.rounds).enumerate() {
        let key = format!("wakeup/{n}");
        let (write, wakeup) = round(case, &key, writer.clone(), reader.clone()).await?;
        writes.push(write);
        wakeups.push(wakeup);
    }
    let (write, wakeup) = (percentile(&mut writes, 50), percentile(&mut wakeups, 50));
    report.add(case.what, "µs", Some((case.baseline.to_owned(), write)), wakeup, Some(GOAL));
    Ok(())
}

/// Returns the latencies of one write and of its reader.
async fn round(
    case: &Case,
    key: &str,
    mut writer: MultiplexedConnection,
    mut reader: MultiplexedConnection,
) -> Result<(Duration, Duration)> {
    let [write, read]: [Cmd; 2] =
        [case.write, case.read].map(|[name, argument]| cmd(name).arg(key).arg(argument).clone());
    // The first write gives the key's bucket an owner.
    write.exec_async(&mut writer).await?;
    if case.is_pop {
        read.exec_async(&mut reader).await?;
    }
    let reading = async {
        let items: Vec<Value> = read.query_async(&mut reader).await?;
        Result::Ok(items.first().map(|_| now()).ok_or("the reader got nothing")?)
    };
    let writing = async {
        sleep(case.quiet).await;
        let start = now();
        write.exec_async(&mut writer).await?;
        Result::Ok((start, start.elapsed()))
    };
    let (woken, (start, took)) = try_join(reading, writing).await?;
    Ok((took, woken - start))
}
