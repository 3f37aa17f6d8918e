//! Sorted-set commands.

use kvs_core::codec::Bytes;
use kvs_core::entity::CollectionState;
use kvs_core::entity::lifecycle::RowLayout;
use kvs_core::entity::operation::{
    Access, Context, Operation, OperationError, Output, TypeError, page_items,
};
use kvs_core::limits::at_most;
use kvs_core::{Batch, DbaError, Result};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::read::split_off;
use super::write::MEMBERS_AT_ONCE;
use super::{
    AddCondition, Header, MEMBER_BYTES_MAX, MEMBERS_AT_ONCE_MAX, ScoredMember, State, ZRange, ZSet,
};

/// A command or query on a Redis sorted set. A *reversed* command starts at the highest score.
///
/// A reply holds at most 16 MiB, counting 32 bytes per member in addition to the member itself. A command that needs more
/// fails with [`Limit`](DbaError::Limit).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ZSetCommand {
    /// Returns the number of members (`u64`).
    Len,
    /// Returns the scores of the given members, in order, as a list of optional `f64`.
    Scores {
        /// The members.
        members: Vec<Bytes>,
    },
    /// Returns a member's rank from 0, as an optional `u64`.
    Rank {
        /// The member.
        member: Bytes,
        /// Whether the highest score has rank 0.
        is_reversed: bool,
    },
    /// Returns the number of members in a range (`u64`).
    Count {
        /// The range.
        range: ZRange,
    },
    /// Returns members of a range, as a list of [`ScoredMember`].
    Range {
        /// The range.
        range: ZRange,
        /// Whether to start at the highest score.
        is_reversed: bool,
        /// The number of members to skip.
        offset: u64,
        /// The maximum number of members.
        limit: u64,
    },
    /// Returns a [`ZSetPage`](super::ZSetPage) in cursor order, like `ZSCAN`.
    Scan {
        /// The cursor to start from; 0 for the first page.
        from: u64,
        /// The requested number of members.
        limit: u32,
    },
    /// Returns random members, as a list of [`ScoredMember`].
    Sample {
        /// The number of members: at most 10,000, unless they are distinct and the set has no more.
        count: u64,
        /// Whether each member is returned at most once.
        is_distinct: bool,
    },
    /// Sets scores, in the given order. Returns [`Added`](super::Added).
    Add {
        /// The members and their scores.
        members: Vec<ScoredMember>,
        /// The changes that are allowed.
        condition: AddCondition,
    },
    /// Adds to a member's score, which counts as 0 if missing. Returns the sum as an optional `f64`, which is `None` if the
    /// condition rules it out. Fails with [`NotANumber`].
    Increment {
        /// The member.
        member: Bytes,
        /// The increment.
        by: f64,
        /// The changes that are allowed.
        condition: AddCondition,
    },
    /// Removes members. Returns how many existed (`u64`).
    Remove {
        /// The members.
        members: Vec<Bytes>,
    },
    /// Removes a range if it has at most 10,000 members or covers the set, and otherwise its first 10,000 members. Returns
    /// [`RemovedRange`](super::RemovedRange).
    RemoveRange {
        /// The range.
        range: ZRange,
    },
    /// Continues [`RemoveRange`](Self::RemoveRange), and has the same reply.
    RemoveRest {
        /// The [rest](super::RemovedRange::rest) from the previous reply.
        rest: (Bytes, Bytes),
    },
    /// Removes the members with the lowest scores, and returns them as a list of [`ScoredMember`].
    Pop {
        /// The maximum number of members.
        count: u64,
        /// Whether to remove the highest scores instead.
        is_reversed: bool,
    },
    /// Adds the members that don't exist, to undo a pop. It may use the disk reserve, as that pop did. Returns
    /// [`Added`](super::Added).
    PutBack {
        /// The members and their scores.
        members: Vec<ScoredMember>,
    },
}

/// An increment would add infinities of opposite signs. Not applied; final.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
#[error("resulting score is not a number (NaN)")]
pub struct NotANumber;

impl TypeError for NotANumber {
    const TYPE: &'static str = State::TYPE;
}

fn check_member(Bytes(member): &Bytes, score: f64) -> Result<()> {
    at_most("length in bytes of a member", member.len(), MEMBER_BYTES_MAX)?;
    if score.is_nan() { Err(nan()) } else { Ok(()) }
}

fn nan() -> DbaError {
    DbaError::encode("score", "NaN has no place in the order")
}

impl Operation for ZSetCommand {
    const TYPE: &'static str = State::TYPE;
    const LAYOUT: Option<RowLayout> = Some(Header::LAYOUT);
    type Error = OperationError;

    fn access(&self) -> Access {
        match self {
            Self::Len => Access::ReadRow,
            Self::Scores { members } if members.len() <= 1 => Access::ReadRow,
            Self::Scores { .. }
            | Self::Rank { .. }
            | Self::Count { .. }
            | Self::Range { .. }
            | Self::Scan { .. }
            | Self::Sample { .. } => Access::ReadSnapshot,
            Self::Add { .. }
            | Self::Increment { .. }
            | Self::Remove { .. }
            | Self::RemoveRange { .. }
            | Self::RemoveRest { .. }
            | Self::Pop { .. }
            | Self::PutBack { .. } => Access::Write,
        }
    }

    fn leaves_garbage(&self) -> bool {
        matches!(self, Self::RemoveRange { .. } | Self::RemoveRest { .. } | Self::Pop { .. })
    }

    fn check(&self) -> Result<()> {
        match self {
            Self::Add { members, .. } | Self::PutBack { members } => {
                at_most(MEMBERS_AT_ONCE, members.len(), MEMBERS_AT_ONCE_MAX)?;
                members.iter().try_for_each(|(member, score)| check_member(member, *score))
            }
            Self::Increment { member, by, .. } => check_member(member, *by),
            Self::Scores { members } | Self::Remove { members } => {
                Ok(at_most(MEMBERS_AT_ONCE, members.len(), MEMBERS_AT_ONCE_MAX)?)
            }
            Self::Count { range } | Self::Range { range, .. } | Self::RemoveRange { range }
                if range.has_nan() =>
            {
                Err(nan())
            }
            _ => Ok(()),
        }
    }

    async fn apply(self, context: Context<'_>) -> Result<Output, OperationError> {
        self.check()?;
        Box::pin(self.run(context)).await
    }
}

impl ZSetCommand {
    async fn run(self, context: Context<'_>) -> Result<Output, OperationError> {
        let rows = context.into_rows();
        let set = ZSet::open(&rows).await?;
        Ok(match self {
            Self::Len => Output::new(set.len()),
            Self::Scores { members } => Output::new(set.scores(&members).await?),
            Self::Rank { member, is_reversed } => {
                Output::new(set.rank(member.0, is_reversed).await?)
            }
            Self::Count { range } => {
                let ranks = set.ranks(&range, false).await?;
                Output::new(ranks.end - ranks.start)
            }
            Self::Range { range, is_reversed, offset, limit } => {
                let mut ranks = set.ranks(&range, is_reversed).await?;
                split_off(&mut ranks, offset, is_reversed);
                let page = split_off(&mut ranks, limit, is_reversed);
                Output::new(set.members(page, is_reversed).await?)
            }
            Self::Scan { from, limit } => Output::new(set.scan(from, page_items(limit)).await?),
            Self::Sample { count, is_distinct } => {
                Output::new(set.sample(count, is_distinct).await?)
            }
            Self::Add { members, condition } => {
                Output::new(set.add(members, condition, Batch::new()).await?)
            }
            Self::Increment { member, by, condition } => {
                Output::new(set.increment(member.0, by, condition).await?)
            }
            Self::Remove { members } => Output::new(set.remove(members).await?),
            Self::RemoveRange { range } => {
                let ranks = set.ranks(&range, false).await?;
                Output::new(set.remove_step(ranks).await?)
            }
            Self::RemoveRest { rest } => Output::new(set.remove_rest(rest).await?),
            Self::Pop { count, is_reversed } => Output::new(set.pop(count, is_reversed).await?),
            Self::PutBack { members } => {
                let batch = Batch::new().making_room();
                Output::new(set.add(members, AddCondition::ONLY_NEW, batch).await?)
            }
        })
    }
}
