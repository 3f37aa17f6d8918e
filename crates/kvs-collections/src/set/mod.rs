//! Redis sets: distinct byte strings in no particular order.
//!
//! The members fill an array of *slots* without holes, and each member has a row that names its slot. Removing a member moves
//! the last one into its slot. So a random member is one point read, all members are equally likely, and no read steps over a
//! tombstone, however long the set has been in use.
//!
//! | row | key | value |
//! |---|---|---|
//! | member | `00`, the member's id | its slot |
//! | slot | `01`, the slot | the member's id |
//! | tail | `02`, the id of a long member | its bytes after the first 128 |
//!
//! A member of up to 128 bytes is its own id. A longer one is identified by those first bytes and a digest.
//!
//! ```
//! use std::sync::Arc;
//! use kvs_collections::set::SetCommand;
//! use kvs_core::codec::Bytes;
//! use kvs_core::entity::{LocalEntities, operation::run};
//! use kvs_core::env::Env;
//! use kvs_core::{CallOptions, RowKind, Store};
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
//! let (options, env) = (CallOptions::default(), Env::system());
//!
//! let members = ["Leeds", "York", "Leeds"].map(|team| Bytes(team.into())).into();
//! let added: u64 = run(&store, b"teams", SetCommand::Add { members }, &options, &env).await?;
//! assert_eq!(added, 2);
//! # Ok::<(), kvs_core::entity::operation::OperationError>(()) }).unwrap();
//! ```

mod command;
mod read;
#[cfg(test)]
mod tests;
mod write;

use kvs_core::codec::Bytes;
use kvs_core::entity::{Collection, CollectionState, ReadAhead, Rows};
use kvs_core::{DbaError, Result};
use serde::{Deserialize, Serialize};

use crate::array::Array;
pub use crate::member::MEMBER_BYTES_MAX;
use crate::member::MemberId;
pub use command::SetCommand;

/// The maximum number of members that one command adds. Each has at least two rows, and a commit has up to 100,000.
pub const MEMBERS_AT_ONCE_MAX: usize = 49_000;
/// The maximum number of members that one command draws at random, unless it takes the whole set.
pub const SAMPLE_MEMBERS_MAX: usize = 100_000;

/// The bytes that follow the generation in the keys of the three kinds of rows.
const MEMBERS: u8 = 0x00;
const SLOTS: u8 = 0x01;
const TAILS: u8 = 0x02;

/// A set has nothing of its own in the header.
#[derive(Debug, Default, Serialize, Deserialize)]
struct State;

impl CollectionState for State {
    const TYPE: &'static str = "set";
    const TAG: u8 = 0xB0;
}

type Header = Collection<State>;

/// One set during one command. A command does all its reads first, and then commits.
struct Set<'a> {
    rows: &'a Rows,
    header: Header,
    slots: Array,
}

impl<'a> Set<'a> {
    /// Reads the header. A set that doesn't exist is empty.
    async fn open(rows: &'a Rows) -> Result<Self> {
        let header = Header::load_or_new(rows).await?;
        Ok(Self { rows, slots: Array(header.short_key(SLOTS)), header })
    }

    fn len(&self) -> u64 {
        self.header.len
    }

    /// Returns the key of a member's row of this `kind`.
    fn key(&self, kind: u8, id: &MemberId) -> Vec<u8> {
        let mut key = self.header.key(&[kind]);
        key.extend_from_slice(&id.0);
        key
    }

    /// Loads the rows of `members` concurrently, if they may be on disk.
    fn read_ahead<'m>(&self, members: impl Iterator<Item = &'m Bytes>) -> ReadAhead<'_> {
        let keys = members.map(|Bytes(member)| self.key(MEMBERS, &MemberId::of(member)));
        self.rows.read_ahead(keys.take(if self.len() == 0 { 0 } else { usize::MAX }))
    }

    /// Returns a member's slot, if the member exists.
    async fn slot(&self, id: &MemberId) -> Result<Option<u64>> {
        if self.len() == 0 {
            return Ok(None);
        }
        let Some(value) = self.rows.get(self.key(MEMBERS, id)).await? else { return Ok(None) };
        let slot = value.first_chunk().ok_or_else(|| corrupt("a slot is truncated"))?;
        Ok(Some(u64::from_be_bytes(*slot)))
    }

    async fn id_at(&self, slot: u64) -> Result<MemberId> {
        self.slots.get(self.rows, slot).await.map(MemberId)
    }

    /// Returns the member with this id. Only a long member needs a read.
    async fn member(&self, id: MemberId) -> Result<Vec<u8>> {
        if !id.is_long() {
            return Ok(id.0);
        }
        let tail = self.rows.get(self.key(TAILS, &id)).await?;
        Ok(id.into_member(&tail.ok_or_else(|| corrupt("a member's tail is missing"))?))
    }
}

fn corrupt(detail: &str) -> DbaError {
    DbaError::decode("set", detail)
}
