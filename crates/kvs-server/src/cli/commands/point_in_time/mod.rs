//! The commands that read a continuous backup.
//!
//! - [`changes`]: finds the time to restore. [`replay`]: writes or restores the data of that time.
//! - [`spans`]: what can be restored. [`verify`]: reads and checks all of it. [`resolve`]: ends a fork.

pub(super) mod changes;
pub(super) mod replay;
pub(super) mod resolve;
pub(super) mod spans;
pub(super) mod verify;

use kvs::ReserveGuard;
use kvs::archive::shipping::{Repository, RestorePoint, Span};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message::{self, one_line};
use kvs_transfer::location::{KeyFile, Location, RepositoryOptions, S3Options};

/// Opens a continuous backup. Its directory must exist.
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

/// Names the cluster and the chain of a span.
fn describe(span: &Span) -> String {
    format!("{}, chain {}", span.describe_cluster(), span.chain)
}

/// Warns if `point` is on one side of a fork that the operator hasn't chosen.
fn warn_of_fork(point: &RestorePoint, is_json: bool) {
    if let Some(warning) = &point.warning {
        message::note(&format!("WARNING: {warning}"), is_json);
    }
}

/// Adds to a failure that nothing was changed, and keeps its exit code.
fn unchanged(failure: Failure) -> Failure {
    let text = format!("{}. Nothing was changed", one_line(&failure).trim_end_matches('.'));
    match failure {
        Failure::NotFound(_) => Failure::NotFound(text),
        Failure::Usage(_) => Failure::Usage(text),
        _ => Failure::Refused(text),
    }
}
