//! The CPU and memory use of an idle cluster.

use std::time::Duration;

use super::kvs::Processes;
use crate::Result;
use crate::measure::now;
use crate::report::Report;

/// The warm-up time, and the duration of the measurement.
const WARM_UP: Duration = Duration::from_secs(3);
const DURATION: Duration = Duration::from_secs(10);
/// The upper bounds: percent of one core for all three nodes, and MiB per node.
const CPU_GOAL: f64 = 2.0;
const MEMORY_GOAL: f64 = 100.0;

/// Measures three idle nodes.
pub(super) async fn measure(processes: &Processes, report: &mut Report) -> Result {
    tokio::time::sleep(WARM_UP).await;
    let (start, before) = (now(), processes.cpu_seconds()?);
    tokio::time::sleep(DURATION).await;
    let seconds = processes.cpu_seconds()? - before;
    let percent = 100.0 * seconds / start.elapsed().as_secs_f64();
    report.add("idle CPU, three nodes", "% of a core", None, percent, Some(CPU_GOAL));
    let memory = processes.nodes().iter().map(|node| node.server.resident_kib());
    let memory = memory.collect::<Result<Vec<_>>>()?;
    let most = memory.into_iter().max().unwrap_or_default() as f64 / 1024.0;
    report.add("idle memory, largest node", "MiB", None, most, Some(MEMORY_GOAL));
    Ok(())
}
