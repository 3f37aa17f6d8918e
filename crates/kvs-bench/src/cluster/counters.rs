//! The nodes' own entity counters.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::sleep;

use super::resp::connect_to;
use crate::Result;
use crate::report::Report;

/// How long after the last command nodes still exchange its commit state.
const QUIESCE: Duration = Duration::from_secs(30);
/// The duration of the idle measurement.
const IDLE: Duration = Duration::from_secs(10);

/// Reports the requests that idle nodes send.
pub(super) async fn idle_requests(addresses: &[SocketAddr], report: &mut Report) -> Result {
    sleep(QUIESCE).await;
    let before = read("calls", addresses).await?;
    sleep(IDLE).await;
    let calls = read("calls", addresses).await? - before;
    report.add("idle for 10 s, all nodes", "requests", None, calls, None);
    Ok(())
}

/// Returns a counter of `INFO entities`, summed over all nodes.
pub(super) async fn read(name: &str, addresses: &[SocketAddr]) -> Result<f64> {
    let mut sum = 0.0;
    for address in addresses {
        let mut connection = connect_to(*address, 0).await?;
        let info: String = redis::cmd("INFO").arg("entities").query_async(&mut connection).await?;
        let count = info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        sum += count.ok_or("INFO lacks a counter")?.trim().parse::<f64>()?;
    }
    Ok(sum)
}
