//! The interface through which an index reads the changes of the table or hashes that it [follows](crate::follow).

use async_trait::async_trait;
use kvs_core::DbaError;
use kvs_core::entity::idempotency::FencingToken;
use serde::{Deserialize, Serialize};

use crate::error::{Result, SearchError};
use crate::hashes::HashSchema;

/// A position in a table's change history. Later positions compare greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Moment {
    /// The generation. When it increases, everything indexed before is obsolete.
    pub number: u32,
    /// The number of changes so far.
    pub changes: u64,
}

/// A batch of changed records.
#[derive(Clone, Debug, Default)]
pub struct News {
    /// The position at which the records were read.
    pub moment: Moment,
    /// Each key with its record as JSON, or `None` if the record was deleted. A record that can't be read is empty.
    pub records: Vec<(String, Option<String>)>,
    /// The last key of the batch, in the table's encoding.
    pub last: Vec<u8>,
    /// Whether more changes are pending.
    pub more: bool,
}

/// The change streams of the tables and hashes that indexes can follow.
#[async_trait]
pub trait Source: Send + Sync + 'static {
    /// Subscribes `index` to `table`: all existing records and all future changes are reported, with a generation of at
    /// least `from`.
    async fn begin(&self, table: &str, index: &str, from: u32) -> Result<()>;

    /// Unsubscribes `index` from `table`. Does nothing if the table doesn't exist.
    async fn end(&self, table: &str, index: &str) -> Result<()>;

    /// Returns changes that the index has not yet [acknowledged](Self::seen), or `None` if it isn't subscribed.
    async fn news(&self, table: &str, index: &str) -> Result<Option<News>>;

    /// Acknowledges that the index has applied `news`.
    async fn seen(&self, table: &str, index: &str, news: News) -> Result<()>;

    /// Returns those of `keys` that have no record in `table`, or without a table, that name no hash. An index that may lag asks
    /// this before it returns its hits. By default, it returns none.
    async fn deleted(&self, _table: Option<&str>, _keys: Vec<String>) -> Result<Vec<String>> {
        Ok(Vec::new())
    }

    /// Returns for each of `tokens` whether the entity that is named like `index` still stores its claim. By default, none is valid.
    async fn are_valid(&self, _index: &str, tokens: &[&FencingToken]) -> Result<Vec<bool>> {
        Ok(vec![false; tokens.len()])
    }

    /// Like [`begin`](Self::begin), for hashes. `number` is different for each index that is created.
    async fn begin_hashes(&self, _schema: &HashSchema, _index: &str, _number: u32) -> Result<()> {
        Err(no_hashes())
    }

    /// Like [`end`](Self::end), for hashes.
    async fn end_hashes(&self, _index: &str) -> Result<()> {
        Ok(())
    }

    /// Like [`news`](Self::news), for hashes; the returned position is ignored. Returns `None` unless every bucket is
    /// subscribed with this `number`.
    async fn news_of_hashes(&self, _: &HashSchema, _number: u32) -> Result<Option<News>> {
        Err(no_hashes())
    }

    /// Like [`seen`](Self::seen), for hashes.
    async fn seen_of_hashes(&self, _number: u32, _: News) -> Result<()> {
        Err(no_hashes())
    }
}

/// Returns the error for a source that doesn't support hashes.
pub(crate) fn no_hashes() -> SearchError {
    DbaError::Unsupported { operation: "an index of hashes", on: "on this store" }.into()
}
