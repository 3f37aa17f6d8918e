//! The entries of one period: a row for each member, and the ranking of their sort keys.

use std::collections::BTreeMap;

use kvs_core::entity::{Ranking, ReadAhead, Rows};
use kvs_core::limits::{MEMBER_LENGTH, at_most};
use kvs_core::{Batch, Op, Result};

use super::league::Seat;
use super::state::{Board, Summary};
use super::{MEMBER_BYTES_MAX, PeriodInfo, RankStyle, Rules};

/// The byte after the period in a member row's key.
pub(super) const MEMBERS: u8 = 0x00;
/// The byte after the period in the keys of the ranking.
pub(super) const RANKING: u8 = 0x01;
/// The byte after the period in the keys of a league's seats.
pub(super) const SEATS: u8 = 0x02;

/// A member's stored entry.
#[derive(Clone)]
pub(super) struct Record {
    /// The columns, the tie breaker and the member.
    pub(super) key: Vec<u8>,
    pub(super) data: Vec<u8>,
    /// `None` in a period without cohorts, and until a new member is seated.
    pub(super) seat: Option<Seat>,
}

/// The entries of one period. Changes are buffered until [`finish`](Self::finish), and reads include them.
pub(super) struct Standings<'a> {
    rows: &'a Rows,
    pub(super) rules: &'a Rules,
    pub(super) ranking: Ranking<'a>,
    /// The summary before the changes.
    pub(super) summary: Summary,
    period: PeriodInfo,
    /// The prefix of the seat rows, if the period has cohorts.
    seats: Option<Vec<u8>>,
    /// The new members that still need a seat, in the order of their arrival.
    pub(super) unseated: Vec<Vec<u8>>,
    vacated: Vec<Seat>,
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
            summary: *period,
            seats: board.has_cohorts(period.kind).then(|| prefix(SEATS)),
            unseated: Vec::new(),
            vacated: Vec::new(),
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
        let (head, mut data) = self.rules.split(&row)?;
        let seat = self.seats.is_some().then(|| Seat::take(&mut data)).transpose()?;
        Ok(Some(Record { key: [head, member].concat(), data: data.to_vec(), seat }))
    }

    /// Loads the rows of `members` concurrently, if they may be on disk.
    pub(super) fn read_ahead<'m>(&self, members: impl Iterator<Item = &'m [u8]>) -> ReadAhead<'a> {
        self.rows.read_ahead(members.map(|member| [&self.members, member].concat()))
    }

    /// Like [`read_ahead`](Self::read_ahead), for the members of these sort keys.
    pub(super) fn read_ahead_entries<'k>(
        &self,
        keys: impl Iterator<Item = &'k Vec<u8>>,
    ) -> ReadAhead<'a> {
        self.read_ahead(keys.filter_map(|key| Some(self.rules.split(key).ok()?.1)))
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
        if replaced.is_none() && self.seats.is_some() {
            self.unseated.push(member.to_vec());
        }
        self.changed.insert(member.to_vec(), Some(record));
    }

    /// Gives a new member its seat.
    pub(super) fn seat(&mut self, member: &[u8], seat: Seat) {
        if let Some(Some(record)) = self.changed.get_mut(member) {
            record.seat = Some(seat);
        }
    }

    /// Moves a member's entry to another seat.
    pub(super) fn move_to(&mut self, member: &[u8], record: Record, seat: Seat) {
        self.vacated.extend(record.seat);
        self.changed.insert(member.to_vec(), Some(Record { seat: Some(seat), ..record }));
    }

    /// Returns the seats of the changed and removed entries.
    pub(super) fn changed_seats(&self) -> Vec<Seat> {
        self.changed
            .values()
            .flatten()
            .filter_map(|it| it.seat)
            .chain(self.vacated.iter().copied())
            .collect()
    }

    pub(super) fn is_changed(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Removes the entry with this sort key and seat.
    pub(super) fn remove(&mut self, key: &[u8], seat: Option<Seat>) -> Result<()> {
        self.vacated.extend(seat);
        self.ranking.remove(key);
        self.changed.insert(self.rules.split(key)?.1.to_vec(), None);
        Ok(())
    }

    /// Adds the changes to `batch`, and returns the new summary. In a league, [`Board::finish`] comes first.
    pub(super) async fn finish(mut self, batch: &mut Batch) -> Result<Summary> {
        if !self.is_changed() {
            return Ok(self.summary);
        }
        self.write_rows(batch)?;
        Ok(Summary { len: self.ranking.finish(batch).await?, ..self.summary })
    }

    /// Adds the changed member rows and seats to `batch`, which is enough if no sort key has changed.
    pub(super) fn write_rows(&mut self, batch: &mut Batch) -> Result<()> {
        let seat_key =
            |seat: Seat| [self.seats.as_deref().unwrap_or_default(), &seat.to_be_bytes()].concat();
        batch.extend(self.vacated.drain(..).map(|seat| Op::Delete { clustering: seat_key(seat) }));
        for (member, record) in std::mem::take(&mut self.changed) {
            let clustering = [&*self.members, &member].concat();
            let Some(Record { key, data, seat }) = record else {
                batch.push(Op::Delete { clustering });
                continue;
            };
            let value = [
                self.rules.split(&key)?.0,
                seat.map(Seat::to_be_bytes).as_slice().as_flattened(),
                &data,
            ]
            .concat();
            batch.push(Op::Put { clustering, value });
            batch.extend(seat.map(|seat| Op::Put { clustering: seat_key(seat), value: key }));
        }
        Ok(())
    }
}
