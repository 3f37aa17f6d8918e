//! Hash commands.

use kvs_core::Result;
use kvs_core::codec::{Bytes, Encoded};
use kvs_core::entity::expiry::{Expiry, ExpiryCondition};
use kvs_core::entity::header;
use kvs_core::entity::lifecycle::RowLayout;
use kvs_core::entity::operation::{Access, Context, Operation, Output, page_items};
use kvs_core::entity::typed::ValueUse;
use serde::{Deserialize, Serialize};

use super::compact::Compact;
use super::layout::{self, Header};
use super::{Hash, HashCleared};
use crate::error::RegisterError;
use crate::integers::Integers;

/// A hash command or query. Fields and values are opaque bytes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum HashCommand {
    /// Returns the values of the given fields, in order, as a list of optional [`Bytes`].
    Get {
        /// The fields.
        fields: Vec<Bytes>,
    },
    /// Returns a [`HashPage`](super::HashPage) of fields in cursor order, like `HSCAN`. A page with all fields of a
    /// [compact](super) hash is in insertion order.
    Page {
        /// The cursor to start from; 0 for the first page.
        from: u64,
        /// The requested number of fields.
        limit: u32,
        /// Whether to include the values.
        with_values: bool,
    },
    /// Returns the number of fields (`u64`).
    Len,
    /// Sets fields. Returns the number of new fields (`u64`).
    Put {
        /// Fields and values.
        fields: Vec<(Bytes, Bytes)>,
    },
    /// Removes fields. Returns the number of fields that existed (`u64`).
    Delete {
        /// The fields.
        fields: Vec<Bytes>,
    },
    /// Replaces a field's value if it equals `expected`. Returns whether it did.
    CompareAndSet {
        /// The field.
        field: Bytes,
        /// The expected value; `None` if the field must not exist.
        expected: Option<Bytes>,
        /// The new value; `None` removes the field.
        new: Option<Bytes>,
    },
    /// Adds to the integer in a field, which counts as 0 if missing. Returns the sum (`i64`).
    Increment {
        /// The field.
        field: Bytes,
        /// The increment.
        by: i64,
        /// The integer's encoding.
        integers: Integers,
    },
    /// Deletes the hash in one write, and returns [`HashCleared`].
    Clear {
        /// Always 0. It is part of the digests that idempotency keys have stored.
        reserved: u8,
    },
    /// Changes the hash's expiry time. Returns whether it did.
    Expire {
        /// The new expiry time.
        expiry: Expiry,
        /// The condition for changing it.
        condition: ExpiryCondition,
    },
    /// Returns the hash's TTL as an optional [`Lifetime`](kvs_core::entity::expiry::Lifetime).
    Lifetime,
    /// Like [`StringCommand::IncrementFloat`](crate::string::StringCommand::IncrementFloat), for a field.
    IncrementFloat {
        /// The field.
        field: Bytes,
        /// The increment, in decimal or scientific notation.
        by: Bytes,
    },
}

impl HashCommand {
    /// Returns whether the command only reads.
    pub fn is_query(&self) -> bool {
        match self {
            Self::Get { .. } | Self::Page { .. } | Self::Len | Self::Lifetime => true,
            Self::Put { .. }
            | Self::Delete { .. }
            | Self::CompareAndSet { .. }
            | Self::Increment { .. }
            | Self::IncrementFloat { .. }
            | Self::Clear { .. }
            | Self::Expire { .. } => false,
        }
    }

    /// Returns whether this is the header of a hash in the [compact form](super).
    ///
    /// ```
    /// use kvs_collections::hash::HashCommand;
    ///
    /// let header = b"\x01\x04hash\x01\x02\x04club\x07Arsenal";
    /// assert!(HashCommand::is_compact(header));
    /// let rows = HashCommand::to_row_form(header)?;
    /// assert!(rows.len() == 2 && !HashCommand::is_compact(&rows[0].1));
    /// # Ok::<(), kvs_core::DbaError>(())
    /// ```
    pub fn is_compact(header: &[u8]) -> bool {
        Compact::matches(header)
    }

    /// Converts a compact hash to the row form, for a name without rows. Returns clustering keys and values, starting with the
    /// header. See [`is_compact`](Self::is_compact) for an example.
    ///
    /// # Errors
    /// Fails unless `header` is that of a valid compact hash.
    pub fn to_row_form(header: &[u8]) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
        let (header, mut rows) = Compact::decode(header.to_vec())?.to_rows(Header::new(0))?;
        rows.insert(0, (header::CLUSTERING.to_vec(), header));
        Ok(rows)
    }
}

impl Operation for HashCommand {
    const TYPE: &'static str = layout::TYPE;
    const LAYOUT: Option<RowLayout> = Some(super::LAYOUT);
    type Error = RegisterError;

    fn access(&self) -> Access {
        match self {
            Self::Get { fields } if fields.len() > 1 => Access::ReadSnapshot,
            Self::Page { .. } => Access::ReadSnapshot,
            _ if self.is_query() => Access::ReadRow,
            _ => Access::Write,
        }
    }

    /// Bytes without a codec tag, as Redis clients write them, can't be mistaken for a value of the hash's type.
    fn value_use(&self) -> Option<ValueUse> {
        let is_encoded = |Bytes(value): &Bytes| Encoded::is_tagged(value);
        Some(match self {
            Self::Put { fields } if fields.iter().any(|(_, value)| is_encoded(value)) => {
                ValueUse::WritesAnyType
            }
            Self::CompareAndSet { new: Some(new), .. } if is_encoded(new) => {
                ValueUse::WritesAnyType
            }
            Self::Increment { integers: Integers::Encoded, .. } => ValueUse::WritesAnyType,
            Self::Get { .. } | Self::Page { with_values: true, .. } => ValueUse::Values,
            _ => ValueUse::Nothing,
        })
    }

    fn leaves_garbage(&self) -> bool {
        matches!(self, Self::Clear { .. } | Self::Expire { .. })
    }

    async fn apply(self, context: Context<'_>) -> Result<Output, RegisterError> {
        let clock = &*context.env.clock;
        let hash = Hash { rows: context.into_rows() };
        Ok(match self {
            Self::Get { fields } => Output::new(hash.get(&fields).await?),
            Self::Page { from, limit, with_values } => {
                Output::new(hash.page(from, page_items(limit), with_values).await?)
            }
            Self::Len => Output::new(hash.len().await?),
            Self::Put { fields } => Output::new(hash.put(fields).await?),
            Self::Delete { fields } => Output::new(hash.delete(fields).await?),
            Self::CompareAndSet { field, expected, new } => {
                let expected = expected.as_ref().map(|expected| expected.0.as_slice());
                let new = new.map(|new| new.0);
                Output::new(hash.compare_and_set(&field.0, expected, new).await?)
            }
            Self::Increment { field, by, integers } => {
                Output::new(hash.increment(&field.0, by, integers).await?)
            }
            Self::IncrementFloat { field, by } => {
                Output::new(hash.increment_float(&field.0, &by.0).await?)
            }
            Self::Clear { .. } => {
                Output::new(HashCleared { fields: hash.clear().await?, after: None })
            }
            Self::Expire { expiry, condition } => {
                Output::new(hash.expire(expiry, condition, clock.now_ms()).await?)
            }
            Self::Lifetime => Output::new(hash.lifetime(clock.now_ms()).await?),
        })
    }
}
