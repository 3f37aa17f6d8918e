//! Hashes: maps from fields to values.
//!
//! A hash has one of two forms. In an entity store, it starts in the *compact form*: up to 128 fields of 2 KiB in
//! total are in its header, in insertion order, so that a command touches one row. A hash that outgrows this converts to
//! the *row form*, with one row per field, and never converts back.

mod command;
mod compact;
mod layout;
mod page;

use std::borrow::Cow;

use kvs_core::codec::Bytes;
use kvs_core::entity::expiry::{Expiry, ExpiryCondition, Lifetime};
use kvs_core::entity::lifecycle::{self, RowLayout};
use kvs_core::entity::{Rows, header};
use kvs_core::limits::{VALUE_BYTES_MAX, at_most};
use kvs_core::{Batch, Op, Result};
use serde::{Deserialize, Serialize};

use crate::error::RegisterError;
use crate::integers::Integers;
use crate::string::{FloatError, add_floats};
pub use command::HashCommand;
use compact::Compact;
use layout::{Header, TYPE, check_field, row_key};
pub use page::HashPage;
use page::PageReader;

/// The maximum number of fields that one command writes. They fit into one commit.
const FIELDS_AT_ONCE_MAX: usize = 98_000;

/// Where hashes keep their rows. The compact form has none.
const LAYOUT: RowLayout = RowLayout {
    live_rows: |header| {
        let layout = if Compact::matches(header) { RowLayout::HEADER_ONLY } else { Header::LAYOUT };
        (layout.live_rows)(header)
    },
    ..Header::LAYOUT
};

/// The result of deleting a hash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HashCleared {
    /// The number of fields that the hash had.
    pub fields: u64,
    /// Always `None`. It is part of the replies that idempotency keys have stored.
    pub after: Option<Bytes>,
}

/// The decoded header of a hash.
enum Form {
    Compact(Compact),
    Rows(Header),
}

impl Form {
    fn len(&self) -> u64 {
        match self {
            Self::Compact(compact) => compact.len() as u64,
            Self::Rows(header) => header.len,
        }
    }
}

/// Access to the rows of one hash. A caller that writes must hold the entity's lock, and buffer the writes.
struct Hash {
    rows: Rows,
}

impl Hash {
    async fn len(&self) -> Result<u64> {
        Ok(self.load().await?.map_or(0, |form| form.len()))
    }

    /// Returns the values of `fields`, in order.
    async fn get(&self, fields: &[Bytes]) -> Result<Vec<Option<Bytes>>> {
        let Some(form) = self.load().await? else { return Ok(vec![None; fields.len()]) };
        if let Form::Rows(header) = &form {
            self.rows
                .read_ahead(fields.iter().filter_map(|field| row_key(header, &field.0).ok()))
                .await;
        }
        let (mut values, mut bytes) = (Vec::with_capacity(fields.len()), 0);
        for Bytes(field) in fields {
            let value = self.value(&form, field).await?;
            bytes += value.as_deref().map_or(0, <[u8]>::len);
            at_most("bytes of values in a reply", bytes, VALUE_BYTES_MAX)?;
            values.push(value.map(|value| Bytes(value.into_owned())));
        }
        Ok(values)
    }

    /// Returns a page of about `limit` fields, starting at the cursor `from`.
    async fn page(&self, from: u64, limit: usize, with_values: bool) -> Result<HashPage> {
        let Some(form) = self.load().await? else { return Ok(HashPage::default()) };
        let reader = PageReader::new(from, limit, with_values);
        match form {
            Form::Compact(compact) => reader.read_compact(&compact),
            Form::Rows(header) => Box::pin(reader.read_rows(&self.rows, &header)).await,
        }
    }

    /// Sets fields and returns the number of new ones. The last value of a repeated field wins.
    async fn put(&self, mut fields: Vec<(Bytes, Bytes)>) -> Result<u64> {
        if fields.is_empty() {
            return Ok(0);
        }
        let form = self.load_or_new().await?;
        let before = form.len();
        let mut header = match form {
            Form::Rows(header) => header,
            Form::Compact(mut compact) => {
                if fields.len() <= compact::FIELDS_MAX
                    && fields.iter().all(|(field, value)| compact.set(&field.0, &value.0))
                {
                    let added = compact.len() as u64 - before;
                    self.rows.write(compact.into_batch()).await?;
                    return Ok(added);
                }
                // The fields that did fit are set again below.
                Box::pin(self.convert(compact)).await?
            }
        };
        fields.reverse();
        fields.sort_by(|one, other| one.0.cmp(&other.0));
        fields.dedup_by(|one, other| one.0 == other.0);
        at_most("fields at once", fields.len(), FIELDS_AT_ONCE_MAX)?;
        let (is_new, mut batch) = (header.len == 0, Batch::new());
        if !is_new {
            self.rows
                .read_ahead(fields.iter().filter_map(|(field, _)| row_key(&header, &field.0).ok()))
                .await;
        }
        for (Bytes(field), Bytes(value)) in fields {
            let clustering = row_key(&header, &field)?;
            if is_new || self.rows.row(&clustering).await?.is_none() {
                header.len = header.len.saturating_add(1);
            }
            batch.push(Op::Put { clustering, value });
        }
        let added = header.len - before;
        layout::commit(&self.rows, header, batch).await?;
        Ok(added)
    }

    /// Removes fields and returns how many existed.
    async fn delete(&self, mut fields: Vec<Bytes>) -> Result<u64> {
        fields.sort_unstable();
        fields.dedup();
        at_most("fields at once", fields.len(), FIELDS_AT_ONCE_MAX)?;
        let mut removed = 0;
        match self.load().await? {
            None => {}
            Some(Form::Compact(mut compact)) => {
                for Bytes(field) in fields {
                    check_field(&field)?;
                    removed += u64::from(compact.remove(&field));
                }
                if removed > 0 {
                    self.rows.write(compact.into_batch().making_room()).await?;
                }
            }
            Some(Form::Rows(mut header)) => {
                self.rows
                    .read_ahead(fields.iter().filter_map(|field| row_key(&header, &field.0).ok()))
                    .await;
                let mut batch = Batch::new();
                for Bytes(field) in fields {
                    let clustering = row_key(&header, &field)?;
                    if self.rows.row(&clustering).await?.is_some() {
                        batch.push(Op::Delete { clustering });
                        removed += 1;
                    }
                }
                if removed > 0 {
                    header.len = header.len.saturating_sub(removed);
                    layout::commit(&self.rows, header, batch.making_room()).await?;
                }
            }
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
        let form = self.load_or_new().await?;
        let is_met = self.value(&form, field).await?.as_deref() == expected;
        if is_met && (expected.is_some() || new.is_some()) {
            self.replace(form, field, expected.is_some(), new).await?;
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
        let form = self.load_or_new().await?;
        let found = self.value(&form, field).await?.map(|value| integers.read(&value));
        let name = || format!("{}: {}", self.rows.name().escape_ascii(), field.escape_ascii());
        let value =
            found.unwrap_or(Some(0)).ok_or_else(|| RegisterError::NotAnInteger { name: name() })?;
        let sum = value.checked_add(by);
        let sum = sum.ok_or_else(|| RegisterError::Overflow { name: name(), value, by })?;
        self.replace(form, field, found.is_some(), Some(integers.write(sum)?)).await?;
        Ok(sum)
    }

    /// Adds the decimal number `by` to a field, which counts as 0 if missing, and returns the sum.
    async fn increment_float(&self, field: &[u8], by: &[u8]) -> Result<Result<String, FloatError>> {
        let form = self.load_or_new().await?;
        let found = self.value(&form, field).await?.map(Cow::into_owned);
        let sum = add_floats(found.as_deref(), by);
        if let Ok(sum) = &sum {
            self.replace(form, field, found.is_some(), Some(sum.clone().into_bytes())).await?;
        }
        Ok(sum)
    }

    /// Deletes the hash, and returns the number of fields that it had.
    async fn clear(&self) -> Result<u64> {
        let Some(form) = self.load().await? else { return Ok(0) };
        match form {
            Form::Compact(_) => lifecycle::delete_header(&self.rows).await?,
            Form::Rows(_) => lifecycle::delete(&self.rows).await?,
        }
        Ok(form.len())
    }

    /// Changes the hash's expiry time and returns whether the condition was met.
    async fn expire(
        &self,
        expiry: Expiry,
        condition: ExpiryCondition,
        now_ms: u64,
    ) -> Result<bool> {
        let Some(stored) = self.rows.header().await? else { return Ok(false) };
        header::read_bytes(&stored, self.rows.name(), TYPE)?;
        lifecycle::expire(&self.rows, &stored, LAYOUT, expiry, condition, now_ms).await
    }

    /// Returns the hash's TTL, or `None` if the hash doesn't exist.
    async fn lifetime(&self, now_ms: u64) -> Result<Option<Lifetime>> {
        let Some(stored) = self.rows.header().await? else { return Ok(None) };
        let (_, expires_at_ms) = header::read_bytes(&stored, self.rows.name(), TYPE)?;
        Ok(Some(Lifetime::new(expires_at_ms, now_ms)))
    }

    async fn load(&self) -> Result<Option<Form>> {
        Ok(match self.rows.header().await? {
            None => None,
            Some(stored) if Compact::matches(&stored) => {
                Some(Form::Compact(Compact::decode(stored)?))
            }
            Some(stored) => Some(Form::Rows(self.decode_row_form(&stored)?)),
        })
    }

    fn decode_row_form(&self, stored: &[u8]) -> Result<Header> {
        Header::decode_or_new(self.rows.name(), Some(stored), || 0)
    }

    /// Returns the stored hash, or an empty compact one.
    async fn load_or_new(&self) -> Result<Form> {
        self.load().await?.map_or_else(|| Compact::new().map(Form::Compact), Ok)
    }

    /// Stores a compact hash in the row form, and returns its new header. An empty hash isn't stored.
    async fn convert(&self, compact: Compact) -> Result<Header> {
        let (stored, rows) = compact.to_rows(layout::new_header(&self.rows).await?)?;
        let header = self.decode_row_form(&stored)?;
        if !rows.is_empty() {
            let mut batch = Batch::new();
            batch.extend(rows.into_iter().map(|(clustering, value)| Op::Put { clustering, value }));
            header.commit(&self.rows, batch).await?;
        }
        Ok(header)
    }

    async fn value<'a>(&self, form: &'a Form, field: &[u8]) -> Result<Option<Cow<'a, [u8]>>> {
        check_field(field)?;
        Ok(match form {
            Form::Compact(compact) => compact.get(field).map(Cow::Borrowed),
            Form::Rows(header) => self.rows.get(row_key(header, field)?).await?.map(Cow::Owned),
        })
    }

    /// Sets or removes one field, whose value the caller has read.
    async fn replace(
        &self,
        form: Form,
        field: &[u8],
        was_there: bool,
        new: Option<Vec<u8>>,
    ) -> Result<()> {
        let mut header = match form {
            Form::Rows(header) => header,
            Form::Compact(mut compact) => {
                let Some(value) = &new else {
                    compact.remove(field);
                    return self.rows.write(compact.into_batch().making_room()).await;
                };
                if compact.set(field, value) {
                    return self.rows.write(compact.into_batch()).await;
                }
                Box::pin(self.convert(compact)).await?
            }
        };
        let row = row_key(&header, field)?;
        let len = header.len.saturating_add(new.is_some().into());
        header.len = len.saturating_sub(was_there.into());
        let batch = match new {
            Some(value) => Batch::new().put(row, value),
            None => Batch::new().delete(row).making_room(),
        };
        layout::commit(&self.rows, header, batch).await
    }
}

#[cfg(test)]
mod tests;
