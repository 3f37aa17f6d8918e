//! BullMQ's jobs per second.

use std::process::Command;

use super::columns::Servers;
use super::table::{Figure, RATE};
use crate::Result;
use crate::cluster::process;

const JOBS: u32 = 30_000;

/// Blocks the thread, on which nothing else runs.
pub(super) fn measure(servers: &Servers) -> Result<Vec<Figure>> {
    let libraries = std::env::var_os("TEST_LIBRARIES");
    let libraries = libraries.ok_or("BullMQ is missing: `cargo xtask bench peers` installs it")?;
    let address = servers.addresses.first().ok_or("no address")?;
    let mut node = Command::new("node");
    node.args(["--input-type=module", "--eval", include_str!("bullmq.mjs")]);
    node.env("REDIS_URL", format!("redis://{address}/1")).env("JOBS", JOBS.to_string());
    let seconds: f64 = process::output(node.current_dir(&libraries))?.trim().parse()?;
    Ok(vec![Figure::new("BullMQ jobs, database 1", RATE, f64::from(JOBS) / seconds)])
}
