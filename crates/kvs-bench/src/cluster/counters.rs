//! The nodes' own entity counters: commands per replication round, and requests between idle nodes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::sleep;

use super::kvs::Processes;
use super::load::{self, Keys, Load, Operation};
use super::resp::connect_to;
use crate::Result;
use crate::report::Report;

/// How long after the last command nodes still exchange its commit state.
const QUIESCE: Duration = Duration::from_secs(30);
/// The duration of the idle measurement.
const IDLE: Duration = Duration::from_secs(10);

/// Reports the number of commands per quorum round trip, and the requests that idle nodes send.
pub(super) async fn measure(nodes: &Processes, time: Duration, report: &mut Report) -> Result {
    let load = Load { operation: Operation::Put, keys: Keys::Among(1), clients: 64, time };
    let before = read_counters(nodes.addresses()).await?;
    load::run(&nodes.feeds(), load).await?;
    let after = read_counters(nodes.addresses()).await?;
    let commands =
        increase("commands", &before, &after)? / increase("rounds", &before, &after)?.max(1.0);
    report.add("commands per round trip", "commands", None, commands, None);

    sleep(QUIESCE).await;
    let before = read_counters(nodes.addresses()).await?;
    sleep(IDLE).await;
    let after = read_counters(nodes.addresses()).await?;
    let calls = increase("calls", &before, &after)?;
    report.add("idle for 10 s, all nodes", "requests", None, calls, None);
    Ok(())
}

type Counters = BTreeMap<String, f64>;

fn increase(name: &str, before: &Counters, after: &Counters) -> Result<f64> {
    let of = |counters: &Counters| counters.get(name).copied().ok_or("INFO lacks a counter");
    Ok(of(after)? - of(before)?)
}

/// Returns the counters of `INFO entities`, summed over all nodes.
async fn read_counters(addresses: &[SocketAddr]) -> Result<Counters> {
    let mut counters = Counters::new();
    for address in addresses {
        let mut connection = connect_to(*address, 0).await?;
        let info: String = redis::cmd("INFO").arg("entities").query_async(&mut connection).await?;
        for (name, count) in info.lines().filter_map(|line| line.split_once(':')) {
            if let Ok(count) = count.trim().parse::<f64>() {
                *counters.entry(name.to_owned()).or_default() += count;
            }
        }
    }
    Ok(counters)
}
