//! Hashes: maps from fields to values, with one row per field.
//!
//! ```text
//! ┌────┬─────────────────┬──────────────────┬───────┐
//! │ 80 │ generation: u32 │ cursor: 48 bits  │ field │   holds the field's value
//! └────┴─────────────────┴──────────────────┴───────┘
//! ```
//!
//! A field's *cursor* is 48 bits of its XXH3 hash. A scan can therefore resume from a single number, and it returns
//! every field that exists throughout the scan, regardless of concurrent writes.
//!
//! Rows remain after a hash has expired, or while a large hash is being deleted. They are invisible: a new hash of the
//! same name takes the next *generation*, and each of its writes deletes some rows of older generations. If the name
//! stays unused, the garbage collector deletes them.

mod command;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use kvs_core::codec::Bytes;
use kvs_core::entity::expiry::{Expiry, ExpiryCondition, Lifetime};
use kvs_core::entity::header::{self, LOADING};
use kvs_core::env::Clock;
use kvs_core::limits::{CLUSTERING_BYTES_MAX, PAGE_ROWS_MAX, VALUE_BYTES_MAX, at_most};
use kvs_core::{Batch, CallOptions, Dba, DbaError, Key, Op, Result, Scan, prefix_end};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::error::RegisterError;
use crate::integers::Integers;
pub use command::HashCommand;

/// The first byte of every row key.
const ROWS: u8 = header::OUTLASTING;
/// The length of a cursor in a row key.
const CURSOR_BYTES: usize = 6;
/// The length of a row key without the field.
const KEY_PREFIX_BYTES: usize = 1 + size_of::<u32>() + CURSOR_BYTES;
/// The maximum length of a field in bytes.
const FIELD_BYTES_MAX: usize = CLUSTERING_BYTES_MAX - KEY_PREFIX_BYTES;
/// The maximum number of fields that one command writes.
const FIELDS_AT_ONCE_MAX: usize = 5_000;
/// The number of rows of older generations that each write deletes.
const SWEPT_AT_ONCE: usize = 100;

/// The state stored in the hash's header.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct State {
    generation: u32,
    len: u64,
    /// Whether rows of older generations may remain.
    has_older: bool,
}

impl State {
    /// Returns the key prefix of this generation's rows.
    fn prefix(&self) -> Vec<u8> {
        [&[ROWS][..], &self.generation.to_be_bytes()].concat()
    }

    /// Returns the row key of `field`.
    fn row(&self, field: &[u8]) -> Result<Vec<u8>> {
        at_most("length in bytes of a hash's field", field.len(), FIELD_BYTES_MAX)?;
        Ok([&self.prefix(), &cursor_bytes(xxh3_64(field))[..], field].concat())
    }
}

/// A decoded header: the state, and the expiry time in Unix milliseconds.
#[derive(Default)]
struct Header {
    state: State,
    end_ms: Option<u64>,
}

/// A page of a hash's fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HashPage {
    /// The fields with their values.
    pub fields: Vec<(Bytes, Bytes)>,
    /// The cursor of the next page; `None` on the last page.
    pub next: Option<u64>,
}

/// The result of one step of deleting a hash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HashCleared {
    /// The number of fields that the hash had; 0 after the first step.
    pub fields: u64,
    /// The cursor for the next step; `None` if no rows remain.
    pub after: Option<Bytes>,
}

/// Access to the rows of one hash. A caller that writes must hold the entity's lock.
struct Hash {
    dba: Arc<dyn Dba>,
    name: Arc<[u8]>,
    options: CallOptions,
    clock: Arc<dyn Clock>,
}

impl Hash {
    const TYPE: &'static str = "hash";

    fn new(dba: Arc<dyn Dba>, name: &[u8], clock: Arc<dyn Clock>) -> Self {
        Self { dba, name: name.into(), options: CallOptions::default(), clock }
    }

    fn with(self, options: CallOptions) -> Self {
        Self { options, ..self }
    }

    async fn len(&self) -> Result<u64> {
        Ok(self.load().await?.map_or(0, |stored| stored.state.len))
    }

    /// Returns the values of `fields`, in order.
    async fn get(&self, fields: &[Bytes]) -> Result<Vec<Option<Bytes>>> {
        let Some(stored) = self.load().await? else { return Ok(vec![None; fields.len()]) };
        let (mut values, mut bytes) = (Vec::with_capacity(fields.len()), 0);
        for Bytes(field) in fields {
            let value = self.value(&stored.state.row(field)?).await?;
            bytes += value.as_ref().map_or(0, Vec::len);
            at_most("bytes of values in a reply", bytes, VALUE_BYTES_MAX)?;
            values.push(value.map(Bytes));
        }
        Ok(values)
    }

    /// Returns a page starting at the cursor `from`. Fields with the same cursor stay on one page, so a page may exceed
    /// `limit`.
    async fn page(&self, from: u64, limit: usize, with_values: bool) -> Result<HashPage> {
        let mut page = HashPage::default();
        let Some(stored) = self.load().await? else { return Ok(page) };
        let prefix = stored.state.prefix();
        let start = Bound::Included([&prefix, &cursor_bytes(from)[..]].concat());
        let end = prefix_end(&prefix).map_or(Bound::Unbounded, Bound::Excluded);
        let rows = limit.saturating_add(1).min(PAGE_ROWS_MAX);
        let mut next = Some(Scan::range((start, end)).limit(rows));
        let (mut bytes, mut last) = (0, None);
        while let Some(scan) = next {
            let rows = self.dba.scan_with(&self.name, &scan, &self.options).await?;
            for row in rows.rows() {
                let (cursor, field) = parse_key(row.clustering)?;
                let value = if with_values { row.value } else { &[] };
                bytes += field.len() + value.len();
                let is_full = page.fields.len() >= limit || bytes > VALUE_BYTES_MAX;
                if is_full && last.is_some_and(|last| last != cursor) {
                    page.next = Some(cursor);
                    return Ok(page);
                }
                at_most("bytes of fields in a reply", bytes, 2 * VALUE_BYTES_MAX)?;
                page.fields.push((Bytes(field.to_vec()), Bytes(value.to_vec())));
                last = Some(cursor);
            }
            next = rows.resume.map(|token| scan.resume(token));
        }
        Ok(page)
    }

    /// Sets fields and returns the number of new ones.
    async fn put(&self, fields: BTreeMap<Vec<u8>, Vec<u8>>) -> Result<u64> {
        at_most("fields at once", fields.len(), FIELDS_AT_ONCE_MAX)?;
        if fields.is_empty() {
            return Ok(0);
        }
        let mut stored = self.load_or_new().await?;
        let (is_new, mut added, mut batch) = (stored.state.len == 0, 0, Batch::new());
        for (field, value) in fields {
            let clustering = stored.state.row(&field)?;
            if is_new || self.value(&clustering).await?.is_none() {
                added += 1;
            }
            batch.push(Op::Put { clustering, value });
        }
        stored.state.len = stored.state.len.saturating_add(added);
        self.write(stored, batch).await?;
        Ok(added)
    }

    /// Removes fields and returns how many existed.
    async fn delete(&self, fields: BTreeSet<Vec<u8>>) -> Result<u64> {
        at_most("fields at once", fields.len(), FIELDS_AT_ONCE_MAX)?;
        let Some(mut stored) = self.load().await? else { return Ok(0) };
        let mut batch = Batch::new();
        for field in fields {
            let clustering = stored.state.row(&field)?;
            if self.value(&clustering).await?.is_some() {
                batch.push(Op::Delete { clustering });
            }
        }
        let removed = batch.len() as u64;
        if removed > 0 {
            stored.state.len = stored.state.len.saturating_sub(removed);
            self.write(stored, batch.making_room()).await?;
        }
        Ok(removed)
    }

    /// Sets a field to `new` if its value is `expected`. `None` stands for a missing field.
    async fn compare_and_set(
        &self,
        field: &[u8],
        expected: Option<&[u8]>,
        new: Option<Vec<u8>>,
    ) -> Result<bool> {
        let stored = self.load_or_new().await?;
        let row = stored.state.row(field)?;
        let found = self.value(&row).await?;
        let is_met = found.as_deref() == expected;
        if is_met && (found.is_some() || new.is_some()) {
            self.replace(stored, row, found.is_some(), new).await?;
        }
        Ok(is_met)
    }

    /// Adds `by` to the integer in a field, which counts as 0 if missing, and returns the sum.
    async fn increment(
        &self,
        field: &[u8],
        by: i64,
        integers: Integers,
    ) -> Result<i64, RegisterError> {
        let stored = self.load_or_new().await?;
        let row = stored.state.row(field)?;
        let found = self.value(&row).await?;
        let name = || format!("{}: {}", self.name.escape_ascii(), field.escape_ascii());
        let value = match &found {
            None => 0,
            Some(value) => {
                integers.read(value).ok_or_else(|| RegisterError::NotAnInteger { name: name() })?
            }
        };
        let sum = value.checked_add(by);
        let sum = sum.ok_or_else(|| RegisterError::Overflow { name: name(), value, by })?;
        self.replace(stored, row, found.is_some(), Some(integers.write(sum)?)).await?;
        Ok(sum)
    }

    /// Deletes the header and up to [`FIELDS_AT_ONCE_MAX`] rows. With `after`, continues deleting rows from there.
    async fn clear(&self, after: Option<Bytes>) -> Result<HashCleared> {
        let found = self.load().await;
        let is_gone = matches!(found, Ok(None));
        let stored = match found {
            // A restore has begun, so the remaining rows may belong to the hash that it is loading.
            Err(DbaError::WrongType { found, .. }) if after.is_some() && found == LOADING => {
                return Ok(HashCleared::default());
            }
            // Another type has taken the name since the first step.
            Err(DbaError::WrongType { .. }) if after.is_some() => None,
            stored => stored?,
        };
        let all = prefix_end(&[ROWS]).unwrap_or_default();
        let (mut batch, start, end, fields) = match (after, stored) {
            // Rows may be left over from an interrupted delete.
            (None, None) => (Batch::new(), Bound::Included(vec![ROWS]), all, 0),
            (None, Some(stored)) => {
                let batch = Batch::new().delete(header::CLUSTERING);
                (batch, Bound::Included(vec![ROWS]), all, stored.state.len)
            }
            (Some(Bytes(after)), stored) => {
                if !after.starts_with(&[ROWS]) {
                    return Err(DbaError::decode("hash", "the cursor is not a row of the hash"));
                }
                let end = stored.map_or(all, |stored| stored.state.prefix());
                // The hash may have expired by this node's clock only. Delete the header, so that a later owner with a
                // slower clock doesn't see the hash without its fields.
                let batch = Batch::new();
                let batch = if is_gone { batch.delete(header::CLUSTERING) } else { batch };
                (batch, Bound::Excluded(after), end, 0)
            }
        };
        let scan = Scan::range((start, Bound::Excluded(end))).limit(FIELDS_AT_ONCE_MAX);
        let page = self.dba.scan_with(&self.name, &scan, &self.options).await?;
        let deleted = page.rows().map(|row| Op::Delete { clustering: row.clustering.to_vec() });
        batch.extend(deleted);
        if !batch.is_empty() {
            self.dba.write_with(&self.name, batch.making_room(), &self.options).await?;
        }
        let last = page.last().filter(|_| page.resume.is_some());
        Ok(HashCleared { fields, after: last.map(|row| Bytes(row.clustering.to_vec())) })
    }

    /// Changes the hash's expiry time and returns whether the condition was met.
    async fn expire(&self, expiry: Expiry, condition: ExpiryCondition) -> Result<bool> {
        let Some(mut stored) = self.load().await? else { return Ok(false) };
        let now_ms = self.clock.now_ms();
        let end_ms = expiry.end_ms(stored.end_ms, || now_ms);
        let is_met = condition.is_met(stored.end_ms, end_ms);
        if is_met && end_ms.is_some_and(|end_ms| end_ms <= now_ms) {
            self.clear(None).await?;
        } else if is_met && end_ms != stored.end_ms {
            stored.end_ms = end_ms;
            self.write(stored, Batch::new()).await?;
        }
        Ok(is_met)
    }

    /// Returns the hash's TTL, or `None` if the hash doesn't exist.
    async fn lifetime(&self) -> Result<Option<Lifetime>> {
        let stored = self.load().await?;
        Ok(stored.map(|stored| Lifetime::new(stored.end_ms, self.clock.now_ms())))
    }

    async fn load(&self) -> Result<Option<Header>> {
        let stored = header::load_with_end(&*self.dba, &self.name, Self::TYPE, &self.options);
        Ok(stored.await?.map(|(state, end_ms)| Header { state, end_ms }))
    }

    /// Returns the hash's header, or a new one with an unused generation.
    async fn load_or_new(&self) -> Result<Header> {
        if let Some(stored) = self.load().await? {
            return Ok(stored);
        }
        let newest = Scan::prefix([ROWS]).descending().limit(1);
        let newest = self.dba.scan_with(&self.name, &newest, &self.options).await?;
        let Some(row) = newest.first() else { return Ok(Header::default()) };
        let generation = row.clustering.get(1..).and_then(<[u8]>::first_chunk);
        let generation =
            generation.map(|bytes| u32::from_be_bytes(*bytes)).ok_or_else(truncated)?;
        let generation = generation.wrapping_add(1);
        Ok(Header { state: State { generation, len: 0, has_older: true }, end_ms: None })
    }

    async fn value(&self, row: &[u8]) -> Result<Option<Vec<u8>>> {
        self.dba.get_with(&Key::new(&*self.name, row), &self.options).await
    }

    /// Sets or removes the value in one row, and updates the length.
    async fn replace(
        &self,
        mut stored: Header,
        row: Vec<u8>,
        was_there: bool,
        new: Option<Vec<u8>>,
    ) -> Result<()> {
        let len = stored.state.len.saturating_add(new.is_some().into());
        stored.state.len = len.saturating_sub(was_there.into());
        let batch = match new {
            Some(value) => Batch::new().put(row, value),
            None => Batch::new().delete(row).making_room(),
        };
        self.write(stored, batch).await
    }

    /// Writes `batch` together with the header. An empty hash has no header.
    async fn write(&self, Header { mut state, end_ms }: Header, mut batch: Batch) -> Result<()> {
        if state.has_older {
            let older = (Bound::Included(vec![ROWS]), Bound::Excluded(state.prefix()));
            let older = Scan::range(older).limit(SWEPT_AT_ONCE);
            let page = self.dba.scan_with(&self.name, &older, &self.options).await?;
            let rows = page.rows().map(|row| Op::Delete { clustering: row.clustering.to_vec() });
            batch.extend(rows);
            state.has_older = page.resume.is_some();
        }
        let batch = if state.len == 0 {
            batch.delete(header::CLUSTERING)
        } else {
            let header = header::encode(Self::TYPE, &state)?;
            let header = end_ms.map_or(header.clone(), |end_ms| header::ending(&header, end_ms));
            batch.put(header::CLUSTERING, header)
        };
        self.dba.write_with(&self.name, batch, &self.options).await
    }
}

/// Encodes a cursor for a row key.
fn cursor_bytes(cursor: u64) -> [u8; CURSOR_BYTES] {
    let [_, _, cursor @ ..] = cursor.to_be_bytes();
    cursor
}

/// Returns the cursor and the field in a row key.
fn parse_key(clustering: &[u8]) -> Result<(u64, &[u8])> {
    let (front, field) = clustering.split_at_checked(KEY_PREFIX_BYTES).ok_or_else(truncated)?;
    let cursor = front.last_chunk::<CURSOR_BYTES>().ok_or_else(truncated)?;
    Ok((cursor.iter().fold(0, |cursor, byte| cursor << 8 | u64::from(*byte)), field))
}

fn truncated() -> DbaError {
    DbaError::decode("hash", "a row key is truncated")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use kvs_core::env::Env;
    use kvs_core::{RowKind, Store};

    use super::*;

    fn fields(count: u32) -> BTreeMap<Vec<u8>, Vec<u8>> {
        (0..count).map(|n| (n.to_string().into_bytes(), vec![7])).collect()
    }

    #[tokio::test]
    async fn stored_format_is_stable() {
        let rows = Arc::new(Store::memory().rows(RowKind::Entity));
        let (env, clock) = Env::manual(0x0102, 7);
        let entities = kvs_core::entity::LocalEntities::new(rows.clone());
        let entities = entities.with_clock(env.clock.clone());
        let hash = Hash::new(kvs_core::EntityStore::rows(&entities), b"h", env.clock);
        let stored = async || {
            let page = rows.scan(b"h", &Scan::all()).await.unwrap();
            page.rows().map(|row| (row.clustering.to_vec(), row.value.to_vec())).collect::<Vec<_>>()
        };
        let row = |generation| {
            let cursor = &xxh3_64(b"caps").to_be_bytes()[2..];
            ([&[0x80, 0, 0, 0, generation], cursor, b"caps"].concat(), b"9".to_vec())
        };
        let caps = || BTreeMap::from([(b"caps".to_vec(), b"9".to_vec())]);
        assert_eq!(hash.put(caps()).await.unwrap(), 1);
        let header = |state: &[u8]| (vec![], [b"\x01\x04hash\x01\x01", state].concat());
        assert_eq!(stored().await, [header(&[0, 1, 0]), row(0)]);

        let soon = Expiry::After(Duration::from_millis(1));
        assert!(hash.expire(soon, ExpiryCondition::Always).await.unwrap());
        let (_, plain) = header(&[0, 1, 0]);
        let ending = [b"\x01\x08expiring\0\0\0\0\0\0\x01\x03", &plain[..]].concat();
        assert_eq!(stored().await, [(vec![], ending), row(0)]);

        // A new hash of the same name has the next generation, and deletes the old rows.
        clock.advance(Duration::from_millis(1));
        assert_eq!(hash.len().await.unwrap(), 0);
        assert_eq!(hash.put(caps()).await.unwrap(), 1);
        assert_eq!(stored().await, [header(&[1, 1, 0]), row(1)]);
        assert_eq!(hash.delete(BTreeSet::from([b"caps".to_vec()])).await.unwrap(), 1);
        assert_eq!(stored().await, []);
    }

    #[tokio::test]
    async fn leftover_rows_do_not_affect_a_new_hash() {
        let rows: Arc<dyn Dba> = Arc::new(Store::memory().rows(RowKind::Entity));
        let hash = Hash::new(rows.clone(), b"h", Env::manual(0, 7).0.clock);
        for _ in 0..2 {
            let many = (0..7_000_u32).map(|n| (n.to_string().into_bytes(), vec![7]));
            let (some, others) = many.partition(|(field, _)| field.last() < Some(&b'5'));
            assert_eq!(
                (hash.put(some).await.unwrap(), hash.put(others).await.unwrap()),
                (3_500, 3_500)
            );
            let first = hash.clear(None).await.unwrap();
            assert_eq!(first.fields, 7_000);
            assert_eq!(
                (hash.len().await.unwrap(), hash.page(0, 9, true).await.unwrap()),
                Default::default()
            );

            // A new hash is created before all old rows are deleted.
            assert_eq!(hash.put(fields(3)).await.unwrap(), 3);
            let page = hash.page(0, 9, true).await.unwrap();
            let found: BTreeMap<_, _> = page.fields.into_iter().map(|(f, v)| (f.0, v.0)).collect();
            assert_eq!((found, page.next), (fields(3), None));
            let mut after = first.after;
            assert!(after.is_some());
            while after.is_some() {
                after = hash.clear(after).await.unwrap().after;
            }
            assert_eq!(hash.len().await.unwrap(), 3);
            assert_eq!(rows.scan(b"h", &Scan::all()).await.unwrap().len(), 4);
            assert_eq!(hash.clear(None).await.unwrap().fields, 3);
            assert!(rows.scan(b"h", &Scan::all()).await.unwrap().is_empty());
        }
        // An interrupted delete can be repeated.
        let (some, others) = fields(6_000).into_iter().partition(|(field, _)| field.len() < 4);
        hash.put(some).await.unwrap();
        hash.put(others).await.unwrap();
        assert_eq!(hash.clear(None).await.unwrap().fields, 6_000);
        assert_eq!(hash.clear(None).await.unwrap(), HashCleared::default());
        assert!(rows.scan(b"h", &Scan::all()).await.unwrap().is_empty());
        let foreign = hash.clear(Some(Bytes(vec![0x10]))).await.unwrap_err();
        assert!(matches!(foreign, DbaError::Decode { .. }), "{foreign}");
    }

    #[tokio::test]
    async fn pages_have_each_field_once() {
        let rows = Arc::new(Store::memory().rows(RowKind::Entity));
        let hash = Hash::new(rows, b"h", Env::manual(0, 7).0.clock);
        hash.put(fields(1_000)).await.unwrap();
        for limit in [1, 7, 999, 1_000, 10_000] {
            let (mut found, mut next) = (Vec::new(), Some(0));
            while let Some(from) = next {
                let page = hash.page(from, limit, false).await.unwrap();
                assert!(page.fields.len() <= limit && !page.fields.is_empty());
                found.extend(page.fields.into_iter().map(|(field, _)| field.0));
                next = page.next;
            }
            found.sort_unstable();
            assert_eq!(found, fields(1_000).into_keys().collect::<Vec<_>>(), "{limit}");
        }
    }
}
