//! The CPU time of a write with shipping on and off.

use std::time::Duration;

use redis::cmd;
use tokio::time::sleep;

use super::{SET, Settings, rings, send_for};
use crate::Result;
use crate::cluster::pipeline::{Load, mix};
use crate::cluster::resp::connect_to;
use crate::measure::{median, now};
use crate::report::Report;

/// The name, the request and the pipeline depth of each load, as in the suite `peers`.
const LOADS: [(&str, &str, usize); 2] =
    [("SET", SET, 16), ("BOARD.SUBMIT", "BOARD.SUBMIT b ADD {key} {number}", 4)];
/// The number of keys, and of members.
const KEYS: u64 = 50_000;
/// The pause after a load. The last entries are shipped in one round, and deleted by the end of the next.
const PAUSE: Duration = Duration::from_secs(6);
/// The highest ratio on three nodes.
const GOAL: f64 = 1.2;

pub(super) async fn measure(
    settings: &Settings,
    (setup, nodes): (&str, usize),
    report: &mut Report,
) -> Result {
    let (mut off, mut on) = ([Vec::new(), Vec::new()], [Vec::new(), Vec::new()]);
    for _ in 0..settings.runs {
        run(settings, nodes, false, &mut off).await?;
        run(settings, nodes, true, &mut on).await?;
    }
    for (((name, ..), off), on) in LOADS.into_iter().zip(off).zip(on) {
        let (off, on) = median(&off).zip(median(&on)).ok_or("no runs")?;
        let (what, off) =
            (format!("CPU per {name}, {setup}"), Some(("shipping off".to_owned(), off)));
        report.add(&what, "ns", off, on, (nodes > 1).then_some(GOAL));
    }
    Ok(())
}

/// Runs the loads on a fresh ring, and appends the nanoseconds per request of each to its `costs`.
async fn run(settings: &Settings, nodes: usize, is_on: bool, costs: &mut [Vec<f64>; 2]) -> Result {
    let backup = tempfile::tempdir()?;
    let ring = match is_on {
        true => rings::primary(settings, nodes, backup.path()).await?,
        false => rings::start(settings, nodes, &[]).await?,
    };
    rings::write(&ring, "ready").await?;
    let rules = ["b", "COLUMNS", "points:i64:high", "PERIODS", "day,week,all"];
    cmd("BOARD.DECLARE").arg(&rules).exec_async(&mut connect_to(ring.address()?, 0).await?).await?;
    let loads =
        LOADS.map(|(_, request, depth)| Load { depth, ..Load::new(ring.addresses(), request) });
    for load in loads {
        load.send(0..KEYS, |n| n % KEYS).await?;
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
    for (load, costs) in loads.into_iter().zip(costs) {
        let before = ring.cpu_seconds()?;
        let sent = send_for(load, KEYS, settings.time(), |n| mix(n) % KEYS).await?;
        drain().await?;
        costs.push((ring.cpu_seconds()? - before) * 1e9 / sent as f64);
    }
    Ok(())
}
