//! The CPU time of a write with shipping on and off.

use std::time::Duration;

use redis::cmd;
use tokio::time::sleep;

use super::{SET, Settings, rings};
use crate::Result;
use crate::cluster::pipeline::{Load, mix, scattered};
use crate::cluster::resp::connect_to;
use crate::measure::{median, now};
use crate::report::Report;

/// A request, with its pipeline depth as in the suite `peers`.
struct Workload {
    name: &'static str,
    request: &'static str,
    depth: usize,
    key: fn(u64) -> u64,
}

const ENTITIES: [Workload; 2] = [
    Workload { name: "SET", request: SET, depth: 16, key: existing },
    Workload {
        name: "BOARD.SUBMIT",
        request: "BOARD.SUBMIT b ADD {key} {number}",
        depth: 4,
        key: existing,
    },
];
/// No key repeats, because one copy would serve several writes of the same record.
const RECORDS: [Workload; 1] =
    [Workload { name: "RING.PUT", request: "RING.PUT {key} {random}", depth: 16, key: scattered }];
/// The number of keys, and of members, that are written before the measurement.
const KEYS: u64 = 50_000;
/// The pause after a load. The last entries are shipped in one round, and deleted by the end of the next.
const PAUSE: Duration = Duration::from_secs(6);
/// The highest ratios on three nodes.
const ENTITY_GOAL: f64 = 1.2;
const RECORD_GOAL: f64 = 2.0;

/// Returns each of the first [`KEYS`] keys once, and then random ones of those.
fn existing(n: u64) -> u64 {
    if n < KEYS { n } else { mix(n) % KEYS }
}

pub(super) async fn measure_entities(
    settings: &Settings,
    (setup, nodes): (&str, usize),
    report: &mut Report,
) -> Result {
    let (mut off, mut on) = (Vec::new(), Vec::new());
    for _ in 0..settings.runs {
        off.push(run(settings, nodes, false, &ENTITIES).await?);
        on.push(run(settings, nodes, true, &ENTITIES).await?);
    }
    for (index, workload) in ENTITIES.iter().enumerate() {
        let what = format!("CPU per {}, {setup}", workload.name);
        let off = Some(("shipping off".to_owned(), cost(&off, index)?));
        report.add(&what, "ns", off, cost(&on, index)?, (nodes > 1).then_some(ENTITY_GOAL));
    }
    Ok(())
}

pub(super) async fn measure_records(settings: &Settings, report: &mut Report) -> Result {
    let baseline =
        settings.baseline.clone().map(|path| Settings { kvs: Some(path), ..settings.clone() });
    let (mut earlier, mut off, mut on) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..settings.runs {
        if let Some(baseline) = &baseline {
            earlier.push(run(baseline, 3, false, &RECORDS).await?);
        }
        off.push(run(settings, 3, false, &RECORDS).await?);
        on.push(run(settings, 3, true, &RECORDS).await?);
    }
    let (what, off) = ("CPU per RING.PUT, three nodes", cost(&off, 0)?);
    report.add(
        what,
        "ns",
        Some(("shipping off".to_owned(), off)),
        cost(&on, 0)?,
        Some(RECORD_GOAL),
    );
    if baseline.is_some() {
        let earlier = Some(("the earlier release".to_owned(), cost(&earlier, 0)?));
        report.add(&format!("{what}, shipping off"), "ns", earlier, off, None);
    }
    Ok(())
}

/// Returns the median cost of one workload.
fn cost(runs: &[Vec<f64>], index: usize) -> Result<f64> {
    let costs = Vec::from_iter(runs.iter().filter_map(|run| run.get(index).copied()));
    Ok(median(&costs).ok_or("no runs")?)
}

/// Runs the workloads on a fresh ring, and returns the nanoseconds per request of each.
async fn run(
    settings: &Settings,
    nodes: usize,
    is_on: bool,
    workloads: &[Workload],
) -> Result<Vec<f64>> {
    let backup = tempfile::tempdir()?;
    let ring = match is_on {
        true => rings::primary(settings, nodes, backup.path()).await?,
        false => rings::start(settings, nodes, &[]).await?,
    };
    rings::write(&ring, "ready").await?;
    let rules = ["b", "COLUMNS", "points:i64:high", "PERIODS", "day,week,all"];
    cmd("BOARD.DECLARE").arg(&rules).exec_async(&mut connect_to(ring.address()?, 0).await?).await?;
    let mut loads = Vec::new();
    for &Workload { request, depth, key, .. } in workloads {
        let load = Load { depth, ..Load::new(ring.addresses(), request) };
        load.send(0..KEYS, key).await?;
        loads.push((load, key));
    }
    let drain = async || -> Result {
        let start = now();
        if is_on {
            rings::until_shipped(&ring).await?;
        }
        sleep(PAUSE.saturating_sub(start.elapsed()).max(PAUSE / 6)).await;
        Ok(())
    };
    drain().await?;
    let mut costs = Vec::new();
    for (load, key) in loads {
        let before = ring.cpu_seconds()?;
        let sent = load.send_for(KEYS, settings.time(), key).await?.operations();
        drain().await?;
        costs.push((ring.cpu_seconds()? - before) * 1e9 / sent as f64);
    }
    Ok(costs)
}
