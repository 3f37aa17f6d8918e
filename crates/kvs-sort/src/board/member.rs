//! Commands on one member's entries in all periods: listing them, changing their data and erasing them.

use kvs_core::entity::operation::OperationError;
use kvs_core::internal::staging::Staged;
use kvs_core::limits::{MEMBER_LENGTH, at_most};
use kvs_core::{Batch, Result};
use serde::{Deserialize, Serialize};

use super::standings::{Record, Standings};
use super::state::{Board, Series, Summary};
use super::{MEMBER_BYTES_MAX, Period};

/// The number of periods that one command changes.
const STEP_PERIODS: usize = 100;
/// The number of periods that one command reads.
const READ_PERIODS: usize = 1_000;

/// Where a command has found a member. See the [module](crate::board) for an example.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Found {
    /// The readable periods in which the member has an entry.
    pub periods: Vec<Period>,
    /// Whether a league knows the member's tier, which outlasts its entries.
    pub has_tier: bool,
    /// The period from which the command must be repeated, if any are left.
    pub next: Option<Period>,
}

impl Board<'_> {
    /// Returns a page of the periods with entries that aren't garbage, even if they are no longer readable, and the start of the
    /// next page. Within a kind, newest first.
    async fn filled_periods(
        &self,
        mut from: Option<Period>,
    ) -> Result<(Vec<Summary>, Option<Period>)> {
        let (mut periods, mut read) = (Vec::new(), 0);
        let is_done = |series: &Series| from.is_some_and(|from| from.kind() != series.open.kind);
        let done = self.series().iter().take_while(|series| is_done(series)).count();
        for series in self.series().iter().skip(done) {
            let (start, open) = (self.first_intact(series)?, series.open.index);
            let newest = from.take().and_then(|from| from.index(open)).unwrap_or(open).min(open);
            let mut next = (newest >= start).then_some(newest);
            while let Some(index) = next {
                if read == READ_PERIODS {
                    return Ok((periods, Some(Period::at(series.open.kind, index))));
                }
                read += 1;
                periods.extend(self.stored_summary(series, index).await?.filter(|it| it.len > 0));
                next = self.previous(series, start, index).await?;
            }
        }
        Ok((periods, None))
    }

    async fn has_tier(&self, member: &[u8]) -> Result<bool> {
        at_most(MEMBER_LENGTH, member.len(), MEMBER_BYTES_MAX)?;
        Ok(self.league_series().is_some() && self.rows.get(self.tier_key(member)).await?.is_some())
    }

    /// Leaves out the periods that have expired. Their rows still change, because a rewind may bring them back.
    fn only_readable(&self, mut found: Found) -> Found {
        found.periods.retain(|period| {
            self.locate(Some(*period))
                .is_ok_and(|(series, index)| index >= self.first_retained(series))
        });
        found
    }

    pub(super) async fn find(&mut self, member: &[u8], from: Option<Period>) -> Result<Found> {
        let (periods, next) = self.filled_periods(from).await?;
        let mut found = Found { has_tier: self.has_tier(member).await?, next, ..Found::default() };
        for period in periods {
            found
                .periods
                .extend(Standings::new(self, &period).get(member).await?.map(|_| period.id()));
        }
        // Apply due rollovers in memory, so that the periods that they expire are left out.
        self.advance().await?;
        Ok(self.only_readable(found))
    }

    /// Replaces the data of the member's entry in `period`, or of all its entries.
    pub(super) async fn set_data(
        &mut self,
        period: Option<Period>,
        member: &[u8],
        data: Vec<u8>,
        from: Option<Period>,
    ) -> Result<Found, OperationError> {
        let (periods, next) = match period {
            Some(_) => (vec![self.readable_period(period).await?], None),
            None => self.filled_periods(from).await?,
        };
        let (mut found, mut batch, mut changed) =
            (Found { next, ..Found::default() }, Batch::new(), 0);
        let builds = Staged::all(self.rows).await?;
        for period in periods {
            if changed == STEP_PERIODS {
                found.next = Some(period.id());
                break;
            }
            let mut standings = Standings::new(self, &period);
            let Some(record) = standings.get(member).await? else { continue };
            found.periods.push(period.id());
            changed += usize::from(record.data != data);
            if record.data != data {
                standings.put(
                    member,
                    Some(&record.key.clone()),
                    Record { data: data.clone(), ..record },
                );
                standings.finish(&mut batch).await?;
                // The replacement of a closed period notices only a new revision, and would overwrite this data.
                if self.describe(&period).is_closed && self.is_being_replaced(&period, &builds) {
                    let revision = period.revision.saturating_add(1);
                    self.put_summary(Summary { revision, ..period }, &mut batch)?;
                }
            }
        }
        if changed > 0 {
            self.header.state.has_data |= !data.is_empty();
            // A replacement that has lost its watch looks for writes in the header.
            self.header.state.sequence += 1;
            self.commit(batch).await?;
        }
        Ok(self.only_readable(found))
    }

    /// Removes the member's entries and tier, and raises the revisions of those periods.
    pub(super) async fn erase(
        &mut self,
        member: &[u8],
        from: Option<Period>,
    ) -> Result<Found, OperationError> {
        let (periods, next) = self.filled_periods(from).await?;
        let (mut found, mut changed) =
            (Found { has_tier: self.has_tier(member).await?, next, ..Found::default() }, 0);
        if found.has_tier {
            self.commit(Batch::new().delete(self.tier_key(member)).making_room()).await?;
        }
        for period in periods {
            if changed == STEP_PERIODS {
                return Ok(Found { next: Some(period.id()), ..self.only_readable(found) });
            }
            let (revised, mut batch) =
                (Summary { revision: period.revision.saturating_add(1), ..period }, Batch::new());
            let removed = self.remove_from(revised, member, &mut batch).await?;
            if removed.is_some() {
                found.periods.push(period.id());
                self.commit(batch.making_room()).await?;
            }
            let was_in_journal =
                Standings::new(self, &removed.unwrap_or(period)).ranking.forget(member).await?;
            changed += usize::from(removed.is_some() || was_in_journal);
        }
        Ok(self.only_readable(found))
    }
}
