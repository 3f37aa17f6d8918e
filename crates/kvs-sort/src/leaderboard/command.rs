//! Leaderboard commands.

use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::entity::header;
use kvs_core::entity::lifecycle::RowLayout;
use kvs_core::entity::operation::{Access, Context, LifecycleStep, Operation, Output, page_items};
use kvs_core::entity::typed::ValueUse;
use kvs_core::limits::at_most;
use kvs_core::{DbaError, Versioned};
use serde::{Deserialize, Serialize};

use super::state::State;
use super::{Leaderboard, LeaderboardError, Standing};
use crate::{CLEANUP_ROWS_MAX, board};

/// The maximum number of entries on each side in the reply to [`LeaderboardCommand::Around`].
pub const AROUND_MAX: usize = 4_096;

/// A leaderboard command or query. Members are encoded as [ordered bytes](kvs_core::codec::ordered).
///
/// On a [declared board](crate::board), these commands use the first column of the first period.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LeaderboardCommand {
    /// Sets a member's score. Returns the previous score (an optional `f64`).
    Set {
        /// The member.
        member: OrderedBytes,
        /// The new score.
        score: f64,
    },
    /// Adds to a member's score. Returns the new score (`f64`).
    Add {
        /// The member.
        member: OrderedBytes,
        /// The increment.
        delta: f64,
    },
    /// Removes a member. Returns its score (an optional `f64`).
    Remove {
        /// The member.
        member: OrderedBytes,
    },
    /// Removes all members. Returns their number (`u64`).
    Clear,
    /// Runs one step of garbage collection. Returns [`Cleaned`](crate::Cleaned).
    Cleanup,
    /// Returns a member's score (an optional `f64`).
    Score {
        /// The member.
        member: OrderedBytes,
    },
    /// Returns a member's rank (an optional `u64`).
    Rank {
        /// The member.
        member: OrderedBytes,
    },
    /// Returns a member's entry and its neighbours, as a list of [`Standing`]s.
    Around {
        /// The member in the middle.
        member: OrderedBytes,
        /// The number of entries on each side, at most [`AROUND_MAX`].
        n: u32,
    },
    /// Returns the entries starting at a rank, as a list of [`Standing`]s.
    From {
        /// The first rank; 1 is the best.
        rank: u64,
        /// The maximum number of entries.
        limit: u32,
    },
    /// Returns the entries below a given one, as a list of [`Standing`]s.
    Below {
        /// The entry to start after. It need not exist any more.
        line: Standing<OrderedBytes>,
        /// The maximum number of entries.
        limit: u32,
    },
    /// Returns the number of members (`u64`).
    Len,
    /// Sets scores atomically. Returns the number of new members (`u64`).
    SetAll {
        /// Members and their new scores.
        scores: Vec<(OrderedBytes, f64)>,
    },
    /// Like `Remove`, but also removes the member from the journal of the stored counts.
    Erase {
        /// The member.
        member: OrderedBytes,
    },
}

impl LeaderboardCommand {
    /// Returns whether the command only reads.
    pub fn is_query(&self) -> bool {
        match self {
            Self::Score { .. }
            | Self::Rank { .. }
            | Self::Around { .. }
            | Self::From { .. }
            | Self::Below { .. }
            | Self::Len => true,
            Self::Set { .. }
            | Self::SetAll { .. }
            | Self::Add { .. }
            | Self::Remove { .. }
            | Self::Erase { .. }
            | Self::Clear
            | Self::Cleanup => false,
        }
    }

    async fn run(&self, context: Context<'_>) -> Result<Output, LeaderboardError> {
        let Context { rows, name, options, env, .. } = context;
        let board = Leaderboard::<OrderedBytes>::new(rows, name).with(options.clone());
        let board = board.with_random(env.random.clone());
        Ok(match *self {
            Self::Set { ref member, score } => Output::new(board.set(member, score).await?),
            Self::SetAll { ref scores } => Output::new(board.set_all(scores).await?),
            Self::Add { ref member, delta } => Output::new(board.add(member, delta).await?),
            Self::Remove { ref member } => Output::new(board.remove(member).await?),
            Self::Erase { ref member } => Output::new(board.erase(member).await?),
            Self::Clear => Output::new(board.clear().await?),
            Self::Cleanup => Output::new(board.cleanup(CLEANUP_ROWS_MAX).await?),
            Self::Score { ref member } => Output::new(board.score(member).await?),
            Self::Rank { ref member } => Output::new(board.rank(member).await?),
            Self::Around { ref member, n } => {
                let n = n as usize;
                at_most("entries around a member", n, AROUND_MAX).map_err(DbaError::from)?;
                Output::new(board.around(member, n).await?)
            }
            Self::From { rank, limit } => {
                Output::new(from_rank(&board, rank, page_items(limit)).await?)
            }
            Self::Below { ref line, limit } => {
                Output::new(board.below(line, page_items(limit)).await?)
            }
            Self::Len => Output::new(board.len().await?),
        })
    }
}

impl Operation for LeaderboardCommand {
    const TYPE: &'static str = Leaderboard::<()>::TYPE;
    const LAYOUT: Option<RowLayout> = Some(Leaderboard::<()>::LAYOUT);
    type Error = LeaderboardError;

    fn access(&self) -> Access {
        match self {
            Self::Score { .. } | Self::Len => Access::ReadRow,
            _ if self.is_query() => Access::ReadSnapshot,
            _ => Access::Write,
        }
    }

    fn value_use(&self) -> Option<ValueUse> {
        Some(match self {
            Self::Clear | Self::Cleanup | Self::Len => ValueUse::Nothing,
            _ => ValueUse::Members,
        })
    }

    fn is_empty_header(header: &[u8]) -> Option<bool> {
        if !header::is_kind(header, Self::TYPE) {
            return board::is_empty(header);
        }
        let Versioned(state) = header::state::<Versioned<State>>(header).ok()?;
        Some(state.representation.len() == 0)
    }

    fn lifecycle(step: LifecycleStep) -> Option<Self> {
        match step {
            LifecycleStep::Clear => Some(Self::Clear),
            LifecycleStep::Cleanup => Some(Self::Cleanup),
            _ => None,
        }
    }

    fn leaves_garbage(&self) -> bool {
        matches!(self, Self::Clear)
    }

    async fn apply(self, context: Context<'_>) -> Result<Output, LeaderboardError> {
        match Box::pin(self.run(context.clone())).await {
            Err(LeaderboardError::Dba(DbaError::WrongType { found, .. }))
                if found == board::TYPE =>
            {
                Ok(Box::pin(board::plain::apply(self, context)).await?)
            }
            result => result,
        }
    }
}

async fn from_rank(
    board: &Leaderboard<OrderedBytes>,
    rank: u64,
    limit: usize,
) -> kvs_core::Result<Vec<Standing<OrderedBytes>>> {
    if rank <= 1 {
        return board.top(limit).await;
    }
    let Some(first) = board.at(rank).await? else { return Ok(Vec::new()) };
    let mut entries = board.below(&first, limit.saturating_sub(1)).await?;
    entries.insert(0, first);
    Ok(entries)
}
