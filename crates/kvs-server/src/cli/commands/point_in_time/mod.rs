//! The commands that read a continuous backup.
//!
//! - [`changes`]: finds the time to restore. [`replay`]: writes or restores the data of that time.

pub(super) mod changes;
pub(super) mod replay;

use kvs::ReserveGuard;
use kvs::archive::shipping::{Repository, Span};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message::{self, one_line};
use kvs_terminal::Alignment::Left;
use kvs_terminal::Output;
use kvs_transfer::location::{KeyFile, Location, RepositoryOptions, S3Options, shipping_failure};
use serde_json::json;

use super::restore::precise;

/// Opens a continuous backup for reading. Its directory must exist.
fn open(
    location: &Location,
    s3: &S3Options,
    keys: Option<&KeyFile>,
    reserve: ReserveGuard,
) -> Result<Repository> {
    if let Location::Path(path) = location {
        let found = path
            .metadata()
            .map_err(|source| Failure::input(format!("cannot read {location}"), source))?;
        if !found.is_dir() {
            return Err(Failure::Usage(format!(
                "{location} is a file, not a continuous backup; pass the directory that the cluster has in --backup-to"
            )));
        }
    }
    location.repository_with(RepositoryOptions {
        keys: keys.cloned(),
        ..RepositoryOptions::new(s3, reserve)
    })
}

/// Prints the spans for `kvs dump list`. They come before the archives, so that the last line stays the newest archive.
pub(super) async fn list_spans(
    location: &Location,
    s3: &S3Options,
    keys: Option<&KeyFile>,
    out: &mut Output,
) -> Result {
    let spans = open(location, s3, keys, ReserveGuard::default())?.spans().await;
    // The archives are usable without the log.
    let spans = spans.unwrap_or_else(|error| {
        let error = one_line(&shipping_failure(error));
        message::note(&format!("continuous backups are not listed: {error}"), out.is_json());
        Vec::new()
    });
    if out.is_json() || spans.is_empty() {
        return spans.iter().try_for_each(|span| out.json(&json!({ "span": span })));
    }
    let row = |span: Span| [precise(span.from_ms), precise(span.until_ms), span.cluster];
    out.columns(Some(["RESTORABLE FROM", "UNTIL", "ID"]), [Left; 3], spans.into_iter().map(row))?;
    out.plain("")
}
