//! The data types that can be exported and imported. To add one, implement [`DataType`] and list it in [`ALL`].

mod board;
mod feed;
mod hash;
mod leaderboard;
mod league;
mod list;
mod scores;
#[cfg(feature = "search")]
mod search;
mod set;
mod sorted;
mod stream;
mod table;
mod tiers;
mod timeline;
mod zset;

use std::sync::Arc;

use async_trait::async_trait;
use futures_util::{Stream, StreamExt};
use kvs::board::Period;
use kvs::{BoxStream, Kvs};
use kvs_frontend::error::{Failure, Result};
use serde_json::Value;

use super::import::{ImportOptions, Job};
use super::input::Input;
use super::key_rights::KeyRights;
use super::row::Row;
use crate::counts::Counts;

const ALL: &[&dyn DataType] = &[
    &table::Tables,
    &feed::Feeds,
    &leaderboard::Leaderboards,
    &board::Boards,
    &sorted::SortedSets,
    &list::Lists,
    &set::Sets,
    &zset::ZSets,
    &hash::Hashes,
    &stream::Streams,
    &timeline::Timelines,
    #[cfg(feature = "search")]
    &search::Indexes,
];

/// The type name of search results. Indexes have their own namespace.
const INDEX: &str = "index";

/// The export and import of one data type.
#[async_trait]
pub(super) trait DataType: Sync {
    /// Returns the type's name, as `kvs ls` prints it.
    fn name(&self) -> &'static str;

    /// Returns the import options that apply to this type, apart from those for reading a file.
    fn options(&self) -> &'static [&'static str];

    /// Returns whether the type has its own loader for files that are not exports.
    fn reads_files_itself(&self) -> bool {
        false
    }

    /// Starts to read the selected data.
    async fn export(&self, kvs: &Kvs, selection: &Selection) -> Result<Export>;

    /// Imports a file, usually through [`Job::run`], and returns what became of its records.
    async fn import(&self, job: &mut Job) -> Result<Counts>;
}

/// What to export.
#[derive(Debug, Default)]
pub struct Selection {
    /// The name of an entity or of a search index.
    pub name: String,
    /// The maximum number of records.
    pub limit: Option<usize>,
    /// One period of a board, instead of all.
    pub period: Option<Period>,
    /// A search in the query language.
    pub query: Option<String>,
    /// A search for text as people type it.
    pub text: Option<String>,
    /// The field that sorts the results of a search.
    pub sort: Option<String>,
    /// Whether `sort` puts the largest value first.
    pub is_descending: bool,
    /// `None` if the store checks the rights itself.
    #[doc(hidden)]
    pub rights: Option<Arc<dyn KeyRights>>,
}

pub(super) type Rows = BoxStream<'static, Row, Failure>;

/// The contents of an entity.
pub(super) struct Export {
    /// What an import needs besides the rows: a JSON object, or `null`.
    pub(super) declaration: Value,
    /// The CSV columns to write if there are no rows.
    pub(super) columns: Vec<String>,
    pub(super) rows: Rows,
}

impl Export {
    fn new<T, E: Into<kvs::Error>>(
        declaration: Value,
        columns: impl IntoIterator<Item = impl Into<String>>,
        items: impl Stream<Item = Result<T, E>> + Send + 'static,
        row: impl Fn(T) -> Result<Row> + Send + 'static,
    ) -> Self {
        let rows = Box::pin(items.map(move |item| row(item.map_err(Into::<kvs::Error>::into)?)));
        Self { declaration, columns: columns.into_iter().map(Into::into).collect(), rows }
    }
}

/// Returns the type of the selected data.
pub(super) async fn for_export(kvs: &Kvs, selection: &Selection) -> Result<&'static dyn DataType> {
    let Selection { name, period, query, text, sort, is_descending, .. } = selection;
    let is_search = query.is_some() || text.is_some() || sort.is_some() || *is_descending;
    let kind = if is_search { None } else { kvs.type_of(name).await? };
    if period.is_some() && kind.as_deref() != Some(kvs::board::TYPE) {
        return Err(Failure::Usage(format!("{name:?} is not a board, so it has no periods")));
    }
    match kind {
        Some(kind) => named(&kind),
        None => named(INDEX).map_err(|_without_search| nothing_named(name)),
    }
}

/// Returns the type to import into, and checks that the options apply to it.
pub(super) async fn for_import(
    kvs: &Kvs,
    name: &str,
    input: &Input,
    options: &ImportOptions,
) -> Result<&'static dyn DataType> {
    let existing = kvs.type_of(name).await?;
    let exported = input.description.as_ref().map(|description| &description.kind);
    let Some(kind) = options.kind.as_ref().or(exported).or(existing.as_ref()) else {
        return Err(Failure::Usage(format!(
            "{} is not an export and {name:?} does not exist, so the option `as` is needed: {}",
            input.source.name(),
            names()
        )));
    };
    let data_type = named(kind)?;
    if let Some(existing) = existing.as_ref().filter(|it| *it != kind && kind != INDEX) {
        return Err(input.refused(format!("{name:?} has the type {existing}, not {kind}")));
    }
    let given = options.columns().into_iter().filter(|(_, columns)| !columns.is_empty());
    let others = [
        options.mode.map(|_| "mode"),
        options.replace.then_some("replace"),
        options.period.map(|_| "period"),
        options.rows.skip_invalid.then_some("skip_invalid"),
    ];
    for option in given.map(|(option, _)| option).chain(others.into_iter().flatten()) {
        if !data_type.options().contains(&option) {
            return Err(Failure::Usage(format!(
                "the option `{option}` does not apply to the type {kind}"
            )));
        }
    }
    if options.append && !data_type.options().contains(&"append") {
        return Err(Failure::Usage(
            "the option `append` applies only to a feed or a list".to_owned(),
        ));
    }
    let update = options.mode.map(|_| "mode").or(options.tier.as_ref().map(|_| "tier"));
    if let Some(option) = update.filter(|_| options.replace) {
        return Err(Failure::Usage(format!(
            "the options `replace` and `{option}` exclude each other"
        )));
    }
    if !options.replace && (options.force && kind != "table" || options.period.is_some()) {
        return Err(Failure::Usage(
            "the options `force` and `period` need the option `replace`".to_owned(),
        ));
    }
    Ok(data_type)
}

/// Returns the note for a file with more members than a board's size limit.
pub(super) fn over_limit(limit: u64) -> String {
    format!("the board keeps only its best {limit} members, so the others were left out")
}

fn named(kind: &str) -> Result<&'static dyn DataType> {
    let found = ALL.iter().copied().find(|data_type| data_type.name() == kind);
    found.ok_or_else(|| {
        Failure::Refused(format!(
            "the type {kind:?} can't be exported or imported; these can: {}",
            names()
        ))
    })
}

fn names() -> String {
    ALL.iter().map(|data_type| data_type.name()).collect::<Vec<_>>().join(", ")
}

/// Returns the values of the import option `as`, for help texts. They are the same with and without the feature `search`.
pub fn type_choices() -> String {
    let entities = ALL.iter().map(|data_type| data_type.name()).filter(|name| *name != INDEX);
    format!("{} or {INDEX}", Vec::from_iter(entities).join(", "))
}

fn nothing_named(name: &str) -> Failure {
    Failure::not_found(format!("there is no entity or index named {name:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The data types without rows: a register is a single value, and a directory's files are copied with `kvs file`.
    const EXEMPT: [&str; 2] = ["register", "directory"];

    #[test]
    fn every_data_type_can_be_exported_or_is_exempt() {
        for name in kvs::type_names() {
            assert_ne!(named(name).is_ok(), EXEMPT.contains(&name), "{name}");
        }
    }
}
