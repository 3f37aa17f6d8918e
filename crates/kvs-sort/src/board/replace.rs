//! Replaces all entries of an open period with rows that were [staged](kvs_core::internal::staging) under another prefix.

use kvs_core::codec::Bytes;
use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::entity::lifecycle::prefix_range;
use kvs_core::entity::operation::OperationError;
use kvs_core::internal::RankedRows;
use kvs_core::internal::staging::Staged;
use kvs_core::limits::{MEMBER_LENGTH, at_most};
use kvs_core::{Batch, DbaError};
use serde::{Deserialize, Serialize};

use super::standings::{MEMBERS, RANKING};
use super::state::{Board, Summary};
use super::{DATA_BYTES_MAX, MEMBER_BYTES_MAX, Period, Rules, Submission};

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

impl NewEntries {
    /// What follows [`prefix`](Self::prefix) in the prefix of the ranking.
    pub const RANKING: &[u8] = &[RANKING];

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
        head.extend(data);
        Ok(RankedRows { sort_key, member_key, value: head })
    }
}

impl Board<'_> {
    /// Chooses a prefix that clearing the period won't reach.
    pub(super) fn new_entries(&self, period: Option<Period>) -> Result<NewEntries, OperationError> {
        let open = self.open_period(period)?;
        if self.has_cohorts(open.kind) {
            return Err(super::BoardRefusal::invalid("a period with cohorts can't be replaced, because its members have seats; submit the new scores").into());
        }
        let clears = open.clears.wrapping_add((1 << 30) + (self.rows.random() >> 33) as u32);
        Ok(NewEntries {
            prefix: Bytes(self.entries_key(&Summary { clears, ..open })),
            rules: self.rules().clone(),
            period: Period::at(open.kind, open.index),
            clears,
            sequence: self.header.state.sequence,
            has_data: false,
        })
    }

    /// Makes the `len` staged entries those of their period, and the old ones garbage.
    pub(super) async fn swap_entries(
        &mut self,
        new: &NewEntries,
        len: u64,
    ) -> Result<(), OperationError> {
        let old = self.open_period(Some(new.period))?;
        let open = Summary { clears: new.clears, len, ..old };
        if self.entries_key(&open) != new.prefix.0 || open.clears == old.clears {
            return Err(
                DbaError::Changed { name: self.rows.name().escape_ascii().to_string() }.into()
            );
        }
        let garbage = Staged::garbage(self.rows.random(), prefix_range(self.entries_key(&old)));
        let state = &mut self.header.state;
        state
            .series
            .iter_mut()
            .filter(|it| it.open.kind == open.kind)
            .for_each(|it| it.open = open);
        state.sequence = state.sequence.max(new.sequence);
        state.has_data |= new.has_data;
        Ok(self.commit(garbage.put(Batch::new())?).await?)
    }
}
