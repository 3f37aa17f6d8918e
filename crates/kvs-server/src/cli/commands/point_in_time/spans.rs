//! Prints the spans of time that a continuous backup can restore.

use kvs::ReserveGuard;
use kvs::archive::shipping::{Report, Span};
use kvs_frontend::error::Result;
use kvs_frontend::message::{self, one_line};
use kvs_terminal::Alignment::{Left, Right};
use kvs_terminal::{Output, or_dash, progress};
use kvs_transfer::location::{KeyFile, Location, S3Options, shipping_failure};
use serde_json::json;

use crate::cli::commands::restore::precise;

/// The first part of `kvs dump list`. It comes before the archives, so that the last line stays the newest archive.
/// Returns the ids of the clusters that have been replaced.
pub(crate) async fn list(
    location: &Location,
    s3: &S3Options,
    keys: Option<&KeyFile>,
    out: &mut Output,
) -> Result<Vec<String>> {
    let is_json = out.is_json();
    let repository = super::open(location, s3, keys, ReserveGuard::default())?;
    let spinner = progress::spinner(is_json, "listing");
    let report = repository.survey(None).await;
    drop(spinner);
    // The archives are usable without the log.
    let report = report.unwrap_or_else(|error| {
        let error = one_line(&shipping_failure(error));
        message::note(&format!("continuous backups are not listed: {error}"), is_json);
        Report::default()
    });
    if is_json {
        report.spans.iter().try_for_each(|span| out.json(&json!({ "span": span })))?;
    } else if !report.spans.is_empty() {
        print_table(&report.spans, out)?;
        out.plain("")?;
    }
    out.flush()?;
    let forks = report.forks.iter().map(|fork| format!("WARNING: {fork}. {}", advice(location)));
    let problem = report
        .problems
        .first()
        .map(|first| format!("WARNING: {first}; `kvs dump verify {location}` shows all problems"));
    for note in report.notes.iter().cloned().chain(forks).chain(problem) {
        message::note(&note, is_json);
    }
    Ok(report.replaced)
}

pub(super) fn print_table(spans: &[Span], out: &mut Output) -> Result {
    let row = |span: &Span| {
        [
            precise(span.from_ms),
            precise(span.until_ms),
            span.cluster.clone(),
            or_dash(span.name.as_ref()),
            span.chain.to_string(),
        ]
    };
    let header = ["RESTORABLE FROM", "UNTIL", "ID", "CLUSTER", "CHAIN"];
    out.columns(Some(header), [Left, Left, Left, Left, Right], spans.iter().map(row))
}

/// Says what to do about a fork.
pub(super) fn advice(location: &Location) -> String {
    format!(
        "Stop any unwanted copy of the cluster, and keep one side with `kvs dump resolve {location} --chain N`"
    )
}
