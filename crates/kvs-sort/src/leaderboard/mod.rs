//! The leaderboard.

pub mod bulk;
mod command;
mod error;
mod queries;
mod ranking;
mod standing;
mod state;
mod write;

use std::marker::PhantomData;
use std::sync::Arc;

use kvs_core::codec::Shapes;
use kvs_core::entity::lifecycle::{RowLayout, prefix_range};
use kvs_core::entity::typed::{TypeCheck, ValueUse};
use kvs_core::env::Random;
use kvs_core::{CallOptions, Dba, Result, Value, Versioned};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::generation::Generation;
use kvs_core::entity::{Rows, header};
use standing::encode_member;
use state::State;

pub use command::{AROUND_MAX, LeaderboardCommand};
pub use error::LeaderboardError;
pub use standing::{MEMBER_BYTES_MAX, Standing};
pub use write::MEMBERS_AT_ONCE_MAX;

/// Members with finite scores, ranked from the highest score down.
///
/// Members with equal scores sort by their ascending [ordered encoding](kvs_core::codec::ordered), which matches
/// `#[derive(Ord)]`. Ranks are 1, 2, 3, … in that order, so ties get different ranks, as with Redis' `ZREVRANK` (which
/// sorts ties in descending order). -0 counts as 0.
///
/// The handle is cheap and caches nothing. A leaderboard that doesn't exist, or has expired, reads as empty. Every
/// method fails with [`WrongType`](kvs_core::DbaError::WrongType) if the name belongs to an entity of another type. It
/// fails with [`TypeMismatch`](kvs_core::DbaError::TypeMismatch) if `M` would misread the stored members. A name has 1 to 1,024 bytes,
/// and a member at most [`MEMBER_BYTES_MAX`].
///
/// Applications should use `kvs::Leaderboard` (from `Kvs::leaderboard`), which any number of tasks and cluster nodes
/// can write through. This handle serializes writes only within one [`Store`](kvs_core::Store); see
/// [concurrency](crate#one-writer-at-a-time). Writes that overlap in any other way can corrupt the ranking, and later
/// calls then fail with [`Decode`](kvs_core::DbaError::Decode). Every write is one atomic batch: after an error nothing
/// has changed, or, if the [outcome](kvs_core::DbaError::outcome) is unknown, either all or nothing.
///
/// A query of ranks takes the writers' lock, and so reads one snapshot. A stream reads one too, but lets writers continue.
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
    /// The type name in a leaderboard's header.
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

    /// Returns a handle to the leaderboard `name` in `dba`.
    pub fn new(dba: Arc<dyn Dba>, name: impl AsRef<[u8]>) -> Self {
        let dba = TypeCheck::for_handle::<LeaderboardCommand>(
            dba,
            Shapes::of_member::<M>(),
            ValueUse::Members,
        );
        Self { rows: Rows::new(dba, name.as_ref()), members: PhantomData }
    }

    /// Sets the options of this handle's calls.
    #[must_use]
    pub fn with(self, options: CallOptions) -> Self {
        Self { rows: self.rows.with(options), ..self }
    }

    /// Sets the random source for a new leaderboard's skip list seed and generation. An attacker who can predict the
    /// seed can choose members that make the leaderboard slow.
    #[must_use]
    pub fn with_random(self, random: Arc<dyn Random>) -> Self {
        Self { rows: self.rows.with_random(random), ..self }
    }

    /// Returns a member's score, if it has one. Costs two small reads.
    pub async fn score(&self, member: &M) -> Result<Option<f64>> {
        let member = encode_member(member)?;
        let Some(state) = self.state().await? else { return Ok(None) };
        self.stored(&state, &member).await
    }

    /// Returns the number of members. Costs one small read.
    pub async fn len(&self) -> Result<u64> {
        Ok(self.state().await?.map_or(0, |state| state.representation.len()))
    }

    /// Returns whether the leaderboard has no members. Costs one small read.
    pub async fn is_empty(&self) -> Result<bool> {
        Ok(self.len().await? == 0)
    }

    async fn state(&self) -> Result<Option<State>> {
        let found = self.rows.state(Self::TYPE).await?;
        Ok(found.map(|(Versioned(state), expires_at_ms)| State { expires_at_ms, ..state }))
    }

    /// Reads a member's score; `None` also if the leaderboard doesn't exist.
    async fn score_in(&self, stored: Option<&State>, member: &[u8]) -> Result<Option<f64>> {
        match stored {
            Some(state) => self.stored(state, member).await,
            None => Ok(None),
        }
    }

    /// Reads the score in a member's row.
    async fn stored(&self, state: &State, member: &[u8]) -> Result<Option<f64>> {
        let value = self.rows.get(state.row(member)).await?;
        value.map(|value| f64::from_bytes(&value)).transpose()
    }
}
