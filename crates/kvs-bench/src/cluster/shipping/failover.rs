//! Kills all nodes of a primary under a steady load, and promotes its standby.

use std::process::Command;
use std::time::Duration;

use futures_util::future::try_join;

use super::{LOSS_GOAL_MS, Settings, rings};
use crate::Result;
use crate::cluster::kvs::Processes;
use crate::cluster::pipeline::{VALUE_BYTES, scattered};
use crate::cluster::process::output_and_peak;
use crate::cluster::resp::connect_to;
use crate::measure::now;
use crate::report::Report;

/// Up to 5,000 writes a second, because six nodes share the cores.
const TICK: Duration = Duration::from_millis(20);
const WRITES_PER_TICK: usize = 100;
/// The key with the time of the last tick, in milliseconds since the first.
const CLOCK: &str = "clock";
const PROMOTION_GOAL_MS: f64 = 10_000.0;

pub(super) async fn measure(settings: &Settings, report: &mut Report) -> Result {
    let backup = tempfile::tempdir()?;
    // The standby's nodes join while it is empty, so it needs no rebalance.
    let standby = rings::standby(settings, backup.path()).await?;
    let primary = rings::primary(settings, 3, backup.path()).await?;
    rings::write(&primary, CLOCK).await?;
    rings::read(&standby, CLOCK).await?;

    // A round has just arrived. With a multiple of 3 seconds, the kill would follow another one and lose little.
    let time = settings.time() + Duration::from_secs(2);
    let (acknowledged_ms, lag_ms) = rings::with_lag(&primary, write(&primary, time)).await?;
    primary.kill_all()?;

    let (mut promote, start) = (Command::new(settings.program()?.path), now());
    promote.args(["dump", "promote", "--json", "--connect", &standby.address()?.to_string()]);
    let first_write = async { rings::write(&standby, "promoted").await.map(|()| start.elapsed()) };
    let (_, took) = try_join(output_and_peak(&mut promote), first_write).await?;
    let lost_ms = acknowledged_ms.saturating_sub(rings::read(&standby, CLOCK).await?);
    report.bounded("writes lost with the primary", "ms", LOSS_GOAL_MS, lost_ms as f64);
    report.bounded("longest lag of the backup before that", "ms", LOSS_GOAL_MS, lag_ms);
    report.bounded(
        "promotion, until the first write",
        "ms",
        PROMOTION_GOAL_MS,
        1e3 * took.as_secs_f64(),
    );
    Ok(())
}

/// Writes for `time`, and returns the last acknowledged value of [`CLOCK`].
async fn write(primary: &Processes, time: Duration) -> Result<u64> {
    let (mut connection, value) =
        (connect_to(primary.address()?, 0).await?, "x".repeat(VALUE_BYTES));
    let (start, mut ticks, mut keys) = (now(), tokio::time::interval(TICK), (0..).map(scattered));
    loop {
        ticks.tick().await;
        let (mut pipeline, now_ms) = (redis::pipe(), u64::try_from(start.elapsed().as_millis())?);
        for key in keys.by_ref().take(WRITES_PER_TICK) {
            pipeline.cmd("SET").arg(key).arg(&value);
        }
        pipeline.cmd("SET").arg(CLOCK).arg(now_ms).exec_async(&mut connection).await?;
        if start.elapsed() >= time {
            return Ok(now_ms);
        }
    }
}
