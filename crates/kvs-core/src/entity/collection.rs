//! The common part of Redis-style collections: a generation, a length and an expiry.
//!
//! ```text
//! header   generation: varint │ length: varint │ the type's own state
//! row      tag: u8 │ generation: u64 │ the type's own key
//! ```
//!
//! Each new collection draws a random generation, so it never sees the rows of a deleted or expired predecessor, and
//! needs no scan to avoid them. [`Collection::LAYOUT`] connects the type to the [`lifecycle`](super::lifecycle)
//! functions.
//!
//! A complete example, a set:
//!
//! ```
//! use std::sync::Arc;
//! use kvs_core::entity::{Collection, CollectionState, Rows, lifecycle};
//! use kvs_core::{Batch, Result, RowKind, Store};
//!
//! #[derive(Default, serde::Serialize, serde::Deserialize)]
//! struct Set;
//!
//! impl CollectionState for Set {
//!     const TYPE: &'static str = "example-set";
//!     const TAG: u8 = 0xE0;
//! }
//!
//! async fn insert(rows: &Rows, member: &[u8]) -> Result<bool> {
//!     let _guard = rows.lock().await?;
//!     let mut set = Collection::<Set>::load_or_new(rows).await?;
//!     let key = set.key(member);
//!     let is_new = rows.get(key.clone()).await?.is_none();
//!     set.len += u64::from(is_new);
//!     set.commit(rows, Batch::new().put(key, [])).await?;
//!     Ok(is_new)
//! }
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let rows = Rows::new(Arc::new(Store::memory().rows(RowKind::Entity)), b"teams");
//! assert!(insert(&rows, b"Leeds").await? && !insert(&rows, b"Leeds").await?);
//! lifecycle::delete(&rows).await?;
//! assert!(insert(&rows, b"Leeds").await?);
//! # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
//! ```

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::lifecycle::{RowLayout, prefix_range};
use super::{Rows, changelog, header};
use crate::batch::Batch;
use crate::error::Result;

/// The spare capacity of a key. Many keys are prefixes that get a few more bytes.
const SPARE_KEY_BYTES: usize = 8;

/// The part of a collection's header that belongs to its type, such as the two ends of a list.
pub trait CollectionState: Default + Serialize + DeserializeOwned + Send + Sync + 'static {
    /// The type name in the header.
    const TYPE: &'static str;
    /// The first byte of all row keys, from `0x80` to `0xEF`. Each type has its own.
    const TAG: u8;
    /// The width of the generation in row keys. A type with fewer than 8 bytes can't rely on a random one being unused,
    /// and passes its own to [`Collection::new`].
    const GENERATION_BYTES: usize = 8;
    /// Whether the collection still exists when its length is 0, as a Redis stream does.
    const EXISTS_WHEN_EMPTY: bool = false;
}

/// The decoded header of a collection.
#[derive(Debug, Serialize, Deserialize)]
pub struct Collection<S> {
    generation: u64,
    /// The number of elements.
    pub len: u64,
    /// The type's own state.
    pub state: S,
    #[serde(skip)]
    expires_at_ms: Option<u64>,
}

impl<S: CollectionState> Collection<S> {
    /// Where collections of this type keep their rows.
    pub const LAYOUT: RowLayout = RowLayout {
        live_rows: |header| Ok(prefix_range(header::state::<Self>(header)?.prefix())),
        with_generation: Some(|header, random| {
            let generation = Self::new(random).generation;
            header::encode(S::TYPE, &Self { generation, ..header::state(header)? })
        }),
    };

    /// Returns an empty collection that isn't stored yet. Only the low [bytes](CollectionState::GENERATION_BYTES) of
    /// `generation` are used.
    pub fn new(generation: u64) -> Self {
        const { assert!(header::OUTLASTING <= S::TAG && S::TAG < changelog::ROWS) };
        let generation = generation & (u64::MAX >> (64 - 8 * S::GENERATION_BYTES));
        Self { generation, len: 0, state: S::default(), expires_at_ms: None }
    }

    /// Reads the header; `None` if the collection doesn't exist or has expired.
    ///
    /// # Errors
    /// [`WrongType`](crate::DbaError::WrongType) if the name belongs to another type.
    pub async fn load(rows: &Rows) -> Result<Option<Self>> {
        let found = rows.state::<Self>(S::TYPE).await?;
        Ok(found.map(|(this, expires_at_ms)| Self { expires_at_ms, ..this }))
    }

    /// Like [`load`](Self::load), but returns an empty collection with a random generation if there is none.
    pub async fn load_or_new(rows: &Rows) -> Result<Self> {
        Ok(Self::load(rows).await?.unwrap_or_else(|| Self::new(rows.random())))
    }

    /// Like [`load_or_new`](Self::load_or_new), for a [header-only](super::operation::Operation::is_header_only) command.
    ///
    /// ```
    /// # use kvs_core::entity::{Collection, CollectionState};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)]
    /// # struct Set;
    /// # impl CollectionState for Set {
    /// #     const TYPE: &'static str = "example-set";
    /// #     const TAG: u8 = 0xE0;
    /// # }
    /// let mut set = Collection::<Set>::decode_or_new(b"teams", None, || 7)?;
    /// set.len += 1;
    /// let writes = set.add_to(kvs_core::Batch::new().put(set.key(b"Leeds"), []))?;
    /// assert_eq!(writes.len(), 2);
    /// # Ok::<(), kvs_core::DbaError>(())
    /// ```
    pub fn decode_or_new(
        name: &[u8],
        header: Option<&[u8]>,
        random: impl FnOnce() -> u64,
    ) -> Result<Self> {
        let Some(header) = header else { return Ok(Self::new(random())) };
        let (this, expires_at_ms) = header::read::<Self>(header, name, S::TYPE)?;
        Ok(Self { expires_at_ms, ..this })
    }

    /// Returns the prefix of all live rows.
    pub fn prefix(&self) -> Vec<u8> {
        self.key(&[])
    }

    /// Returns the clustering key of the live row with this suffix.
    pub fn key(&self, suffix: &[u8]) -> Vec<u8> {
        self.key_of(&[suffix])
    }

    /// Like [`key`](Self::key), for a suffix in several parts: `key_of(&[b"a", b"b"])` equals `key(b"ab")`.
    pub fn key_of(&self, parts: &[&[u8]]) -> Vec<u8> {
        let generation = self.generation.to_be_bytes();
        let (_, generation) = generation.split_at(8 - S::GENERATION_BYTES);
        let suffix_bytes: usize = parts.iter().map(|part| part.len()).sum();
        let mut key = Vec::with_capacity(1 + generation.len() + suffix_bytes + SPARE_KEY_BYTES);
        key.push(S::TAG);
        key.extend_from_slice(generation);
        parts.iter().for_each(|part| key.extend_from_slice(part));
        key
    }

    /// Like [`key`](Self::key), for a suffix of one byte and a generation of eight, without allocating.
    #[doc(hidden)]
    pub fn short_key(&self, suffix: u8) -> [u8; 10] {
        const { assert!(S::GENERATION_BYTES == 8) };
        let [a, b, c, d, e, f, g, h] = self.generation.to_be_bytes();
        [S::TAG, a, b, c, d, e, f, g, h, suffix]
    }

    /// Writes `batch` and the header atomically, and keeps the expiry. An empty collection is deleted instead, unless it
    /// [exists when empty](CollectionState::EXISTS_WHEN_EMPTY).
    pub async fn commit(&self, rows: &Rows, batch: Batch) -> Result<()> {
        rows.write(self.add_to(batch)?).await
    }

    /// Returns the batch that [`commit`](Self::commit) writes. See [`decode_or_new`](Self::decode_or_new) for an example.
    pub fn add_to(&self, batch: Batch) -> Result<Batch> {
        Ok(if self.len == 0 && !S::EXISTS_WHEN_EMPTY {
            batch.delete(header::CLUSTERING)
        } else {
            let header = header::with_expiry(header::encode(S::TYPE, self)?, self.expires_at_ms);
            batch.put(header::CLUSTERING, header)
        })
    }
}
