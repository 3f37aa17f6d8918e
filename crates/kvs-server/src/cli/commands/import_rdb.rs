//! `kvs import dump.rdb`.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;

use indicatif::HumanCount;
use kvs::env::Env;
use kvs::{Kvs, Options};
use kvs_frontend::error::{self, Failure, Result};
use kvs_transfer::rdb::{self, Examples, Existing, Plan, Report, Source};
use serde_json::json;

use crate::cli::args::RdbArgs;
use crate::cli::progress::{self, Unit};
use crate::cli::target::Target;
use crate::output::Output;
use crate::signals::Signals;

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

async fn import(
    source: &Source,
    args: &RdbArgs,
    target: &Target,
    kvs: &mut Option<Kvs>,
    out: &mut Output,
) -> Result {
    let existing = match (args.replace, args.keep_existing) {
        (true, _) => Existing::Replace,
        (_, true) => Existing::Keep,
        _ => Existing::Refuse,
    };
    let now_ms = kvs.as_ref().map_or_else(|| Env::system().clock.now_ms(), Kvs::now_ms);
    let plan = Plan { source: args.source_db, target: target.database, existing, now_ms };
    let is_json = out.is_json();
    let bar =
        |label| progress::callback(progress::bar(is_json, label, Unit::Bytes, Some(source.bytes)));
    let store = kvs.as_ref().map(Kvs::entities);
    if let Some(store) = store
        && !store.is_upgraded("import").await?
    {
        return Err(Failure::Refused(
            "an RDB file needs feature level 2; run `kvs ring upgrade` first".to_owned(),
        ));
    }
    let report =
        rdb::check(source, &plan, store, &bar("checking")).await.map_err(
            |failure| match failure {
                Failure::Refused(problem) => {
                    Failure::Refused(format!("{problem}; nothing was changed"))
                }
                failure => failure,
            },
        )?;

    for (loss, keys) in &report.losses {
        error::note(&format!("{loss}: {}; {}", named(keys), loss.consequence()), is_json);
    }
    let problems = problems(&report, &plan, args.skip_unsupported);
    if !problems.is_empty() {
        return Err(Failure::Refused(format!(
            "{}: {}; nothing was changed",
            source.name,
            problems.join("; ")
        )));
    }

    let kept = if existing == Existing::Keep { report.existing.count } else { 0 };
    if args.dry_run {
        return summarize(&report, report.types.values().sum::<u64>() - kept, kept, true, out);
    }
    let kvs = match kvs {
        Some(kvs) => kvs,
        none => none.insert(target.open_or_create().await?),
    };
    // The default action of a signal would leave the temporary directory behind.
    let mut signals = Signals::new()?;
    let stop = async { Failure::Refused(format!("received {}", signals.next().await)) };
    let keys = rdb::load(source, &plan, kvs.entities(), &bar("importing"), stop).await?;
    summarize(&report, keys, kept, false, out)
}

/// Returns the reasons not to import the file.
fn problems(report: &Report, plan: &Plan, skips_unsupported: bool) -> Vec<String> {
    let databases =
        list(report.sources.iter().map(|(number, keys)| format!("{number} ({})", count(*keys))));
    match (plan.source, plan.target) {
        (Some(source), _) if !report.sources.contains_key(&source) && !databases.is_empty() => {
            return vec![format!("it has no keys in database {source}, only in {databases}")];
        }
        (None, Some(_)) if report.sources.len() > 1 => {
            return vec![format!(
                "it has the databases {databases}; choose one with --source-db, or leave out --db to keep their numbers"
            )];
        }
        _ => {}
    }
    let mut problems = Vec::new();
    let losses = list(report.losses.keys().filter(|loss| !loss.is_harmless()));
    if !losses.is_empty() && !skips_unsupported {
        problems.push(format!(
            "kvs can't keep or use its {losses}; add --skip-unsupported to import the rest"
        ));
    }
    match plan.existing {
        Existing::Refuse if report.existing.count > 0 => problems.push(format!(
            "keys that exist already: {}; add --replace or --keep-existing",
            named(&report.existing)
        )),
        Existing::Replace if report.irreplaceable.count > 0 => problems.push(format!(
            "keys that exist with a type that Redis doesn't have: {}; delete them, or use --keep-existing",
            named(&report.irreplaceable)
        )),
        _ => {}
    }
    problems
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

fn count(keys: u64) -> String {
    format!("{} {}", HumanCount(keys), if keys == 1 { "key" } else { "keys" })
}

/// Formats keys as `"a", "b", "c" and 7 more`.
fn named(keys: &Examples) -> String {
    let names = list(keys.examples.iter().map(|name| format!("{name:?}")));
    match keys.count - keys.examples.len() as u64 {
        0 => names,
        more => format!("{names} and {} more", HumanCount(more)),
    }
}

fn list(items: impl Iterator<Item = impl Display>) -> String {
    items.map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}
