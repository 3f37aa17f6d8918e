//! Replaces all entries of a period with rows that were [staged](kvs_core::internal::staging) under another prefix.

use kvs_core::codec::Bytes;
use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::entity::lifecycle::prefix_range;
use kvs_core::entity::operation::OperationError;
use kvs_core::internal::RankedRows;
use kvs_core::internal::staging::Staged;
use kvs_core::limits::{MEMBER_LENGTH, at_most};
use kvs_core::{Batch, DbaError};
use serde::{Deserialize, Serialize};

use super::league::{Cohorts, Reseating, Seat};
use super::standings::{MEMBERS, RANKING};
use super::state::{Board, Summary};
use super::{BoardRefusal, DATA_BYTES_MAX, MEMBER_BYTES_MAX, Period, Rules, Submission};

/// The new entries of a period.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NewEntries {
    /// The prefix of their rows.
    pub prefix: Bytes,
    /// The board's rules.
    pub rules: Rules,
    period: Period,
    clears: u32,
    /// The sequence number of the last entry.
    sequence: u64,
    has_data: bool,
}

/// What the replacement of a closed period needs besides its [`NewEntries`].
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClosedEntries {
    /// The revision that the period must still have, unless the replacement is forced.
    pub revision: Option<u64>,
    rewinds: u32,
}

impl NewEntries {
    /// What follows [`prefix`](Self::prefix) in the prefix of the ranking.
    pub const RANKING: &[u8] = &[RANKING];

    /// Returns whether the entries need [seats](Reseating).
    pub fn has_seats(&self) -> bool {
        self.rules.league_kind() == Some(self.period.kind())
    }

    /// Returns the rows of the next entry. For ties, the entries count as submitted in this order.
    pub fn rows(
        &mut self,
        submission: Submission<OrderedBytes>,
    ) -> Result<RankedRows, OperationError> {
        let Submission { member: OrderedBytes(member), score, data } = submission;
        let (rules, data) = (&self.rules, data.unwrap_or_default());
        at_most(MEMBER_LENGTH, member.len(), MEMBER_BYTES_MAX)
            .and(at_most(super::DATA_LENGTH, data.len(), DATA_BYTES_MAX))
            .map_err(DbaError::from)?;
        let mut head = rules.encode(&rules.convert(&score, rules.columns.len())?)?;
        self.sequence += 1;
        self.has_data |= !data.is_empty();
        rules.break_tie(&mut head, self.sequence);
        let (sort_key, member_key) =
            ([&head[..], &member].concat(), [&[MEMBERS][..], &member].concat());
        if self.has_seats() {
            head.extend(Seat::default().to_be_bytes());
        }
        head.extend(data);
        Ok(RankedRows { sort_key, member_key, value: head })
    }
}

impl Board<'_> {
    /// Plans the replacement of an open period.
    pub(super) fn new_entries(&self, period: Option<Period>) -> Result<NewEntries, OperationError> {
        let open = self.open_period(period)?;
        if self.has_cohorts(open.kind) {
            let problem = "an open period with cohorts can't be replaced, because its members have seats; submit the new scores, or name a closed period";
            return Err(BoardRefusal::invalid(problem).into());
        }
        Ok(self.plan_replacement(open))
    }

    /// Plans the replacement of a closed period.
    pub(super) async fn new_closed_entries(
        &self,
        period: Period,
    ) -> Result<(NewEntries, ClosedEntries), OperationError> {
        let old = self.corrected_period(period).await?;
        Ok((
            self.plan_replacement(old),
            ClosedEntries { revision: Some(old.revision), rewinds: old.rewinds },
        ))
    }

    /// Chooses a prefix that clearing the period won't reach.
    fn plan_replacement(&self, old: Summary) -> NewEntries {
        let clears = old.clears.wrapping_add((1 << 30) + (self.rows.random() >> 33) as u32);
        NewEntries {
            prefix: Bytes(self.entries_key(&Summary { clears, ..old })),
            rules: self.rules().clone(),
            period: old.id(),
            clears,
            sequence: self.header.state.sequence,
            has_data: false,
        }
    }

    /// Returns whether one of the board's `builds` is staging new entries for `period`.
    pub(super) fn is_being_replaced(&self, period: &Summary, builds: &[Staged]) -> bool {
        let prefix = self.period_key(period.kind, period.index);
        builds.iter().any(|it| it.renewed_ms.is_some() && it.rows.start.starts_with(&prefix))
    }

    /// Returns the period that `new` replaces, if it is still as the replacement expects.
    async fn replaced(
        &self,
        new: &NewEntries,
        closed: Option<ClosedEntries>,
    ) -> Result<Summary, OperationError> {
        let old = match closed {
            Some(_) => self.corrected_period(new.period).await?,
            None => self.open_period(Some(new.period))?,
        };
        let is_unchanged = closed.is_none_or(|ClosedEntries { revision, rewinds }| {
            self.describe(&old).is_closed
                && rewinds == old.rewinds
                && revision.is_none_or(|it| it == old.revision)
        });
        let prefix = self.entries_key(&Summary { clears: new.clears, ..old });
        if is_unchanged && prefix == new.prefix.0 && new.clears != old.clears {
            Ok(old)
        } else {
            Err(self.conflict())
        }
    }

    /// Runs a step that seats staged entries, and returns the next one.
    pub(super) async fn reseat(
        &self,
        new: &NewEntries,
        closed: ClosedEntries,
        step: Reseating,
    ) -> Result<Option<Reseating>, OperationError> {
        let (old, builds) =
            (self.replaced(new, Some(closed)).await?, Staged::all(self.rows).await?);
        if !builds.iter().any(|it| it.renewed_ms.is_some() && it.rows.start == new.prefix.0) {
            return Err(self.conflict());
        }
        Cohorts::of(self)?.reseat(&old, &Summary { clears: new.clears, ..old }, step).await
    }

    /// Makes the `len` staged entries those of their period, and the old ones garbage.
    pub(super) async fn swap_entries(
        &mut self,
        new: &NewEntries,
        closed: Option<ClosedEntries>,
        len: u64,
    ) -> Result<(), OperationError> {
        let old = self.replaced(new, closed).await?;
        let garbage = Staged::garbage(self.rows.random(), prefix_range(self.entries_key(&old)));
        let mut batch = garbage.put(Batch::new())?;
        let revision = old.revision.saturating_add(closed.is_some().into());
        self.put_summary(Summary { clears: new.clears, len, revision, ..old }, &mut batch)?;
        let state = &mut self.header.state;
        state.sequence = state.sequence.max(new.sequence);
        state.has_data |= new.has_data;
        Ok(self.commit(batch).await?)
    }
}
