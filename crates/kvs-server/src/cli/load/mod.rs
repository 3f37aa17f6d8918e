//! `kvs load`: writes football matches to a server, one record per match, and tolerates node failures.
//!
//! A record counts as loaded only once a server acknowledges it. An unacknowledged write is retried with the same key
//! and value, so the retry is harmless if the first attempt was applied after all.
//!
//! - [`records`]: converts matches to keys and values. [`ack_log`]: logs acknowledged keys.
//! - [`workers`]: writes or verifies the records over several connections, with retries.

mod ack_log;
mod records;
mod workers;

use kvs_frontend::error::{Failure, Result};
use kvs_terminal::Output;
use serde::Serialize;

use crate::cli::args::LoadArgs;
use crate::cli::connect::ConnectArgs;
use crate::cli::demo;
use ack_log::AckLog;
use workers::{Stats, Work, Workload};

/// The statistics of a load.
#[derive(Debug, Serialize)]
struct Summary {
    /// Records to load.
    found: usize,
    /// Records that were acknowledged.
    loaded: usize,
    /// Retries.
    retried: usize,
    /// Records that were not acknowledged, including those never attempted.
    failed: usize,
    /// The duration of the load, excluding verification.
    seconds: f64,
    /// The latency of the slowest record, including its retries.
    slowest_seconds: f64,
    /// Records that were read back with the right value, if `--verify` was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    verified: Option<usize>,
    /// Notes for the user on how ambiguous input was interpreted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<String>,
}

/// Loads the matches, and verifies them if `--verify` was given.
pub(crate) async fn run(args: &LoadArgs, connect: &ConnectArgs, out: &mut Output) -> Result {
    let file = demo::matches(args.file.as_deref())?;
    let records = records::of(&file.matches)?;
    let (addresses, password) = (connect.addresses()?, connect.password()?);
    // Fail fast on a wrong address or password, instead of retrying until `--patience` runs out.
    connect.open_one().await?;
    let ack_log = AckLog::create(args.acknowledged.as_deref())?;
    let workload = Workload {
        records: &records,
        addresses: &addresses,
        password: password.as_deref(),
        clients: args.clients.into(),
        patience: args.patience.0,
        hidden: out.is_json(),
    };
    let put = workload.run("loading", &Work::Put(&ack_log)).await;
    let mut summary = Summary {
        found: records.len(),
        loaded: put.done,
        retried: put.retried,
        failed: records.len() - put.done,
        seconds: put.seconds,
        slowest_seconds: put.slowest.as_secs_f64(),
        verified: None,
        notes: file.notes,
    };
    if put.stopped_by.is_some() || !args.verify {
        print(&summary, out)?;
        ack_log.check()?;
        return check_complete(put, &records, "loaded");
    }
    let read = workload.run("verifying", &Work::Compare).await;
    summary.verified = Some(read.done);
    print(&summary, out)?;
    ack_log.check()?;
    check_complete(read, &records, "verified")
}

fn print(summary: &Summary, out: &mut Output) -> Result {
    let Summary { loaded, retried, seconds, slowest_seconds: slowest, .. } = summary;
    let mut plain = format!(
        "loaded {loaded} records in {seconds:.1} s, the slowest in {slowest:.2} s, {retried} retries"
    );
    if let Some(verified) = summary.verified {
        plain += &format!("; {verified} verified");
    }
    for note in &summary.notes {
        plain += &format!("\n{note}");
    }
    out.line(plain, summary)
}

/// Returns an error unless every record succeeded.
fn check_complete(stats: Stats, records: &[records::Record], how: &str) -> Result {
    let total = records.len();
    if stats.done == total {
        return Ok(());
    }
    let missing = total - stats.done;
    let mut what = format!("{missing} of {total} records were not {how}");
    if let Some(key) = stats.different {
        what += &format!("; {key:?} is missing or has a different value");
    }
    Err(Failure::Incomplete { what, source: stats.stopped_by.map(|it| Box::new(it.into())) })
}
