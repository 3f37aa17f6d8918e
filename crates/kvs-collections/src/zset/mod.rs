//! Redis sorted sets: members of any bytes, ordered by score and then by member.
//!
//! A set has one row per member, which holds its score, and one entry per member in a [`Ranking`], which gives the
//! order. Every range is first converted to ranks, so counting and skipping never scan. The module `rows` describes the
//! bytes.
//!
//! A set that becomes empty is deleted, and its successor has another generation. A queue that keeps emptying therefore
//! never reads the tombstones of its earlier members.
//!
//! ```
//! use std::sync::Arc;
//! use kvs_collections::zset::{AddCondition, Added, ScoredMember, ZSetCommand};
//! use kvs_core::codec::Bytes;
//! use kvs_core::entity::{LocalEntities, operation::run};
//! use kvs_core::env::Env;
//! use kvs_core::{CallOptions, RowKind, Store};
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
//! let (options, env) = (CallOptions::default(), Env::system());
//!
//! let members = vec![(Bytes("later".into()), 20.0), (Bytes("soon".into()), 10.0)];
//! let add = ZSetCommand::Add { members, condition: AddCondition::default() };
//! let added: Added = run(&store, b"jobs", add, &options, &env).await?;
//! assert_eq!(added.new, 2);
//!
//! let pop = ZSetCommand::Pop { count: 1, is_reversed: false };
//! let popped: Vec<ScoredMember> = run(&store, b"jobs", pop, &options, &env).await?;
//! assert_eq!(popped, [(Bytes("soon".into()), 10.0)]);
//! # Ok::<(), kvs_core::entity::operation::OperationError>(()) }).unwrap();
//! ```

#[doc(hidden)]
pub mod bulk;
mod command;
mod label;
mod range;
mod read;
mod rows;
#[cfg(test)]
mod tests;
mod ties;
mod write;

use kvs_core::codec::Bytes;
use kvs_core::entity::{Collection, CollectionState, Ranking, ReadAhead, Rows};
use kvs_core::{DbaError, Result};
use serde::{Deserialize, Serialize};

pub use crate::member::MEMBER_BYTES_MAX;
use crate::member::MemberId;
pub use command::{NotANumber, ZSetCommand};
pub use range::ZRange;
pub use read::ZSetPage;
use rows::{Entry, MemberRow};
pub use write::{AddCondition, Added, RemovedRange};

/// The maximum number of members that one command adds or removes. Each has two rows, and a commit has up to 100,000.
pub const MEMBERS_AT_ONCE_MAX: usize = 49_000;

/// A member and its score.
pub type ScoredMember = (Bytes, f64);

/// The byte that follows the generation in the keys of member rows.
const MEMBERS: u8 = 0x00;
/// The byte that follows the generation in the keys of the ranking.
const RANKING: u8 = 0x01;

/// A sorted set has nothing of its own in the header.
#[derive(Debug, Default, Serialize, Deserialize)]
struct State;

impl CollectionState for State {
    const TYPE: &'static str = "zset";
    const TAG: u8 = 0x90;
}

type Header = Collection<State>;

/// One sorted set during one command. A command does all its reads first, and then commits.
struct ZSet<'a> {
    rows: &'a Rows,
    header: Header,
    ranking: Ranking<'a>,
}

impl<'a> ZSet<'a> {
    /// Reads the header. A set that doesn't exist is empty.
    async fn open(rows: &'a Rows) -> Result<Self> {
        let header = Header::load_or_new(rows).await?;
        let ranking = Ranking::new(rows, header.key(&[RANKING]), header.len);
        Ok(Self { rows, header, ranking })
    }

    fn len(&self) -> u64 {
        self.ranking.len()
    }

    fn row_key(&self, id: &MemberId) -> Vec<u8> {
        self.header.key_of(&[&[MEMBERS], &id.cursor(), &id.0])
    }

    /// Loads the rows of `members` concurrently, if they may be on disk.
    fn read_ahead<'m>(&self, members: impl Iterator<Item = &'m Bytes>) -> ReadAhead<'_> {
        let keys = members.map(|Bytes(member)| self.row_key(&MemberId::of(member)));
        self.rows.read_ahead(keys.take(if self.len() == 0 { 0 } else { usize::MAX }))
    }

    /// Reads a member's row, if the member exists.
    async fn row(&self, id: &MemberId) -> Result<Option<MemberRow>> {
        if self.len() == 0 {
            return Ok(None);
        }
        self.rows.get(self.row_key(id)).await?.map(MemberRow::decode).transpose()
    }

    /// Returns the entry at `rank`, which must be less than the length.
    async fn entry_at(&self, rank: u64) -> Result<Entry> {
        let key = self.ranking.select(rank).await?;
        Entry::decode(key.ok_or_else(|| corrupt("an entry is missing"))?)
    }

    /// Returns the member of an entry. Only a long member needs a read.
    async fn member(&self, entry: &Entry) -> Result<Vec<u8>> {
        let id = entry.id();
        if !id.is_long() {
            return Ok(id.into_member(&[]));
        }
        let row = self.row(&id).await?.ok_or_else(|| corrupt("a member's row is missing"))?;
        Ok(id.into_member(&row.tail))
    }
}

fn corrupt(detail: &str) -> DbaError {
    DbaError::decode("zset", detail)
}
