//! `kvs dump replay`, and the replay for `kvs dump load --until`.

use std::mem::discriminant;

use indicatif::HumanCount;
use kvs::ReserveGuard;
use kvs::archive::shipping::{ReplayProgress, Replayed, Repository, RestorePoint};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message::one_line;
use kvs_terminal::Output;
use kvs_terminal::progress::{self, Unit};
use kvs_transfer::location::{LocalArchive, shipping_failure};

use crate::cli::args::RestoreArgs;
use crate::cli::args::point_in_time::{ReplayArgs, UntilArg};
use crate::cli::commands::backups::{check_destination, report, send, stage};
use crate::cli::commands::restore::{
    Prepared, needs_confirmation, precise, records_note, unless_stopped,
};
use crate::cli::target::Target;
use crate::signals::Signals;

/// `kvs dump replay`
pub(crate) async fn run(args: ReplayArgs, target: &Target, out: &mut Output) -> Result {
    let ReplayArgs { until, backup, archive } = args;
    let (s3, keys, is_json) = (backup.s3.options(), backup.keys.checked()?, out.is_json());
    check_destination(&archive, &s3)?;
    let mut signals = Signals::new()?;
    let (local, is_in_place) = stage(&archive, keys, is_json)?;
    let replayed = async {
        let reserve = target.reserve_guard().await;
        let repository = super::open(&backup.location, &s3, keys, reserve).map_err(unchanged)?;
        let point = locate(&repository, backup.cluster.as_deref(), until, is_json).await?;
        replay(&repository, &point, &local, reserve, is_json).await
    };
    let replayed = unless_stopped(&mut signals, Box::pin(replayed)).await?;
    if !is_in_place {
        let stop = async {
            signals.next().await;
        };
        send(&local, &archive, &s3, keys, target.reserve_guard().await, stop, is_json).await?;
    }
    let text = format!(
        "saved {} rows, as of {}\nreplayed: {} log entries from {} segments, onto {}\n{}",
        HumanCount(replayed.rows),
        precise(replayed.time_ms),
        HumanCount(replayed.entries),
        HumanCount(replayed.segments),
        replayed.base,
        records_note(replayed.records_ms)
    );
    report(&archive, &text, &replayed, out)
}

/// Replays into a temporary archive, and opens the store. Quick checks come first, because a replay can take long.
pub(crate) async fn prepare_load(
    args: &RestoreArgs,
    until: UntilArg,
    target: &Target,
    is_json: bool,
) -> Result<Prepared> {
    let (location, keys) = (&args.archive.location, args.archive.keys.checked()?);
    let reserve = match target.connect.is_empty() {
        true => ReserveGuard::default(),
        false => target.open().await?.reserve_guard().await.unwrap_or_default(),
    };
    let repository =
        super::open(location, &args.archive.s3.options(), keys, reserve).map_err(unchanged)?;
    let point = locate(&repository, args.cluster.as_deref(), until, is_json).await?;
    if args.replace && !args.delete_current_data {
        let details =
            format!("as of {}; {}", precise(point.time_ms), records_note(point.records_ms()));
        return Err(needs_confirmation(args, target, &details, None));
    }
    let local = LocalArchive::temporary(location)?.1;
    replay(&repository, &point, &local, reserve, is_json).await?;
    Ok(Prepared { local, kvs: target.open_or_create().await?, time_ms: Some(point.time_ms) })
}

async fn locate(
    repository: &Repository,
    cluster: Option<&str>,
    until: UntilArg,
    is_json: bool,
) -> Result<RestorePoint> {
    let until = until.resolve(is_json);
    let _spinner = progress::spinner(is_json, "finding the base");
    repository.locate(cluster, until).await.map_err(shipping_failure).map_err(unchanged)
}

/// Replays with a progress bar for each stage.
async fn replay(
    repository: &Repository,
    point: &RestorePoint,
    to: &LocalArchive,
    reserve: ReserveGuard,
    is_json: bool,
) -> Result<Replayed> {
    let (mut bar, mut stage) =
        (progress::spinner(is_json, "fetching and verifying the base"), None);
    let since_base = |ms: u64| ms.saturating_sub(point.records_ms());
    let mut show = |progress: ReplayProgress| {
        let (label, unit, position, total) = match progress {
            ReplayProgress::Base(rows) => ("reading the base", Unit::Rows, rows, None),
            ReplayProgress::Segments(ms) => (
                "replaying the log",
                Unit::Percent,
                since_base(ms),
                Some(since_base(point.time_ms)),
            ),
            ReplayProgress::Archive(rows) => ("writing the archive", Unit::Rows, rows, None),
        };
        if stage != Some(discriminant(&progress)) {
            bar.finish_and_clear();
            (bar, stage) =
                (progress::bar(is_json, label, unit, total), Some(discriminant(&progress)));
        }
        bar.set_position(position);
    };
    repository
        .replay(point, to.path(), reserve, &mut show)
        .await
        .map_err(shipping_failure)
        .map_err(unchanged)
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
