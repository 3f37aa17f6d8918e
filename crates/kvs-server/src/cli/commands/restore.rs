//! `kvs dump load`, `kvs dump verify` and `kvs dump abort`.

use indicatif::{HumanBytes, HumanCount};
use jiff::Timestamp;
use kvs::Kvs;
use kvs::archive::{self, RestoreOptions, RestoredUsers, Summary};
use kvs_frontend::error::{Failure, Result};
use kvs_terminal::Output;
use kvs_terminal::progress::{self, Unit};
use kvs_transfer::location::LocalArchive;
use serde_json::json;

use crate::cli::args::{ArchiveArgs, RestoreArgs};
use crate::cli::target::Target;
use crate::signals::Signals;

pub(crate) async fn load(args: RestoreArgs, target: &Target, out: &mut Output) -> Result {
    let mut signals = Signals::new()?;
    let (local, kvs) = unless_stopped(&mut signals, Box::pin(prepare(&args, target))).await?;
    let mut options = RestoreOptions::default().replace(args.replace);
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
        report = restored => report.map_err(|error| local.explain(error))?,
        _ = signals.next() => {
            let mut what = "the restore was stopped, and the data may be incomplete; run it again".to_owned();
            if args.replace && !target.connect.is_empty() {
                what += ". The cluster may stay read-only until then, or until you run `kvs dump abort`";
            }
            return Err(Failure::Incomplete { what, source: None });
        }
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
    out.line(format_args!("loaded {} rows{users}{unreadable}", HumanCount(report.rows)), &report)
}

/// Fetches the archive, and opens the store.
async fn prepare(args: &RestoreArgs, target: &Target) -> Result<(LocalArchive, Kvs)> {
    let local =
        args.archive.location.fetch(&args.archive.s3.options(), target.reserve_guard()).await?;
    let explain = |error| local.explain(error);
    if args.replace && !args.delete_current_data {
        let summary = archive::verify(local.path()).await.map_err(explain)?;
        return Err(Failure::Refused(needs_confirmation(args, target, &summary)));
    }
    if target.connect.is_empty() {
        // Verify first, so that an invalid file does not leave an empty store behind.
        archive::check(local.path()).await.map_err(explain)?;
    }
    Ok((local, target.open_or_create().await?))
}

/// Runs `work`, which changes no data, until a signal arrives. The signal's default action would leave a fetched archive behind.
async fn unless_stopped<T>(
    signals: &mut Signals,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    tokio::select! {
        biased;
        signal = signals.next() => Err(Failure::Refused(format!("stopped by {signal}; nothing was changed"))),
        done = work => done,
    }
}

/// Says what `--replace` would do.
fn needs_confirmation(args: &RestoreArgs, target: &Target, summary: &Summary) -> String {
    let database = target.database.unwrap_or_default();
    let deleted = match (&args.name, &args.prefix) {
        (Some(name), _) => format!("the key {name:?} in database {database}"),
        (None, Some(prefix)) => {
            format!("all keys that start with {prefix:?} in database {database}")
        }
        (None, None) => "all data in all databases".to_owned(),
    };
    let taken = taken(summary).map_or_else(String::new, |time| format!(", taken at {time}"));
    let read_only = match target.connect.is_empty() {
        true => "",
        false => " The cluster refuses writes until the restore has finished.",
    };
    let replaces_users = args.replace_users || !(args.keep_users || args.is_partial());
    let users = match summary.has_users && replaces_users {
        true => {
            " The backup's users and passwords replace the current ones, unless you use --keep-users."
        }
        false => "",
    };
    format!(
        "--replace deletes {deleted}, and then loads the backup {} ({} rows{taken}).{users}{read_only} Nothing was changed. To \
         continue, add --delete-current-data",
        args.archive.location,
        HumanCount(summary.rows)
    )
}

pub(crate) async fn verify(args: ArchiveArgs, out: &mut Output) -> Result {
    let is_json = out.is_json();
    let verified = async {
        let local =
            args.location.fetch(&args.s3.options(), async { kvs::ReserveGuard::default() }).await?;
        let _spinner = progress::spinner(is_json, "verifying");
        archive::verify(local.path()).await.map_err(|error| local.explain(error))
    };
    let mut signals = Signals::new()?;
    let summary = unless_stopped(&mut signals, Box::pin(verified)).await?;
    let mut lines = vec![
        format!("{} is intact: {} rows", args.location, HumanCount(summary.rows)),
        format!("taken: {}", taken(&summary).unwrap_or_else(|| "unknown".to_owned())),
    ];
    for (database, types) in &summary.entities {
        let types = types.iter().map(|(kind, count)| format!("{kind} {}", HumanCount(*count)));
        lines.push(format!("database {database}: {}", types.collect::<Vec<_>>().join(", ")));
    }
    lines.extend([
        format!("records: {}", HumanCount(summary.records)),
        format!("files and search indexes: {}", HumanBytes(summary.file_bytes)),
        format!("users: {}", if summary.has_users { "yes" } else { "no" }),
    ]);
    out.line(lines.join("\n"), &summary)
}

/// Formats the time of the backup, if the archive has it.
fn taken(summary: &Summary) -> Option<String> {
    let seconds = i64::try_from(summary.taken_ms? / 1_000).ok()?;
    Some(Timestamp::from_second(seconds).ok()?.to_string())
}

pub(crate) async fn abort(target: &Target, out: &mut Output) -> Result {
    let is_aborted = target.open().await?.abort_restore().await?;
    let text = match is_aborted {
        true => "the cluster accepts writes again; its data is only partly restored",
        false => "there is no interrupted restore",
    };
    out.line(text, &json!({ "aborted": is_aborted }))
}
