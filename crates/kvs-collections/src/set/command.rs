//! Set commands.

use kvs_core::codec::Bytes;
use kvs_core::entity::CollectionState;
use kvs_core::entity::lifecycle::RowLayout;
use kvs_core::entity::operation::{Access, Context, Operation, OperationError, Output, page_items};
use kvs_core::limits::at_most;
use kvs_core::{Batch, Result};
use serde::{Deserialize, Serialize};

use super::write::DELETES_MAX;
use super::{Header, MEMBER_BYTES_MAX, MEMBERS_AT_ONCE_MAX, Set, State};

/// A command or query on a Redis set.
///
/// A reply holds at most 16 MiB, counting 8 bytes per member in addition to the member itself. A command changes at most 100,000
/// rows: two or three for each added member, and up to five for each removed one, unless it empties the set. Beyond that, it fails
/// with [`Limit`](kvs_core::DbaError::Limit).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SetCommand {
    /// Returns the number of members (`u64`).
    Len,
    /// Returns whether each of the given members exists, as a list of `bool`.
    Contains {
        /// The members.
        members: Vec<Bytes>,
    },
    /// Returns all members, as a list of [`Bytes`].
    Members,
    /// Returns a list of [`Bytes`] and the cursor of the next page (an optional `u64`), like `SSCAN`.
    Scan {
        /// The cursor to start from; 0 for the first page.
        from: u64,
        /// The maximum number of members.
        limit: u32,
    },
    /// Returns random members, as a list of [`Bytes`].
    Sample {
        /// The number of members: at most [`SAMPLE_MEMBERS_MAX`](super::SAMPLE_MEMBERS_MAX), unless they are distinct and the set
        /// has no more.
        count: u64,
        /// Whether each member is returned at most once.
        is_distinct: bool,
    },
    /// Adds members. Returns the number of new ones (`u64`).
    Add {
        /// The members.
        members: Vec<Bytes>,
    },
    /// Removes members. Returns how many existed (`u64`).
    Remove {
        /// The members.
        members: Vec<Bytes>,
    },
    /// Removes random members, and returns them as a list of [`Bytes`].
    Pop {
        /// The maximum number of members.
        count: u64,
    },
    /// Like [`Add`](Self::Add), to undo a pop. It may use the disk reserve, as that pop did.
    PutBack {
        /// The members.
        members: Vec<Bytes>,
    },
}

impl Operation for SetCommand {
    const TYPE: &'static str = State::TYPE;
    const LAYOUT: Option<RowLayout> = Some(Header::LAYOUT);
    type Error = OperationError;

    fn access(&self) -> Access {
        match self {
            Self::Len => Access::ReadRow,
            Self::Contains { members } if members.len() <= 1 => Access::ReadRow,
            Self::Contains { .. } | Self::Members | Self::Scan { .. } | Self::Sample { .. } => {
                Access::ReadSnapshot
            }
            Self::Add { .. } | Self::Remove { .. } | Self::Pop { .. } | Self::PutBack { .. } => {
                Access::Write
            }
        }
    }

    fn leaves_garbage(&self) -> bool {
        match self {
            Self::Remove { members } => members.len() as u64 > DELETES_MAX,
            Self::Pop { count } => *count > DELETES_MAX,
            _ => false,
        }
    }

    fn check(&self) -> Result<()> {
        if let Self::Add { members } | Self::PutBack { members } = self {
            at_most("number of members in one command", members.len(), MEMBERS_AT_ONCE_MAX)?;
            for Bytes(member) in members {
                at_most("length in bytes of a member", member.len(), MEMBER_BYTES_MAX)?;
            }
        }
        Ok(())
    }

    async fn apply(self, context: Context<'_>) -> Result<Output, OperationError> {
        self.check()?;
        Ok(Box::pin(self.run(context)).await?)
    }
}

impl SetCommand {
    async fn run(self, context: Context<'_>) -> Result<Output> {
        let rows = context.into_rows();
        let set = Set::open(&rows).await?;
        Ok(match self {
            Self::Len => Output::new(set.len()),
            Self::Contains { members } => Output::new(set.contains(&members).await?),
            Self::Members => Output::new(set.members().await?),
            Self::Scan { from, limit } => Output::new(set.scan(from, page_items(limit)).await?),
            Self::Sample { count, is_distinct } => {
                Output::new(set.sample(count, is_distinct).await?)
            }
            Self::Add { members } => Output::new(set.add(members, Batch::new()).await?),
            Self::Remove { members } => Output::new(set.remove(members).await?),
            Self::Pop { count } => Output::new(set.pop(count).await?),
            Self::PutBack { members } => {
                Output::new(set.add(members, Batch::new().making_room()).await?)
            }
        })
    }
}
