//! Leaderless records and the rows of their partitions.
//!
//! A record is the row of a partition whose clustering key is empty. With `ROW row`, the same commands address the
//! partition's other rows. The partition key selects the replicas, and the clustering key orders the rows. `RING.PAGE`
//! and `RING.KEYS` iterate over all partitions.

use std::ops::Bound;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::cluster::CausalToken;
use kvs::{
    Batch, CallOptions, Database, DbaError, Expiry, Key, Order, RecordPlace, RecordRow, Scan,
};
use kvs_frontend::access::users::{Denied, Right, User};
use kvs_frontend::access::{check_key, prefixes};
use kvs_frontend::types::{record, siblings};

use crate::call::Flag::*;
use crate::call::KeyFlag::*;
use crate::call::access::first_argument;
use crate::call::{Audit, Call, Command, Group, Needs, key, run};
use crate::commands::chunks::{self, Use};
use crate::commands::keyspace::expiry;
use crate::commands::util::args::{LIMIT_MAX, Options, args_and_options, number};
use crate::wire::{CommandResult, ErrorReply, Request};

/// `RING.GET key [ROW row] [RAW]`
async fn get(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "ring.get")?;
    let (row, is_raw) = (row(&mut options)?, options.next_is("RAW"));
    options.end()?;
    let value = match row {
        Some(row) => call.server.kvs.records().get(&Key::new(&*key, row)).await?,
        None => call.server.records.get(&key).await?,
    };
    if value.is_some() {
        check_read(call, &key).await?;
    }
    call.reply.bulk_or_null(value.map(|value| shown(value, is_raw)).transpose()?);
    Ok(())
}

/// `RING.SIBLINGS key [ROW row] [RAW]`
///
/// Replies with a causal token, and the concurrent values that a write with that token replaces.
async fn get_siblings(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "ring.siblings")?;
    let (row, is_raw) = (row(&mut options)?, options.next_is("RAW"));
    options.end()?;
    let key = versioned_key(key, row)?;
    let read =
        siblings::ring(&call.server.kvs)?.get_siblings(&key, &CallOptions::default()).await?;
    call.reply.array(2);
    call.reply.bulk(read.token.to_string());
    call.reply.array(read.values.len());
    for value in read.values {
        call.reply.bulk(shown(value, is_raw)?);
        call.reply.check()?;
    }
    Ok(())
}

/// Returns a value as it is stored if `is_raw`, and otherwise decodes it if it has a Rust type.
fn shown(value: Vec<u8>, is_raw: bool) -> Result<Vec<u8>, DbaError> {
    if is_raw { Ok(value) } else { record::render(value) }
}

/// Returns the key of a row whose siblings a client may use. The chunks of files have none.
fn versioned_key(partition: Vec<u8>, row: Option<Vec<u8>>) -> Result<Key, ErrorReply> {
    match chunks::run_in(&partition) {
        Some(_) => Err(chunks::immutable()),
        None => Ok(Key::new(partition, row.unwrap_or_default())),
    }
}

/// Parses the rest of `TOKEN token`, which is the last option.
fn token(key: &Key, options: &mut Options) -> Result<CausalToken, ErrorReply> {
    let text = options.value()?;
    options.end()?;
    siblings::parse_token(key, &text).map_err(|problem| ErrorReply::new(format!("ERR {problem}")))
}

/// `RING.PUT key value [ROW row] [EX seconds|PX milliseconds|EXAT time|PXAT time] [TOKEN token]`
async fn put(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key, value], mut options) = args_and_options(request, "ring.put")?;
    let row = row(&mut options)?;
    let expiry = expiry::option(&mut options, "ring.put")?;
    if options.next_is("TOKEN") {
        let (key, ttl) = (versioned_key(key, row)?, expiry_options(call, expiry));
        let token = token(&key, &mut options)?;
        siblings::ring(&call.server.kvs)?.put_with_token(&key, value, &token, &ttl).await?;
        call.reply.simple("OK");
        return Ok(());
    }
    options.end()?;
    if let Some(row) = row.as_deref().filter(|_| chunks::is_admin_write(call, &key)) {
        let rows = [(row, expiry.is_none().then_some(value.as_slice()))];
        Box::pin(chunks::check_admin_write(call, &key, &rows)).await?;
    }
    let key = match chunks::is_guarded(call, &key) {
        true if expiry.is_some() || row.is_none() => return Err(chunks::immutable()),
        true => Box::pin(chunks::authorize(call, &key, Use::Upload)).await?,
        false => key,
    };
    put_until(call, key, row, value, expiry).await
}

/// Checks that the user may have what was read from `partition`. Chunks that are gone have no directory to ask, and reveal nothing.
async fn check_read(call: &Call, partition: &[u8]) -> CommandResult {
    if chunks::is_guarded(call, partition) {
        Box::pin(chunks::authorize(call, partition, Use::Read)).await?;
    }
    Ok(())
}

/// Checks that the user may delete rows of `partition`. Returns `false` if another cleanup has already deleted its chunks.
async fn check_delete(call: &Call, partition: &[u8]) -> Result<bool, ErrorReply> {
    if chunks::is_guarded(call, partition)
        && let Err(error) = Box::pin(chunks::authorize(call, partition, Use::Delete)).await
    {
        let first = call.server.kvs.records().scan(partition, &Scan::all().limit(1)).await?;
        return if first.is_empty() { Ok(false) } else { Err(error) };
    }
    Ok(true)
}

/// Writes a record, or the given `row` of its partition, with an optional expiry.
pub(crate) async fn put_until(
    call: &mut Call,
    key: Vec<u8>,
    row: Option<Vec<u8>>,
    value: Vec<u8>,
    expiry: Option<Expiry>,
) -> CommandResult {
    if row.is_none() && expiry.is_none() {
        call.server.records.put(&key, value).await?;
    } else {
        let (key, options) = (Key::new(key, row.unwrap_or_default()), expiry_options(call, expiry));
        call.server.kvs.records().put_with(&key, value, &options).await?;
    }
    call.reply.simple("OK");
    Ok(())
}

/// Returns the options for a write that expires at `expiry` on the ring's clock.
fn expiry_options(call: &Call, expiry: Option<Expiry>) -> CallOptions {
    let env = call.server.kvs.node().map_or(&call.server.env, |node| node.env());
    let now_ms = || env.clock.now_ms();
    match expiry {
        Some(Expiry::After(time)) => CallOptions::default().lasting(time),
        Some(Expiry::AtMs(ms)) => {
            CallOptions::default().lasting(Duration::from_millis(ms.saturating_sub(now_ms())))
        }
        _ => CallOptions::default(),
    }
}

/// `RING.DELETE key [ROW row] [TOKEN token]`
async fn delete(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "ring.delete")?;
    let row = row(&mut options)?;
    if options.next_is("TOKEN") {
        let (key, ring) = (versioned_key(key, row)?, siblings::ring(&call.server.kvs)?);
        let token = token(&key, &mut options)?;
        ring.delete_with_token(&key, &token, &CallOptions::default()).await?;
        call.reply.simple("OK");
        return Ok(());
    }
    options.end()?;
    if let Some(row) = row.as_deref().filter(|_| chunks::is_admin_write(call, &key)) {
        Box::pin(chunks::check_admin_write(call, &key, &[(row, None)])).await?;
    }
    if check_delete(call, &key).await? {
        match row {
            Some(row) => call.server.kvs.records().delete(&Key::new(key, row)).await?,
            None => call.server.records.delete(&key).await?,
        }
    }
    call.reply.simple("OK");
    Ok(())
}

/// Parses an optional `ROW row`.
fn row(options: &mut Options) -> Result<Option<Vec<u8>>, ErrorReply> {
    options.next_is("ROW").then(|| options.value()).transpose()
}

/// `RING.WRITE key [EX seconds|PX milliseconds|EXAT time|PXAT time] [PUT row value] [DELETE row] …`
async fn write(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "ring.write")?;
    let write_options = expiry_options(call, expiry::option(&mut options, "ring.write")?);
    let mut batch = Batch::new();
    while !options.is_empty() {
        batch = if options.next_is("PUT") {
            if chunks::is_guarded(call, &key) {
                return Err(chunks::immutable());
            }
            batch.put(options.value()?, options.value()?)
        } else if options.next_is("DELETE") {
            batch.delete(options.value()?)
        } else {
            return Err(ErrorReply::syntax());
        };
    }
    if chunks::is_admin_write(call, &key) {
        let has_ttl = write_options.lasting.is_some();
        let rows: Vec<_> = batch
            .ops()
            .iter()
            .map(|op| (op.clustering(), op.value().filter(|_| !has_ttl)))
            .collect();
        Box::pin(chunks::check_admin_write(call, &key, &rows)).await?;
    }
    if check_delete(call, &key).await? {
        call.server.kvs.records().write_with(&key, batch, &write_options).await?;
    }
    call.reply.simple("OK");
    Ok(())
}

/// `RING.KEYS prefix [AFTER key row] [LIMIT n]`
///
/// Replies with a flag that says whether more follow, and the sorted keys with their rows.
async fn keys(call: &mut Call, request: Request) -> CommandResult {
    let ([_, prefix], mut options) = args_and_options(request, "ring.keys")?;
    let (mut after, mut limit) = (None, LIMIT_MAX);
    while !options.is_empty() {
        if options.next_is("AFTER") {
            after = Some(Key::new(options.value()?, options.value()?));
        } else if options.next_is("LIMIT") {
            limit = options.limit()?;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let node =
        call.server.kvs.node().ok_or_else(|| ErrorReply::new("ERR this server has no ring"))?;
    let mut prefixes = prefixes(&call.user, &prefix);
    if let Some(after) = after.as_ref().map(Key::partition) {
        prefixes.retain(|prefix| after < prefix.as_slice() || after.starts_with(prefix));
    }
    let listings = prefixes.iter().map(|prefix| {
        let after = after.clone().filter(|after| after.partition().starts_with(prefix));
        node.ring().keys_after(prefix, after)
    });
    let mut found = stream::iter(Vec::from_iter(listings)).flatten();
    let (mut keys, mut more) = (Vec::new(), false);
    while let Some(key) = found.try_next().await? {
        if kvs::internal::is_script(&key) || !call.may_read(key.partition()) {
            continue;
        }
        more = keys.len() == limit;
        if more {
            break;
        }
        keys.push(key);
    }
    call.reply.array(2);
    call.reply.integer(more.into());
    call.reply.array(keys.len());
    for key in keys {
        call.reply.array(2);
        call.reply.bulk(key.partition());
        call.reply.bulk(key.clustering());
    }
    Ok(())
}

/// `RING.PAGE bucket [AFTER key row]`
///
/// Replies with the next cursor (null at the end), and the key, row, value and expiry time of each record.
async fn page(call: &mut Call, request: Request) -> CommandResult {
    let ([_, part], mut options) = args_and_options(request, "ring.page")?;
    let part = u32::try_from(number(&part)?).map_err(|_too_large| ErrorReply::integer())?;
    let after = match options.next_is("AFTER") {
        true => Some(Key::new(options.value()?, options.value()?)),
        false => None,
    };
    options.end()?;
    let place = RecordPlace { part, after };
    let page = call.server.kvs.record_page(place, &CallOptions::default()).await?;
    call.reply.array(2);
    match page.next {
        None => call.reply.null(),
        Some(RecordPlace { part, after }) => {
            call.reply.array(2);
            call.reply.integer(part.into());
            match after {
                None => call.reply.null(),
                Some(after) => {
                    call.reply.array(2);
                    call.reply.bulk(after.partition());
                    call.reply.bulk(after.clustering());
                }
            }
        }
    }
    call.reply.array(page.records.len());
    for RecordRow { key, value, expires_at_ms } in page.records {
        call.reply.array(4);
        call.reply.bulk(key.partition());
        call.reply.bulk(key.clustering());
        call.reply.bulk(value);
        match expires_at_ms {
            Some(ms) => call.reply.count(ms),
            None => call.reply.null(),
        }
    }
    Ok(())
}

/// `RING.SCAN key [FROM row|AFTER row] [TO row|BEFORE row] [DESC] [LIMIT n] [RAW]`
///
/// Replies with the row to continue after (null at the end), and the rows with their values.
async fn scan(call: &mut Call, request: Request) -> CommandResult {
    let ([_, key], mut options) = args_and_options(request, "ring.scan")?;
    let (mut start, mut end) = (Bound::Unbounded, Bound::Unbounded);
    let (mut order, mut limit, mut is_raw) = (Order::Ascending, None, false);
    while !options.is_empty() {
        if start == Bound::Unbounded && options.next_is("FROM") {
            start = Bound::Included(options.value()?);
        } else if start == Bound::Unbounded && options.next_is("AFTER") {
            start = Bound::Excluded(options.value()?);
        } else if end == Bound::Unbounded && options.next_is("TO") {
            end = Bound::Included(options.value()?);
        } else if end == Bound::Unbounded && options.next_is("BEFORE") {
            end = Bound::Excluded(options.value()?);
        } else if options.next_is("RAW") {
            is_raw = true;
        } else if options.next_is("DESC") {
            order = Order::Descending;
        } else if limit.is_none() && options.next_is("LIMIT") {
            limit = Some(options.limit()?);
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let scan = Scan::range((start, end)).order(order).limit(limit.unwrap_or(Scan::LIMIT_DEFAULT));
    let page = call.server.kvs.records().scan(&key, &scan).await?;
    if !page.is_empty() {
        check_read(call, &key).await?;
    }
    let next = page.resume.as_ref().map(|token| token.last(order)).transpose()?;
    call.reply.array(2);
    call.reply.bulk_or_null(next.map(<[u8]>::to_vec));
    call.reply.array(page.len());
    for row in page.rows() {
        call.reply.array(2);
        call.reply.bulk(row.clustering);
        call.reply.bulk(shown(row.value.to_vec(), is_raw)?);
        call.reply.check()?;
    }
    Ok(())
}

/// Checks that the user has database 0, the only one with records.
fn check_records(user: &User) -> Result<(), Denied> {
    user.check_database(Database::ZERO).map_err(|denied| {
        Denied::Command(format!(
            "{denied} 0, the only one with records; use a register or a string"
        ))
    })
}

/// Checks access to a record. The handlers check that to the [chunks] of files.
fn check_partition(user: &User, right: Right, partition: &[u8]) -> Result<(), Denied> {
    if chunks::run_in(partition).is_some() {
        return Ok(());
    }
    check_records(user).and_then(|()| check_key(user, right, Database::ZERO, partition))
}

const READS: Needs =
    Needs::Custom(|user, _, request| check_partition(user, Right::Read, first_argument(request)));
const WRITES: Needs =
    Needs::Custom(|user, _, request| check_partition(user, Right::Write, first_argument(request)));

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "ring",
    commands: &[
        Command::new("RING.DELETE", -2, "key [ROW row] [TOKEN token]", "Deletes a record, or one row of its partition. With a token, deletes only the siblings that were read.",
            &[Write, NoMulti, OnlyDatabase0, TypedClient], &[key(1, &[RW, Delete])], run!(delete)).needs(WRITES),
        Command::new("RING.GET", -2, "key [ROW row] [RAW]", "Returns a record, or one row of its partition. A Rust type is decoded, unless RAW is given.",
            &[ReadOnly, Fast, NoMulti, OnlyDatabase0, TypedClient], &[key(1, &[RO, Access])], run!(get)).needs(READS),
        Command::new("RING.KEYS", -2, "prefix [AFTER key row] [LIMIT n]", "Returns a page of record keys in order.",
            &[ReadOnly, NoMulti, OnlyDatabase0, TypedClient], &[], run!(keys)).needs(Needs::Custom(|user, _, _| check_records(user))),
        Command::new("RING.PAGE", -2, "bucket [AFTER key row]",
            "Returns a page of all records and the next cursor, for backups.",
            &[ReadOnly, NoMulti, OnlyDatabase0, TypedClient], &[], run!(page)).needs(Needs::Admin).audit(|_| Audit::Repeated("all records")),
        Command::new("RING.PUT", -3, "key value [ROW row] [EX seconds|PX milliseconds|EXAT time|PXAT time] [TOKEN token]",
            "Sets a record, or one row of its partition. With a token, replaces only the siblings that were read.",
            &[Write, DenyOom, NoMulti, OnlyDatabase0, TypedClient], &[key(1, &[RW, Update])], run!(put)).needs(WRITES),
        Command::new("RING.SCAN", -2, "key [FROM row|AFTER row] [TO row|BEFORE row] [DESC] [LIMIT n] [RAW]",
            "Returns the rows of a partition in order.",
            &[ReadOnly, NoMulti, OnlyDatabase0, TypedClient], &[key(1, &[RO, Access])], run!(scan)).needs(READS),
        Command::new("RING.SIBLINGS", -2, "key [ROW row] [RAW]", "Returns a causal token, and all concurrent values of a record or row.",
            &[ReadOnly, NoMulti, OnlyDatabase0, TypedClient], &[key(1, &[RO, Access])], run!(get_siblings)).needs(READS),
        Command::new("RING.WRITE", -2, "key [EX seconds|PX milliseconds|EXAT time|PXAT time] [PUT row value|DELETE row…]",
            "Writes and deletes rows of one partition atomically.",
            &[Write, DenyOom, NoMulti, OnlyDatabase0, TypedClient], &[key(1, &[RW, Update, Delete])], run!(write)).needs(WRITES),
    ],
};
