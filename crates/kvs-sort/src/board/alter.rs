//! Changes `keep` and `limit` on a live board.

use kvs_core::entity::operation::OperationError;
use kvs_core::{Batch, Order, Result};
use serde::{Deserialize, Serialize};

use super::standings::Standings;
use super::state::Board;
use super::{ENTRIES_MAX, Rules};
use crate::Cleaned;

/// The number of earlier pairs of `keep` and `limit` that a board remembers: the declared one, and the latest others.
const EARLIER_MAX: usize = 8;

/// New values for a board's `keep` and `limit`.
///
/// ```
/// let a_year_of_everyone = kvs_sort::board::Alteration::default().keep(52).limit(None);
/// assert_eq!(a_year_of_everyone.limit, Some(None));
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Alteration {
    /// The new number of readable closed periods, if it changes.
    pub keep: Option<u32>,
    /// The new size limit, if it changes.
    pub limit: Option<Option<u64>>,
}

impl Alteration {
    /// Changes how many closed periods stay readable. Raising it brings no period back.
    #[must_use]
    pub fn keep(self, keep: u32) -> Self {
        Self { keep: Some(keep), ..self }
    }

    /// Changes or removes the size limit. Open periods lose their entries beyond it.
    #[must_use]
    pub fn limit(self, limit: Option<u64>) -> Self {
        Self { limit: Some(limit), ..self }
    }
}

impl Board<'_> {
    /// Returns whether the board has or had these rules, so that an alteration doesn't break programs that declare it at their start.
    pub(super) fn accepts(&self, mut rules: Rules) -> bool {
        if self.extension().earlier_limits.contains(&(rules.keep, rules.limit)) {
            (rules.keep, rules.limit) = (self.rules().keep, self.rules().limit);
        }
        rules == *self.rules()
    }

    /// Changes the rules, and returns whether they differ. A lower limit leaves work for [`trim`](Self::trim).
    pub(super) async fn alter(
        &mut self,
        Alteration { keep, limit }: Alteration,
    ) -> Result<bool, OperationError> {
        let mut rules = self.rules().clone();
        let before = (rules.keep, rules.limit);
        (rules.keep, rules.limit) = (keep.unwrap_or(rules.keep), limit.unwrap_or(rules.limit));
        if rules == *self.rules() {
            return Ok(false);
        }
        let expired = self.series().iter().filter(|it| self.first_retained(it) > it.first);
        self.extension_mut().floors =
            expired.map(|it| (it.open.kind, self.first_retained(it))).collect();
        let earlier = &mut self.extension_mut().earlier_limits;
        if !earlier.contains(&before) {
            earlier.insert(earlier.len().min(1), before);
            earlier.truncate(EARLIER_MAX);
        }
        self.header.state.rules = rules.normalized()?;
        self.commit(Batch::new().making_room()).await?;
        Ok(true)
    }

    /// Removes a page of the last entries of an open period that exceeds the size limit.
    pub(super) async fn trim(&mut self) -> Result<Cleaned> {
        let limit = self.rules().limit.unwrap_or(u64::MAX);
        let Some(series) = self.series().iter().find(|it| it.open.len > limit) else {
            return Ok(Cleaned::default());
        };
        let (len, mut standings, mut batch) =
            (series.open.len, Standings::new(self, &series.open), Batch::new());
        let first = limit.max(len.saturating_sub(ENTRIES_MAX as u64));
        for key in standings.ranking.page(first..len, Order::Ascending).await? {
            standings.remove(&key, None)?;
        }
        let period = standings.finish(&mut batch).await?;
        self.put_summary(period, &mut batch)?;
        self.commit(batch.making_room()).await?;
        Ok(Cleaned { removed: len - period.len, more: period.len < len })
    }
}
