//! The wire messages between coordinators and replicas.
//!
//! Each message is a version byte followed by postcard. Other versions and trailing bytes are errors. A request's
//! `layout` field is the [version in which its bucket last changed](crate::layout::Layout::records_since). A replica
//! with a different version rejects the request and reports its own.

use std::fmt;

use kvs_core::internal::binary;
use kvs_core::{Key, Order, Range};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::bucket_store::Cursor;
use crate::bytes::Bytes;
use crate::hash::Bucket;
use crate::replica::{EncodedItem, Item, Write};
use crate::version::{Timestamp, VersionVector, Versions};

/// Versions a write and replicates it.
pub const WRITE: u16 = 0x0201;
/// Merges another replica's versions.
pub const STORE: u16 = 0x0202;
/// Reads all versions of a key.
pub const READ: u16 = 0x0203;
/// Reads rows of a partition.
pub const SCAN: u16 = 0x0204;
/// Reads a page of a bucket.
pub const PAGE: u16 = 0x0205;
/// Reads the digests of a bucket.
pub const DIGESTS: u16 = 0x0206;
/// Checks that the node is reachable.
pub const PROBE: u16 = 0x0207;
/// Reads the sums of buckets.
pub const SUMS: u16 = 0x0208;
/// Reads the rows of a bucket that the caller lacks.
pub const ROWS_BUT: u16 = 0x0209;
/// Reads the keys of a bucket, without values.
pub const KEYS: u16 = 0x020A;
/// Reads the dirty keys of buckets.
pub(crate) const DIRTY: u16 = 0x020B;
/// Reads all versions of many keys.
pub(crate) const READ_MANY: u16 = 0x020C;

/// The size limit of a message with several keys, in bytes.
pub const MESSAGE_BYTES: usize = 16 << 20;
/// The maximum length of an error text from another node, in characters.
const REASON_CHARS_MAX: usize = 500;
/// The maximum number of nodes listed in an error.
const NAMES_MAX: usize = 16;

const VERSION: u8 = 1;
/// The initial buffer capacity of a message.
const USUAL_BYTES: usize = 256;

/// A message is malformed. Nothing was done; not retryable.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("invalid ring message: {detail}")]
pub struct MessageError {
    /// The problem.
    pub detail: String,
}

impl MessageError {
    pub(super) fn new(detail: impl fmt::Display) -> Self {
        Self { detail: detail.to_string() }
    }
}

/// Encodes a message.
pub(super) fn encode<T: Serialize>(message: &T) -> Result<Vec<u8>, MessageError> {
    let mut bytes = Vec::with_capacity(USUAL_BYTES);
    bytes.push(VERSION);
    binary::append(message, bytes).map_err(MessageError::new)
}

/// Decodes a message, and rejects trailing bytes.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, MessageError> {
    match bytes {
        [VERSION, body @ ..] => match binary::take(body) {
            Ok((message, [])) => Ok(message),
            Ok((_, rest)) => Err(MessageError::new(format!("{} trailing bytes", rest.len()))),
            Err(error) => Err(MessageError::new(error)),
        },
        [version, ..] => {
            Err(MessageError::new(format!("unsupported version {version} (expected {VERSION})")))
        }
        [] => Err(MessageError::new("empty input")),
    }
}

/// A key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct KeyMessage {
    partition: Bytes,
    clustering: Bytes,
}

impl From<&Key> for KeyMessage {
    fn from(key: &Key) -> Self {
        Self {
            partition: Bytes(key.partition().to_vec()),
            clustering: Bytes(key.clustering().to_vec()),
        }
    }
}

impl KeyMessage {
    pub(super) fn partition(&self) -> &[u8] {
        &self.partition.0
    }

    /// Returns the key after checking its limits.
    pub(super) fn read(self) -> Result<Key, MessageError> {
        let key = Key::new(self.partition.0, self.clustering.0);
        key.check().map_err(MessageError::new)?;
        Ok(key)
    }
}

/// A key with all its versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ItemMessage {
    key: KeyMessage,
    versions: Bytes,
}

impl From<&Item> for ItemMessage {
    fn from(item: &Item) -> Self {
        Self { key: (&item.key).into(), versions: Bytes(item.versions.encode()) }
    }
}

impl From<EncodedItem> for ItemMessage {
    fn from(EncodedItem { key, versions }: EncodedItem) -> Self {
        Self { key: (&key).into(), versions: Bytes(versions) }
    }
}

impl ItemMessage {
    pub(super) fn read(self) -> Result<Item, MessageError> {
        let versions = Versions::decode(&self.versions.0).map_err(MessageError::new)?;
        Ok(Item { key: self.key.read()?, versions })
    }
}

/// Decodes items, and fails if any is invalid.
pub(super) fn read_items(items: Vec<ItemMessage>) -> Result<Vec<Item>, MessageError> {
    items.into_iter().map(ItemMessage::read).collect()
}

/// One write of a batch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RowMessage {
    clustering: Bytes,
    value: Option<Bytes>,
    expires_at_ms: Option<u64>,
    seen: Option<VersionVector>,
    timestamp: Option<Timestamp>,
    is_last_write_wins: bool,
}

impl From<&Write> for RowMessage {
    fn from(write: &Write) -> Self {
        Self {
            clustering: Bytes(write.clustering.clone()),
            value: write.value.clone().map(Bytes),
            expires_at_ms: write.expires_at_ms,
            seen: write.seen.clone(),
            timestamp: write.timestamp,
            is_last_write_wins: write.is_last_write_wins,
        }
    }
}

impl From<RowMessage> for Write {
    fn from(row: RowMessage) -> Self {
        Self {
            clustering: row.clustering.0,
            value: row.value.map(|value| value.0),
            expires_at_ms: row.expires_at_ms,
            seen: row.seen,
            timestamp: row.timestamp,
            is_last_write_wins: row.is_last_write_wins,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WriteRequest {
    pub(super) layout: u64,
    pub(super) partition: Bytes,
    pub(super) rows: Vec<RowMessage>,
    pub(super) deadline_ms: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoreRequest {
    pub(super) layout: u64,
    pub(super) bucket: u32,
    pub(super) items: Vec<ItemMessage>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ReadRequest {
    pub(super) layout: u64,
    pub(super) key: KeyMessage,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ScanRequest {
    pub(super) layout: u64,
    pub(super) partition: Bytes,
    pub(super) range: Range,
    pub(super) descending: bool,
    pub(super) rows: u32,
    pub(super) bytes: u32,
}

impl ScanRequest {
    pub(super) fn order(&self) -> Order {
        if self.descending { Order::Descending } else { Order::Ascending }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PageRequest {
    pub(super) layout: u64,
    pub(super) bucket: u32,
    pub(super) after: Option<KeyMessage>,
    pub(super) rows: u32,
    pub(super) bytes: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct KeysRequest {
    pub(super) layout: u64,
    pub(super) bucket: u32,
    /// The partition prefix.
    pub(super) prefix: Bytes,
    pub(super) after: Option<KeyMessage>,
    pub(super) rows: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BucketRequest {
    pub(super) layout: u64,
    pub(super) bucket: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BucketsRequest {
    pub(super) layout: u64,
    pub(super) buckets: Vec<u32>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RowsButRequest {
    pub(super) layout: u64,
    pub(super) bucket: u32,
    pub(super) leaves: Bytes,
    pub(super) after: Option<KeyMessage>,
    pub(super) upto: Option<KeyMessage>,
    /// The digests of the rows that the caller already has.
    pub(super) known: Vec<u64>,
    pub(super) rows: u32,
    pub(super) bytes: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DirtyRequest {
    /// The sender's layout version. The replica leaves out the buckets that have changed since.
    pub(super) layout: u64,
    /// Each bucket with the number of its first wanted row.
    pub(super) buckets: Vec<(Bucket, u64)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ReadManyRequest {
    /// As in a [`DirtyRequest`].
    pub(super) layout: u64,
    pub(super) keys: Vec<KeyMessage>,
    pub(super) bytes: u64,
}

/// Some dirty keys of one bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct DirtyResponse {
    pub(super) keys: Vec<KeyMessage>,
    pub(super) cursor: Cursor,
    pub(super) has_given_up: bool,
}

/// Items, and the key to resume after if there may be more.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RowsButResponse {
    pub(super) items: Vec<ItemMessage>,
    pub(super) next: Option<KeyMessage>,
}

/// Items, and whether there are more.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ItemsResponse {
    pub(super) items: Vec<ItemMessage>,
    pub(super) more: bool,
}

/// The state of the stored keys for which the replica had additional versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoreResponse {
    pub(super) more: Vec<ItemMessage>,
}

/// A replica's data, and whether the replica is complete, that is, has every write that it acknowledged. A recovering
/// replica still responds, but with `is_whole` unset.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Flagged<T> {
    pub(super) held: T,
    pub(super) is_whole: bool,
}

/// A response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Response<T> {
    /// Success.
    Done(T),
    /// The layouts differ; nothing was done.
    Layout {
        /// The replica's bucket version, or 0 without a layout.
        mine: u64,
    },
    /// The request failed, or its outcome is unknown.
    Refused(Refusal),
    /// Too few replicas have the write.
    Short(Short),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Refusal {
    /// Whether anything may have changed.
    pub(super) is_unknown: bool,
    /// Whether the same request may succeed later.
    pub(super) is_retryable: bool,
    /// Whether another replica may succeed.
    pub(super) elsewhere: bool,
    pub(super) reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Short {
    pub(super) needed: u32,
    pub(super) answered: Vec<String>,
    pub(super) failed: Vec<String>,
    pub(super) is_unknown: bool,
}

/// Truncates an error text from another node.
pub(super) fn shortened(text: &str) -> String {
    text.chars().take(REASON_CHARS_MAX).collect()
}

/// Truncates a list of error messages from another node, and each message in it.
pub(super) fn shortened_all(texts: &[String]) -> Vec<String> {
    texts.iter().take(NAMES_MAX).map(|text| shortened(text)).collect()
}
