//! `kvs dump load` and `kvs dump abort`.

use std::io::ErrorKind;

use indicatif::HumanCount;
use jiff::Timestamp;
use kvs::Kvs;
use kvs::archive::{self, ArchiveError, RestoreOptions, RestoreReport, RestoredUsers, Summary};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message::one_line;
use kvs_terminal::Output;
use kvs_terminal::progress::{self, Unit};
use kvs_transfer::location::{LocalArchive, Location};
use serde::Serialize;
use serde_json::json;

#[cfg(feature = "server")]
use super::ring::ClusterName;
use crate::cli::args::{ArchiveArgs, RestoreArgs};
use crate::cli::target::Target;
use crate::signals::Signals;

const NOT_EMPTY: &str = "the target already has data, so nothing was changed. Add --replace to delete that data first, --name or \
    --prefix to restore only some keys, or --merge to overwrite the keys that the backup has, which can undo a part of a transaction";
const STOPPED: &str = "the restore was stopped, and its keys may stay closed until you repeat it (with --replace if the target was \
    empty before), or run `kvs dump abort`";

/// An archive that is ready to be loaded, and the store for it.
pub(crate) struct Prepared {
    pub(super) local: LocalArchive,
    pub(super) kvs: Kvs,
    /// What `--until` has selected.
    pub(super) source: Option<Source>,
}

/// The part of a continuous backup that an archive was replayed from.
#[derive(Serialize)]
#[cfg_attr(not(feature = "server"), allow(dead_code, reason = "only a replay has a source"))]
pub(super) struct Source {
    pub(super) time_ms: u64,
    pub(super) cluster: String,
    pub(super) chain: u64,
    pub(super) skipped_bases: Vec<String>,
    /// The lines that describe it.
    #[serde(skip)]
    pub(super) text: String,
}

/// The JSON output of `kvs dump load`.
#[derive(Serialize)]
struct Loaded {
    #[serde(flatten)]
    report: RestoreReport,
    #[serde(flatten)]
    source: Option<Source>,
    #[serde(skip_serializing_if = "Option::is_none")]
    warning: Option<&'static str>,
}

pub(crate) async fn load(args: RestoreArgs, target: &Target, out: &mut Output) -> Result {
    let mut signals = Signals::new()?;
    let prepared = async {
        #[cfg(feature = "server")]
        if let Some(until) = args.until {
            return super::point_in_time::replay::prepare_load(&args, until, target, out.is_json())
                .await;
        }
        prepare(&args, target).await
    };
    let Prepared { local, kvs, source } = unless_stopped(&mut signals, Box::pin(prepared)).await?;
    let mut options = RestoreOptions::default().replace(args.replace).merge(args.merge);
    if args.replace_users || args.keep_users {
        options = options.replace_users(args.replace_users);
    }
    let options = match (args.name, args.prefix) {
        (Some(name), _) => options.name(name),
        (None, Some(prefix)) => options.prefix(prefix),
        (None, None) => options,
    };
    let bar = progress::bar(out.is_json(), "loading", Unit::Rows, Some(0));
    let restored = kvs.restore_with_report(local.path(), &options, move |progress| {
        bar.set_length(progress.total.unwrap_or(progress.rows));
        bar.set_position(progress.rows);
    });
    let report = tokio::select! {
        biased;
        report = restored => report.map_err(|error| match error {
            kvs::Error::Archive(ArchiveError::NotEmpty { .. }) => Failure::Refused(NOT_EMPTY.to_owned()),
            error => local.explain(error),
        })?,
        _ = signals.next() => return Err(Failure::Incomplete { what: STOPPED.to_owned(), source: None }),
    };
    let users = match report.users {
        None => "",
        Some(RestoredUsers::Loaded) => "\nusers: loaded from the archive, because there were none",
        Some(RestoredUsers::Replaced) => {
            "\nusers: replaced with the archive's. Changes to users and passwords since the backup are undone"
        }
        Some(_) => "\nusers: kept as they are. To restore the archive's users, add --replace-users",
    };
    let unreadable = report
        .unreadable
        .as_ref()
        .map(|names| format!("\nleft out, because they are malformed: {names}"));
    let unreadable = unreadable.unwrap_or_default();
    let times = match (&source, report.records_ms) {
        (Some(source), _) => format!(", as of {}\n{}", precise(source.time_ms), source.text),
        (None, Some(ms)) => format!("\n{}", records_time(ms)),
        (None, None) => String::new(),
    };
    let text = format!("loaded {} rows{times}{users}{unreadable}", HumanCount(report.rows));
    let warning = report.users.and_then(RestoredUsers::warning);
    let warnings = report.retry_warning.into_iter().chain(warning);
    let text = warnings.fold(text, |text, warning| format!("{text}\nwarning: {warning}"));
    out.line(text, &Loaded { report, source, warning })
}

/// Fetches the archive, and opens the store.
async fn prepare(args: &RestoreArgs, target: &Target) -> Result<Prepared> {
    let local = fetch(&args.archive, target).await?;
    let explain = |error| local.explain(error);
    if args.replace && !args.delete_current_data {
        let summary = archive::verify(local.path()).await.map_err(explain)?;
        let taken = taken(&summary).map(|time| format!(", taken at {time}")).unwrap_or_default();
        let records =
            summary.records_ms.map(|ms| format!("; {}", records_time(ms))).unwrap_or_default();
        let details = format!("{} rows{taken}{records}", HumanCount(summary.rows));
        return Err(needs_confirmation(args, target, &details, Some(summary.has_users)).await);
    }
    if target.connect.is_empty() {
        // Verify first, so that an invalid file does not leave an empty store behind.
        archive::check(local.path()).await.map_err(explain)?;
    }
    Ok(Prepared { local, kvs: target.open_for_restore().await?, source: None })
}

/// Fetches and decrypts the archive to load. If the location may be a directory of backups, the error says how to restore from one.
async fn fetch(
    ArchiveArgs { location, s3, keys }: &ArchiveArgs,
    target: &Target,
) -> Result<LocalArchive> {
    let advice = match cfg!(feature = "server") {
        true => ". To restore a continuous backup, add --until TIME or --until latest",
        false => "",
    };
    if matches!(location, Location::Path(path) if path.is_dir()) {
        return Err(Failure::Refused(format!(
            "{location} is a directory, not an archive; `kvs dump list {location}` shows its backups{advice}"
        )));
    }
    let keys = keys.checked()?;
    let fetched = location.fetch(&s3.options(), target.reserve_guard()).await;
    let fetched = fetched.map_err(|failure| match &failure {
        Failure::Usage(problem) => Failure::Usage(format!("{problem}{advice}")),
        Failure::Input { source, .. }
            if source.kind() == ErrorKind::NotFound && may_be_prefix(location) =>
        {
            Failure::Refused(one_line(&failure) + advice)
        }
        _ => failure,
    })?;
    let decrypted = fetched.decrypt(keys, target.reserve_guard()).await;
    decrypted.map_err(|failure| Failure::Refused(one_line(&failure) + ". Nothing was changed"))
}

/// Returns whether `location` may be an S3 prefix instead of an archive.
pub(super) fn may_be_prefix(location: &Location) -> bool {
    matches!(location, Location::S3 { key, .. } if !key.ends_with(".zip") && !key.ends_with(".zip.age"))
}

/// Runs `work`, which changes no data, until a signal arrives. The signal's default action would leave a fetched archive behind.
pub(super) async fn unless_stopped<T>(
    signals: &mut Signals,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    tokio::select! {
        biased;
        signal = signals.next() => Err(Failure::Refused(format!("stopped by {signal}; nothing was changed"))),
        done = work => done,
    }
}

/// Returns the cluster that a restore writes to, or `None` for an embedded store and for an unreachable server.
#[cfg(feature = "server")]
pub(super) async fn target_cluster(target: &Target) -> Option<ClusterName> {
    if target.connect.is_empty() {
        return None;
    }
    Box::pin(async { Some(ClusterName::ask(&target.connect.open_one().await.ok()?).await) }).await
}

/// Says what `--replace` would do. `details` describes the backup, and `has_users` is `None` if it hasn't been read.
pub(super) async fn needs_confirmation(
    args: &RestoreArgs,
    target: &Target,
    details: &str,
    has_users: Option<bool>,
) -> Failure {
    let database = target.database.unwrap_or_default();
    let deleted = match (&args.name, &args.prefix) {
        (Some(name), _) => format!("the key {name:?} in database {database}"),
        (None, Some(prefix)) => {
            format!("all keys that start with {prefix:?} in database {database}")
        }
        (None, None) => "all data in all databases".to_owned(),
    };
    #[cfg(feature = "server")]
    let cluster = target_cluster(target).await.and_then(|cluster| cluster.label());
    #[cfg(not(feature = "server"))]
    let cluster = None::<String>;
    let cluster = cluster.map(|it| format!(" The target is cluster {it}.")).unwrap_or_default();
    let read_only = match target.connect.is_empty() {
        true => "",
        false => {
            " The cluster refuses writes until the restore has finished, and reads of that data too."
        }
    };
    let users = match (args.replace_users, has_users) {
        (true, Some(true)) => " The backup's users and passwords replace the current ones.",
        (true, None) => " If the backup has users, they replace the current ones.",
        _ if args.replace_users || args.keep_users || args.is_partial() => "",
        (_, Some(true) | None) => {
            " Existing users and passwords stay, unless you use --replace-users."
        }
        _ => "",
    };
    Failure::Refused(format!(
        "--replace deletes {deleted}, and then loads the backup {} ({details}).{cluster}{users}{read_only} Nothing was changed. To \
         continue, add --delete-current-data",
        args.archive.location
    ))
}

/// Formats the time of the backup, if the archive has it.
pub(super) fn taken(summary: &Summary) -> Option<String> {
    if summary.records_ms.is_some() {
        return summary.taken_ms.map(precise);
    }
    let seconds = i64::try_from(summary.taken_ms? / 1_000).ok()?;
    Some(Timestamp::from_second(seconds).ok()?.to_string())
}

/// Formats a time with its milliseconds, in a form that `--until` takes.
pub(super) fn precise(ms: u64) -> String {
    let time = i64::try_from(ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    format!("{:.3}", time.unwrap_or(Timestamp::MAX))
}

/// States the time of the records in a replayed archive.
pub(super) fn records_time(records_ms: u64) -> String {
    format!("plain records are as of {}", precise(records_ms))
}

/// Says that the records are older than the other data, as they are in a continuous backup of version 1.
#[cfg(feature = "server")]
pub(super) fn records_note(records_ms: u64) -> String {
    format!("plain records have no log, and are as of the base: {}", precise(records_ms))
}

pub(crate) async fn abort(target: &Target, out: &mut Output) -> Result {
    if target.connect.is_empty() {
        target.store.check_exists()?;
    }
    let is_aborted = target.open_for_restore().await?.abort_restore().await?;
    let text = match is_aborted {
        true => "reads and writes are accepted again; the data is only partly restored",
        false => "there is no interrupted restore",
    };
    out.line(text, &json!({ "aborted": is_aborted }))
}
