//! Seating new members, and the tables and moves of cohorts.

use std::collections::BTreeMap;

use kvs_core::entity::lifecycle::scan;
use kvs_core::entity::operation::OperationError;
use kvs_core::{Batch, Op, Result, Value};

use super::{League, LeagueRules, Seat};
use crate::board::standings::{SEATS, Standings};
use crate::board::state::{Board, Series, Summary};
use crate::board::{BoardRefusal, Movement};

/// The byte after the period in the key of a cohort's final moves.
const MOVES: u8 = 0x03;
/// The byte after the period in the key of a tier's number of taken seats.
const TAKEN: u8 = 0x04;

/// A board's league, as one command sees it. Writes are buffered until [`finish`](Self::finish), and a query discards them.
pub(in crate::board) struct Cohorts<'a> {
    pub(super) board: &'a Board<'a>,
    /// The rules of future periods.
    pub(super) latest: LeagueRules,
    pub(super) series: &'a Series,
    written: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
}

/// An occupied seat.
pub(super) struct Place {
    pub(super) seat: Seat,
    /// The entry's sort key.
    pub(super) key: Vec<u8>,
    pub(super) movement: Movement,
}

impl Board<'_> {
    /// Like [`Standings::finish`], but first seats the new members of a league, and stores the moves of closed cohorts that change.
    pub(in crate::board) async fn finish(
        &self,
        mut standings: Standings<'_>,
        batch: &mut Batch,
    ) -> Result<Summary, OperationError> {
        if let Ok(mut cohorts) = Cohorts::of(self)
            && (standings.period().is_closed || !standings.unseated.is_empty())
        {
            Box::pin(cohorts.prepare(&mut standings)).await?;
            cohorts.finish(batch);
        }
        Ok(standings.finish(batch).await?)
    }
}

/// The board has no league.
pub(in crate::board) struct NoLeague;

impl From<NoLeague> for OperationError {
    fn from(_: NoLeague) -> Self {
        BoardRefusal::invalid("the board is declared without cohorts").into()
    }
}

impl<'a> Cohorts<'a> {
    pub(in crate::board) fn of(board: &'a Board<'a>) -> Result<Self, NoLeague> {
        let (latest, series) =
            LeagueRules::of(board.rules()).zip(board.league_series()).ok_or(NoLeague)?;
        Ok(Self { board, latest, series, written: BTreeMap::new() })
    }

    pub(super) fn rules_in(&self, period: &Summary) -> LeagueRules {
        self.board.league_history().at(period.index).unwrap_or(self.latest)
    }

    pub(super) fn league_in(&self, period: &Summary) -> League {
        self.rules_in(period).league
    }

    async fn prepare(&mut self, standings: &mut Standings<'_>) -> Result<(), OperationError> {
        let period = standings.summary;
        if standings.period().is_closed {
            for seat in standings.changed_seats() {
                self.final_move(&period, seat).await?;
            }
        }
        self.seat_new_members(standings).await
    }

    pub(in crate::board) async fn seat_new_members(
        &mut self,
        standings: &mut Standings<'_>,
    ) -> Result<(), OperationError> {
        let period = standings.summary;
        for member in std::mem::take(&mut standings.unseated) {
            if standings.period().is_closed {
                return Err(BoardRefusal::invalid(format!(
                    "the cohorts of {} are closed, and take no new member",
                    period.id()
                ))
                .into());
            }
            let tier = self.enter_open_period(&member).await?;
            standings.seat(&member, self.take_seat(tier).await?);
        }
        Ok(())
    }

    /// Takes the next free seat of a tier in the open period.
    pub(super) async fn take_seat(&mut self, tier: u32) -> Result<Seat> {
        let key = self.taken_key(&self.series.open, tier);
        let taken: u64 = self.get(&key).await?.unwrap_or(0);
        self.put(key, &(taken + 1))?;
        Ok(Seat::new(tier, taken))
    }

    /// Returns the move of a seat in a closed period, and stores those of its cohort.
    pub(super) async fn final_move(&mut self, period: &Summary, seat: Seat) -> Result<Movement> {
        let (first, offset) = self.league_in(period).locate(seat);
        let key = self.moves_key(period, first);
        let moves = match self.get::<Vec<Movement>>(&key).await? {
            Some(moves) => moves,
            None => {
                let moves = moves_of(self.league_in(period), &self.table(period, first).await?);
                self.put(key, &moves)?;
                moves
            }
        };
        Ok(moves.get(offset).copied().unwrap_or_default())
    }

    /// Returns the occupied seats of the cohort that starts at `first`, best first.
    pub(super) async fn table(&self, period: &Summary, first: Seat) -> Result<Vec<Place>> {
        let LeagueRules { league, options } = self.rules_in(period);
        // Without a minimum this is empty, so every entry reaches it.
        let minimum = self.board.rules().encode(options.promote_min.as_slice())?;
        let mut places =
            self.seats(period, first..league.end_of(first), league.cohort as usize).await?;
        places.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        let stored: Option<Vec<Movement>> = self.get(&self.moves_key(period, first)).await?;
        for (place, rank) in places.iter_mut().zip(1..) {
            place.movement = match &stored {
                Some(moves) => moves.get(league.locate(place.seat).1).copied().unwrap_or_default(),
                None => league.movement(
                    first.tier(),
                    rank,
                    place.key.iter().take(minimum.len()).le(&minimum),
                ),
            };
        }
        Ok(places)
    }

    /// Returns the first seat of the next cohort that has a member at or after `from`.
    pub(super) async fn next_cohort(&self, period: &Summary, from: Seat) -> Result<Option<Seat>> {
        Ok(self
            .seats(period, from..Seat(u64::MAX), 1)
            .await?
            .first()
            .map(|it| self.league_in(period).locate(it.seat).0))
    }

    /// Returns the first `n` occupied seats in a range, without their moves.
    pub(super) async fn seats(
        &self,
        period: &Summary,
        range: std::ops::Range<Seat>,
        n: usize,
    ) -> Result<Vec<Place>> {
        let [start, end] =
            [range.start, range.end].map(|seat| self.key(period, SEATS, &seat.to_be_bytes()));
        let seat_at = start.len() - size_of::<Seat>();
        let (mut next, mut places) = ((start < end).then(|| scan(start..end).limit(n)), Vec::new());
        while let Some(scan) = next.filter(|_| places.len() < n) {
            let page = self.board.rows.scan(&scan).await?;
            for row in page.rows() {
                let seat = Seat::take(&mut row.clustering.get(seat_at..).unwrap_or_default())?;
                places.push(Place { seat, key: row.value.to_vec(), movement: Movement::Stay });
            }
            next = page.resume.map(|token| scan.resume(token));
        }
        Ok(places)
    }

    pub(super) fn key(&self, period: &Summary, tag: u8, rest: &[u8]) -> Vec<u8> {
        [&self.board.entries_key(period), &[tag][..], rest].concat()
    }

    pub(super) fn moves_key(&self, period: &Summary, first: Seat) -> Vec<u8> {
        self.key(period, MOVES, &[&period.rewinds.to_be_bytes()[..], &first.to_be_bytes()].concat())
    }

    pub(super) fn taken_key(&self, period: &Summary, tier: u32) -> Vec<u8> {
        self.key(period, TAKEN, &[tier as u8])
    }

    pub(super) async fn get<T: Value>(&self, key: &[u8]) -> Result<Option<T>> {
        match self.written.get(key) {
            Some(row) => row.as_deref().map(T::from_bytes).transpose(),
            None => self.board.rows.row(key).await?.as_deref().map(T::from_bytes).transpose(),
        }
    }

    pub(super) fn put(&mut self, key: Vec<u8>, value: &impl Value) -> Result<()> {
        self.written.insert(key, Some(value.to_bytes()?));
        Ok(())
    }

    pub(super) fn delete(&mut self, key: Vec<u8>) {
        self.written.insert(key, None);
    }

    pub(in crate::board) fn finish(self, batch: &mut Batch) {
        batch.extend(self.written.into_iter().map(|(clustering, value)| match value {
            Some(value) => Op::Put { clustering, value },
            None => Op::Delete { clustering },
        }));
    }
}

/// Returns the moves of a cohort, by seat.
pub(super) fn moves_of(league: League, table: &[Place]) -> Vec<Movement> {
    let mut moves = Vec::new();
    table.iter().for_each(|it| set_move(&mut moves, league.locate(it.seat).1, it.movement));
    moves
}

/// Sets the move of the seat at `offset` in a cohort's list.
pub(super) fn set_move(moves: &mut Vec<Movement>, offset: usize, movement: Movement) {
    moves.resize(moves.len().max(offset + 1), Movement::Stay);
    if let Some(slot) = moves.get_mut(offset) {
        *slot = movement;
    }
}
