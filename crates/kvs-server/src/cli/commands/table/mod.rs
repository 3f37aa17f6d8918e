//! `kvs table`: JSON records with secondary indexes.

mod filter;
mod import;

use std::collections::HashMap;
use std::path::Path;

use comfy_table::CellAlignment::{Left, Right};
use futures_util::TryStreamExt;
use kvs::{
    CallOptions, DbaError, Indexes, JsonRecord, Kvs, Table, TableError, TableInfo, TableQuery,
    TableRow,
};
use serde_json::{Value, json};

use crate::cli::args::table::{FieldNames, TableCommand};
use crate::cli::documents::{Document, Documents};
use crate::cli::progress;
use crate::cli::target::Target;
use crate::common::error::{self, Failure, Result};
use crate::common::output::Output;
use filter::{Condition, Predicate, as_json, as_text, select_index};
use import::Import;

/// 2^53. Integers below this are exact as `f64`.
const EXACT_INTEGER_MAX: f64 = 9_007_199_254_740_992.0;
/// The number of records that are aligned together as one printed table.
const SCREEN_ROWS: usize = 1_000;

type Records = Table<Value, JsonRecord>;

pub(crate) async fn run(command: TableCommand, target: &Target, out: &mut Output) -> Result {
    match command {
        TableCommand::Create { name, key, index, unique } => {
            let indexes = key.into_iter().fold(Indexes::new(), |all, FieldNames(it)| all.key(it));
            let indexes = index.into_iter().fold(indexes, |all, FieldNames(it)| all.on(it));
            let indexes = unique.into_iter().fold(indexes, |all, FieldNames(it)| all.unique(it));
            declare(&target.open_or_create().await?, &name, &indexes, out).await?;
            out.quiet(&json!({ "table": name }))
        }
        TableCommand::Put { name, path, key } => {
            let (_kvs, table) = open(target, &name).await?;
            let put = put(&table, &path, key, out.is_json()).await?;
            out.line(put, &json!({ "records": put }))
        }
        TableCommand::Get { name, key } => {
            let (_kvs, table) = open(target, &name).await?;
            for key in keys(&key) {
                if let Some(record) = table.get(&key).await? {
                    let json = json!({ "key": key, "record": value(&record)? });
                    return out.line(record.text, &json);
                }
            }
            Err(no_record(&name, &key))
        }
        TableCommand::Delete { name, key } => {
            let (_kvs, table) = open(target, &name).await?;
            for key in keys(&key) {
                if table.delete(&key).await? {
                    return out.quiet(&json!({ "deleted": key }));
                }
            }
            Err(no_record(&name, &key))
        }
        TableCommand::Query { name, conditions, by, descending, limit } => {
            let (_kvs, table) = open(target, &name).await?;
            let info = table.info().await?;
            let by = by.map(|FieldNames(by)| by);
            // Try `7` as a number first, and as a string if nothing matches.
            for read in [as_json, as_text] {
                let conditions = conditions.iter().map(|text| Condition::parse(text, read));
                let conditions = conditions.collect::<Result<Vec<_>>>()?;
                let query = query(&name, &table, &info, &conditions, by.as_deref())?;
                let query = if descending { query.descending() } else { query };
                let query = match limit {
                    Some(limit) => query.limit(limit),
                    None => query,
                };
                if print(query, &info.key, out).await? {
                    break;
                }
            }
            Ok(())
        }
        TableCommand::Index { name, fields: FieldNames(fields), drop: true, .. } => {
            match open(target, &name).await?.1.drop_index(fields.clone()).await? {
                true => out.quiet(&json!({ "dropped": fields })),
                false => {
                    let fields = fields.join(",");
                    Err(Failure::not_found(format!("table {name:?} has no index on {fields}")))
                }
            }
        }
        TableCommand::Index { name, fields: FieldNames(fields), unique, .. } => {
            let (kvs, _) = open(target, &name).await?;
            let indexes = match unique {
                true => Indexes::new().unique(fields.clone()),
                false => Indexes::new().on(fields.clone()),
            };
            declare(&kvs, &name, &indexes, out).await?;
            out.quiet(&json!({ "index": fields }))
        }
        TableCommand::Status { name } => status(&open(target, &name).await?.1.info().await?, out),
        TableCommand::Verify { name } => {
            let spinner = progress::spinner(out.is_json(), "verifying");
            let found = open(target, &name).await?.1.verify().await?;
            drop(spinner);
            let (records, terms, problems) = (found.records, found.terms, found.problems);
            let json = json!({ "records": records, "terms": terms, "problems": problems });
            out.line(format_args!("records\t{records}\nin indexes\t{terms}"), &json)?;
            match problems.first() {
                None => Ok(()),
                Some(first) => {
                    let (count, advice) = (problems.len(), "drop the index and add it again");
                    Err(Failure::Refused(format!(
                        "{count} rows are inconsistent, e.g. {first}; {advice}"
                    )))
                }
            }
        }
        TableCommand::Drop { name } => {
            let (kvs, _) = open(target, &name).await?;
            kvs.entities().remove(name.as_str(), &CallOptions::default()).await?;
            out.quiet(&json!({ "dropped": name }))
        }
    }
}

/// Opens the target and an existing table in it.
async fn open(target: &Target, name: &str) -> Result<(Kvs, Records)> {
    let kvs = target.open().await?;
    let table: Records = kvs.entities().existing_table(name);
    match table.info().await {
        Ok(_) => Ok((kvs, table)),
        Err(TableError::NoTable { .. }) => {
            Err(Failure::not_found(format!("there is no table {name:?}")))
        }
        Err(error) => Err(error.into()),
    }
}

async fn declare(kvs: &Kvs, name: &str, indexes: &Indexes, out: &Output) -> Result {
    let _spinner = progress::spinner(out.is_json(), "building indexes");
    kvs.table::<Value, JsonRecord>(name, indexes).await?;
    Ok(())
}

/// Validates the records in a file and then imports them. Returns their number.
async fn put(
    table: &Records,
    path: &Path,
    key: Option<FieldNames>,
    no_progress: bool,
) -> Result<usize> {
    // The records are assumed to have the table's newest schema version.
    let info = table.info().await?;
    let version = info.newest_version();
    let key = key.map_or_else(|| info.key.clone(), |FieldNames(key)| key);
    if key.is_empty() {
        let problem = "the table has no key fields; pass --key FIELDS";
        return Err(Failure::Usage(problem.to_owned()));
    }
    let documents = Documents::read(path, &key)?;
    documents.notes.iter().for_each(|note| error::note(note, no_progress));
    check_unique(&documents, &info)?;

    let _spinner = progress::spinner(no_progress, "importing");
    let total = documents.all.len();
    let rows = documents.all.into_iter().map(|Document { key, value, .. }| {
        let key = one_or_list(key.into_iter().map(canonical).collect());
        (key, JsonRecord { version, text: value.to_string() })
    });
    Import::new(table, rows).put().await?;
    Ok(total)
}

/// Normalizes a key field as the table does: 7.0 becomes 7.
fn canonical(part: Value) -> Value {
    let is_whole = |float: &f64| float.fract() == 0.0 && float.abs() < EXACT_INTEGER_MAX;
    match part.as_f64().filter(is_whole) {
        Some(float) if part.is_f64() => Value::from(float as i64),
        _ => part,
    }
}

/// Rejects a file in which two records would violate a unique index.
fn check_unique(documents: &Documents, info: &TableInfo) -> Result {
    let name = |values: &[Value]| serde_json::to_string(values).unwrap_or_default();
    // If a key repeats, its last record wins.
    let last: HashMap<_, _> =
        documents.all.iter().enumerate().map(|(at, it)| (name(&it.key), at)).collect();
    let stays = |(at, it): &(usize, &Document)| last.get(&name(&it.key)) == Some(at);
    for index in info.indexes.iter().filter(|index| index.is_unique) {
        let mut seen = HashMap::new();
        for (_, document) in documents.all.iter().enumerate().filter(stays) {
            let values =
                index.fields.iter().map(|field| field_value(&document.value, field).cloned());
            let Some(values) = values.collect::<Option<Vec<_>>>() else { continue };
            if let Some(first) = seen.insert(name(&values), document.position) {
                let fields = index.fields.join(",");
                let problem =
                    format!("{first} has the same {fields}, which violates a unique index");
                return Err(documents.refused(document, &problem));
            }
        }
    }
    Ok(())
}

/// Returns a field unless it is missing or `null`. A dotted name such as `team.name` selects a nested field.
fn field_value<'a>(record: &'a Value, name: &str) -> Option<&'a Value> {
    let inner = || record.pointer(&format!("/{}", name.replace('.', "/")));
    record.get(name).or_else(inner).filter(|value| !value.is_null())
}

fn one_or_list(parts: Vec<Value>) -> Value {
    match <[Value; 1]>::try_from(parts) {
        Ok([one]) => one,
        Err(parts) => Value::Array(parts),
    }
}

/// Returns both readings of a key argument, in the order to try them: `7` as a number, then as a string.
fn keys(parts: &[String]) -> [Value; 2] {
    [as_json, as_text].map(|read| one_or_list(parts.iter().map(|part| read(part)).collect()))
}

/// Builds the query for `conditions` on a suitable index.
fn query(
    name: &str,
    table: &Records,
    info: &TableInfo,
    conditions: &[Condition],
    by: Option<&[String]>,
) -> Result<TableQuery<Value, JsonRecord>> {
    if conditions.is_empty() && by.is_none() {
        return Ok(table.all());
    }
    let fields = select_index(name, info, conditions, by)?;
    let mut query = table.find(fields);
    for field in fields {
        let predicate = conditions.iter().find(|it| it.field == *field).map(|it| &it.predicate);
        query = match predicate {
            Some(Predicate::Equal(value)) => query.equal(value),
            Some(Predicate::Range(start, end)) => {
                return Ok(query.range((start.clone(), end.clone())));
            }
            None => break,
        };
    }
    Ok(query)
}

/// Prints the query's records as JSON or in columns. Returns whether there were any.
async fn print(
    query: TableQuery<Value, JsonRecord>,
    key: &[String],
    out: &mut Output,
) -> Result<bool> {
    let mut rows = query.stream();
    let (mut batch, mut is_any) = (Vec::new(), false);
    while let Some(TableRow { key: row_key, record }) = rows.try_next().await? {
        let record = value(&record)?;
        is_any = true;
        if out.is_json() {
            out.json(&json!({ "key": row_key, "record": record }))?;
            continue;
        }
        batch.push((row_key, record));
        if batch.len() == SCREEN_ROWS {
            columns(&std::mem::take(&mut batch), key, out)?;
        }
    }
    columns(&batch, key, out)?;
    Ok(is_any)
}

/// Prints records in columns: first the key or the key fields, then all other fields.
fn columns(rows: &[(Value, Value)], key: &[String], out: &mut Output) -> Result {
    let mut names: Vec<&str> = key.iter().map(String::as_str).collect();
    for (_, record) in rows {
        let fields = record.as_object().into_iter().flat_map(|record| record.keys());
        for name in fields {
            if !names.contains(&name.as_str()) {
                names.push(name);
            }
        }
    }
    let cell = |value: Option<&Value>| match value {
        None | Some(Value::Null) => String::new(),
        Some(Value::String(text)) => text.clone(),
        Some(value) => value.to_string(),
    };
    let is_number =
        |name: &&str| rows.iter().all(|(_, it)| it.get(name).is_none_or(Value::is_number));
    let alignments = names.iter().map(|name| if is_number(name) { Right } else { Left });
    let alignments: Vec<_> = key.is_empty().then_some(Left).into_iter().chain(alignments).collect();
    let header = key.is_empty().then_some("key").into_iter().chain(names.iter().copied());
    let header = header.map(str::to_owned).collect();
    let cells = rows.iter().map(|(row_key, record)| {
        let row_key = key.is_empty().then(|| cell(Some(row_key))).into_iter();
        row_key.chain(names.iter().map(|name| cell(record.get(name)))).collect()
    });
    out.table(Some(header), &alignments, cells)
}

fn status(info: &TableInfo, out: &mut Output) -> Result {
    if out.is_json() {
        return out.json(info);
    }
    let versions =
        info.versions.iter().map(|(version, count)| format!("{count} of version {version}"));
    let versions = versions.collect::<Vec<_>>().join(", ");
    out.plain(format_args!("records\t{}", if versions.is_empty() { "none" } else { &versions }))?;
    if !info.key.is_empty() {
        out.plain(format_args!("key\t{}", info.key.join(",")))?;
    }
    info.indexes.iter().try_for_each(|index| {
        let kind = if index.is_unique { "unique" } else { "index" };
        let note = if index.is_ready { "" } else { "\tbeing built" };
        out.plain(format_args!("{kind}\t{}{note}", index.fields.join(",")))
    })
}

fn value(record: &JsonRecord) -> Result<Value> {
    Ok(serde_json::from_str(&record.text).map_err(|error| DbaError::decode("record", error))?)
}

fn no_record(name: &str, key: &[String]) -> Failure {
    Failure::not_found(format!("table {name:?} has no record {}", key.join(" ")))
}
