//! BullMQ's jobs per second, against Redis.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use super::DATABASE;
use crate::Result;
use crate::cluster::kvs::Processes;
use crate::cluster::peers;
use crate::measure::Speed;
use crate::report::Report;

/// The number of alternating rounds per server.
const ROUNDS: u32 = 3;
const JOBS_PER_ROUND: u64 = 20_000;
/// The lowest acceptable ratio to Redis' rate.
const GOAL: f64 = 0.3;

pub(in crate::cluster) async fn measure(report: &mut Report) -> Result {
    let libraries = std::env::var_os("TEST_LIBRARIES");
    let libraries = libraries.ok_or("BullMQ is missing: `cargo xtask bench server` installs it")?;
    let (node, redis) = (Processes::single().await?, peers::redis().await?);
    let (mut ours, mut theirs) = (Speed::default(), Speed::default());
    for _ in 0..ROUNDS {
        ours.join(run(libraries.as_ref(), node.address()?)?);
        if let Some(redis) = &redis {
            theirs.join(run(libraries.as_ref(), redis.address)?);
        }
    }
    let reference = redis.map(|_| ("redis".to_owned(), theirs.per_second()));
    let goal = reference.as_ref().and(Some(GOAL));
    report.add("BullMQ", "jobs/s", reference, ours.per_second(), goal);
    Ok(())
}

/// Runs one round. Blocking is fine, because nothing else runs on this thread.
fn run(libraries: &Path, address: SocketAddr) -> Result<Speed> {
    let output = Command::new(libraries.join("bin/node"))
        .args(["--input-type=module", "--eval", include_str!("bullmq.mjs")])
        .current_dir(libraries)
        .env("REDIS_URL", format!("redis://{address}/{DATABASE}"))
        .env("JOBS", JOBS_PER_ROUND.to_string())
        .stderr(Stdio::inherit())
        .output()?;
    if !output.status.success() {
        return Err(format!("BullMQ exited with {}", output.status).into());
    }
    let seconds = str::from_utf8(&output.stdout)?.trim().parse()?;
    Ok(Speed::new(JOBS_PER_ROUND, Duration::try_from_secs_f64(seconds)?))
}
