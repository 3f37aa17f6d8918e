//! Selects the period and the entries that a read returns.

use std::ops::Bound;

use kvs::board::{BoardError, Page, Period, RankStyle};
use kvs::entities::Executor;
use kvs_macros::boxed;
use serde_json::Value;

use super::{Board, Score};

/// The default number of neighbours on each side of a member.
pub const AROUND: usize = 2;

/// Returns a handle to the board `name` in `period`, or in its first declared period.
pub fn board(entities: &Executor, name: impl Into<Vec<u8>>, period: Option<Period>) -> Board {
    Board::new(entities, name, period, RankStyle::Position)
}

/// The period that a reply describes, and how to rank its ties.
#[derive(Debug, Default)]
pub struct View {
    /// The default is the first declared period.
    pub period: Option<Period>,
    /// Whether equal scores have the same rank.
    pub shared: bool,
}

impl View {
    /// Returns a handle to the board `name` with this view.
    pub fn board(self, entities: &Executor, name: impl Into<Vec<u8>>) -> Board {
        let ranks = if self.shared { RankStyle::Shared } else { RankStyle::Position };
        Board::new(entities, name, self.period, ranks)
    }
}

/// A range of scores. A bound may have only the first columns of a score.
#[derive(Debug, Default)]
pub struct ScoreRange {
    pub min: Option<Bound<Score>>,
    pub max: Option<Bound<Score>>,
}

impl ScoreRange {
    /// Counts the entries in the range.
    #[boxed]
    pub async fn count(self, board: &Board) -> Result<u64, BoardError> {
        match self.bounds() {
            Some(bounds) => board.raw().count::<Score>(bounds).await,
            None => board.raw().len().await,
        }
    }

    /// Returns the bounds, or `None` if neither was given.
    fn bounds(self) -> Option<(Bound<Score>, Bound<Score>)> {
        let Self { min, max } = self;
        (min.is_some() || max.is_some())
            .then(|| (min.unwrap_or(Bound::Unbounded), max.unwrap_or(Bound::Unbounded)))
    }
}

/// A page of the whole board, of a range of scores, or of the top percent.
pub struct PageQuery {
    selection: Selection,
    /// The position of the first entry within the selection, counting from 1.
    from: u64,
    limit: usize,
}

enum Selection {
    All,
    Range((Bound<Score>, Bound<Score>)),
    TopPercent(f64),
}

impl PageQuery {
    /// Checks that the options fit together.
    pub fn new(
        range: ScoreRange,
        percent: Option<f64>,
        from: u64,
        limit: usize,
    ) -> Result<Self, &'static str> {
        let selection = match (range.bounds(), percent) {
            _ if from == 0 => {
                return Err("from must be at least 1, the position of the best entry");
            }
            (Some(_), Some(_)) => return Err("percent can't be combined with min or max"),
            (Some(bounds), None) => Selection::Range(bounds),
            (None, Some(percent)) => Selection::TopPercent(percent),
            (None, None) => Selection::All,
        };
        Ok(Self { selection, from, limit })
    }

    /// Reads the page. Also returns the `from` of the next page, if there is one.
    #[boxed]
    pub async fn read(
        self,
        board: &Board,
    ) -> Result<(Page<Value, Score>, Option<u64>), BoardError> {
        let Self { selection, from, limit } = self;
        let selection = &selection;
        let page = board.read(|board, _| async move {
            match selection {
                Selection::All => board.page(from, limit).await,
                Selection::Range(bounds) => {
                    board.range::<Score>(bounds.clone(), from - 1, limit).await
                }
                Selection::TopPercent(percent) => {
                    board.top_percent(*percent, from - 1, limit).await
                }
            }
        });
        let page = page.await?;
        let next = from.saturating_add(page.entries.len() as u64);
        let next = (next <= page.total).then_some(next);
        Ok((page, next))
    }
}
