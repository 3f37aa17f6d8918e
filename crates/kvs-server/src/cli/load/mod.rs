//! `kvs load`: football matches into a server, one record each, whatever happens to its nodes
//! meanwhile.
//!
//! A record counts as loaded when a server has acknowledged it, and not before. What isn't
//! acknowledged is put again: the same bytes under the same key, so that it does no harm if the
//! first attempt turns out to have been applied.
//!
//! - [`records`]: matches as keys and values. [`ack_log`]: what was acknowledged.
//! - [`workers`]: something done with every record, over several connections, again and again.

mod ack_log;
mod records;
mod workers;

use serde::Serialize;

use crate::cli::args::LoadArgs;
use crate::cli::connect::{ConnectArgs, REPLY_TIMEOUT};
use crate::cli::demo;
use crate::common::error::{Failure, Result};
use crate::common::output::Output;
use ack_log::Receipts;
use workers::{Done, Each, Work};

/// What loading has done.
#[derive(Debug, Serialize)]
struct Summary {
    /// Records to load.
    found: usize,
    /// Records that were acknowledged.
    loaded: usize,
    /// Attempts beyond the first.
    retried: usize,
    /// Records that were not acknowledged, tried or not.
    failed: usize,
    /// How long it took, without reading back.
    seconds: f64,
    /// How long the slowest of them took, retries included.
    slowest_seconds: f64,
    /// Records that were read back as they should be, if that was asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    verified: Option<usize>,
    /// What the file left open, and how it was taken.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<String>,
}

/// Loads, and reads back if that is asked for.
pub(crate) async fn run(args: &LoadArgs, connect: &ConnectArgs, out: &mut Output) -> Result {
    let file = demo::matches(args.file.as_deref())?;
    let records = records::of(&file.matches)?;
    let (addresses, password) = (connect.addresses()?, connect.password()?);
    // What is wrong from the start is told at once, not after the patience.
    connect.open_one(REPLY_TIMEOUT).await?;
    let receipts = Receipts::create(args.acknowledged.as_deref())?;
    let each = Each {
        records: &records,
        addresses: &addresses,
        password: password.as_deref(),
        clients: args.clients.into(),
        patience: args.patience.0,
        hidden: out.is_json(),
    };
    let put = each.run("loading", &Work::Put(&receipts)).await;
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
        show(&summary, out)?;
        receipts.check()?;
        return complete(put, &records, "loaded");
    }
    let read = each.run("verifying", &Work::Compare).await;
    summary.verified = Some(read.done);
    show(&summary, out)?;
    receipts.check()?;
    complete(read, &records, "read back as loaded")
}

fn show(summary: &Summary, out: &mut Output) -> Result {
    let Summary { loaded, retried, seconds, slowest_seconds: slowest, .. } = summary;
    let mut plain = format!(
        "loaded {loaded} records in {seconds:.1} s, the slowest in {slowest:.2} s, {retried} retries"
    );
    if let Some(verified) = summary.verified {
        plain += &format!("; {verified} read back as loaded");
    }
    for note in &summary.notes {
        plain += &format!("\n{note}");
    }
    out.line(plain, summary)
}

/// An error unless all is done.
fn complete(done: Done, records: &[records::Record], how: &str) -> Result {
    let total = records.len();
    if done.done == total {
        return Ok(());
    }
    let missing = total - done.done;
    let mut what = format!("{missing} of {total} records are not {how}");
    if let Some(key) = done.different {
        what += &format!("; {key:?} is missing or has another value");
    }
    Err(Failure::Incomplete { what, source: done.stopped_by.map(kvs::Error::from) })
}
