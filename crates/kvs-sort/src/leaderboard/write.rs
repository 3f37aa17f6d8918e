//! Writing scores.

use std::collections::BTreeMap;

use kvs_core::codec::ordered;
use kvs_core::entity::{self, header};
use kvs_core::limits::{LimitError, at_most};
use kvs_core::{Batch, DbaError, Op, Result, Scan, Value};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::ranking::Ranking;
use super::standing::{checked, encode_member, key};
use super::state::{Representation, State};
use super::{Leaderboard, LeaderboardError};
use crate::generation::{Cleaned, Generation, cleanup_rows};
use crate::skip_list::Shape;

/// The maximum number of members in one [`Leaderboard::set_all`].
pub const MEMBERS_AT_ONCE_MAX: usize = 1_000;

/// A score before and after a change.
struct Change {
    before: Option<f64>,
    after: f64,
}

/// Adds to a score, unless rounding would lose `delta` entirely or alter a sum of 64-bit integers.
fn sum(score: f64, delta: f64) -> Result<f64, LimitError> {
    let sum = score + delta;
    let integer = |number: f64| {
        (number.fract() == 0.0 && number.abs() <= i64::MAX as f64).then_some(number as i128)
    };
    let exact = integer(score).zip(integer(delta)).map(|(score, delta)| score + delta);
    let last_digit = match exact {
        Some(exact) if exact != sum as i128 => 0.0,
        _ if delta != 0.0 && sum == score => delta.abs().log10().floor(),
        _ => return Ok(sum),
    };
    Err(LimitError {
        what: "the number of digits that the new score needs",
        found: (sum.abs().log10().floor() - last_digit) as usize + 1,
        limit: f64::DIGITS as usize,
    })
}

impl<M> Leaderboard<M>
where
    M: Ord + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    /// Sets a member's score and returns the previous one. Writes nothing if the score is unchanged.
    ///
    /// Costs three small reads and one batch: the score, the old and the new index entry, and the counts.
    ///
    /// # Errors
    /// [`NotFinite`](LeaderboardError::NotFinite) if the score is infinite or NaN.
    pub async fn set(&self, member: &M, score: f64) -> Result<Option<f64>, LeaderboardError> {
        Ok(self.change(member, |_| Ok(score)).await?.before)
    }

    /// Adds to a member's score, which defaults to 0, and returns the sum. Costs the same as [`set`](Self::set).
    ///
    /// This isn't idempotent. To retry it after an unknown outcome, run it as a command with a
    /// [`CommandId`](kvs_core::CommandId).
    ///
    /// # Errors
    /// [`NotFinite`](LeaderboardError::NotFinite) if the sum is infinite or NaN. [`Limit`](DbaError::Limit) if rounding
    /// would leave the score unchanged, or alter a sum of 64-bit integers. Other sums are rounded as usual for `f64`.
    pub async fn add(&self, member: &M, delta: f64) -> Result<f64, LeaderboardError> {
        let change = self.change(member, |before| Ok(sum(before.unwrap_or_default(), delta)?));
        Ok(change.await?.after)
    }

    /// Sets many scores atomically, and returns the number of new members. If a member is listed twice, its last score
    /// wins.
    ///
    /// Shared rows are read and written only once, so this is the fastest way to load a leaderboard.
    ///
    /// # Errors
    /// [`NotFinite`](LeaderboardError::NotFinite) as for [`set`](Self::set), and [`Limit`](DbaError::Limit) for more
    /// than [`MEMBERS_AT_ONCE_MAX`] members.
    pub async fn set_all(&self, scores: &[(M, f64)]) -> Result<u64, LeaderboardError> {
        at_most("members at once", scores.len(), MEMBERS_AT_ONCE_MAX).map_err(DbaError::from)?;
        let mut wanted = BTreeMap::new();
        for (member, score) in scores {
            let member = checked(ordered::to_key(member)?)?;
            let score = finite(self.rows.name(), &member, *score)?;
            wanted.insert(member, score);
        }
        let _guard = self.rows.lock().await?;
        let stored = self.state().await?;
        let mut changes = Vec::with_capacity(wanted.len());
        for (member, after) in wanted {
            let before = self.score_in(stored.as_ref(), &member).await?;
            if before != Some(after) {
                changes.push((member, Change { before, after }));
            }
        }
        if changes.is_empty() {
            return Ok(0);
        }
        let mut pending = self.begin_write(stored).await?;
        for (member, change) in &changes {
            pending.set(member, change).await?;
        }
        pending.write().await?;
        Ok(changes.iter().filter(|(_, change)| change.before.is_none()).count() as u64)
    }

    /// Removes a member and returns its score, if it had one. Costs the same as [`set`](Self::set).
    ///
    /// Removing the last member deletes the leaderboard, unless rows from a [`clear`](Self::clear) still await cleanup.
    pub async fn remove(&self, member: &M) -> Result<Option<f64>> {
        let member = encode_member(member)?;
        let _guard = self.rows.lock().await?;
        let stored = self.state().await?;
        let before = self.score_in(stored.as_ref(), &member).await?;
        if let Some(score) = before {
            let mut pending = self.begin_write(stored).await?;
            pending.remove(&member, score).await?;
            pending.write().await?;
        }
        Ok(before)
    }

    /// Like [`remove`](Self::remove), but leaves no copy of the member in the stored counts. The caller holds the lock.
    pub(super) async fn erase(&self, member: &M) -> Result<Option<f64>> {
        let before = self.remove(member).await?;
        if let Some(state) = self.state().await? {
            let entries = entity::Ranking::new(
                &self.rows,
                state.generation.prefix(),
                state.representation.len(),
            );
            entries.forget(&encode_member(member)?).await?;
        }
        Ok(before)
    }

    /// Removes all members and returns their number. Costs one small write, whatever the size.
    ///
    /// The rows remain until a [`cleanup`](Self::cleanup), and the name keeps its type until then. The TTL is removed.
    pub async fn clear(&self) -> Result<u64> {
        let _guard = self.rows.lock().await?;
        let Some(mut state) = self.state().await? else { return Ok(0) };
        let removed = state.representation.len();
        if removed > 0 {
            state.generation.advance();
            state.representation = match (&state.representation, entity::ranks(self.rows.dba())) {
                (Representation::SkipList(shape), None) => {
                    Representation::SkipList(shape.emptied())
                }
                _ => self.empty_representation(),
            };
            self.write(&state, Batch::new().making_room()).await?;
        }
        Ok(removed)
    }

    /// Deletes up to `limit` rows that [`clear`](Self::clear) or a [migration](crate#ranks) left behind. Call it until
    /// the result reports no more rows. Readers see no change.
    ///
    /// Writes one batch. `limit` must be at least 1, and is capped at [`CLEANUP_ROWS_MAX`](crate::CLEANUP_ROWS_MAX).
    /// Each member has two rows.
    pub async fn cleanup(&self, limit: usize) -> Result<Cleaned> {
        let _guard = self.rows.lock().await?;
        let Some(mut state) = self.state().await? else { return Ok(Cleaned::default()) };
        let (batch, cleaned) = match state.representation.has_nodes() {
            true => {
                let nodes = Scan::prefix(state.nodes()).limit(cleanup_rows(limit));
                let (batch, last) = self.rows.deletes(&nodes).await?;
                if last.is_none() {
                    state.representation.forget_nodes();
                }
                let more = state.representation.has_nodes() || !state.generation.is_swept();
                let removed = batch.len() as u64;
                (batch, Cleaned { removed, more })
            }
            false => state.generation.sweep(&self.rows, limit).await?,
        };
        if !batch.is_empty() || state.is_deletable() {
            self.write(&state, batch.making_room()).await?;
        }
        Ok(cleaned)
    }

    async fn change(
        &self,
        member: &M,
        change: impl FnOnce(Option<f64>) -> Result<f64>,
    ) -> Result<Change, LeaderboardError> {
        let member = checked(ordered::to_key(member)?)?;
        let _guard = self.rows.lock().await?;
        let stored = self.state().await?;
        let before = self.score_in(stored.as_ref(), &member).await?;
        let after = finite(self.rows.name(), &member, change(before)?)?;
        let change = Change { before, after };
        if before != Some(after) {
            let mut pending = self.begin_write(stored).await?;
            pending.set(&member, &change).await?;
            pending.write().await?;
        }
        Ok(change)
    }

    /// Starts a write to the leaderboard with this stored state, or to a new one.
    async fn begin_write(&self, stored: Option<State>) -> Result<PendingWrite<'_, M>> {
        let state = match stored.clone() {
            Some(state) => state,
            None => State {
                generation: Generation::first(&self.rows).await?,
                representation: self.empty_representation(),
                expires_at_ms: None,
            },
        };
        let ranking = match entity::ranks(self.rows.dba()) {
            Some(_) => state.ranking_for_counted_write(&self.rows).await?,
            None => state.ranking_for_uncounted_write(&self.rows, self.rows.random()).await?,
        };
        Ok(PendingWrite { board: self, stored, state, ranking, members: Batch::new() })
    }

    /// Returns an empty ranking. A store that doesn't compute ranks needs a skip list.
    fn empty_representation(&self) -> Representation {
        match entity::ranks(self.rows.dba()) {
            Some(_) => Representation::COUNTED,
            None => Representation::SkipList(Shape::new(self.rows.random())),
        }
    }

    async fn write(&self, state: &State, batch: Batch) -> Result<()> {
        let batch = match state.is_deletable() {
            true => batch.delete(header::CLUSTERING),
            false => batch.put(header::CLUSTERING, state.header(Self::TYPE)?),
        };
        self.rows.write(batch).await
    }
}

/// Buffered changes that are written as one batch.
struct PendingWrite<'a, M> {
    board: &'a Leaderboard<M>,
    stored: Option<State>,
    state: State,
    ranking: Ranking<'a>,
    members: Batch,
}

impl<M> PendingWrite<'_, M>
where
    M: Ord + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    async fn set(&mut self, member: &[u8], change: &Change) -> Result<()> {
        if let Some(before) = change.before {
            self.ranking.remove(&key(before, member)?).await?;
        }
        self.ranking.insert(&key(change.after, member)?).await?;
        let (clustering, value) = (self.state.row(member), change.after.to_bytes()?);
        self.members.push(Op::Put { clustering, value });
        Ok(())
    }

    async fn remove(&mut self, member: &[u8], score: f64) -> Result<()> {
        self.ranking.remove(&key(score, member)?).await?;
        self.members.push(Op::Delete { clustering: self.state.row(member) });
        Ok(())
    }

    async fn write(mut self) -> Result<()> {
        let (mut batch, representation) = self.ranking.finish().await?;
        // Storing new counts also rewrites the header. Its version locks out older releases, which would change entries
        // without updating the counts.
        let counts = self.state.generation.prefix();
        let has_counts = batch.ops().iter().any(|op| op.clustering() == counts);
        self.state.representation = representation;
        let frees_space = self.members.makes_room();
        batch.extend(self.members);
        let batch = if frees_space { batch.making_room() } else { batch };
        if self.stored.as_ref() == Some(&self.state) && !has_counts {
            return self.board.rows.write(batch).await;
        }
        self.board.write(&self.state, batch).await
    }
}

/// Checks that a score is finite, and normalizes it.
pub(super) fn finite(name: &[u8], member: &[u8], score: f64) -> Result<f64, LeaderboardError> {
    if score.is_finite() {
        // Adding 0 turns -0 into 0.
        return Ok(score + 0.0);
    }
    // Don't show a string's terminator in the message.
    let shown = member.strip_suffix(&[0x00, 0x01]).unwrap_or(member);
    Err(LeaderboardError::NotFinite {
        name: name.escape_ascii().to_string(),
        member: shown.escape_ascii().to_string(),
        score,
    })
}
