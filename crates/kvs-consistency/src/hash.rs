//! A hash as its rows.
//!
//! ```text
//! ┌────┬─────────────────┬──────────────────┬───────┐
//! │ 80 │ generation: u32 │ place: 48 bits   │ field │   holds the field's value
//! └────┴─────────────────┴──────────────────┴───────┘
//! ```
//!
//! A field's *place* is a hash of it. So a number tells where a list of fields goes on, and a field that stays is
//! listed whatever comes and goes meanwhile.
//!
//! Rows outlast a hash that has ended, and one that was too large to be removed in one step. They do no harm: a new
//! hash takes the next *generation*, and its changes delete the rows of earlier ones. Those of a name that stays unused
//! are [collected](crate::collect).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use kvs_core::codec::Bytes;
use kvs_core::entity::header::{self, LOADING};
use kvs_core::env::Clock;
use kvs_core::limits::{CLUSTERING_BYTES_MAX, PAGE_ROWS_MAX, VALUE_BYTES_MAX, at_most};
use kvs_core::{Batch, CallOptions, Dba, DbaError, Key, Op, Result, Scan, prefix_end};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::cell::error::RegisterError;
use crate::cell::{Expiry, ExpiryCondition, Integers, Lifetime};

/// What the keys of all rows begin with.
pub(crate) const ROWS: u8 = header::OUTLASTING;
/// How many bytes a place has.
const PLACE_BYTES: usize = 6;
/// What stands before the field in a row's key.
const FRONT_BYTES: usize = 1 + size_of::<u32>() + PLACE_BYTES;
/// The longest field, in bytes.
pub(crate) const FIELD_BYTES_MAX: usize = CLUSTERING_BYTES_MAX - FRONT_BYTES;
/// How many fields one command changes at most.
pub(crate) const FIELDS_AT_ONCE_MAX: usize = 5_000;
/// How many rows of earlier generations a change deletes.
const SWEPT_AT_ONCE: usize = 100;

/// What a hash knows of itself.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct State {
    generation: u32,
    len: u64,
    /// Whether rows of earlier generations may be left.
    has_older: bool,
}

impl State {
    /// What the keys of this generation's rows begin with.
    fn prefix(&self) -> Vec<u8> {
        [&[ROWS][..], &self.generation.to_be_bytes()].concat()
    }

    /// The key of a field's row.
    fn row(&self, field: &[u8]) -> Result<Vec<u8>> {
        at_most("length in bytes of a hash's field", field.len(), FIELD_BYTES_MAX)?;
        Ok([&self.prefix(), &place_bytes(xxh3_64(field))[..], field].concat())
    }
}

/// A hash, and when it ends, in milliseconds since 1970 UTC, if it does.
#[derive(Default)]
struct Held {
    state: State,
    end_ms: Option<u64>,
}

/// Some fields with their values, and the place where the others begin; `None` if there are none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HashPage {
    /// The fields.
    pub fields: Vec<(Bytes, Bytes)>,
    /// Where to go on.
    pub next: Option<u64>,
}

/// What a step of removing a hash did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HashCleared {
    /// How many fields it had.
    pub fields: u64,
    /// The row after which others are left.
    pub after: Option<Bytes>,
}

/// One hash, in bytes.
pub(crate) struct Fields {
    dba: Arc<dyn Dba>,
    name: Arc<[u8]>,
    options: CallOptions,
    clock: Arc<dyn Clock>,
}

impl Fields {
    pub(crate) const TYPE: &'static str = "hash";

    pub(crate) fn new(dba: Arc<dyn Dba>, name: &[u8], clock: Arc<dyn Clock>) -> Self {
        Self { dba, name: name.into(), options: CallOptions::default(), clock }
    }

    pub(crate) fn with(self, options: CallOptions) -> Self {
        Self { options, ..self }
    }

    pub(crate) async fn len(&self) -> Result<u64> {
        Ok(self.load().await?.map_or(0, |held| held.state.len))
    }

    /// The values of these fields, in their order.
    pub(crate) async fn get(&self, fields: &[Bytes]) -> Result<Vec<Option<Bytes>>> {
        let Some(held) = self.load().await? else { return Ok(vec![None; fields.len()]) };
        let (mut values, mut bytes) = (Vec::with_capacity(fields.len()), 0);
        for Bytes(field) in fields {
            let value = self.value(&held.state.row(field)?).await?;
            bytes += value.as_ref().map_or(0, Vec::len);
            at_most("bytes of values in an answer", bytes, VALUE_BYTES_MAX)?;
            values.push(value.map(Bytes));
        }
        Ok(values)
    }

    /// Fields from a place on: those that share one are on one page, which may so have more than `limit`.
    pub(crate) async fn page(
        &self,
        from: u64,
        limit: usize,
        with_values: bool,
    ) -> Result<HashPage> {
        let mut page = HashPage::default();
        let Some(held) = self.load().await? else { return Ok(page) };
        let prefix = held.state.prefix();
        let start = Bound::Included([&prefix, &place_bytes(from)[..]].concat());
        let end = prefix_end(&prefix).map_or(Bound::Unbounded, Bound::Excluded);
        let rows = limit.saturating_add(1).min(PAGE_ROWS_MAX);
        let mut next = Some(Scan::range((start, end)).limit(rows));
        let (mut bytes, mut last) = (0, None);
        while let Some(scan) = next {
            let rows = self.dba.scan_with(&self.name, &scan, &self.options).await?;
            for row in rows.rows() {
                let (place, field) = read(row.clustering)?;
                let value = if with_values { row.value } else { &[] };
                bytes += field.len() + value.len();
                let is_full = page.fields.len() >= limit || bytes > VALUE_BYTES_MAX;
                if is_full && last.is_some_and(|last| last != place) {
                    page.next = Some(place);
                    return Ok(page);
                }
                at_most("bytes of fields in an answer", bytes, 2 * VALUE_BYTES_MAX)?;
                page.fields.push((Bytes(field.to_vec()), Bytes(value.to_vec())));
                last = Some(place);
            }
            next = rows.resume.map(|token| scan.resume(token));
        }
        Ok(page)
    }

    /// Sets fields, and gives how many of them are new.
    pub(crate) async fn put(&self, fields: BTreeMap<Vec<u8>, Vec<u8>>) -> Result<u64> {
        at_most("fields at once", fields.len(), FIELDS_AT_ONCE_MAX)?;
        if fields.is_empty() {
            return Ok(0);
        }
        let mut held = self.load_or_new().await?;
        let (is_new, mut added, mut batch) = (held.state.len == 0, 0, Batch::new());
        for (field, value) in fields {
            let clustering = held.state.row(&field)?;
            if is_new || self.value(&clustering).await?.is_none() {
                added += 1;
            }
            batch.push(Op::Put { clustering, value });
        }
        held.state.len = held.state.len.saturating_add(added);
        self.write(held, batch).await?;
        Ok(added)
    }

    /// Removes fields, and gives how many there were.
    pub(crate) async fn delete(&self, fields: BTreeSet<Vec<u8>>) -> Result<u64> {
        at_most("fields at once", fields.len(), FIELDS_AT_ONCE_MAX)?;
        let Some(mut held) = self.load().await? else { return Ok(0) };
        let mut batch = Batch::new();
        for field in fields {
            let clustering = held.state.row(&field)?;
            if self.value(&clustering).await?.is_some() {
                batch.push(Op::Delete { clustering });
            }
        }
        let removed = batch.len() as u64;
        if removed > 0 {
            held.state.len = held.state.len.saturating_sub(removed);
            self.write(held, batch.making_room()).await?;
        }
        Ok(removed)
    }

    /// Puts `new` in the place of a field's value, if that is `expected`; `None` stands for no field.
    pub(crate) async fn compare_and_set(
        &self,
        field: &[u8],
        expected: Option<&[u8]>,
        new: Option<Vec<u8>>,
    ) -> Result<bool> {
        let held = self.load_or_new().await?;
        let row = held.state.row(field)?;
        let found = self.value(&row).await?;
        let is_met = found.as_deref() == expected;
        if is_met && (found.is_some() || new.is_some()) {
            self.replace(held, row, found.is_some(), new).await?;
        }
        Ok(is_met)
    }

    /// Adds `by` to the integer in a field, 0 if there is none, and gives the sum.
    pub(crate) async fn increment(
        &self,
        field: &[u8],
        by: i64,
        integers: Integers,
    ) -> Result<i64, RegisterError> {
        let held = self.load_or_new().await?;
        let row = held.state.row(field)?;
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
        self.replace(held, row, found.is_some(), Some(integers.write(sum)?)).await?;
        Ok(sum)
    }

    /// Removes the hash with up to [`FIELDS_AT_ONCE_MAX`] of its rows; then, from `after` on, those that are left.
    pub(crate) async fn clear(&self, after: Option<Bytes>) -> Result<HashCleared> {
        let found = self.load().await;
        let is_gone = matches!(found, Ok(None));
        let held = match found {
            // The rows that are there by now may be those of a hash to come.
            Err(DbaError::WrongType { found, .. }) if after.is_some() && found == LOADING => {
                return Ok(HashCleared::default());
            }
            // The name is another type's by now.
            Err(DbaError::WrongType { .. }) if after.is_some() => None,
            held => held?,
        };
        let all = prefix_end(&[ROWS]).unwrap_or_default();
        let (mut batch, start, end, fields) = match (after, held) {
            // What a removal has left that was broken off.
            (None, None) => (Batch::new(), Bound::Included(vec![ROWS]), all, 0),
            (None, Some(held)) => {
                let batch = Batch::new().delete(header::CLUSTERING);
                (batch, Bound::Included(vec![ROWS]), all, held.state.len)
            }
            (Some(Bytes(after)), held) => {
                if !after.starts_with(&[ROWS]) {
                    return Err(DbaError::decode("hash", "the place to go on is none of its rows"));
                }
                let end = held.map_or(all, |held| held.state.prefix());
                // If it has ended by this node's clock only, the next owner is not to find it without its fields.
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

    /// Changes when the hash ends, and tells whether that was done.
    pub(crate) async fn expire(&self, expiry: Expiry, condition: ExpiryCondition) -> Result<bool> {
        let Some(mut held) = self.load().await? else { return Ok(false) };
        let now_ms = self.clock.now_ms();
        let end_ms = expiry.end_ms(held.end_ms, || now_ms);
        let is_met = condition.is_met(held.end_ms, end_ms);
        if is_met && end_ms.is_some_and(|end_ms| end_ms <= now_ms) {
            self.clear(None).await?;
        } else if is_met && end_ms != held.end_ms {
            held.end_ms = end_ms;
            self.write(held, Batch::new()).await?;
        }
        Ok(is_met)
    }

    /// How long the hash lasts; `None` if there is none.
    pub(crate) async fn lifetime(&self) -> Result<Option<Lifetime>> {
        let held = self.load().await?;
        Ok(held.map(|held| Lifetime::new(held.end_ms, self.clock.now_ms())))
    }

    async fn load(&self) -> Result<Option<Held>> {
        let held = header::load_with_end(&*self.dba, &self.name, Self::TYPE, &self.options);
        Ok(held.await?.map(|(state, end_ms)| Held { state, end_ms }))
    }

    /// The hash, or a new one, of a generation that has no rows.
    async fn load_or_new(&self) -> Result<Held> {
        if let Some(held) = self.load().await? {
            return Ok(held);
        }
        let newest = Scan::prefix([ROWS]).descending().limit(1);
        let newest = self.dba.scan_with(&self.name, &newest, &self.options).await?;
        let Some(row) = newest.first() else { return Ok(Held::default()) };
        let generation = row.clustering.get(1..).and_then(<[u8]>::first_chunk);
        let generation = generation.map(|bytes| u32::from_be_bytes(*bytes)).ok_or_else(cut_off)?;
        let generation = generation.wrapping_add(1);
        Ok(Held { state: State { generation, len: 0, has_older: true }, end_ms: None })
    }

    async fn value(&self, row: &[u8]) -> Result<Option<Vec<u8>>> {
        self.dba.get_with(&Key::new(&*self.name, row), &self.options).await
    }

    /// Sets the value in a row, or removes it.
    async fn replace(
        &self,
        mut held: Held,
        row: Vec<u8>,
        was_there: bool,
        new: Option<Vec<u8>>,
    ) -> Result<()> {
        let len = held.state.len.saturating_add(new.is_some().into());
        held.state.len = len.saturating_sub(was_there.into());
        let batch = match new {
            Some(value) => Batch::new().put(row, value),
            None => Batch::new().delete(row).making_room(),
        };
        self.write(held, batch).await
    }

    /// Writes rows together with the header, which a hash without fields has not.
    async fn write(&self, Held { mut state, end_ms }: Held, mut batch: Batch) -> Result<()> {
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

/// A place as it stands in keys.
fn place_bytes(place: u64) -> [u8; PLACE_BYTES] {
    let [_, _, place @ ..] = place.to_be_bytes();
    place
}

/// The place and the field in a row's key.
fn read(clustering: &[u8]) -> Result<(u64, &[u8])> {
    let (front, field) = clustering.split_at_checked(FRONT_BYTES).ok_or_else(cut_off)?;
    let place = front.last_chunk::<PLACE_BYTES>().ok_or_else(cut_off)?;
    Ok((place.iter().fold(0, |place, byte| place << 8 | u64::from(*byte)), field))
}

fn cut_off() -> DbaError {
    DbaError::decode("hash", "the key of a row is cut off")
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
    async fn the_format_is_held_still() {
        let rows = Arc::new(Store::memory().rows(RowKind::Entity));
        let (env, clock) = Env::manual(0x0102, 7);
        let entities = kvs_core::entity::LocalEntities::new(rows.clone());
        let entities = entities.with_clock(env.clock.clone());
        let hash = Fields::new(kvs_core::EntityStore::rows(&entities), b"h", env.clock);
        let stored = async || {
            let page = rows.scan(b"h", &Scan::all()).await.unwrap();
            page.rows().map(|row| (row.clustering.to_vec(), row.value.to_vec())).collect::<Vec<_>>()
        };
        let row = |generation| {
            let place = &xxh3_64(b"caps").to_be_bytes()[2..];
            ([&[0x80, 0, 0, 0, generation], place, b"caps"].concat(), b"9".to_vec())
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

        // Another one in its place has a generation of its own, and deletes what the first one left.
        clock.advance(Duration::from_millis(1));
        assert_eq!(hash.len().await.unwrap(), 0);
        assert_eq!(hash.put(caps()).await.unwrap(), 1);
        assert_eq!(stored().await, [header(&[1, 1, 0]), row(1)]);
        assert_eq!(hash.delete(BTreeSet::from([b"caps".to_vec()])).await.unwrap(), 1);
        assert_eq!(stored().await, []);
    }

    #[tokio::test]
    async fn what_a_large_hash_leaves_is_in_nobodys_way() {
        let rows: Arc<dyn Dba> = Arc::new(Store::memory().rows(RowKind::Entity));
        let hash = Fields::new(rows.clone(), b"h", Env::manual(0, 7).0.clock);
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

            // A new one comes before all is deleted.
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
        // One that was broken off is done again.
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
        let hash = Fields::new(rows, b"h", Env::manual(0, 7).0.clock);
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
