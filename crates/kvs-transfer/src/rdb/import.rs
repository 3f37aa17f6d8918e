//! An import from start to finish: checks the file, decides whether to import it, and loads it.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::future::pending;
use std::path::Path;

use kvs::entities::Executor;
use kvs::env::blocking;
use kvs::{Database, Kvs};
use kvs_frontend::error::{Failure, Result};
use kvs_macros::boxed;

use super::check::{Report, check, grouped};
use super::load::load;
use super::plan::{Existing, OptionNames, Options, Plan};
use super::source::Source;
use crate::progress::Progress;

/// The result of an [`import`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Imported {
    /// The number of keys that were written.
    pub keys: u64,
    /// What was left out or changed, in words for the user.
    pub notes: Vec<String>,
}

/// Imports the RDB file at `path`, after checking all of it. Each key appears at once, and with its TTL.
///
/// The path `-` means stdin. Large keys are first built in a temporary directory, so they need a build of `kvs` with an
/// on-disk backend. See the [module](super) for an example.
///
/// # Errors
/// After [`Error::Incomplete`](Failure::Incomplete), some keys are imported, and the message says how to resume. After any
/// other error, nothing has changed.
pub async fn import(kvs: &Kvs, path: impl AsRef<Path>, options: Options) -> Result<Imported> {
    let path = path.as_ref().to_owned();
    let source = blocking(move || Source::open(&path)).await?;
    let progress = Progress::default();
    let checked =
        Checked::new(&source, Some(kvs), options, &OptionNames::FIELDS, &progress).await?;
    checked.verdict()?;
    let keys = checked.load(kvs, &progress, pending()).await?;
    Ok(Imported { keys, notes: checked.notes().collect() })
}

/// A file that has been read once, for a caller that runs the steps of an [`import`] itself.
pub struct Checked<'a> {
    source: &'a Source,
    plan: Plan,
    /// What the import will do.
    pub report: Report,
}

impl<'a> Checked<'a> {
    /// Reads the whole file. `kvs` is `None` if the store doesn't exist yet.
    #[boxed]
    pub async fn new(
        source: &'a Source,
        kvs: Option<&Kvs>,
        options: Options,
        names: &'static OptionNames,
        progress: &Progress,
    ) -> Result<Self> {
        let store = kvs.map(Kvs::entities);
        Self::of(source, Plan::new(kvs, options, names).await?, store, progress).await
    }

    pub(super) async fn of(
        source: &'a Source,
        plan: Plan,
        store: Option<&Executor>,
        progress: &Progress,
    ) -> Result<Self> {
        match check(source, &plan, store, progress).await {
            Ok(report) => Ok(Self { source, plan, report }),
            Err(Failure::Refused(problem)) => {
                Err(Failure::Refused(format!("{problem}; nothing was changed")))
            }
            Err(failure) => Err(failure),
        }
    }

    /// Returns the databases to import into, each with its number in the file.
    pub(super) fn databases(&self) -> BTreeMap<Database, u64> {
        let sources = self.report.sources.keys().copied().chain(self.plan.options.source_database);
        let selected = sources.filter(|source| self.plan.selects(*source));
        selected.filter_map(|source| Some((self.plan.destination(source)?, source))).collect()
    }

    /// Describes what the import leaves out or changes.
    pub fn notes(&self) -> impl Iterator<Item = String> {
        let losses = self.report.losses.iter();
        losses.map(|(loss, keys)| format!("{loss}: {keys}; {}", loss.consequence()))
    }

    /// Fails if the options don't allow the import.
    pub fn verdict(&self) -> Result {
        let problems = self.problems().join("; ");
        if problems.is_empty() {
            return Ok(());
        }
        Err(Failure::Refused(format!("{}: {problems}; nothing was changed", self.source.name)))
    }

    /// Writes the keys until `stop` completes, and returns their number.
    pub async fn load(
        &self,
        kvs: &Kvs,
        progress: &Progress,
        stop: impl Future<Output = Failure> + Send,
    ) -> Result<u64> {
        load(self.source, &self.plan, (kvs, kvs.entities()), progress, stop).await
    }

    fn problems(&self) -> Vec<String> {
        let (report, options) = (&self.report, self.plan.options);
        let OptionNames { source, target, replace, keep, skip } = self.plan.names;
        let sizes = report.sources.iter();
        let databases = list(sizes.map(|(number, keys)| format!("{number} ({})", count(*keys))));
        let zero = u64::from(self.plan.zero.number());
        match (options.source_database, options.database) {
            // A running server may fill the database later.
            (Some(_), _) if self.plan.is_live => {}
            (None, None)
                if zero > 0 && [0, zero].iter().all(|it| report.sources.contains_key(it)) =>
            {
                return vec![format!(
                    "it has the databases 0 and {zero}, which are the same one on this ring's Redis port; import them one at a time, with {source} and {target}"
                )];
            }
            (Some(source), _) if !report.sources.contains_key(&source) && !databases.is_empty() => {
                return vec![format!("it has no keys in database {source}, only in {databases}")];
            }
            (None, Some(_)) if report.sources.len() > 1 => {
                return vec![format!(
                    "it has the databases {databases}; choose one with {source}, or leave out {target} to keep their numbers"
                )];
            }
            _ => {}
        }
        let mut problems = Vec::new();
        let losses = list(report.losses.keys().filter(|loss| !loss.is_harmless()));
        if !losses.is_empty() && !options.skip_unsupported {
            problems
                .push(format!("kvs can't keep or use its {losses}; add {skip} to import the rest"));
        }
        match options.existing {
            Existing::Refuse if report.existing.count > 0 => problems.push(format!(
                "keys that exist already: {}; add {replace} or {keep}",
                report.existing
            )),
            Existing::Replace if report.irreplaceable.count > 0 => problems.push(format!(
                "keys that exist with a type that Redis doesn't have: {}; delete them, or use {keep}",
                report.irreplaceable
            )),
            _ => {}
        }
        problems
    }
}

/// Formats a number of keys, as in `1,200 keys`.
pub fn count(keys: u64) -> String {
    format!("{} {}", grouped(keys), if keys == 1 { "key" } else { "keys" })
}

fn list(items: impl Iterator<Item = impl Display>) -> String {
    items.map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}
