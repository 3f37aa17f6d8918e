//! The peak resident memory of one node with ten times its memory budget in data.
//!
//! The node is loaded with values of several sizes, none of which compress. Then clients read and overwrite random keys of all
//! sizes. The kernel tracks the peak, so no spike is missed. A refused command fails the benchmark.

use std::time::Duration;

use futures_util::future::{try_join, try_join_all};

use super::node::{Addresses, Node, Program, SINGLE_NODE};
use super::pipeline::{Load, mix, scattered};
use crate::Result;
use crate::measure::now;
use crate::report::Report;

/// Each size of value in bytes, and how many times the budget its values add up to.
const SIZES: [(usize, f64); 4] = [(100, 0.5), (4 << 10, 3.5), (64 << 10, 4.0), (1 << 20, 2.0)];
/// A pipeline has up to this many commands, and holds about [`PIPELINE_BYTES`] of values.
const PIPELINE_MAX: usize = 32;
const PIPELINE_BYTES: usize = 64 << 10;
/// The duration of the random reads and writes.
const MIXED_TIME: Duration = Duration::from_secs(30);
/// The writers of each size of value, next to three times as many readers.
const WRITERS: usize = 3;
/// The pipelines that each of those clients sends in a round.
const ROUND_PIPELINES: usize = 50;

/// Runs the benchmark on a node of `program` with a budget of `budget_mib`.
pub(super) async fn measure(program: &Program, budget_mib: u64, report: &mut Report) -> Result {
    let flags = ["--quorum", SINGLE_NODE, "--memory", &format!("{budget_mib}MiB")];
    let node = Node::start_program(program, Addresses::free()?, None, &flags).await?;
    let mut record = |what: &str, commands: u64, took: Duration| -> Result {
        let peak = node.server.peak_resident_kib()? as f64 / 1024.0;
        let budget = Some(("budget".to_owned(), budget_mib as f64));
        report.add(&format!("{what}, peak memory so far"), "MiB", budget, peak, Some(1.0));
        report.add(what, "operations/s", None, commands as f64 / took.as_secs_f64(), None);
        Ok(())
    };

    let (addresses, mut all) = ([node.addresses.resp], Vec::new());
    // Each size of value has its own length of keys, so that their keys differ.
    for ((value_bytes, times), key_bytes) in SIZES.into_iter().zip(16..) {
        let count = ((budget_mib << 20) as f64 * times / value_bytes as f64).ceil() as u64;
        let depth = (PIPELINE_BYTES / value_bytes).clamp(1, PIPELINE_MAX);
        let set = Load::new(&addresses, "SET {key} {random}");
        let (set, began) = (Load { key_bytes, value_bytes, depth, ..set }, now());
        set.send(0..count, scattered).await?;
        record(&format!("SET of {count} values of {value_bytes} bytes"), count, began.elapsed())?;
        all.push((set, count));
    }
    let (began, mut commands) = (now(), 0);
    while began.elapsed() < MIXED_TIME {
        let rounds = all.iter().map(|&(set, count)| round(set, count, commands));
        let sent = try_join_all(rounds).await?;
        commands += sent.into_iter().sum::<u64>();
    }
    record("random GET and SET of all sizes, 3 to 1", commands, began.elapsed())
}

/// Reads and overwrites random keys among the first `count`, starting at request `first`. Returns the number of commands.
async fn round(set: Load<'_>, count: u64, first: u64) -> Result<u64> {
    let writes = (WRITERS * ROUND_PIPELINES * set.depth) as u64;
    let (middle, key) = (first + writes, |n| scattered(mix(n) % count));
    let get = Load { request: "GET {key}", clients: 3 * WRITERS, ..set };
    let writing = Load { clients: WRITERS, ..set }.send(first..middle, key);
    let (_, read) = try_join(writing, get.send(middle..middle + 3 * writes, key)).await?;
    if read.reply_bytes < 3 * writes * set.value_bytes as u64 {
        return Err("GET did not find the keys that were set".into());
    }
    Ok(4 * writes)
}
