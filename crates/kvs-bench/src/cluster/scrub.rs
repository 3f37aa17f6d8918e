//! What the scrub costs a busy node.
//!
//! One node scrubs without a pause between passes, and another one never does. They serve the same requests concurrently, because
//! consecutive runs differ by more than the cost.

use futures_util::future::{try_join, try_join_all};

use super::kvs::Processes;
use super::metrics::Metrics;
use super::node::Program;
use super::pipeline::{Load, mix};
use crate::Result;
use crate::measure::now;
use crate::report::Report;

const KEYS: u64 = 300_000;
const VALUE_BYTES: usize = 1_000;
const REQUESTS: u64 = 500_000;
/// The client favours the first node, so the nodes swap places after this many requests.
const SLICE: u64 = 5_000;
const REQUEST: &str = "SET {key} {random}; GET {key}; GET {key}; GET {key}";
/// The highest ratio of the CPU times.
const GOAL: f64 = 1.03;

pub(super) async fn measure(program: &Program, report: &mut Report) -> Result {
    let (off, on) = try_join(filled(program, "0"), filled(program, "1ms")).await?;
    let (began, verified_before) = (now(), verified_mb(&on).await?);
    let (off_ns, on_ns) = costs_ns(&off, &on).await?;
    let off_ns = Some(("scrub off".to_owned(), off_ns));
    report.add("CPU per SET and three GETs, during a scrub", "ns", off_ns, on_ns, Some(GOAL));
    let rate = (verified_mb(&on).await? - verified_before) / began.elapsed().as_secs_f64();
    report.add("speed of that scrub", "MB/s", None, rate, None);
    Ok(())
}

async fn filled(program: &Program, interval: &str) -> Result<Processes> {
    let node = Processes::start_program(program, 1, &["--scrub-interval", interval]).await?;
    load(&node, "SET {key} {random}").send(0..KEYS, |n| n).await?;
    node.until_idle().await?;
    Ok(node)
}

async fn costs_ns(off: &Processes, on: &Processes) -> Result<(f64, f64)> {
    let before = (off.cpu_seconds()?, on.cpu_seconds()?);
    let mut order = [off, on];
    for first in (0..REQUESTS).step_by(SLICE as usize) {
        let send = |node| load(node, REQUEST).send(first..first + SLICE, |n| mix(n) % KEYS);
        try_join_all(order.map(send)).await?;
        order.reverse();
    }
    let ns = |seconds: f64| seconds * 1e9 / REQUESTS as f64;
    Ok((ns(off.cpu_seconds()? - before.0), ns(on.cpu_seconds()? - before.1)))
}

fn load<'a>(node: &'a Processes, request: &'a str) -> Load<'a> {
    Load { value_bytes: VALUE_BYTES, depth: 4, ..Load::new(node.addresses(), request) }
}

async fn verified_mb(node: &Processes) -> Result<f64> {
    let metrics = Metrics::of(node.first()?.addresses.http).await?;
    Ok(metrics.sum("kvs_scrub_verified_bytes_total", "") / 1e6)
}
