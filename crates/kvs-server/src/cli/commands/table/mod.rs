//! `kvs table`: JSON records with secondary indexes.

mod filter;

use std::collections::BTreeMap;
use std::path::Path;

use futures_util::TryStreamExt;
use kvs::{
    CallOptions, Columns, DbaError, Indexes, JsonRecord, Kvs, Table, TableError, TableInfo,
    TableQuery, TableRow,
};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message;
use kvs_frontend::parse::json::{exact, one_line};
use kvs_terminal::Alignment::{Left, Right};
use kvs_terminal::Output;
use kvs_terminal::progress::{self, Unit};
use kvs_transfer::columns::query::{Plain, Words, key_part};
use kvs_transfer::columns::{ReadOptions, RowOptions, list_warning};
use kvs_transfer::counts::Counts;
use kvs_transfer::coverage::{Coverage, Indexed};
use kvs_transfer::export::{self, ImportOptions};
use kvs_transfer::table::{Load, describe, one_or_list};
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::cli::args::table::{FieldNames, TableCommand};
use crate::cli::import_progress;
use crate::cli::input;
use crate::cli::target::Target;
use filter::{Condition, Predicate, as_json, as_text, select_index};

/// The number of records that are aligned together as one printed table.
const SCREEN_ROWS: usize = 1_000;

type Records = Table<Value, JsonRecord>;

pub(crate) async fn run(command: TableCommand, target: &Target, out: &mut Output) -> Result {
    match command {
        TableCommand::Create { name, key, index, unique, types } => {
            let indexes = key.into_iter().fold(Indexes::new(), |all, FieldNames(it)| all.key(it));
            let indexes = index.into_iter().fold(indexes, |all, FieldNames(it)| all.on(it));
            let indexes = unique.into_iter().fold(indexes, |all, FieldNames(it)| all.unique(it));
            let table = declare(&target.open_or_create().await?, &name, &indexes, out).await?;
            if !types.types.is_empty() {
                table.declare_columns(&BTreeMap::from_iter(types.types)).await?;
            }
            out.quiet(&json!({ "table": name }))
        }
        TableCommand::Put { name, path, key, read } => {
            let (kvs, _) = open(target, &name).await?;
            let put = put(&kvs, &name, &path, key, read.into(), out.is_json()).await?;
            out.line(put.records, &put)
        }
        TableCommand::Get { name, key } => {
            let (_kvs, table) = open(target, &name).await?;
            for key in keys(&table, &key).await? {
                if let Some(record) = table.get(&key).await? {
                    let json = json_row(key, &record)?;
                    return out.line(record.text, &json);
                }
            }
            Err(no_record(&name, &key))
        }
        TableCommand::Delete { name, key } => {
            let (_kvs, table) = open(target, &name).await?;
            for key in keys(&table, &key).await? {
                if table.delete(&key).await? {
                    return out.quiet(&json!({ "deleted": key }));
                }
            }
            Err(no_record(&name, &key))
        }
        TableCommand::Query { name, conditions, by, descending, limit } => {
            let (_kvs, table) = open(target, &name).await?;
            let info = table.info().await?;
            let columns = table.columns().await?.unwrap_or_default();
            let conditions = conditions.iter().map(|text| Condition::parse(text));
            let conditions = conditions.collect::<Result<Vec<_>>>()?;
            let fields = match by {
                None if conditions.is_empty() => &[],
                by => {
                    select_index(&name, &info, &conditions, by.as_ref().map(|by| by.0.as_slice()))?
                }
            };
            let words = words(fields, &conditions);
            let query = |plain: Plain| {
                let query = words.apply(table.find(fields), &columns, fields, plain);
                let query = query.map_err(Failure::Usage)?;
                let query = if descending { query.descending() } else { query };
                Ok::<_, Failure>(limit.into_iter().fold(query, TableQuery::limit))
            };
            if let Some(warning) = words.range_warning(&table, &columns, fields).await {
                message::note(&warning, out.is_json());
            }
            if let Some(warning) = list_warning::for_query(&table, &columns, fields).await {
                message::note(&warning, out.is_json());
            }
            // A column without a type may hold `7` as a string.
            let untyped = conditions.iter().find(|condition| {
                condition.has_literal() && !columns.types.contains_key(&condition.field)
            });
            if !print(query(as_json)?, &info.key, out).await?
                && let Some(Condition { field, .. }) = untyped
                && print(query(as_text)?, &info.key, out).await?
            {
                let note = format!(
                    "nothing matches as a number or boolean, so {field} was compared as a string, in alphabetical order"
                );
                message::note(&note, out.is_json());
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
            let table = declare(&kvs, &name, &indexes, out).await?;
            report_gaps(&table, Indexed::of_table(&fields), out).await?;
            out.quiet(&json!({ "index": fields }))
        }
        TableCommand::Status { name } => {
            let (_kvs, table) = open(target, &name).await?;
            status(&table.info().await?, &table.columns().await?.unwrap_or_default(), out)
        }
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

async fn declare(kvs: &Kvs, name: &str, indexes: &Indexes, out: &Output) -> Result<Records> {
    let _spinner = progress::spinner(out.is_json(), "building indexes");
    Ok(kvs.table(name, indexes).await?)
}

/// Prints notes on the fields of `index` that no record has, and on the records that it leaves out.
pub(super) async fn report_gaps(table: &Records, index: Indexed, out: &Output) -> Result {
    let spinner = progress::spinner(out.is_json(), "checking records");
    let indexes = [index];
    let (mut coverage, mut rows) = (Coverage::new(&indexes), table.all().stream());
    while let Some(TableRow { key, record }) = rows.try_next().await? {
        if let Value::Object(mut fields) = value(&record)? {
            coverage.add(&mut fields, &format_args!("the record {key}"));
        }
    }
    drop(spinner);
    coverage.notes().iter().for_each(|note| message::note(note, out.is_json()));
    Ok(())
}

/// Validates the records in a file and then imports them. Returns what became of them.
async fn put(
    kvs: &Kvs,
    name: &str,
    path: &Path,
    key: Option<FieldNames>,
    (read, rows): (ReadOptions, RowOptions),
    is_json: bool,
) -> Result<Counts> {
    let (source, key) = (input::source(path)?, key.map(|FieldNames(key)| key));
    if export::is_export(&source) {
        let (kind, key) = (Some(Records::TYPE.to_owned()), key.unwrap_or_default());
        let options = ImportOptions { kind, key, read, rows, ..ImportOptions::default() };
        let bar = progress::bar(is_json, "importing", Unit::Records, None);
        let imported =
            export::import(kvs, name, source, options, import_progress::callback(bar)).await?;
        imported.notes.iter().for_each(|note| message::note(note, is_json));
        return Ok(imported.counts);
    }
    let bar = progress::bar(is_json, "reading", Unit::Bytes, Some(0));
    let load =
        Load::check(kvs, name, source, key, read, rows, import_progress::callback(bar.clone()))
            .await?;
    bar.suspend(|| load.notes.iter().for_each(|note| message::note(note, is_json)));
    load.write().await
}

/// Returns the readings of a key argument, in the order to try them: by the types of the key's columns, `7` as a
/// number, and `7` as a string.
async fn keys(table: &Records, parts: &[String]) -> Result<Vec<Value>> {
    let columns = table.columns().await?.unwrap_or_default();
    let typed = columns.key.iter().zip(parts).map(|(name, part)| key_part(&columns, name, part));
    let typed = typed.collect::<Option<Vec<_>>>().filter(|typed| typed.len() == parts.len());
    let plain = [as_json, as_text].map(|read| parts.iter().map(|part| read(part)).collect());
    let mut keys: Vec<_> = typed.into_iter().chain(plain).map(one_or_list).collect();
    keys.dedup();
    Ok(keys)
}

/// Orders the words of `conditions` by the `fields` of a suitable index.
fn words(fields: &[String], conditions: &[Condition]) -> Words {
    let mut words = Words::default();
    for condition in
        fields.iter().map_while(|field| conditions.iter().find(|it| it.field == *field))
    {
        match &condition.predicate {
            Predicate::Equal(word) => words.equal.push(word.clone()),
            Predicate::Range(from, to) => {
                return Words { from: from.clone(), to: to.clone(), ..words };
            }
        }
    }
    words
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
        is_any = true;
        if out.is_json() {
            out.json(&json_row(row_key, &record)?)?;
            continue;
        }
        let text = exact(&record.text).into_owned();
        batch.push((row_key, value(&JsonRecord { text, ..record })?));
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

fn status(info: &TableInfo, columns: &Columns, out: &mut Output) -> Result {
    if out.is_json() {
        return out.json(&describe(info, columns));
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
    })?;
    columns
        .types
        .iter()
        .try_for_each(|(name, column)| out.plain(format_args!("column\t{name}\t{}", column.kind)))
}

fn value(record: &JsonRecord) -> Result<Value> {
    Ok(serde_json::from_str(&record.text).map_err(|error| DbaError::decode("record", error))?)
}

/// A record as `--json` prints it.
#[derive(Serialize)]
struct JsonRow {
    key: Value,
    record: Box<RawValue>,
}

fn json_row(key: Value, record: &JsonRecord) -> Result<JsonRow> {
    let record = one_line(&record.text).map_err(|error| DbaError::decode("record", error))?;
    Ok(JsonRow { key, record })
}

fn no_record(name: &str, key: &[String]) -> Failure {
    Failure::not_found(format!("table {name:?} has no record {}", key.join(" ")))
}
