//! Corrections, which change the periods that they name, closed or open.

use kvs_core::DbaError;
use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::entity::operation::OperationError;
use kvs_core::limits::at_most;
use serde::{Deserialize, Serialize};

use super::error::quoted_member;
use super::standings::Standings;
use super::state::{Board, Summary};
use super::write::check_updates;
use super::{BoardRefusal, Mode, Period, Submission, Updated};

/// The maximum number of periods in a correction.
const PERIODS_MAX: usize = 100;

/// What a correction changes.
///
/// ```
/// use kvs_sort::board::{Correction, Mode, Period};
///
/// let correction = Correction::new(Mode::Add, [Period::season(3), Period::ALL_TIME]);
/// assert!(!correction.create);
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Correction {
    /// How the scores combine with the stored ones.
    pub mode: Mode,
    /// 1 to 100 readable periods.
    pub periods: Vec<Period>,
    /// Whether a member gets an entry where it has none. Otherwise such a member refuses the whole correction.
    pub create: bool,
}

impl Correction {
    /// Returns a correction of existing entries in these periods.
    pub fn new(mode: Mode, periods: impl IntoIterator<Item = Period>) -> Self {
        Self { mode, periods: periods.into_iter().collect(), create: false }
    }

    /// Sets whether the correction creates missing entries.
    #[must_use]
    pub fn create(self, create: bool) -> Self {
        Self { create, ..self }
    }
}

impl Board<'_> {
    pub(super) async fn correct(
        &mut self,
        correction: Correction,
        submissions: Vec<Submission<OrderedBytes>>,
    ) -> Result<Updated, OperationError> {
        check_updates(submissions.len(), correction.periods.len())?;
        let periods = self.corrected_periods(&correction.periods).await?;
        for period in periods.iter().filter(|_| !correction.create) {
            let standings = Standings::new(self, period);
            for (Submission { member, .. }, position) in submissions.iter().zip(1..) {
                if standings.get(&member.0).await?.is_none() {
                    let member =
                        quoted_member(&member.0).unwrap_or_else(|| format!("number {position}"));
                    return Err(BoardRefusal::UnknownMember { member, period: period.id() }.into());
                }
            }
        }
        self.update(periods, correction.mode, submissions, true).await
    }

    /// Returns a period that a correction may change.
    pub(super) async fn corrected_period(&self, name: Period) -> Result<Summary, OperationError> {
        let (series, index) = self.locate(Some(name))?;
        if index < series.first {
            return Err(BoardRefusal::unknown_period(name, "it is older than the board").into());
        }
        self.readable_period(Some(name)).await
    }

    async fn corrected_periods(&self, names: &[Period]) -> Result<Vec<Summary>, OperationError> {
        at_most("periods in a correction", names.len(), PERIODS_MAX).map_err(DbaError::from)?;
        if names.is_empty() {
            return Err(BoardRefusal::invalid("a correction must name its periods").into());
        }
        let mut periods = Vec::<Summary>::new();
        for &name in names {
            let period = self.corrected_period(name).await?;
            if periods.iter().any(|other| other.id() == period.id()) {
                return Err(BoardRefusal::invalid(format!(
                    "period {} is listed twice",
                    period.id()
                ))
                .into());
            }
            periods.push(period);
        }
        Ok(periods)
    }
}
