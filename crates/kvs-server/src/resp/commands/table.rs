//! Tables of JSON records: `TABLE.*`.
//!
//! Keys and query values are parsed as JSON if possible (`7`, `["Arsenal",7]`), and are strings otherwise. A string
//! that looks like JSON needs quotes, as in `"7"`. Integers that don't fit in 64 bits are strings.

use std::ops::Bound::{Included, Unbounded};

use kvs::{Indexes, JsonRecord, Table};
use serde_json::Value;

use super::key_spec::KeyFlag::*;
use super::key_spec::key;
use super::spec::Flag::*;
use super::spec::{Command, Group, run};
use super::util::args::{args, args_and_options, text};
use super::{CommandResult, ErrorReply, Request};
use crate::common::json;
use crate::resp::client::Call;

/// The default `LIMIT` of `TABLE.QUERY`.
const LIMIT: usize = 10;

fn table(call: &Call, id: Vec<u8>) -> Table<Value, JsonRecord> {
    call.entities().existing_table(id).with(call.options())
}

/// `TABLE.CREATE id [KEY fields] [INDEX fields|UNIQUE fields…]`
async fn create(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], mut options) = args_and_options(request, "table.create")?;
    let mut indexes = Indexes::new();
    while !options.is_empty() {
        indexes = if options.next_is("KEY") {
            indexes.key(fields(options.value()?)?)
        } else if options.next_is("INDEX") {
            indexes.on(fields(options.value()?)?)
        } else if options.next_is("UNIQUE") {
            indexes.unique(fields(options.value()?)?)
        } else {
            return Err(ErrorReply::syntax());
        };
    }
    call.entities().table::<Value, JsonRecord>(id, &indexes).await?;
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
    let mut records = Vec::new();
    while let Some(key) = arguments.next() {
        let record = arguments.next().ok_or_else(|| ErrorReply::arity("table.put"))?;
        let record = JsonRecord { version, text: text(record, "a record")? };
        records.push((value(key)?, record));
    }
    let added = table.put_all(&records).await?;
    call.reply.count(added);
    Ok(())
}

/// `TABLE.GET id key`
async fn get(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, key] = args(request, "table.get")?;
    let record = table(call, id).get(&value(key)?).await?;
    call.reply.bulk_or_null(record.map(|record| record.text));
    Ok(())
}

/// `TABLE.DELETE id key`
async fn delete(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, key] = args(request, "table.delete")?;
    let deleted = table(call, id).delete(&value(key)?).await?;
    call.reply.integer(deleted.into());
    Ok(())
}

/// `TABLE.INFO id`
async fn info(call: &mut Call, request: Request) -> CommandResult {
    let [_, id] = args(request, "table.info")?;
    let info = table(call, id).info().await?;
    call.reply.bulk(serde_json::json!(info).to_string());
    Ok(())
}

/// `TABLE.QUERY id [BY fields] [EQUAL value…] [FROM value] [TO value] [DESC] [LIMIT n]`
async fn query(call: &mut Call, request: Request) -> CommandResult {
    let ([_, id], mut options) = args_and_options(request, "table.query")?;
    let table = table(call, id);
    let mut query = match options.next_is("BY") {
        true => table.find(fields(options.value()?)?),
        false => table.all(),
    };
    let (mut from, mut to, mut limit) = (Unbounded, Unbounded, LIMIT);
    while !options.is_empty() {
        if options.next_is("EQUAL") {
            query = query.equal(value(options.value()?)?);
        } else if options.next_is("FROM") {
            from = Included(value(options.value()?)?);
        } else if options.next_is("TO") {
            to = Included(value(options.value()?)?);
        } else if options.next_is("DESC") {
            query = query.descending();
        } else if options.next_is("LIMIT") {
            limit = options.limit()?;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let found = query.range((from, to)).limit(limit).await?;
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

fn value(word: Vec<u8>) -> Result<Value, ErrorReply> {
    Ok(json::value(text(word, "a key or value")?))
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "table",
    commands: &[
        Command::new("TABLE.CREATE", -2, "id [KEY fields] [INDEX fields|UNIQUE fields…]",
            "Creates a table, or adds missing indexes to it.",
            &[Write, DenyOom], &[key(1, &[RW, Update])], run!(create)),
        Command::new("TABLE.DELETE", 3, "id key", "Deletes a record.",
            &[Write], &[key(1, &[RW, Delete])], run!(delete)),
        Command::new("TABLE.GET", 3, "id key", "Returns a record.",
            &[ReadOnly, Fast], &[key(1, &[RO, Access])], run!(get)),
        Command::new("TABLE.INFO", 2, "id", "Returns a table's record counts and indexes, as JSON.",
            &[ReadOnly], &[key(1, &[RO])], run!(info)),
        Command::new("TABLE.PUT", -4, "id key record [key record…]",
            "Writes records atomically and returns how many keys are new.",
            &[Write, DenyOom], &[key(1, &[RW, Update])], run!(put)),
        Command::new("TABLE.QUERY", -2, "id [BY fields] [EQUAL value…] [FROM value] [TO value] [DESC] [LIMIT n]",
            "Returns records and their keys, in index or key order.",
            &[ReadOnly], &[key(1, &[RO, Access])], run!(query)),
    ],
};
