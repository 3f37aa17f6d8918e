//! Tables of JSON records: `TABLE.*`.
//!
//! Keys and query values are parsed as JSON if possible (`7`, `["Arsenal",7]`), and are strings otherwise. A string
//! that looks like JSON needs quotes, as in `"7"`. An integer beyond 64 bits is a string as a key, and matches the number or the
//! string in an index. In a column with a type, keys and values are converted to that type instead.

use std::collections::BTreeMap;

use kvs::{Columns, Indexes, JsonRecord, Table};
use kvs_frontend::message::redact_index_error;
use kvs_frontend::parse::json;
use kvs_transfer::columns;
use kvs_transfer::columns::query::{self, Words};
use kvs_transfer::table::describe;
use serde_json::Value;

use super::util::args::{args, args_and_options, text};
use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::{Call, Command, Group, key, run};
use crate::wire::{CommandResult, ErrorReply, Request};

/// The default `LIMIT` of `TABLE.QUERY`.
const LIMIT: usize = 10;

fn table(call: &Call, id: Vec<u8>) -> Table<Value, JsonRecord> {
    call.entities().existing_table(id).with(call.options())
}

async fn columns(table: &Table<Value, JsonRecord>) -> Result<Columns, ErrorReply> {
    Ok(table.columns().await?.unwrap_or_default())
}

/// `TABLE.CREATE id [KEY fields] [INDEX fields|UNIQUE fields|TYPE column type…]`
async fn create(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], mut options) = args_and_options(request, "table.create")?;
    let (mut indexes, mut types) = (Indexes::new(), BTreeMap::new());
    while !options.is_empty() {
        indexes = if options.next_is("KEY") {
            indexes.key(fields(options.value()?)?)
        } else if options.next_is("INDEX") {
            indexes.on(fields(options.value()?)?)
        } else if options.next_is("UNIQUE") {
            indexes.unique(fields(options.value()?)?)
        } else if options.next_is("TYPE") {
            let name = text(options.value()?, "a column name")?;
            types.insert(
                name,
                columns::declared(&text(options.value()?, "a type")?).map_err(invalid)?,
            );
            indexes
        } else {
            return Err(ErrorReply::syntax());
        };
    }
    let may_read = call.may_read(&id);
    let table = call.entities().table::<Value, JsonRecord>(id, &indexes).await;
    let table = table.map_err(|error| redact_index_error(error, may_read))?;
    if !types.is_empty() {
        table.declare_columns(&types).await?;
    }
    call.reply.simple("OK");
    Ok(())
}

/// `TABLE.PUT id key record [key record…]`
///
/// The records are stored with the table's newest schema version.
async fn put(call: &mut Call, request: Request) -> CommandResult {
    let mut arguments = request.into_iter().skip(1);
    let table = table(call, arguments.next().unwrap_or_default());
    let version = table.info().await?.newest_version();
    let (columns, mut records) = (columns(&table).await?, Vec::new());
    while let Some(key) = arguments.next() {
        let record = arguments.next().ok_or_else(|| ErrorReply::arity("table.put"))?;
        let text = query::record(&columns, text(record, "a record")?).map_err(invalid)?;
        let key = query::canonical_key(&table, &columns, &record_key(&columns, key)?).await?;
        records.push((key, JsonRecord { version, text }));
    }
    let added = table.put_all(&records).await?;
    call.reply.count(added);
    Ok(())
}

/// `TABLE.GET id key`
async fn get(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, key] = args(request, "table.get")?;
    let table = table(call, id);
    let record = table.get(&record_key(&columns(&table).await?, key)?).await?;
    call.reply.bulk_or_null(record.map(|record| record.text));
    Ok(())
}

/// `TABLE.DELETE id key`
async fn delete(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, key] = args(request, "table.delete")?;
    let table = table(call, id);
    let deleted = table.delete(&record_key(&columns(&table).await?, key)?).await?;
    call.reply.integer(deleted.into());
    Ok(())
}

/// `TABLE.INFO id`
async fn info(call: &mut Call, request: Request) -> CommandResult {
    let [_, id] = args(request, "table.info")?;
    let table = table(call, id);
    let (info, columns) = (table.info().await?, columns(&table).await?);
    call.reply.bulk(serde_json::json!(describe(&info, &columns)).to_string());
    Ok(())
}

/// `TABLE.QUERY id [BY fields] [EQUAL value…] [FROM value] [TO value] [DESC] [LIMIT n]`
async fn query(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], mut options) = args_and_options(request, "table.query")?;
    let table = table(call, id);
    let by = if options.next_is("BY") { fields(options.value()?)? } else { Vec::new() };
    let (mut query, mut words, mut limit) = (table.find(&by), Words::default(), LIMIT);
    while !options.is_empty() {
        if options.next_is("EQUAL") {
            words.equal.push(word(options.value()?)?);
        } else if options.next_is("FROM") {
            words.from = Some(word(options.value()?)?);
        } else if options.next_is("TO") {
            words.to = Some(word(options.value()?)?);
        } else if options.next_is("DESC") {
            query = query.descending();
        } else if options.next_is("LIMIT") {
            limit = options.limit()?;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let query = words.apply(query, &columns(&table).await?, &by, json::value).map_err(invalid)?;
    let found = query.limit(limit).await?;
    call.reply.array(found.len());
    for row in found {
        call.reply.array(2);
        call.reply.bulk(json::word(&row.key));
        call.reply.bulk(row.record.text);
    }
    Ok(())
}

/// Parses comma-separated field names, as in `team,rating`.
fn fields(word: Vec<u8>) -> Result<Vec<String>, ErrorReply> {
    Ok(text(word, "a field name")?.split(',').map(str::to_owned).collect())
}

fn word(bytes: Vec<u8>) -> Result<String, ErrorReply> {
    text(bytes, "a key or value")
}

fn record_key(columns: &Columns, bytes: Vec<u8>) -> Result<Value, ErrorReply> {
    Ok(query::key(columns, &word(bytes)?, json::value))
}

fn invalid(problem: String) -> ErrorReply {
    ErrorReply::new(format!("ERR {problem}"))
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "table",
    commands: &[
        Command::new("TABLE.CREATE", -2, "id [KEY fields] [INDEX fields|UNIQUE fields|TYPE column type…]",
            "Creates a table, or adds missing indexes to it.",
            &[Write, DenyOom, TriedOnStandby], &[key(1, &[RW, Update])], run!(create)),
        Command::new("TABLE.DELETE", 3, "id key", "Deletes a record.",
            &[Write], &[key(1, &[RW, Delete])], run!(delete)),
        Command::new("TABLE.GET", 3, "id key", "Returns a record.",
            &[ReadOnly, Fast], &[key(1, &[RO, Access])], run!(get)),
        Command::new("TABLE.INFO", 2, "id", "Returns a table's record counts, indexes and column types, as JSON.",
            &[ReadOnly], &[key(1, &[RO])], run!(info)),
        Command::new("TABLE.PUT", -4, "id key record [key record…]",
            "Writes records atomically and returns how many keys are new.",
            &[Write, DenyOom], &[key(1, &[RW, Update])], run!(put)),
        Command::new("TABLE.QUERY", -2, "id [BY fields] [EQUAL value…] [FROM value] [TO value] [DESC] [LIMIT n]",
            "Returns records and their keys, in index or key order.",
            &[ReadOnly], &[key(1, &[RO, Access])], run!(query)),
    ],
};
