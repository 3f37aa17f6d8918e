//! The reads of the boards, during the faults and after them.

use futures_util::TryStreamExt;
use kvs_check::board::{Audit, Entry, Period, Read};
use kvs_core::DbaError;
use kvs_sort::board::{self, BoardError, PeriodInfo};
use tokio::time::sleep;

use super::{BoardClient, Kind, MEMBERS, period_of};
use crate::retry::{LAST_TRIES, RETRY};

impl BoardClient {
    /// Reads one of the board's open periods, and records the result.
    pub(super) async fn read_some(&self, kind: Kind) {
        let periods = [board::Period::ALL_TIME, board::Period::MONTH, board::Period::SEASON];
        let read = match (kind, periods.get(self.draw.index(periods.len()))) {
            (Kind::Declared, Some(period)) => self.read_period(*period).await.ok(),
            _ => self.read_plain(&[self.draw.index(MEMBERS)]).await.ok(),
        };
        self.world.boards.with_history(kind, |history| history.reads.extend(read));
    }

    /// Reads both boards completely, after all writes have ended.
    pub(crate) async fn read_all(&self) {
        let mut problem = String::new();
        for _ in 0..LAST_TRIES {
            problem = match self.try_read_all().await {
                Ok(true) => return,
                Ok(false) => "the board keeps changing".to_owned(),
                Err(error) => error.to_string(),
            };
            sleep(RETRY).await;
        }
        self.world.boards.0.lock().unreadable.push(format!("node {}: {problem}", self.node));
    }

    /// Returns `false` if the declared board changed during the audit.
    async fn try_read_all(&self) -> Result<bool, BoardError> {
        let read = self.read_plain(&Vec::from_iter(0..MEMBERS)).await?;
        self.world.boards.with_history(Kind::Plain, |history| history.reads.push(read));

        self.declare().await?;
        let board = self.declared();
        let info = board.info().await?;
        let mut audit = Audit::default();
        for period in info.iter().flat_map(|info| &info.periods) {
            self.check_start(period);
            audit.closed.extend(period.is_closed.then(|| period_of(period.id)));
            if period.members > 0 {
                audit.reads.push(self.read_period(period.id).await?);
            }
        }
        // All nodes do this at once, and compete with the background task.
        board.publish_closings().await?;
        let closings = board.closings().all(None).map_ok(|entry| period_of(entry.value.0.period));
        audit.closings = closings.try_collect().await?;
        let is_idle = board.info().await? == info;
        let audit = is_idle.then_some(audit);
        self.world.boards.with_history(Kind::Declared, |history| history.audits.extend(audit));
        Ok(is_idle)
    }

    /// Looks up every member of a period in one snapshot, so that each rank comes from the board's counts.
    async fn read_period(&self, period: board::Period) -> Result<Read, BoardError> {
        let (board, members) = (self.declared().period(period), Vec::from_iter(0..MEMBERS));
        let invoked = self.world.history.event();
        let page = board.among(&members).await?;
        self.check_start(&page.period);
        let (returned, period) = (self.world.history.event(), period_of(page.period.id));
        let entries = page.entries.iter().map(|entry| Entry {
            rank: entry.rank,
            member: entry.member,
            score: entry.score.cast_unsigned(),
        });
        Ok(Read { invoked, returned, period, entries: entries.collect() })
    }

    fn check_start(&self, period: &PeriodInfo) {
        if period.starts_ms > self.world.confirmable_ms() {
            self.world.boards.0.lock().early.insert(period.id.to_string());
        }
    }

    /// Lists the undeclared leaderboard, and looks up the ranks of `members` separately.
    ///
    /// Scores only grow. So if a second list equals the first, the lookups saw the same state, and their ranks are recorded.
    async fn read_plain(&self, members: &[usize]) -> Result<Read, DbaError> {
        let (board, invoked) = (self.plain(), self.world.history.event());
        let listed = board.top(MEMBERS).await?;
        let returned = self.world.history.event();
        let mut looked_up = listed.clone();
        for standing in looked_up.iter_mut().filter(|it| members.contains(&it.member)) {
            standing.rank = board.rank(&standing.member).await?.unwrap_or(0);
        }
        let standings = if board.top(MEMBERS).await? == listed { looked_up } else { listed };
        let entries = standings.iter();
        let entries =
            entries.map(|it| Entry { rank: it.rank, member: it.member, score: it.score as u64 });
        Ok(Read { invoked, returned, period: Period::ALL_TIME, entries: entries.collect() })
    }
}
