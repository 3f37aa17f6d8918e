//! Redis streams: entries in the order of their ids, and consumer groups that share the work of reading them.
//!
//! The header holds the ids of the first and the last entry, and only the rows between them exist for readers. So an add
//! reads nothing but the header, a large trim leaves its rows to the garbage collector, and no scan starts among the
//! tombstones of trimmed entries. Groups and consumers remember the bounds of their pending entries in the same way. The
//! module `rows` describes the keys.
//!
//! ```
//! use std::sync::Arc;
//! use kvs_collections::stream::{Appended, NewId, StreamCommand, StreamId};
//! use kvs_core::codec::Bytes;
//! use kvs_core::entity::{LocalEntities, operation::run};
//! use kvs_core::env::Env;
//! use kvs_core::{CallOptions, RowKind, Store};
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
//! let (options, env) = (CallOptions::default(), Env::system());
//!
//! let fields = vec![(Bytes("scorer".into()), Bytes("Saka".into()))];
//! let add = StreamCommand::Add { id: NewId::AtMs(7), fields, may_create: true, trim: None };
//! let added: Option<Appended> = run(&store, b"goals", add, &options, &env).await?;
//! assert_eq!(added.unwrap().id, StreamId::new(7, 0));
//! # Ok::<(), kvs_core::entity::operation::OperationError>(()) }).unwrap();
//! ```

mod activity;
mod claim;
mod command;
mod deliver;
mod dump;
mod entries;
mod error;
mod garbage;
mod group;
mod id;
mod inspect;
mod rows;
#[cfg(test)]
mod tests;
mod trim;

use std::ops::Range;

use kvs_core::entity::{Collection, CollectionState, Rows};
use kvs_core::limits::at_most;
use kvs_core::{Batch, DbaError, Result};
use serde::{Deserialize, Serialize};

pub use claim::{AutoClaimed, ClaimOptions, DeliveryTime};
pub use command::{GroupCommand, StreamCommand};
pub use dump::{DumpCursor, DumpPage, StreamItem};
pub use entries::{Appended, EntryPage, StreamEntry, StreamInfo};
pub use error::StreamError;
pub use group::PendingEntry;
pub use id::{InvalidId, NewId, StreamId};
pub use inspect::{ConsumerInfo, GroupInfo, PendingFilter, PendingPage, PendingSummary};
pub use trim::{Keep, Removed, Trim};

/// The maximum [size](StreamEntry::size) of an entry in bytes.
pub const ENTRY_BYTES_MAX: usize = 8 << 20;
/// The maximum length of the name of a group or a consumer, in bytes.
pub const NAME_BYTES_MAX: usize = 1_000;
/// The maximum number of entries that one command deletes, delivers, acknowledges or claims. A claim writes three rows
/// for each, and a commit has up to 100,000.
pub const ENTRIES_AT_ONCE_MAX: usize = 30_000;

/// A stream's part of the header.
#[derive(Debug, Default, Serialize, Deserialize)]
struct State {
    /// The id of the first entry, or `0-0` if there is none.
    first_id: StreamId,
    /// The id of the last entry, or `0-0` if there is none.
    top_id: StreamId,
    /// The id that the next entry must exceed.
    last_id: StreamId,
    max_deleted_id: StreamId,
    entries_added: u64,
    /// A lower bound on the id of the hundredth entry, which saves an approximate trim from looking for it again.
    step_end: StreamId,
    /// Part of the entries' keys. It changes when ids may be reused, because trimmed rows may still have those ids.
    epoch: u32,
    groups: u64,
    /// The number of the next group. Numbers are not reused, for the same reason.
    next_group: u64,
    /// The numbers of the rows that hold ranges of garbage.
    garbage: Range<u64>,
}

impl CollectionState for State {
    const TYPE: &'static str = "stream";
    const TAG: u8 = 0xD0;
    const EXISTS_WHEN_EMPTY: bool = true;
}

type Header = Collection<State>;

/// One stream during one command. The command's reads see its earlier writes.
struct Stream<'a> {
    rows: &'a Rows,
    header: Header,
    /// Whether the header is stored.
    exists: bool,
    /// The owner's time.
    now_ms: u64,
    /// Whether the command removes or consumes entries, which must succeed on a nearly full disk although it writes some rows.
    is_removal: bool,
}

impl<'a> Stream<'a> {
    /// Reads the header. A stream that doesn't exist is empty.
    async fn open(rows: &'a Rows, now_ms: u64, is_removal: bool) -> Result<Self> {
        let stored = Header::load(rows).await?;
        let exists = stored.is_some();
        let header = stored.unwrap_or_else(|| Header::new(rows.random()));
        Ok(Self { rows, header, exists, now_ms, is_removal })
    }

    fn batch(&self) -> Batch {
        if self.is_removal { Batch::new().making_room() } else { Batch::new() }
    }

    async fn put(&self, key: Vec<u8>, value: Vec<u8>) -> Result<()> {
        self.rows.write(self.batch().put(key, value)).await
    }

    async fn delete(&self, key: Vec<u8>) -> Result<()> {
        self.rows.write(Batch::new().delete(key)).await
    }

    async fn write_header(&self) -> Result<()> {
        self.header.commit(self.rows, self.batch()).await
    }
}

/// Counts the bytes of a reply. The limit leaves space in the same commit for a stored copy of the reply.
#[derive(Default)]
struct Budget(usize);

impl Budget {
    const BYTES_MAX: usize = 12 << 20;
    /// The bytes that each item is charged in addition, which cover the rows that a delivery writes.
    const OVERHEAD: usize = 128;

    /// Adds an item, and returns whether it fits.
    fn admits(&mut self, bytes: usize) -> bool {
        self.charge(bytes).is_ok()
    }

    /// Adds an item that must fit.
    fn charge(&mut self, bytes: usize) -> Result<()> {
        self.0 += bytes + Self::OVERHEAD;
        Ok(at_most("bytes in a reply", self.0, Self::BYTES_MAX)?)
    }
}

fn corrupt(detail: &str) -> DbaError {
    DbaError::decode(State::TYPE, detail)
}
