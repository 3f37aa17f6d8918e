//! Replays what a primary has written at its highest rate: into an archive, and into a standby.

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use redis::cmd;
use serde::Deserialize;

use super::{LOSS_GOAL_MS, SET, Settings, millis, rings};
use crate::Result;
use crate::cluster::pipeline::{Load, scattered};
use crate::cluster::process::output_and_peak;
use crate::cluster::resp::connect_to;
use crate::measure::{Speed, now};
use crate::report::Report;

/// Deep pipelines give the highest rate.
const DEPTH: usize = 64;
/// The lowest ratio of a replay's rate to the primary's.
const RATE_GOAL: f64 = 3.0;
/// The keys that are written before and after the load, each in a round of its own.
const FIRST: &str = "first";
const LAST: &str = "last";
/// Large values fill many segments quickly.
const LARGE_BYTES: usize = 16 << 10;
const LARGE_KEYS: u64 = 60_000;

/// The report of `kvs dump replay`, and what it took.
#[derive(Deserialize)]
struct Replayed {
    segments: u64,
    rows: u64,
    #[serde(skip)]
    took: Duration,
    #[serde(skip)]
    peak_kib: u64,
}

pub(super) async fn measure(settings: &Settings, report: &mut Report) -> Result {
    let backup = tempfile::tempdir()?;
    let primary = rings::primary(settings, 3, backup.path()).await?;
    rings::write(&primary, FIRST).await?;
    // The first write to a bucket elects its owner, which would slow the load down.
    Load::new(primary.addresses(), "DEL {key}").send(0..10_000, scattered).await?;
    rings::until_shipped(&primary).await?;

    let load = Load { depth: DEPTH, ..Load::new(primary.addresses(), SET) };
    let warm_up = load.send_for(0, settings.time() / 5, scattered).await?.operations();
    let writes = 10 * warm_up;
    let (sent, lag_ms) = rings::with_lag(&primary, load.send(warm_up..writes, scattered)).await?;
    report.bounded("longest lag of the backup at the highest rate", "ms", LOSS_GOAL_MS, lag_ms);
    rings::until_shipped(&primary).await?;
    rings::write(&primary, LAST).await?;
    rings::until_shipped(&primary).await?;
    primary.kill_all()?;

    let long = replay(settings, backup.path(), writes).await?;
    let mut record = |what: &str, (took, peak_kib): (Duration, u64)| {
        report.compare(
            what,
            ("the primary", sent.speed),
            Speed::new(writes, took),
            Some(RATE_GOAL),
        );
        report.add(
            &format!("{what}, peak memory"),
            "MiB",
            Some(("a node's budget".to_owned(), f64::from(settings.memory_mib))),
            peak_kib as f64 / 1024.0,
            None,
        );
    };
    record("dump replay", (long.took, long.peak_kib));
    record("catch-up of a standby", catch_up(settings, backup.path(), writes).await?);
    Ok(())
}

/// Compares the replay of about 200 segments with that of their first tenth.
pub(super) async fn measure_growth(settings: &Settings, report: &mut Report) -> Result {
    let backup = tempfile::tempdir()?;
    let primary = rings::primary(settings, 1, backup.path()).await?;
    let request = format!("SET {{key}} {}", "x".repeat(LARGE_BYTES));
    let extend = async |keys: Range<u64>| {
        Load { depth: 1, ..Load::new(primary.addresses(), &request) }
            .send(keys.clone(), scattered)
            .await?;
        rings::until_shipped(&primary).await?;
        replay(settings, backup.path(), keys.end).await
    };
    let (short, long) =
        (extend(0..LARGE_KEYS / 10).await?, extend(LARGE_KEYS / 10..LARGE_KEYS).await?);
    let of_short = |value| Some(("the short replay".to_owned(), value));
    let [short_ms, long_ms] = [&short, &long].map(|it| millis(it.took));

    report.add(
        "a long replay",
        "segments",
        of_short(short.segments as f64),
        long.segments as f64,
        None,
    );
    report.add("a long replay, time", "ms", of_short(short_ms), long_ms, None);
    Ok(())
}

/// Replays the whole backup, which must have at least `keys` keys.
async fn replay(settings: &Settings, backup: &Path, keys: u64) -> Result<Replayed> {
    let (directory, mut command) = (tempfile::tempdir()?, settings.dump("replay")?);
    command.arg(backup).arg(directory.path().join("replayed.zip"));
    let start = now();
    let (json, peak_kib) = output_and_peak(&mut command).await?;
    let replayed = Replayed { took: start.elapsed(), peak_kib, ..serde_json::from_str(&json)? };
    check_count(replayed.rows, keys).map(|()| replayed)
}

/// Returns how long a new standby takes for the segments, and the highest peak memory of its nodes in KiB. Deletes the backup.
async fn catch_up(settings: &Settings, backup: &Path, keys: u64) -> Result<(Duration, u64)> {
    // The standby gets the backup only once all its nodes have joined.
    let followed = tempfile::tempdir()?;
    let standby = rings::standby(settings, followed.path()).await?;
    fs::rename(backup, followed.path())?;
    rings::read(&standby, FIRST).await?;
    let start = now();
    rings::read(&standby, LAST).await?;
    let (took, mut peak_kib) = (start.elapsed(), 0);
    for node in standby.nodes() {
        peak_kib = peak_kib.max(node.server.peak_resident_kib()?);
    }
    let found = cmd("DBSIZE").query_async(&mut connect_to(standby.address()?, 0).await?).await?;
    check_count(found, keys).map(|()| (took, peak_kib))
}

fn check_count(found: u64, keys: u64) -> Result {
    if found < keys {
        Err(format!("only {found} of {keys} keys were replayed").into())
    } else {
        Ok(())
    }
}
