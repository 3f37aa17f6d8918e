//! Changing scores.

use std::collections::BTreeMap;

use kvs_core::codec::ordered;
use kvs_core::entity::header;
use kvs_core::limits::{LimitError, at_most};
use kvs_core::{Batch, DbaError, Op, Result, Scan, Value};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::order::Order;
use super::standing::{checked, encode_member, key};
use super::state::{State, Table};
use super::{Leaderboard, LeaderboardError};
use crate::generation::{CLEANUP_ROWS_MAX, Cleaned, Generation, deletes};
use crate::skip_list::Shape;

/// The most members whose scores [`Leaderboard::set_all`] takes.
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
    /// Sets the score of a member and gives the one before. If that is the same, nothing is written.
    ///
    /// Three small reads, and one batch: the member's score, its old line, its new one, and their counts.
    ///
    /// # Errors
    /// [`NotFinite`](LeaderboardError::NotFinite) if the score is infinite or no number.
    pub async fn set(&self, member: &M, score: f64) -> Result<Option<f64>, LeaderboardError> {
        Ok(self.change(member, |_| Ok(score)).await?.before)
    }

    /// Adds to the score of a member, 0 if it has none, and gives the sum. Costs what
    /// [`set`](Self::set) does.
    ///
    /// Not to be repeated blindly if the outcome is unknown: as a command with an id
    /// (see [`CommandId`](kvs_core::CommandId)) it is added once.
    ///
    /// # Errors
    /// [`NotFinite`](LeaderboardError::NotFinite) if the sum is infinite or no number.
    /// [`Limit`](DbaError::Limit) if rounding would leave the score unchanged, or alter a sum of 64-bit
    /// integers. Other sums are rounded as usual for `f64`.
    pub async fn add(&self, member: &M, delta: f64) -> Result<f64, LeaderboardError> {
        let change = self.change(member, |before| Ok(sum(before.unwrap_or_default(), delta)?));
        Ok(change.await?.after)
    }

    /// Sets the scores of many members, and gives how many of them had none. If a member comes twice, its last
    /// score counts. All are set, or none.
    ///
    /// What several members need is read and written once, so this is the way to load a table.
    ///
    /// # Errors
    /// [`NotFinite`](LeaderboardError::NotFinite) as with [`set`](Self::set), and
    /// [`Limit`](DbaError::Limit) if there are more than [`MEMBERS_AT_ONCE_MAX`].
    pub async fn set_all(&self, scores: &[(M, f64)]) -> Result<u64, LeaderboardError> {
        at_most("members at once", scores.len(), MEMBERS_AT_ONCE_MAX).map_err(DbaError::from)?;
        let mut wanted = BTreeMap::new();
        for (member, score) in scores {
            let member = checked(ordered::to_key(member)?)?;
            let score = self.finite(&member, *score)?;
            wanted.insert(member, score);
        }
        let _turn = self.rows.turn().await?;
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
        let mut draft = self.draft(stored).await?;
        for (member, change) in &changes {
            draft.set(member, change).await?;
        }
        draft.write().await?;
        Ok(changes.iter().filter(|(_, change)| change.before.is_none()).count() as u64)
    }

    /// Takes a member out and gives its score; `None` if it had none. Costs what [`set`](Self::set) does.
    ///
    /// Without the last one the name is free for any type, unless a [`clear`](Self::clear) left rows behind.
    pub async fn remove(&self, member: &M) -> Result<Option<f64>> {
        let member = encode_member(member)?;
        let _turn = self.rows.turn().await?;
        let stored = self.state().await?;
        let before = self.score_in(stored.as_ref(), &member).await?;
        if let Some(score) = before {
            let mut draft = self.draft(stored).await?;
            draft.remove(&member, score).await?;
            draft.write().await?;
        }
        Ok(before)
    }

    /// Takes all members out and gives their number. One small write, however many there are.
    ///
    /// Their rows stay until a [`cleanup`](Self::cleanup), and so does the name's type.
    pub async fn clear(&self) -> Result<u64> {
        let _turn = self.rows.turn().await?;
        let Some(mut state) = self.state().await? else { return Ok(0) };
        let removed = state.table.len();
        if removed > 0 {
            state.generation.advance();
            state.table = match (&state.table, self.rows.ranks()) {
                (Table::Nodes(shape), None) => Table::Nodes(shape.emptied()),
                _ => self.new_table(),
            };
            self.write(&state, Batch::new().making_room()).await?;
        }
        Ok(removed)
    }

    /// Deletes up to `limit` of the rows that [`clear`](Self::clear) left behind, or a table that has
    /// [moved](crate#ranks), and says whether there are more: call it until there are not. Nothing changes for
    /// readers.
    ///
    /// One batch. `limit` is at least 1; more than [`CLEANUP_ROWS_MAX`](crate::CLEANUP_ROWS_MAX)
    /// counts as that many. A member has two rows.
    pub async fn cleanup(&self, limit: usize) -> Result<Cleaned> {
        let _turn = self.rows.turn().await?;
        let Some(mut state) = self.state().await? else { return Ok(Cleaned::default()) };
        let (batch, cleaned) = match state.table.has_nodes() {
            true => {
                let nodes = Scan::prefix(state.nodes()).limit(limit.min(CLEANUP_ROWS_MAX));
                let page = self.rows.scan(&nodes).await?;
                if page.resume.is_none() {
                    state.table.forget_nodes();
                }
                let more = state.table.has_nodes() || !state.generation.is_swept();
                (deletes(&page), Cleaned { removed: page.len() as u64, more })
            }
            false => state.generation.sweep(&self.rows, limit).await?,
        };
        if !batch.is_empty() || state.is_void() {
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
        let _turn = self.rows.turn().await?;
        let stored = self.state().await?;
        let before = self.score_in(stored.as_ref(), &member).await?;
        let after = self.finite(&member, change(before)?)?;
        let change = Change { before, after };
        if before != Some(after) {
            let mut draft = self.draft(stored).await?;
            draft.set(&member, &change).await?;
            draft.write().await?;
        }
        Ok(change)
    }

    /// The score as it is stored, if it can be.
    fn finite(&self, member: &[u8], score: f64) -> Result<f64, LeaderboardError> {
        if score.is_finite() {
            // Adding 0 makes 0 of -0.
            return Ok(score + 0.0);
        }
        // The terminator of a string means nothing to a reader.
        let shown = member.strip_suffix(&[0x00, 0x01]).unwrap_or(member);
        Err(LeaderboardError::NotFinite {
            name: self.rows.name().escape_ascii().to_string(),
            member: shown.escape_ascii().to_string(),
            score,
        })
    }

    /// Begins changes of the board with this stored state.
    async fn draft(&self, stored: Option<State>) -> Result<Draft<'_, M>> {
        let state = stored.clone().unwrap_or_else(|| State {
            generation: Generation::default(),
            table: self.new_table(),
        });
        let order = match self.rows.ranks() {
            Some(_) => state.moving(&self.rows).await?,
            None => state.telling(&self.rows, self.random.next_u64()).await?,
        };
        Ok(Draft { board: self, stored, state, order, members: Batch::new() })
    }

    /// An empty table. Where nobody keeps count of rows, the table has to tell the ranks itself.
    fn new_table(&self) -> Table {
        match self.rows.ranks() {
            Some(_) => Table::COUNTED,
            None => Table::Nodes(Shape::new(self.random.next_u64())),
        }
    }

    async fn write(&self, state: &State, batch: Batch) -> Result<()> {
        let batch = match state.is_void() {
            true => batch.delete(header::CLUSTERING),
            false => batch.put(header::CLUSTERING, state.header(Self::TYPE)?),
        };
        self.rows.write(batch).await
    }
}

/// Changes that are written together.
struct Draft<'a, M> {
    board: &'a Leaderboard<M>,
    stored: Option<State>,
    state: State,
    order: Order<'a>,
    members: Batch,
}

impl<M> Draft<'_, M>
where
    M: Ord + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    async fn set(&mut self, member: &[u8], change: &Change) -> Result<()> {
        if let Some(before) = change.before {
            self.order.remove(&key(before, member)?).await?;
        }
        self.order.insert(&key(change.after, member)?).await?;
        let (clustering, value) = (self.state.row(member), change.after.to_bytes()?);
        self.members.push(Op::Put { clustering, value });
        Ok(())
    }

    async fn remove(&mut self, member: &[u8], score: f64) -> Result<()> {
        self.order.remove(&key(score, member)?).await?;
        self.members.push(Op::Delete { clustering: self.state.row(member) });
        Ok(())
    }

    async fn write(mut self) -> Result<()> {
        let (mut batch, table) = self.order.finish().await?;
        // The header's version keeps programs away that would change lines without their counts.
        let counts = self.state.generation.prefix();
        let has_counts = batch.ops().iter().any(|op| op.clustering() == counts);
        self.state.table = table;
        let makes_room = self.members.makes_room();
        batch.extend(self.members);
        let batch = if makes_room { batch.making_room() } else { batch };
        if self.stored.as_ref() == Some(&self.state) && !has_counts {
            return self.board.rows.write(batch).await;
        }
        self.board.write(&self.state, batch).await
    }
}
