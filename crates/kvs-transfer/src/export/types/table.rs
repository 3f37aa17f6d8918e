//! Tables: each record's own fields, in key order.
//!
//! `_key` holds a key that doesn't follow from the key fields, and `_version` a schema version other than 1.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;

use async_trait::async_trait;
use kvs::{CallOptions, Column, ColumnType, DbaError, Indexes, JsonRecord, Kvs, Table, TableRow};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message::redact_index_error;
use kvs_frontend::parse::date;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::{DataType, Export, Selection};
use crate::counts::Counts;
use crate::documents::digest;
use crate::export::description::MARKER;
use crate::export::import::{Importer, Job};
use crate::export::row::{self, Row};
use crate::table::Load;

pub(super) const KEY: &str = "_key";
const VERSION: &str = "_version";

pub(super) struct Tables;

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Declaration {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    key: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    indexes: Vec<Index>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    columns: BTreeMap<String, Column>,
    /// Whether the table had column types before its first record.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    typed: bool,
}

#[derive(Clone, Serialize, Deserialize)]
struct Index {
    fields: Vec<String>,
    unique: bool,
}

#[async_trait]
impl DataType for Tables {
    fn name(&self) -> &'static str {
        Table::<Value, JsonRecord>::TYPE
    }

    fn options(&self) -> &'static [&'static str] {
        &["key", "skip_invalid"]
    }

    fn reads_files_itself(&self) -> bool {
        true
    }

    async fn export(&self, kvs: &Kvs, selection: &Selection) -> Result<Export> {
        let table: Table<Value, JsonRecord> = kvs.entities().existing_table(&*selection.name);
        let (info, columns) = (table.info().await?, table.columns().await?.unwrap_or_default());
        let indexes = info.indexes.into_iter().filter(|index| index.is_ready);
        let declaration = Declaration {
            key: info.key.clone(),
            indexes: indexes.map(|it| Index { fields: it.fields, unique: it.is_unique }).collect(),
            columns: columns.types,
            typed: columns.is_typed,
        };
        let key_fields = info.key.clone();
        Ok(Export::new(json!(declaration), info.key, table.all().stream(), move |stored| {
            let TableRow { key, record: JsonRecord { version, text } } = stored;
            let record = parse_record(&text)?;
            let key = Some(key).filter(|key| key_of(&record, &key_fields).as_ref() != Ok(key));
            let row = Row::default()
                .with_some(KEY, key)
                .with_some(VERSION, (version != 1).then_some(version));
            Ok(with_record(row, record))
        }))
    }

    async fn import(&self, job: &mut Job) -> Result<Counts> {
        if job.input.description.is_none() {
            return load(job).await;
        }
        let (kvs, name) = (job.kvs.clone(), job.name.clone());
        let table = kvs.entities().existing_table(&*name);
        let mut declaration: Declaration = job.declaration()?;
        let has_new_key = !job.options.key.is_empty() && job.options.key != declaration.key;
        if has_new_key {
            declaration.key.clone_from(&job.options.key);
        }
        let may_read = job.options.rights.as_ref().is_none_or(|it| it.may_read(name.as_bytes()));
        let (notes, spellings) = (BTreeMap::new(), Arc::default());
        let refuses_reformatted = job.input.is_csv_export && !job.options.force;
        job.run(Records {
            refuses_reformatted,
            kvs,
            name,
            table,
            declaration,
            has_new_key,
            may_read,
            notes,
            spellings,
        })
        .await
    }
}

/// Loads a file that is not an export, as `kvs table put` does.
async fn load(job: &mut Job) -> Result<Counts> {
    let Job { kvs, name, options, input, progress } = job;
    let key = Some(options.key.clone()).filter(|key| !key.is_empty());
    let is_new = kvs.type_of(&name).await?.is_none();
    if is_new {
        let needs_key = || Failure::Usage("a new table needs the option `key`".to_owned());
        let indexes = Indexes::new().key(key.clone().ok_or_else(needs_key)?);
        kvs.table::<Value, JsonRecord>(name.as_str(), &indexes).await?;
    }
    let (source, read) = (input.source.clone(), options.read.clone());
    let mut load =
        match Load::check(kvs, name, source, key, read, options.rows, progress.clone()).await {
            Err(failure) if is_new => {
                // The first failure is the one to report, also to a user who may not delete the table.
                let table = kvs.entities().existing_table::<Value, JsonRecord>(name.as_str());
                if table.is_empty().await.unwrap_or(false) {
                    let _ = kvs.entities().remove(name.as_str(), &CallOptions::default()).await;
                }
                return Err(failure);
            }
            load => load?,
        };
    input.notes.append(&mut load.notes);
    load.write().await
}

/// Splits a stored record into its fields.
pub(super) fn parse_record(text: &str) -> Result<Row> {
    Ok(serde_json::from_str(text).map_err(|error| DbaError::decode("record", error))?)
}

/// Returns whether `name` is one of the export's own fields, with any further underscores in front.
fn is_reserved(name: &str) -> bool {
    let is_like = |reserved: &&str| {
        name.strip_suffix(reserved).is_some_and(|it| it.bytes().all(|byte| byte == b'_'))
    };
    [KEY, VERSION, MARKER].iter().any(is_like)
}

/// Appends the fields of a record. A reserved name gets one more underscore.
pub(super) fn with_record(mut row: Row, record: Row) -> Row {
    let escape = |name: String| if is_reserved(&name) { format!("_{name}") } else { name };
    row.0.extend(record.0.into_iter().map(|(name, value)| (escape(name), value)));
    row
}

/// Reverses [`with_record`], for a row whose reserved fields were taken.
pub(super) fn into_record(mut row: Row) -> Row {
    for (name, _) in row.0.iter_mut().filter(|(name, _)| is_reserved(name)) {
        name.remove(0);
    }
    row
}

/// Returns the key that a record's key fields form.
fn key_of(record: &Row, fields: &[String]) -> Result<Value, String> {
    let part = |name: &String| {
        let json = record.get(name).ok_or_else(|| row::missing(name))?;
        serde_json::from_str(json.get()).map_err(|error| row::invalid(name, row::problem(&error)))
    };
    match fields {
        [] => Err(row::missing(KEY)),
        [only] => part(only),
        fields => fields.iter().map(part).collect(),
    }
}

/// Returns whether a value may have been reformatted by a spreadsheet: it has another type than its column, or is a date
/// that isn't in ISO 8601.
fn is_reformatted(column: &Column, value: &RawValue) -> bool {
    match row::string(value) {
        Some(text) if column.kind.is_temporal() => date::is_local(&text),
        Some(_) => column.kind != ColumnType::String,
        None => !column.kind.is_numeric() && value.get().parse::<f64>().is_ok(),
    }
}

#[derive(Clone)]
struct Records {
    kvs: Kvs,
    name: String,
    table: Table<Value, JsonRecord>,
    declaration: Declaration,
    /// Whether other fields than in the exported table form the key.
    has_new_key: bool,
    /// Whether a spreadsheet may have saved the file, and the user hasn't accepted its values.
    refuses_reformatted: bool,
    /// Whether errors may name stored records.
    may_read: bool,
    /// A note for each column with a reformatted value or with keys that may be merged.
    notes: BTreeMap<String, String>,
    /// Shared with the clone that validates the file.
    spellings: Arc<Mutex<Spellings>>,
}

/// How a file spells its integer keys.
#[derive(Default)]
struct Spellings {
    has_numbers: bool,
    has_strings: bool,
}

impl Spellings {
    fn add(&mut self, key: &Value) {
        self.has_numbers |= key.is_number();
        self.has_strings |= key.as_str().is_some_and(|text| text.parse::<i128>().is_ok());
    }

    /// Returns whether the file may have both `7` and `"7"`.
    fn is_mixed(&self) -> bool {
        self.has_numbers && self.has_strings
    }
}

#[async_trait]
impl Importer for Records {
    type Item = (Value, JsonRecord);

    fn batch_max(&self) -> usize {
        250
    }

    fn key((key, _): &Self::Item) -> Option<u64> {
        Some(digest(std::slice::from_ref(key)))
    }

    fn parse(&mut self, mut row: Row) -> Result<Self::Item, String> {
        let key = row.parse(KEY)?.filter(|_| !self.has_new_key);
        let version = row.parse(VERSION)?.map_or(1, NonZeroU32::get);
        let record = into_record(row);
        for (name, value) in &record.0 {
            if let Some(column) = self.declaration.columns.get(name)
                && is_reformatted(column, value)
            {
                let (kind, value) = (column.kind, value.get());
                // An inferred numeric or boolean column may have had any string.
                let may_be_original =
                    !column.is_declared && !kind.is_temporal() && value.starts_with('"');
                if self.refuses_reformatted && !may_be_original {
                    return Err(format!(
                        "{name} has the type {kind}, but the file has {value:.60}; if a spreadsheet reformatted the column, \
                         open the export with that column as text. To store the value as it is, use `kvs import --force`"
                    ));
                }
                let note = format!(
                    "{name} has the type {kind}, but {value:.60} was stored as it is; if a spreadsheet reformatted \
                     the column, open the export with that column as text, and import it again"
                );
                self.notes.entry(name.clone()).or_insert(note);
            }
        }
        let key = key.map_or_else(|| key_of(&record, &self.declaration.key), Ok)?;
        self.spellings.lock().add(&key);
        let text = serde_json::to_string(&record).map_err(|error| error.to_string())?;
        Ok((key, JsonRecord { version, text }))
    }

    async fn begin(&mut self) -> Result {
        let Declaration { key, indexes, columns, typed } = &self.declaration;
        let all = indexes.iter().fold(Indexes::new().key(key), |all, Index { fields, unique }| {
            if *unique { all.unique(fields) } else { all.on(fields) }
        });
        let declared = self.kvs.entities().table::<Value, JsonRecord>(&*self.name, &all).await;
        declared.map_err(|error| redact_index_error(error, self.may_read))?;
        let mut columns = columns.clone();
        let is_mixed = self.spellings.lock().is_mixed();
        if is_mixed && let [name] = key.as_slice() {
            let stored = self.table.columns().await?.unwrap_or_default();
            match stored.types.get(name) {
                Some(column) if !column.kind.is_numeric() => {}
                Some(_) => {
                    let note = format!(
                        "the file has both numbers and strings as keys, and {name} is numeric, so \"7\" can \
                         replace 7; to keep both records, import the file into a new table"
                    );
                    self.notes.insert(name.clone(), note);
                }
                // A numeric type would merge `7` and `"7"`, so `finish` declares it.
                None => {
                    columns.remove(name);
                }
            }
        }
        if *typed {
            // The file may have records that predate their column's type, so `finish` declares the types of an empty table.
            // Any other table has records to check.
            let stored = self.table.columns().await?.unwrap_or_default().types;
            let is_empty = self.table.is_empty().await?;
            columns.retain(|name, column| {
                let is_inferred = |old: &Column| !old.is_declared && old.kind == column.kind;
                let is_deferred = is_empty && stored.get(name).is_none_or(is_inferred);
                column.is_declared &= !is_deferred;
                !is_deferred || key.contains(name)
            });
            self.table.declare_columns(&columns).await?;
        }
        Ok(())
    }

    async fn write(&mut self, records: &[Self::Item]) -> Result<u64> {
        Ok(self.table.put_all(records).await?)
    }

    async fn finish(&mut self) -> Result<Vec<String>> {
        if !self.declaration.columns.is_empty() {
            self.table.restore_columns(&self.declaration.columns).await?;
        }
        Ok(self.notes.values().cloned().collect())
    }
}
