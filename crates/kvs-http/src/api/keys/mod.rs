//! `/v1/keys`: the key browser. Unlike `/v1/names`, it is sorted, and covers records and binary keys.
//!
//! Keys and prefixes are [escaped](printable) in both directions, and are query parameters because a path can't hold every
//! name. [`scan`] reads keys in order, and [`listing`] builds pages from them.

mod listing;
mod scan;

use std::ops::Bound;
use std::time::Duration;

use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use kvs::entities::Executor;
use kvs::internal::check_listing;
use kvs::limits::PARTITION_BYTES_MAX;
use kvs::{CallOptions, Database, Expiry, ExpiryCondition, Files, Key, Kvs, Scan};
use kvs_frontend::access::check_key;
use kvs_frontend::access::users::{Denied, Right, User};
use kvs_frontend::parse::period::Period;
use kvs_frontend::status::printable::{printable, unescape};
use serde::Serialize;
use tokio::time::{Instant, timeout_at};
use utoipa::ToSchema;

use super::{names, records};
use crate::auth::Caller;
use crate::cursor::Cursor;
use crate::idempotency::fenced::{Fence, no_content_if};
use crate::parameter::TIME_MS_MAX;
use crate::request::{Parameters, Store};
use crate::response::{ApiError, ApiResult, Json, NoContent};
use crate::rights::forbidden;
use crate::route::{Needs, Parameter, Route};
use listing::{KeyGroup, Listing};
use scan::{Found, RECORD, ROWS, can_be_record};

/// The default and the largest page size.
const LIMIT_DEFAULT: usize = 100;
const LIMIT_MAX: usize = 1_000;
/// The number of keys whose details are read concurrently. Each read may hold a record of 16 MiB.
const DETAILS_CONCURRENCY: usize = 4;
/// How long a page waits for the details of its keys.
const DETAILS_TIME: Duration = Duration::from_secs(5);
/// The size of an entity with more rows is estimated, and a directory with more files has none.
const EXACT_ROWS: u32 = 1_000;

/// A page of keys and groups, each sorted by name.
#[derive(Serialize, ToSchema)]
pub(crate) struct KeyPage {
    groups: Vec<KeyGroup>,
    keys: Vec<KeyInfo>,
    /// The `after` of the next page. A page may be short or empty without being the last.
    #[schema(required, value_type = Option<String>)]
    next: Option<Cursor>,
}

/// An entity, a record, or the other rows of a record's partition.
#[derive(Serialize, ToSchema)]
struct KeyInfo {
    /// The escaped name.
    key: String,
    /// The entity's type, `record` or `rows`.
    #[serde(rename = "type")]
    kind: String,
    /// Null for `rows`, and if the details could not be read in time.
    #[schema(required)]
    details: Option<KeyDetails>,
}

/// The size and TTL of a key.
#[derive(Serialize, ToSchema)]
struct KeyDetails {
    /// The size of an entity's rows and files, or of a record's value. Null for a directory with over 1,000 files.
    #[schema(required)]
    size_bytes: Option<u64>,
    /// Null if the key doesn't expire.
    #[schema(required)]
    ttl_ms: Option<u64>,
}

/// Everything that is stored under one name.
#[derive(Serialize, ToSchema)]
struct KeyEntry {
    /// The escaped name.
    key: String,
    found: Vec<KeyInfo>,
    /// Whether the caller may write to this name.
    writable: bool,
}

impl KeyInfo {
    fn new(found: Found, details: Option<KeyDetails>) -> Self {
        Self { key: printable(&found.name), kind: found.kind, details }
    }
}

/// Reads the details of a key. Returns `None` if it doesn't exist, and for `rows`.
async fn details(kvs: &Kvs, Found { name, kind }: &Found) -> ApiResult<Option<KeyDetails>> {
    let (size_bytes, ttl) = match kind.as_str() {
        ROWS => return Ok(None),
        RECORD => match records::read(kvs, &record_key(name)).await? {
            (Some(value), ttl) => (Some(value.len() as u64), ttl),
            (None, _) => return Ok(None),
        },
        _ => {
            let (entities, options) = (kvs.entities(), CallOptions::default());
            let Some(lifetime) = entities.lifetime(name.clone(), &options).await? else {
                return Ok(None);
            };
            match entities.stored_size(name.clone(), EXACT_ROWS, &options).await? {
                Some(rows) if kind == Files::TYPE => {
                    let files = file_bytes(kvs, name).await?;
                    (files.map(|files| files.saturating_add(rows)), lifetime.left)
                }
                size => (size, lifetime.left),
            }
        }
    };
    let ttl_ms = ttl.map(|ttl| u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX));
    Ok(Some(KeyDetails { size_bytes, ttl_ms }))
}

/// Returns the total size of the files in a directory, unless there are too many to list.
async fn file_bytes(kvs: &Kvs, directory: &[u8]) -> ApiResult<Option<u64>> {
    let mut files = kvs.files(directory).list("").await?;
    let mut bytes = 0_u64;
    for _ in 0..=EXACT_ROWS {
        let Some(file) = files.try_next().await? else { return Ok(Some(bytes)) };
        bytes = bytes.saturating_add(file.size);
    }
    Ok(None)
}

fn record_key(name: &[u8]) -> Key {
    Key::new(name, [])
}

/// Returns `bytes`, the value of `parameter`, unless it is longer than any key.
fn check_length(parameter: &str, bytes: Vec<u8>) -> ApiResult<Vec<u8>> {
    if bytes.len() > PARTITION_BYTES_MAX {
        let problem = format!("{parameter}: a key has at most {PARTITION_BYTES_MAX} bytes");
        return Err(ApiError::bad_request(problem));
    }
    Ok(bytes)
}

/// Reads the `key` parameter. It rejects the names under which users and other databases are stored.
fn key_name(kvs: &Kvs, parameters: &mut Parameters) -> ApiResult<Vec<u8>> {
    let name = unescape(&parameters.take("key").unwrap_or_default());
    if name.is_empty() || (kvs.entities().selected().is_zero() && Database::is_reserved(&name)) {
        return Err(ApiError::bad_request(
            "key: the name is missing or reserved; nothing was done",
        ));
    }
    check_length("key", name)
}

fn check_writable(kvs: &Kvs, user: &User, name: &[u8]) -> Result<(), Denied> {
    user.check_right(Right::Write)?;
    check_key(user, Right::Write, kvs.entities().selected(), name)
}

/// Returns the name that a write addresses, and whether it means the record instead of the entity.
fn write_target(kvs: &Kvs, user: &User, parameters: &mut Parameters) -> ApiResult<(Vec<u8>, bool)> {
    let (name, is_record) = (key_name(kvs, parameters)?, parameters.flag("record")?);
    check_writable(kvs, user, &name).map_err(forbidden)?;
    if is_record && !can_be_record(kvs.entities().selected(), &name) {
        return Err(no_record(&name));
    }
    Ok((name, is_record))
}

fn no_record(name: &[u8]) -> ApiError {
    ApiError::not_found(format!("there is no record \"{}\"", printable(name)))
}

/// Lists keys. Only the console's route accepts `pattern`.
pub(crate) async fn list(
    Store(kvs): Store,
    Caller(user): Caller,
    mut parameters: Parameters,
) -> ApiResult<Json<KeyPage>> {
    let prefix = check_length("prefix", unescape(&parameters.take("prefix").unwrap_or_default()))?;
    let after = parameters.parse("after")?.map(|Cursor(after)| after).unwrap_or_default();
    let limit = parameters.parse("limit")?.unwrap_or(LIMIT_DEFAULT);
    if !(1..=LIMIT_MAX).contains(&limit) {
        return Err(ApiError::bad_request(format!("limit={limit}: must be from 1 to {LIMIT_MAX}")));
    }
    let (kind, is_flat) = (parameters.take("type"), parameters.flag("flat")?);
    let mut listing = Listing { kvs: &kvs, user: &user, prefix, kind, is_flat, pattern: None };
    if let Some(pattern) = parameters.take("pattern") {
        // An escaped backslash stays escaped for the glob.
        listing.search(check_length("pattern", unescape(&pattern.replace(r"\\", r"\\\\")))?);
    }
    let is_first = after.is_empty();
    let page = listing.page(check_length("after", after)?, limit).await?;
    // Records and files don't move.
    if !listing.kind.as_deref().is_some_and(|kind| [RECORD, ROWS, Files::TYPE].contains(&kind)) {
        let is_empty = page.groups.is_empty() && page.keys.is_empty() && page.next.is_none();
        check_listing(kvs.entities(), &listing.prefix, is_first && is_empty).await?;
    }

    let (kvs, deadline) = (&kvs, Instant::now() + DETAILS_TIME);
    let keys = stream::iter(page.keys).map(|found| async move {
        let details = match Instant::now() < deadline {
            true => timeout_at(deadline, details(kvs, &found)).await.ok(),
            false => None,
        };
        KeyInfo::new(found, details.and_then(Result::ok).flatten())
    });
    let keys = keys.buffered(DETAILS_CONCURRENCY).collect().await;
    Ok(Json(KeyPage { groups: page.groups, keys, next: page.next.map(Cursor) }))
}

async fn get(
    Store(kvs): Store,
    Caller(user): Caller,
    mut parameters: Parameters,
) -> ApiResult<Json<KeyEntry>> {
    let (name, database) = (key_name(&kvs, &mut parameters)?, kvs.entities().selected());
    check_key(&user, Right::Read, database, &name).map_err(forbidden)?;
    let has_records = can_be_record(database, &name);
    let entity = kvs.entities().type_of(name.clone()).await?;
    let mut found = Vec::new();
    for kind in [entity, has_records.then(|| RECORD.to_owned())].into_iter().flatten() {
        let key = Found { name: name.clone(), kind };
        if let Some(details) = details(&kvs, &key).await? {
            found.push(KeyInfo::new(key, Some(details)));
        }
    }
    let other_rows = Scan::range((Bound::Excluded(Vec::<u8>::new()), Bound::Unbounded)).limit(1);
    if has_records && !kvs.records().scan(&name, &other_rows).await?.is_empty() {
        found.push(KeyInfo::new(Found { name: name.clone(), kind: ROWS.to_owned() }, None));
    }
    let writable = check_writable(&kvs, &user, &name).is_ok();
    Ok(Json(KeyEntry { key: printable(&name), found, writable }))
}

async fn delete(
    Store(kvs): Store,
    Caller(user): Caller,
    mut parameters: Parameters,
    fence: Fence,
) -> ApiResult<NoContent> {
    let (name, is_record) = write_target(&kvs, &user, &mut parameters)?;
    if is_record {
        fence.write_record(&kvs, &record_key(&name), None, None, &CallOptions::default()).await?;
    } else {
        fence.remove(&kvs, &name).await?;
    }
    Ok(NoContent)
}

async fn expire(
    Store(kvs): Store,
    Caller(user): Caller,
    mut parameters: Parameters,
    fence: Fence,
) -> ApiResult<NoContent> {
    let target = write_target(&kvs, &user, &mut parameters)?;
    match parameters.parse("for")? {
        Some(Period(ttl)) if ttl.as_millis() <= TIME_MS_MAX => {
            set_ttl(&kvs, fence, target, Some(ttl)).await
        }
        _ => Err(ApiError::bad_request("for: the TTL is missing or too long; nothing was done")),
    }
}

async fn persist(
    Store(kvs): Store,
    Caller(user): Caller,
    mut parameters: Parameters,
    fence: Fence,
) -> ApiResult<NoContent> {
    let target = write_target(&kvs, &user, &mut parameters)?;
    set_ttl(&kvs, fence, target, None).await
}

async fn set_ttl(
    kvs: &Kvs,
    fence: Fence,
    (name, is_record): (Vec<u8>, bool),
    ttl: Option<Duration>,
) -> ApiResult<NoContent> {
    if !is_record {
        let expiry = ttl.map_or(Expiry::Never, Expiry::After);
        let (name, options) = (name.as_slice(), &CallOptions::default());
        let expire = |step: Executor| {
            async move { step.expire(name, expiry, ExpiryCondition::Always, options).await }.boxed()
        };
        return match fence.commit(kvs, name, &expire, no_content_if).await? {
            true => Ok(NoContent),
            false => Err(names::not_found(&String::from_utf8_lossy(name))),
        };
    }
    let options = ttl.map(|ttl| CallOptions::default().lasting(ttl)).unwrap_or_default();
    if !fence.record(kvs, &record_key(&name)).await?.set_ttl(&options).await? {
        return Err(no_record(&name));
    }
    Ok(NoContent)
}

/// Returns the routes. A test runs their examples in this order, after those of feeds.
pub(crate) fn routes() -> Vec<Route> {
    const KEY: Parameter =
        Parameter::string("key", r"the name, with \xNN for any byte and \\ for a backslash")
            .required();
    const OF_RECORD: Parameter =
        Parameter::flag("record", "selects the record with this name instead of the entity");
    vec![
        Route::get(
            "/v1/keys",
            "list_keys",
            "Returns a sorted page of entities and records with their sizes and TTLs, grouped at : and /",
            list,
        )
        .needs(Needs::Read)
        .with(&[
            Parameter::string("prefix", "only keys with this prefix, which is escaped like a key"),
            Parameter::string("type", "only keys of this type, e.g. hash or record"),
            Parameter::flag("flat", "lists all keys instead of groups"),
            Parameter::AFTER,
            Parameter::integer("limit", "page size; default 100").range(1, LIMIT_MAX as u64),
        ])
        .example_url("/v1/keys?prefix=match"),
        Route::get(
            "/v1/keys/entry",
            "get_key",
            "Returns the type, size and TTL of the entity and the record with a name",
            get,
        )
        .needs(Needs::Read)
        .with(&[KEY])
        .example_url("/v1/keys/entry?key=match/7"),
        Route::put(
            "/v1/keys/entry/ttl",
            "set_key_ttl",
            "Makes a key expire",
            expire,
        )
        .needs(Needs::Write)
        .with(&[KEY, OF_RECORD, Parameter::TTL.required()])
        .example_url("/v1/keys/entry/ttl?key=match/7&for=7d"),
        Route::delete("/v1/keys/entry/ttl", "remove_key_ttl", "Removes the TTL of a key", persist)
            .needs(Needs::Write)
            .with(&[KEY, OF_RECORD])
            .example_url("/v1/keys/entry/ttl?key=match/7"),
        Route::delete("/v1/keys/entry", "delete_key", "Deletes a key if it exists", delete)
            .needs(Needs::Write)
            .with(&[KEY, OF_RECORD])
            .example_url("/v1/keys/entry?key=%5Cxff%5Cx00"),
    ]
}
