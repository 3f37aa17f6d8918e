//! Tables of JSON records: `TABLE.*`.
//!
//! A key, and a value that a query asks for, is JSON if it can be: `7` and `["Arsenal",7]`. Anything else is a text, and a
//! text that would be JSON has quotation marks, as in `"7"`. Whole numbers that 64 bits don't hold are texts.

use std::ops::Bound::{Included, Unbounded};

use kvs::{Indexes, JsonRecord, Table};
use serde_json::Value;

use super::util::args::{args, args_and_options, text};
use super::{CommandResult, ErrorReply, Request};
use crate::common::json;
use crate::resp::client::Call;

/// How many records `TABLE.QUERY` answers with unless it is said.
const LIMIT: usize = 10;

fn table(call: &Call, id: Vec<u8>) -> Table<Value, JsonRecord> {
    call.entities().existing_table(id).with(call.options())
}

/// `TABLE.CREATE id [KEY fields] [INDEX fields|UNIQUE fields…]`
pub(super) async fn create(call: &mut Call, request: Request) -> CommandResult {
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
/// Records are taken for the newest schema version that there is.
pub(super) async fn put(call: &mut Call, request: Request) -> CommandResult {
    let mut words = request.into_iter().skip(1);
    let table = table(call, words.next().unwrap_or_default());
    let version = table.info().await?.newest_version();
    let mut records = Vec::new();
    while let Some(key) = words.next() {
        let record = words.next().ok_or_else(|| ErrorReply::arity("table.put"))?;
        let record = JsonRecord { version, text: text(record, "a record")? };
        records.push((value(key)?, record));
    }
    let added = table.put_all(&records).await?;
    call.reply.count(added);
    Ok(())
}

/// `TABLE.GET id key`
pub(super) async fn get(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, key] = args(request, "table.get")?;
    let record = table(call, id).get(&value(key)?).await?;
    call.reply.bulk_or_null(record.map(|record| record.text));
    Ok(())
}

/// `TABLE.DELETE id key`
pub(super) async fn delete(call: &mut Call, request: Request) -> CommandResult {
    let [_, id, key] = args(request, "table.delete")?;
    let deleted = table(call, id).delete(&value(key)?).await?;
    call.reply.integer(deleted.into());
    Ok(())
}

/// `TABLE.INFO id`
pub(super) async fn info(call: &mut Call, request: Request) -> CommandResult {
    let [_, id] = args(request, "table.info")?;
    let info = table(call, id).info().await?;
    call.reply.bulk(serde_json::json!(info).to_string());
    Ok(())
}

/// `TABLE.QUERY id [BY fields] [EQUAL value…] [FROM value] [TO value] [DESC] [LIMIT n]`
pub(super) async fn query(call: &mut Call, request: Request) -> CommandResult {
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

/// Names of fields, as in `team,rating`.
fn fields(word: Vec<u8>) -> Result<Vec<String>, ErrorReply> {
    Ok(text(word, "the name of a field")?.split(',').map(str::to_owned).collect())
}

fn value(word: Vec<u8>) -> Result<Value, ErrorReply> {
    Ok(json::value(text(word, "a key or value")?))
}
