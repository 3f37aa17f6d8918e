//! Gives the new entries of a closed period the seats and moves of the entries that they [replace](crate::board::replace).

use kvs_core::codec::Bytes;
use kvs_core::entity::lifecycle::{prefix_range, scan};
use kvs_core::entity::operation::OperationError;
use kvs_core::{Batch, Result};
use serde::{Deserialize, Serialize};

use super::cohorts::{Place, moves_of};
use super::{Cohorts, Seat};
use crate::board::error::quoted_member;
use crate::board::standings::{MEMBERS, Record, Standings};
use crate::board::state::Summary;
use crate::board::{BoardRefusal, ENTRIES_MAX};

/// The cursor of a reseating. A step is safe to repeat, and changes no member's entry or current tier.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Reseating {
    /// Copies the cohorts.
    Cohorts {
        /// The next seat.
        from: u64,
        /// The number of new entries that have no seat yet.
        unseated: u64,
    },
    /// Looks for an entry that got no seat, to name it in the refusal.
    Unseated {
        /// The next member.
        from: Bytes,
    },
}

impl Cohorts<'_> {
    /// Runs one step, and returns the next.
    pub(in crate::board) async fn reseat(
        mut self,
        old: &Summary,
        new: &Summary,
        step: Reseating,
    ) -> Result<Option<Reseating>, OperationError> {
        let (from, mut unseated) = match step {
            Reseating::Cohorts { from, unseated } => (Seat(from), unseated),
            Reseating::Unseated { from } => {
                return self.find_unseated(new, &from.0).await.map(Some);
            }
        };
        let (board, league) = (self.board, self.league_in(old));
        let (mut standings, mut batch) = (Standings::new(board, new), Batch::new());
        let mut next = self.next_cohort(old, from).await?;
        for _ in 0..ENTRIES_MAX as u32 / league.cohort.max(1) {
            let Some(first) = next else { break };
            unseated = unseated.saturating_sub(self.copy_cohort(old, first, &mut standings).await?);
            next = self.next_cohort(old, league.end_of(first)).await?;
        }
        standings.write_rows(&mut batch)?;
        self.finish(&mut batch);
        board.rows.write(batch).await?;
        Ok(match next {
            Some(Seat(from)) => Some(Reseating::Cohorts { from, unseated }),
            None => (unseated > 0).then(|| Reseating::Unseated { from: Bytes(Vec::new()) }),
        })
    }

    /// Returns how many of the cohort's members have a new entry.
    async fn copy_cohort(
        &mut self,
        old: &Summary,
        first: Seat,
        new: &mut Standings<'_>,
    ) -> Result<u64> {
        let (table, mut seated) = (self.table(old, first).await?, 0);
        self.put(self.moves_key(&new.summary, first), &moves_of(self.league_in(old), &table))?;
        let taken: u64 = self.get(&self.taken_key(old, first.tier())).await?.unwrap_or(0);
        self.put(self.taken_key(&new.summary, first.tier()), &taken)?;
        for Place { seat, key, movement } in table {
            let member = new.rules.split(&key)?.1;
            match new.get(member).await? {
                Some(record) => {
                    new.put(
                        member,
                        Some(&record.key.clone()),
                        Record { seat: Some(seat), ..record },
                    );
                    seated += 1;
                }
                None => self.detach(member, old, seat.tier_after(movement)).await?,
            }
        }
        Ok(seated)
    }

    async fn find_unseated(&self, new: &Summary, from: &[u8]) -> Result<Reseating, OperationError> {
        let members = prefix_range(self.key(new, MEMBERS, &[]));
        let range = self.key(new, MEMBERS, from)..members.end;
        let page = self.board.rows.scan(&scan(range).limit(ENTRIES_MAX)).await?;
        let mut last = None;
        for row in page.rows() {
            let member = row.clustering.get(members.start.len()..).unwrap_or_default();
            if Seat::take(&mut self.board.rules().split(row.value)?.1)? == Seat::default() {
                return Err(has_no_seat(quoted_member(member), new));
            }
            last = Some(member);
        }
        let last = last.ok_or_else(|| has_no_seat(None, new))?;
        Ok(Reseating::Unseated { from: Bytes([last, &[0]].concat()) })
    }
}

fn has_no_seat(member: Option<String>, period: &Summary) -> OperationError {
    let member = member.map_or_else(|| "a member".to_owned(), |name| format!("member {name}"));
    let id = period.id();
    BoardRefusal::invalid(format!(
        "{member} has no seat in {id}, and closed cohorts take no new member; leave it out"
    ))
    .into()
}
