//! The CPU and memory use of an idle cluster.

use std::fs;
use std::time::Duration;

use super::kvs::Processes;
use crate::Result;
use crate::measure::now;
use crate::report::Report;

/// The warm-up time, and the duration of the measurement.
const SETTLE: Duration = Duration::from_secs(3);
const WATCH: Duration = Duration::from_secs(10);
/// The upper bounds: percent of one core for all three nodes, and MiB per node.
const CPU_GOAL: f64 = 2.0;
const MEMORY_GOAL: f64 = 100.0;

/// Measures three idle nodes.
pub(super) async fn measure(processes: &Processes, report: &mut Report) -> Result {
    tokio::time::sleep(SETTLE).await;
    let (start, before) = (now(), processes.processor_seconds()?);
    tokio::time::sleep(WATCH).await;
    let seconds = processes.processor_seconds()? - before;
    let percent = 100.0 * seconds / start.elapsed().as_secs_f64();
    report.add("idle, all three", "% of a core", None, percent, Some(CPU_GOAL));
    let memory = processes.ids().map(resident_kib).collect::<Result<Vec<_>>>()?;
    let most = memory.into_iter().max().unwrap_or_default() as f64 / 1024.0;
    report.add("idle, the largest", "MiB", None, most, Some(MEMORY_GOAL));
    Ok(())
}

fn resident_kib(process: u32) -> Result<u64> {
    let status = fs::read_to_string(format!("/proc/{process}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    Ok(line.and_then(|line| line.split_whitespace().next()).ok_or("no VmRSS")?.parse()?)
}
