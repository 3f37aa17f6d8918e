//! `kvs import dump.rdb`.

use std::collections::BTreeMap;
use std::path::Path;

use indicatif::HumanCount;
use kvs::{Kvs, Options};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message;
use kvs_terminal::Output;
use kvs_terminal::progress::{self, Unit};
use kvs_transfer::rdb::{self, Checked, Examples, Existing, OptionNames, Report, Source, count};
use serde_json::json;

use crate::cli::args::RdbArgs;
use crate::cli::import_progress;
use crate::cli::target::Target;
use crate::signals::Signals;

pub(super) const FLAGS: OptionNames = OptionNames {
    source: "--source-db",
    target: "--db",
    replace: "--replace",
    keep: "--keep-existing",
    skip: "--skip-unsupported",
};

pub(crate) async fn run(path: &Path, args: &RdbArgs, target: &Target, out: &mut Output) -> Result {
    let source = Source::open(path)?;
    // A store is created only once the file has passed the check.
    let exists = !target.connect.is_empty() || Options::exists(target.store.dir())?;
    let mut kvs = if exists { Some(target.open().await?) } else { None };
    let imported = import(&source, args, target, &mut kvs, out).await;
    if let Some(kvs) = kvs {
        kvs.shutdown().await;
    }
    imported
}

pub(super) fn options(args: &RdbArgs, target: &Target) -> rdb::Options {
    let existing = match (args.replace, args.keep_existing) {
        (true, _) => Existing::Replace,
        (_, true) => Existing::Keep,
        _ => Existing::Refuse,
    };
    let mut options = rdb::Options::default();
    options.source_database = args.source_db;
    options.database = target.database;
    options.existing = existing;
    options.skip_unsupported = args.skip_unsupported;
    options
}

async fn import(
    source: &Source,
    args: &RdbArgs,
    target: &Target,
    kvs: &mut Option<Kvs>,
    out: &mut Output,
) -> Result {
    let options = options(args, target);
    let is_json = out.is_json();
    let bar = |label| {
        import_progress::callback(progress::bar(is_json, label, Unit::Bytes, Some(source.bytes)))
    };
    let checked = Checked::new(source, kvs.as_ref(), options, &FLAGS, &bar("checking")).await?;
    checked.notes().for_each(|note| message::note(&note, is_json));
    checked.verdict()?;

    let report = &checked.report;
    let kept = if options.existing == Existing::Keep { report.existing.count } else { 0 };
    if args.dry_run {
        return summarize(report, report.types.values().sum::<u64>() - kept, kept, true, out);
    }
    let kvs = match kvs {
        Some(kvs) => kvs,
        none => none.insert(target.open_or_create().await?),
    };
    // The default action of a signal would leave the temporary directory behind.
    let mut signals = Signals::new()?;
    let stop = async { Failure::Refused(format!("received {}", signals.next().await)) };
    let keys = checked.load(kvs, &bar("importing"), stop).await?;
    summarize(report, keys, kept, false, out)
}

fn summarize(report: &Report, keys: u64, kept: u64, is_dry_run: bool, out: &mut Output) -> Result {
    let Report { targets, types, expired, dropped, .. } = report;
    let replaced = report.existing.count - kept;
    if out.is_json() {
        let databases: BTreeMap<_, _> =
            targets.iter().map(|(number, keys)| (number.to_string(), keys)).collect();
        let unsupported = report.losses.iter().map(|(loss, Examples { count, examples })| {
            json!({ "what": loss.to_string(), "count": count, "examples": examples, "effect": loss.consequence() })
        });
        return out.json(&json!({
            "dry_run": is_dry_run, "keys": keys, "databases": databases, "types": types, "replaced": replaced,
            "kept": kept, "expired": expired, "skipped": dropped, "unsupported": unsupported.collect::<Vec<_>>(),
        }));
    }
    out.plain(format_args!(
        "{} {}",
        if is_dry_run { "would import" } else { "imported" },
        count(keys)
    ))?;
    for (number, keys) in targets {
        out.plain(format_args!("database {number}: {}", count(*keys)))?;
    }
    let others = [
        ("replaced", replaced),
        ("kept existing", kept),
        ("expired", *expired),
        ("skipped", *dropped),
    ];
    for (what, keys) in types.iter().map(|(name, keys)| (*name, *keys)).chain(others) {
        if keys > 0 {
            out.plain(format_args!("{what}: {}", HumanCount(keys)))?;
        }
    }
    Ok(())
}
