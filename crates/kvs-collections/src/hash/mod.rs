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
//! Rows remain after a hash has expired, or after a large hash was deleted. They are invisible: a new hash of the
//! same name takes the next *generation*, and each of its writes deletes some rows of older generations. If the name
//! stays unused, the garbage collector deletes them.

mod command;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use kvs_core::codec::Bytes;
use kvs_core::entity::expiry::{Expiry, ExpiryCondition, Lifetime};
use kvs_core::entity::{Collection, CollectionState, Rows, header, lifecycle};
use kvs_core::limits::{CLUSTERING_BYTES_MAX, PAGE_ROWS_MAX, VALUE_BYTES_MAX, at_most};
use kvs_core::{Batch, DbaError, Op, Result, Scan, prefix_end};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::error::RegisterError;
use crate::integers::Integers;
use crate::string::{FloatError, add_floats};
pub use command::HashCommand;

/// The first byte of every row key.
const ROWS: u8 = header::OUTLASTING;
/// The length of a cursor in a row key.
const CURSOR_BYTES: usize = 6;
/// The length of a row key without the field.
const KEY_PREFIX_BYTES: usize = 1 + size_of::<u32>() + CURSOR_BYTES;
/// The maximum length of a field in bytes.
const FIELD_BYTES_MAX: usize = CLUSTERING_BYTES_MAX - KEY_PREFIX_BYTES;
/// The maximum number of fields that one command writes. They fit into one batch.
const FIELDS_AT_ONCE_MAX: usize = 9_000;
/// The number of rows of older generations that each write deletes.
const SWEPT_AT_ONCE: usize = 100;

/// The hash's own part of the header.
#[derive(Debug, Default, Serialize, Deserialize)]
struct State {
    /// Whether rows of older generations may remain.
    has_older: bool,
}

impl CollectionState for State {
    const TYPE: &'static str = Hash::TYPE;
    const TAG: u8 = ROWS;
    const GENERATION_BYTES: usize = size_of::<u32>();
}

type Header = Collection<State>;

/// Returns the row key of `field`.
fn row_key(header: &Header, field: &[u8]) -> Result<Vec<u8>> {
    at_most("length in bytes of a hash's field", field.len(), FIELD_BYTES_MAX)?;
    let mut key = header.key(&cursor_bytes(xxh3_64(field)));
    key.extend_from_slice(field);
    Ok(key)
}

/// A page of a hash's fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HashPage {
    /// The fields with their values.
    pub fields: Vec<(Bytes, Bytes)>,
    /// The cursor of the next page; `None` on the last page.
    pub next: Option<u64>,
}

/// The result of deleting a hash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HashCleared {
    /// The number of fields that the hash had.
    pub fields: u64,
    /// Always `None`. Earlier releases deleted a large hash in steps, and returned the cursor for the next one.
    pub after: Option<Bytes>,
}

/// Access to the rows of one hash. A caller that writes must hold the entity's lock.
struct Hash {
    rows: Rows,
}

impl Hash {
    const TYPE: &'static str = "hash";

    async fn len(&self) -> Result<u64> {
        Ok(self.load().await?.map_or(0, |stored| stored.len))
    }

    /// Returns the values of `fields`, in order.
    async fn get(&self, fields: &[Bytes]) -> Result<Vec<Option<Bytes>>> {
        let Some(stored) = self.load().await? else { return Ok(vec![None; fields.len()]) };
        let (mut values, mut bytes) = (Vec::with_capacity(fields.len()), 0);
        for Bytes(field) in fields {
            let value = self.value(&row_key(&stored, field)?).await?;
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
        let prefix = stored.prefix();
        let start = Bound::Included([&prefix, &cursor_bytes(from)[..]].concat());
        let end = prefix_end(&prefix).map_or(Bound::Unbounded, Bound::Excluded);
        let rows = limit.saturating_add(1).min(PAGE_ROWS_MAX);
        let mut next = Some(Scan::range((start, end)).limit(rows));
        let (mut bytes, mut last) = (0, None);
        while let Some(scan) = next {
            let rows = self.rows.scan(&scan).await?;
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
        let (is_new, mut added, mut batch) = (stored.len == 0, 0, Batch::new());
        for (field, value) in fields {
            let clustering = row_key(&stored, &field)?;
            if is_new || self.value(&clustering).await?.is_none() {
                added += 1;
            }
            batch.push(Op::Put { clustering, value });
        }
        stored.len = stored.len.saturating_add(added);
        self.write(stored, batch).await?;
        Ok(added)
    }

    /// Removes fields and returns how many existed.
    async fn delete(&self, fields: BTreeSet<Vec<u8>>) -> Result<u64> {
        at_most("fields at once", fields.len(), FIELDS_AT_ONCE_MAX)?;
        let Some(mut stored) = self.load().await? else { return Ok(0) };
        let mut batch = Batch::new();
        for field in fields {
            let clustering = row_key(&stored, &field)?;
            if self.value(&clustering).await?.is_some() {
                batch.push(Op::Delete { clustering });
            }
        }
        let removed = batch.len() as u64;
        if removed > 0 {
            stored.len = stored.len.saturating_sub(removed);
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
        let row = row_key(&stored, field)?;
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
        let row = row_key(&stored, field)?;
        let found = self.value(&row).await?;
        let name = || format!("{}: {}", self.rows.name().escape_ascii(), field.escape_ascii());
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

    /// Adds the decimal number `by` to a field, which counts as 0 if missing, and returns the sum.
    async fn increment_float(&self, field: &[u8], by: &[u8]) -> Result<Result<String, FloatError>> {
        let stored = self.load_or_new().await?;
        let row = row_key(&stored, field)?;
        let found = self.value(&row).await?;
        let sum = add_floats(found.as_deref(), by);
        if let Ok(sum) = &sum {
            self.replace(stored, row, found.is_some(), Some(sum.clone().into_bytes())).await?;
        }
        Ok(sum)
    }

    /// Deletes the hash, and returns the number of fields that it had.
    async fn clear(&self) -> Result<u64> {
        let Some(stored) = self.load().await? else { return Ok(0) };
        lifecycle::delete(&self.rows).await?;
        Ok(stored.len)
    }

    /// Changes the hash's expiry time and returns whether the condition was met.
    async fn expire(
        &self,
        expiry: Expiry,
        condition: ExpiryCondition,
        now_ms: u64,
    ) -> Result<bool> {
        let Some(stored) = self.rows.header().await? else { return Ok(false) };
        header::read_bytes(&stored, self.rows.name(), Self::TYPE)?;
        lifecycle::expire(&self.rows, &stored, Header::LAYOUT, expiry, condition, now_ms).await
    }

    /// Returns the hash's TTL, or `None` if the hash doesn't exist.
    async fn lifetime(&self, now_ms: u64) -> Result<Option<Lifetime>> {
        let stored = self.rows.state::<Header>(Self::TYPE).await?;
        Ok(stored.map(|(_, expires_at_ms)| Lifetime::new(expires_at_ms, now_ms)))
    }

    async fn load(&self) -> Result<Option<Header>> {
        Header::load(&self.rows).await
    }

    /// Returns the hash's header, or a new one with the next generation. 32 bits are too few to draw it at random.
    async fn load_or_new(&self) -> Result<Header> {
        if let Some(stored) = self.load().await? {
            return Ok(stored);
        }
        let newest = self.rows.scan(&Scan::prefix([ROWS]).descending().limit(1)).await?;
        let Some(row) = newest.first() else { return Ok(Header::new(0)) };
        let generation = row.clustering.get(1..).and_then(<[u8]>::first_chunk);
        let generation =
            generation.map(|bytes| u32::from_be_bytes(*bytes)).ok_or_else(truncated)?;
        let mut header = Header::new(u64::from(generation) + 1);
        header.state.has_older = true;
        Ok(header)
    }

    async fn value(&self, row: &[u8]) -> Result<Option<Vec<u8>>> {
        self.rows.get(row.to_vec()).await
    }

    /// Sets or removes the value in one row, and updates the length.
    async fn replace(
        &self,
        mut stored: Header,
        row: Vec<u8>,
        was_there: bool,
        new: Option<Vec<u8>>,
    ) -> Result<()> {
        let len = stored.len.saturating_add(new.is_some().into());
        stored.len = len.saturating_sub(was_there.into());
        let batch = match new {
            Some(value) => Batch::new().put(row, value),
            None => Batch::new().delete(row).making_room(),
        };
        self.write(stored, batch).await
    }

    /// Writes `batch` together with the header, and deletes some rows of older generations.
    async fn write(&self, mut header: Header, mut batch: Batch) -> Result<()> {
        if header.state.has_older {
            let older = (Bound::Included(vec![ROWS]), Bound::Excluded(header.prefix()));
            let (deletes, last) =
                self.rows.deletes(&Scan::range(older).limit(SWEPT_AT_ONCE)).await?;
            batch.extend(deletes);
            header.state.has_older = last.is_some();
        }
        header.commit(&self.rows, batch).await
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
    use std::sync::Arc;
    use std::time::Duration;

    use kvs_core::env::Env;
    use kvs_core::{Dba, RowKind, Store};

    use super::*;

    fn hash(dba: Arc<dyn Dba>) -> Hash {
        Hash { rows: Rows::new(dba, b"h") }
    }

    fn fields(count: u32) -> BTreeMap<Vec<u8>, Vec<u8>> {
        (0..count).map(|n| (n.to_string().into_bytes(), vec![7])).collect()
    }

    #[tokio::test]
    async fn stored_format_is_stable() {
        let rows = Arc::new(Store::memory().rows(RowKind::Entity));
        let (env, clock) = Env::manual(0x0102, 7);
        let entities = kvs_core::entity::LocalEntities::new(rows.clone());
        let entities = entities.with_clock(env.clock.clone());
        let hash = hash(kvs_core::EntityStore::rows(&entities));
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
        assert!(hash.expire(soon, ExpiryCondition::Always, 0x0102).await.unwrap());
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
        let hash = hash(Arc::new(Store::memory().rows(RowKind::Entity)));
        for _ in 0..2 {
            hash.put(fields(1_000)).await.unwrap();
            assert_eq!(hash.clear().await.unwrap(), 1_000);
            assert_eq!(hash.page(0, 9, true).await.unwrap(), HashPage::default());
            assert!(!hash.rows.scan(&Scan::all()).await.unwrap().is_empty());
            assert!(!lifecycle::has_marker(&hash.rows).await.unwrap(), "level 1 has no markers");

            assert_eq!(hash.put(fields(3)).await.unwrap(), 3);
            let page = hash.page(0, 9, true).await.unwrap();
            let found: BTreeMap<_, _> = page.fields.into_iter().map(|(f, v)| (f.0, v.0)).collect();
            assert_eq!((found, page.next), (fields(3), None));
        }
    }

    #[tokio::test]
    async fn pages_have_each_field_once() {
        let rows = Arc::new(Store::memory().rows(RowKind::Entity));
        let hash = hash(rows);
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
