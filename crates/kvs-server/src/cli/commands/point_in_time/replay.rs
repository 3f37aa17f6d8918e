//! `kvs dump replay`, and the replay for `kvs dump load --until`.

use std::mem::discriminant;

use indicatif::HumanCount;
use kvs::ReserveGuard;
use kvs::archive::shipping::{ReplayProgress, Replayed, Repository, RestorePoint, Selector};
use kvs_frontend::error::Result;
use kvs_frontend::message;
use kvs_terminal::Output;
use kvs_terminal::progress::{self, Unit};
use kvs_transfer::location::{LocalArchive, shipping_failure};

use super::{describe, unchanged, warn_of_fork};
use crate::cli::args::RestoreArgs;
use crate::cli::args::point_in_time::{ReplayArgs, UntilArg};
use crate::cli::commands::backup_status::RECORDS_LAG_MS;
use crate::cli::commands::backups::{check_destination, report, send, stage};
use crate::cli::commands::restore::{
    Prepared, Source, needs_confirmation, precise, records_note, records_time, target_cluster,
    unless_stopped,
};
use crate::cli::target::Target;
use crate::signals::Signals;

/// `kvs dump replay`
pub(crate) async fn run(args: ReplayArgs, target: &Target, out: &mut Output) -> Result {
    let ReplayArgs { until, source, archive } = args;
    let backup = &source.backup;
    let (s3, keys, is_json) = (backup.s3.options(), backup.keys.checked()?, out.is_json());
    check_destination(&archive, &s3)?;
    let mut signals = Signals::new()?;
    let (local, is_in_place) = stage(&archive, keys, is_json)?;
    let replayed = async {
        let reserve = target.reserve_guard().await;
        let repository = super::open(&backup.location, &s3, keys, reserve).map_err(unchanged)?;
        let point = locate(&repository, &source.selector(), until, is_json).await?;
        let replayed = replay(&repository, &point, &local, reserve, is_json).await?;
        Ok((point, replayed))
    };
    let (point, replayed) = unless_stopped(&mut signals, Box::pin(replayed)).await?;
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
        describe_source(&point, &replayed)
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
    let selector = Selector {
        cluster: args.cluster.clone(),
        chain: args.chain,
        target: target_cluster(target).await.map(|cluster| cluster.id),
    };
    let point = locate(&repository, &selector, until, is_json).await?;
    if args.replace && !args.delete_current_data {
        let records = point.has_old_records.then(|| format!("; {}", records_note(point.base_ms())));
        let (time, records) = (precise(point.time_ms), records.unwrap_or_default());
        let details = format!("{}, as of {time}{records}", describe(&point.span));
        return Err(needs_confirmation(args, target, &details, None).await);
    }
    let local = LocalArchive::temporary(location)?.1;
    let replayed = replay(&repository, &point, &local, reserve, is_json).await?;
    let text = describe_source(&point, &replayed);
    let Replayed { time_ms, cluster, chain, skipped_bases, .. } = replayed;
    let source = Some(Source { time_ms, cluster, chain, skipped_bases, text });
    Ok(Prepared { local, kvs: target.open_for_restore().await?, source })
}

async fn locate(
    repository: &Repository,
    selector: &Selector,
    until: UntilArg,
    is_json: bool,
) -> Result<RestorePoint> {
    let until = until.resolve();
    let spinner = progress::spinner(is_json, "finding the base");
    let point = repository.locate(selector, until).await;
    drop(spinner);
    let point = point.map_err(shipping_failure).map_err(unchanged)?;
    warn_of_fork(&point, is_json);
    Ok(point)
}

/// Replays with a progress bar for each stage, and warns of the damaged bases that were skipped.
async fn replay(
    repository: &Repository,
    point: &RestorePoint,
    to: &LocalArchive,
    reserve: ReserveGuard,
    is_json: bool,
) -> Result<Replayed> {
    let (mut bar, mut stage) =
        (progress::spinner(is_json, "fetching and verifying the base"), None);
    let since_base = |ms: u64| ms.saturating_sub(point.base_ms());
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
    let replayed = repository.replay(point, to.path(), reserve, &mut show).await;
    drop(bar);
    let replayed = replayed.map_err(shipping_failure).map_err(unchanged)?;
    for problem in &replayed.skipped_bases {
        message::note(&format!("WARNING: an older base was used, because {problem}"), is_json);
    }
    if let Some(problem) = &replayed.unread_erasures {
        let warning = "WARNING: repeat the erasures of members since the restored time, because the later backup can't be read";
        message::note(&format!("{warning}: {problem}"), is_json);
    }
    Ok(replayed)
}

/// Names the cluster and the chain of a replay, and says if its records are older than its other data.
fn describe_source(point: &RestorePoint, replayed: &Replayed) -> String {
    let source = format!("from: {}", describe(&point.span));
    if point.has_old_records {
        format!("{source}\n{}", records_note(replayed.records_ms))
    } else if replayed.time_ms.saturating_sub(replayed.records_ms) > RECORDS_LAG_MS {
        format!("{source}\n{}", records_time(replayed.records_ms))
    } else {
        source
    }
}
