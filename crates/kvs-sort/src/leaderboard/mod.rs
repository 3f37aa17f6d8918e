//! The leaderboard.

mod command;
mod write;
mod error;
mod entries;
mod ranking;
mod standing;
mod state;
mod queries;

use std::marker::PhantomData;
use std::sync::Arc;

use kvs_core::entity::lifecycle::{RowLayout, prefix_range};
use kvs_core::env::Random;
use kvs_core::{CallOptions, Dba, Result, Value, Versioned};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::generation::Generation;
use kvs_core::entity::{Rows, header};
use standing::encode_member;
use state::State;

pub use command::{AROUND_MAX, LeaderboardCommand};
pub use write::MEMBERS_AT_ONCE_MAX;
pub use error::LeaderboardError;
pub use standing::{MEMBER_BYTES_MAX, Standing};

/// A finite score for each member, and the table that they make: highest score first.
///
/// Members with equal scores stand in ascending order of their
/// [ordered bytes](kvs_core::codec::ordered), which is the order that `#[derive(Ord)]` gives. Ranks
/// are 1, 2, 3, … in the order of the table, so members with equal scores have different ranks, as
/// with Redis' `ZREVRANK` (where ties stand in descending order). -0 counts as 0.
///
/// The handle is cheap and holds nothing of the table; a leaderboard that no score was set in is
/// empty. Every method fails with [`WrongType`](kvs_core::DbaError::WrongType) if the name belongs to an
/// entity of another type. The type of the members is the handle's and not stored: open a
/// leaderboard with the type it was written with. A name has 1 to 1,024 bytes, a member at most
/// [`MEMBER_BYTES_MAX`].
///
/// For an application `kvs::Leaderboard` is the handle to take (from `Kvs::leaderboard`): any number of
/// tasks, and nodes of a cluster, may change the same table through it. Changes through this one wait for
/// each other only within one [`Store`](kvs_core::Store); see the [front page](crate#one-writer-at-a-time).
/// If they overlapped elsewhere, later ones may find that the table contradicts itself, and fail with
/// [`Decode`](kvs_core::DbaError::Decode). A change is one atomic batch, so
/// one that failed changed nothing, or, if its error's [outcome](kvs_core::DbaError::outcome) is unknown, all
/// or nothing.
///
/// Reads may run beside a writer. One that makes several calls may then see a part of the changes
/// made meanwhile: a rank is off by no more than their number.
///
/// ```
/// use std::sync::Arc;
/// use kvs_core::{RowKind, Store};
/// use kvs_sort::Leaderboard;
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let rows = Arc::new(Store::memory().rows(RowKind::Entity));
/// let league = Leaderboard::<String>::new(rows, "league/2026");
/// let [arsenal, chelsea, leeds] = ["Arsenal", "Chelsea", "Leeds"].map(str::to_owned);
/// league.set(&arsenal, 70.0).await?;
/// league.set(&chelsea, 71.0).await?;
/// league.set(&leeds, 44.0).await?;
/// assert_eq!(league.add(&arsenal, 3.0).await?, 73.0);
///
/// assert_eq!(league.rank(&chelsea).await?, Some(2));
/// let best = league.top(1).await?;
/// assert_eq!((best[0].member.as_str(), best[0].score), ("Arsenal", 73.0));
/// # Ok::<(), kvs_sort::LeaderboardError>(()) }).unwrap();
/// ```
pub struct Leaderboard<M> {
    rows: Rows,
    members: PhantomData<fn() -> M>,
}

impl<M> Clone for Leaderboard<M> {
    fn clone(&self) -> Self {
        Self { rows: self.rows.clone(), members: PhantomData }
    }
}

impl<M> Leaderboard<M>
where
    M: Ord + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    /// The type in the header of a leaderboard.
    pub const TYPE: &'static str = "leaderboard";

    /// Where a leaderboard keeps its rows.
    pub const LAYOUT: RowLayout = RowLayout {
        live_rows: |header| {
            let Versioned::<State>(state) = header::state(header)?;
            Ok(prefix_range(state.generation.prefix()))
        },
        with_generation: Some(|header, random| {
            let Versioned::<State>(state) = header::state(header)?;
            State { generation: Generation::from_random(random), ..state }.header(Self::TYPE)
        }),
    };

    /// The leaderboard `name` in `dba`.
    pub fn new(dba: Arc<dyn Dba>, name: impl AsRef<[u8]>) -> Self {
        Self { rows: Rows::new(dba, name.as_ref()), members: PhantomData }
    }

    /// The same leaderboard, with other options for its calls.
    #[must_use]
    pub fn with(self, options: CallOptions) -> Self {
        Self { rows: self.rows.with(options), ..self }
    }

    /// The same leaderboard, with another source for the seed that a new table draws when its first
    /// score is set. Who can foresee the seed can choose members that make it slow.
    #[must_use]
    pub fn with_random(self, random: Arc<dyn Random>) -> Self {
        Self { rows: self.rows.with_random(random), ..self }
    }

    /// The score of a member; `None` if it has none. Two small reads.
    pub async fn score(&self, member: &M) -> Result<Option<f64>> {
        let member = encode_member(member)?;
        let Some(state) = self.state().await? else { return Ok(None) };
        self.stored(&state, &member).await
    }

    /// How many members there are. One small read.
    pub async fn len(&self) -> Result<u64> {
        Ok(self.state().await?.map_or(0, |state| state.representation.len()))
    }

    /// Whether there are no members. One small read.
    pub async fn is_empty(&self) -> Result<bool> {
        Ok(self.len().await? == 0)
    }

    async fn state(&self) -> Result<Option<State>> {
        let found = self.rows.state(Self::TYPE).await?;
        Ok(found.map(|(Versioned(state), expires_at_ms)| State { expires_at_ms, ..state }))
    }

    /// The score of a member of the board with this stored state.
    async fn score_in(&self, stored: Option<&State>, member: &[u8]) -> Result<Option<f64>> {
        match stored {
            Some(state) => self.stored(state, member).await,
            None => Ok(None),
        }
    }

    /// The score in a member's row.
    async fn stored(&self, state: &State, member: &[u8]) -> Result<Option<f64>> {
        let value = self.rows.get(state.row(member)).await?;
        value.map(|value| f64::from_bytes(&value)).transpose()
    }
}
