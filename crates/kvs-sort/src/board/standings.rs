//! The entries of one period: a row for each member, and the ranking of their sort keys.

use std::collections::BTreeMap;

use kvs_core::entity::{Ranking, Rows};
use kvs_core::limits::{MEMBER_LENGTH, at_most};
use kvs_core::{Batch, Op, Result};

use super::state::{Board, Summary};
use super::{MEMBER_BYTES_MAX, PeriodInfo, RankStyle, Rules};

/// The byte after the period in a member row's key.
pub(super) const MEMBERS: u8 = 0x00;
/// The byte after the period in the keys of the ranking.
pub(super) const RANKING: u8 = 0x01;

/// A member's stored entry.
#[derive(Clone)]
pub(super) struct Record {
    /// The columns, the tie breaker and the member.
    pub(super) key: Vec<u8>,
    pub(super) data: Vec<u8>,
}

/// The entries of one period. Changes are buffered until [`finish`](Self::finish), and reads include them.
pub(super) struct Standings<'a> {
    rows: &'a Rows,
    pub(super) rules: &'a Rules,
    pub(super) ranking: Ranking<'a>,
    period: PeriodInfo,
    /// The prefix of the member rows.
    members: Vec<u8>,
    /// The changed entries by member, with `None` for a removal.
    changed: BTreeMap<Vec<u8>, Option<Record>>,
}

impl<'a> Standings<'a> {
    pub(super) fn new(board: &'a Board<'_>, period: &Summary) -> Self {
        let prefix = |tag| {
            let mut prefix = board.entries_key(period);
            prefix.push(tag);
            prefix
        };
        Self {
            rows: board.rows,
            rules: board.rules(),
            ranking: Ranking::new(board.rows, prefix(RANKING), period.len),
            period: board.describe(period),
            members: prefix(MEMBERS),
            changed: BTreeMap::new(),
        }
    }

    /// Describes the period, with its current member count.
    pub(super) fn period(&self) -> PeriodInfo {
        PeriodInfo { members: self.ranking.len(), ..self.period }
    }

    pub(super) async fn get(&self, member: &[u8]) -> Result<Option<Record>> {
        at_most(MEMBER_LENGTH, member.len(), MEMBER_BYTES_MAX)?;
        if let Some(record) = self.changed.get(member) {
            return Ok(record.clone());
        }
        let Some(row) = self.rows.get([&self.members, member].concat()).await? else {
            return Ok(None);
        };
        let (head, data) = self.rules.split(&row)?;
        Ok(Some(Record { key: [head, member].concat(), data: data.to_vec() }))
    }

    /// Returns the 1-based rank of the entry with this sort key.
    pub(super) async fn rank(&self, key: &[u8], style: RankStyle) -> Result<u64> {
        let ahead = match style {
            RankStyle::Position => self.ranking.rank(key).await?,
            RankStyle::Shared => self.ranking.count_before(self.rules.score_of(key)?).await?,
        };
        Ok(ahead.saturating_add(1))
    }

    /// Stores a member's entry, in place of the one with the sort key `replaced`.
    pub(super) fn put(&mut self, member: &[u8], replaced: Option<&[u8]>, record: Record) {
        if replaced != Some(&record.key) {
            if let Some(replaced) = replaced {
                self.ranking.remove(replaced);
            }
            self.ranking.insert(&record.key);
        }
        self.changed.insert(member.to_vec(), Some(record));
    }

    /// Removes the entry with this sort key.
    pub(super) fn remove(&mut self, key: &[u8]) -> Result<()> {
        self.ranking.remove(key);
        self.changed.insert(self.rules.split(key)?.1.to_vec(), None);
        Ok(())
    }

    /// Adds the changes to `batch`, and returns the number of members.
    pub(super) async fn finish(self, batch: &mut Batch) -> Result<u64> {
        if self.changed.is_empty() {
            return Ok(self.ranking.len());
        }
        for (member, record) in self.changed {
            let clustering = [&*self.members, &member].concat();
            batch.push(match record {
                Some(Record { key, data }) => {
                    Op::Put { clustering, value: [self.rules.split(&key)?.0, &data].concat() }
                }
                None => Op::Delete { clustering },
            });
        }
        self.ranking.finish(batch).await
    }
}
