//! Loads records into a table.
//!
//! [`Load`] checks a file against the table and stores the column types. [`Import`] writes records in batches.

mod import;

use std::collections::{BTreeMap, HashMap};

use kvs::env::blocking;
use kvs::{COLUMNS_MAX, Column, ColumnType, Columns, JsonRecord, Kvs, Table, TableInfo};
use kvs_frontend::error::{Failure, Result};
use kvs_macros::boxed;
use serde::Serialize;
use serde_json::Value;

use crate::columns::{Known, ReadOptions, RowOptions};
use crate::counts::{Counts, KEYS_TRACKED_MAX};
use crate::coverage::Indexed;
use crate::documents::{self, Document, Documents, canonical, digest};
use crate::progress::{Progress, Update};
use crate::records::{Position, Source};
pub use import::Import;

/// A file that was checked against a table, but not stored yet.
pub struct Load {
    table: Table<Value, JsonRecord>,
    documents: Documents,
    /// The schema version of the records.
    version: u32,
    /// The types that the table doesn't remember yet, or `None` if there is nothing to tell it.
    types: Option<BTreeMap<String, Column>>,
    progress: Progress,
    /// Notes for the user on the column types, and on how ambiguous input was interpreted.
    pub notes: Vec<String>,
}

impl Load {
    /// Infers the column types of `source` and checks its records. `key` overrides the table's key fields.
    #[boxed]
    pub async fn check(
        kvs: &Kvs,
        name: &str,
        source: Source,
        key: Option<Vec<String>>,
        options: ReadOptions,
        rows: RowOptions,
        progress: Progress,
    ) -> Result<Self> {
        let table: Table<Value, JsonRecord> = kvs.entities().existing_table(name);
        let (info, columns) = (table.info().await?, table.columns().await?.unwrap_or_default());
        let key = key.unwrap_or_else(|| info.key.clone());
        if key.is_empty() {
            return Err(Failure::Usage(
                "the table has no key fields; pass --key FIELDS".to_owned(),
            ));
        }
        let mut notes = Vec::new();
        let is_typed = columns.is_typed || info.is_empty();
        let mut indexes = Vec::new();
        for index in &info.indexes {
            indexes.push(Indexed::of_table(&index.fields));
        }
        indexes.extend(search_indexes(kvs, name).await);
        let known = Known {
            types: columns.types,
            key,
            indexed: indexes.iter().flat_map(Indexed::ranged).collect(),
            is_untyped: !is_typed,
            has_records: !info.is_empty(),
            ..Known::default()
        };
        // The records are assumed to have the table's newest schema version.
        let version = info.newest_version();
        let (source, checking, before) =
            (source.with_progress(progress.clone()), progress.clone(), known.clone());
        let mut documents = blocking(move || {
            let mut documents = Documents::read(source, known, options, rows)?;
            checking.report(Update::Checking);
            check(&mut documents, &indexes, &info)?;
            Ok::<_, Failure>(documents)
        })
        .await?;
        notes.append(&mut documents.notes);
        let types = new_types(&documents, &before, &mut notes);
        let types = (!types.is_empty() || columns.is_typed != is_typed).then_some(types);
        Ok(Self { table, documents, version, types, progress, notes })
    }

    /// Stores the column types and the records, and returns what became of them.
    #[boxed]
    pub async fn write(self) -> Result<Counts> {
        let Self { table, documents, version, types, progress, .. } = self;
        progress.report(Update::Importing);
        if let Some(types) = types {
            table.declare_columns(&types).await?;
        }
        let rows = documents.iter().map(move |document| row(document, version));
        let added = Import::new(&table, rows, documents.count).put().await?;
        Ok(documents.counts(added))
    }
}

fn row(document: Result<Document>, version: u32) -> Result<(Value, JsonRecord)> {
    let Document { key, fields, .. } = document?;
    let key = one_or_list(key.into_iter().map(canonical).collect());
    Ok((key, JsonRecord { version, text: Value::Object(fields).to_string() }))
}

/// Returns what the front ends report about a table.
pub fn describe<'a>(info: &'a TableInfo, columns: &'a Columns) -> impl Serialize + 'a {
    #[derive(Serialize)]
    struct Description<'a> {
        #[serde(flatten)]
        info: &'a TableInfo,
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        columns: BTreeMap<&'a str, ColumnType>,
    }
    let columns = columns.types.iter().map(|(name, column)| (name.as_str(), column.kind));
    Description { info, columns: columns.collect() }
}

/// Builds a key from the values of its fields.
pub fn one_or_list(parts: Vec<Value>) -> Value {
    match <[Value; 1]>::try_from(parts) {
        Ok([one]) => one,
        Err(parts) => Value::Array(parts),
    }
}

/// Returns the types that differ from the remembered ones. If there are too many, those that queries need come first.
fn new_types(
    documents: &Documents,
    known: &Known,
    notes: &mut Vec<String>,
) -> BTreeMap<String, Column> {
    let types = documents.types().iter().filter(|(name, column)| {
        Column::is_valid_name(name) && known.types.get(*name) != Some(*column)
    });
    let (changed, mut added): (Vec<_>, Vec<_>) =
        types.partition(|(name, _)| known.types.contains_key(*name));
    added.sort_by_key(|(name, column)| {
        !(column.is_declared || known.key.contains(name) || known.indexed.contains(*name))
    });
    let capacity = COLUMNS_MAX.saturating_sub(known.types.len());
    if added.len() > capacity {
        notes.push(format!("the table remembers the types of only {COLUMNS_MAX} columns"));
        added.truncate(capacity);
    }
    changed.into_iter().chain(added).map(|(name, column)| (name.clone(), *column)).collect()
}

/// Checks the documents, and rejects a file in which two of them would violate a unique index. Beyond
/// [`KEYS_TRACKED_MAX`] keys, only the table detects that.
fn check(documents: &mut Documents, indexes: &[Indexed], info: &TableInfo) -> Result {
    let unique: Vec<_> = info.indexes.iter().filter(|index| index.is_unique).collect();
    // For each key, its last record: the number in the file, the position, and the digest of each index's values.
    let mut last = HashMap::<u64, (usize, Position, Vec<Option<u64>>)>::new();
    let mut number = 0;
    documents.check(indexes, |document| {
        let key = (!unique.is_empty()).then(|| digest(&document.key));
        if let Some(key) = key.filter(|key| last.len() < KEYS_TRACKED_MAX || last.contains_key(key))
        {
            let digests = unique.iter().map(|index| {
                let values = index
                    .fields
                    .iter()
                    .map(|field| documents::values(&mut document.fields, field).pop());
                let is_scalar = |values: &Vec<Value>| !values.iter().any(Value::is_array);
                values.collect::<Option<Vec<_>>>().filter(is_scalar).map(|values| digest(&values))
            });
            let digests = digests.collect();
            number += 1;
            last.insert(key, (number, document.position, digests));
        }
        Ok(())
    })?;
    let mut records: Vec<_> = last.into_values().collect();
    records.sort_unstable_by_key(|(number, ..)| *number);
    for (at, index) in unique.iter().enumerate() {
        let mut seen = HashMap::new();
        for (_, position, digests) in &records {
            if let Some(Some(digest)) = digests.get(at)
                && let Some(first) = seen.insert(*digest, position)
            {
                let fields = index.fields.join(",");
                let problem = format!(
                    "{position}: {first} has the same {fields}, which violates a unique index"
                );
                return Err(documents.refused(&problem));
            }
        }
    }
    Ok(())
}

/// Returns the fields of the search indexes that follow `table`. They serve only for notes and as hints, so an index
/// that can't be read is skipped.
#[cfg(feature = "search")]
async fn search_indexes(kvs: &Kvs, table: &str) -> Vec<Indexed> {
    let mut found = Vec::new();
    for name in kvs.indexes().await.unwrap_or_default() {
        if let Ok(index) = kvs.existing_index::<Value>(&name).await
            && index.table().await.is_ok_and(|followed| followed.as_deref() == Some(table))
            && let Ok(fields) = index.fields().await
        {
            found.push(Indexed::of_search(&name, &fields));
        }
    }
    found
}

#[cfg(not(feature = "search"))]
async fn search_indexes(_: &Kvs, _: &str) -> Vec<Indexed> {
    Vec::new()
}
