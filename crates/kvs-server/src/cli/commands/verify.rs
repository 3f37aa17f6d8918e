//! `kvs dump verify`: checks an archive, or passes a directory or an S3 prefix on to the check of a continuous backup.

use std::future::ready;
use std::time::Duration;

use indicatif::{HumanBytes, HumanCount};
use jiff::SignedDuration;
use kvs::ReserveGuard;
use kvs::archive::{self, Summary};
use kvs::env::Env;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::parse::period::Period;
use kvs_terminal::{Output, progress};

use super::restore::{precise, records_time, taken, unless_stopped};
use crate::cli::args::VerifyArgs;
use crate::signals::Signals;

pub(super) async fn run(args: &VerifyArgs, out: &mut Output) -> Result {
    let mut signals = Signals::new()?;
    unless_stopped(&mut signals, Box::pin(verify(args, out))).await
}

async fn verify(args: &VerifyArgs, out: &mut Output) -> Result {
    #[cfg(feature = "server")]
    if names_continuous_backup(args) {
        return super::point_in_time::verify::run(args, out).await;
    }
    let now_ms = Env::system().clock.now_ms();
    let summary = read_archive(args, out.is_json()).await;
    #[cfg(feature = "server")]
    // Some object stores show a prefix as an empty object.
    if summary.is_err() && super::restore::may_be_prefix(&args.location) {
        match super::point_in_time::verify::run(args, out).await {
            Err(Failure::NotFound(_)) => {}
            verified => return verified,
        }
    }
    let summary = summary?;
    let problem = args.max_age.and_then(|max_age| too_old(summary.taken_ms, max_age, now_ms));
    let printed = out.line(describe(args, &summary), &summary);
    conclude(args, problem, printed, out)
}

/// Returns whether the arguments can't mean an archive. An S3 key without a final slash may be either.
#[cfg(feature = "server")]
fn names_continuous_backup(args: &VerifyArgs) -> bool {
    use kvs_transfer::location::Location;

    matches!(&args.location, Location::Path(path) if path.is_dir())
        || args.location.check_object_name().is_err()
        || args.cluster.is_some()
        || args.chain.is_some()
}

async fn read_archive(args: &VerifyArgs, is_json: bool) -> Result<Summary> {
    let (keys, reserve) = (args.keys.checked()?, || ready(ReserveGuard::default()));
    let local = args.location.fetch(&args.s3.options(), reserve()).await?;
    let _spinner = progress::spinner(is_json, "verifying");
    let local = local.decrypt(keys, reserve()).await?;
    archive::verify(local.path()).await.map_err(|error| local.explain(error))
}

fn describe(args: &VerifyArgs, summary: &Summary) -> String {
    let mut lines = vec![
        format!("{} is intact: {} rows", args.location, HumanCount(summary.rows)),
        format!("taken: {}", taken(summary).unwrap_or_else(|| "unknown".to_owned())),
    ];
    lines.extend(summary.records_ms.map(records_time));
    for (database, types) in &summary.entities {
        let types = types.iter().map(|(kind, count)| format!("{kind} {}", HumanCount(*count)));
        lines.push(format!("database {database}: {}", types.collect::<Vec<_>>().join(", ")));
    }
    lines.extend([
        format!("records: {}", HumanCount(summary.records)),
        format!("files and search indexes: {}", HumanBytes(summary.file_bytes)),
        format!("users: {}", if summary.has_users { "yes" } else { "no" }),
    ]);
    lines.join("\n")
}

/// Says why a backup whose newest time is `latest_ms` fails `--max-age`, if it does.
pub(super) fn too_old(latest_ms: Option<u64>, max_age: Period, now_ms: u64) -> Option<String> {
    let Some(latest_ms) = latest_ms else {
        return Some("its age is unknown, so it fails --max-age".to_owned());
    };
    let age = Duration::from_millis(now_ms.saturating_sub(latest_ms));
    (age > max_age.0).then(|| {
        let age = SignedDuration::try_from(age).unwrap_or(SignedDuration::MAX);
        format!(
            "its newest restorable time is {}, {age:#} ago, which exceeds --max-age; check `kvs dump status`",
            precise(latest_ms)
        )
    })
}

/// Fails with `problem` after the report is `printed`. The problem takes precedence, because a closed pipe exits with 0.
pub(super) fn conclude(
    args: &VerifyArgs,
    problem: Option<String>,
    printed: Result,
    out: &mut Output,
) -> Result {
    let printed = printed.and_then(|()| out.flush());
    problem.map_or(printed, |problem| {
        Err(Failure::Refused(format!("the backup {} failed the check: {problem}", args.location)))
    })
}
