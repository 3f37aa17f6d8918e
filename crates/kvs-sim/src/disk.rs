//! A disk that loses what was not synced, and may be full.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, ControlFlow};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_core::engine::{Engine, EngineError, EngineResult, ExpiryHorizon, Visit, Wait, WriteSet};
use kvs_core::scan::is_empty;
use kvs_core::{Order, Outcome, Range};

use crate::clock::SimClock;
use crate::mints::Mints;

/// The disk of a node: an ordered map in memory that outlives the node. Clones are handles of the
/// same.
///
/// What is written survives the end of the process; what is [synced](Self::sync) also the
/// [loss of power](Self::lose_power).
#[derive(Clone, Debug)]
pub struct SimDisk {
    state: Arc<Mutex<State>>,
    mints: Mints,
    horizon: ExpiryHorizon,
}

/// What a disk takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Room {
    /// Everything.
    #[default]
    Enough,
    /// Writes that make room, and the few without which a node can't go on: the store notices in time, and
    /// refuses the others.
    Reserve,
    /// Nothing: the engine runs into it, and can't say what became of a write.
    Nothing,
}

#[derive(Debug, Default)]
struct State {
    rows: BTreeMap<Vec<u8>, Vec<u8>>,
    /// How to undo the writes since the last sync, in the order in which they were made.
    unsynced: Vec<Vec<Undo>>,
    /// How many syncs were asked for that take their time.
    syncs: u64,
    /// Rows that stay as they are.
    fixed: BTreeSet<Vec<u8>>,
    /// What an operator has copied.
    copy: BTreeMap<Vec<u8>, Vec<u8>>,
    room: Room,
    /// How many writes found no room.
    refused: u64,
}

/// What a sync takes that somebody waits for, and what one in [`SLOW_EVERY`] takes: long enough for
/// others to be done with the same write, and for power to go meanwhile.
const SYNC_TIME: Duration = Duration::from_millis(2);
const SLOW_SYNC_TIME: Duration = Duration::from_millis(500);
const SLOW_EVERY: u64 = 8;

/// A key, and what was stored there.
type Undo = (Vec<u8>, Option<Vec<u8>>);

impl SimDisk {
    /// An empty disk; `mints` sees everything that is written.
    pub fn new(mints: Mints) -> Self {
        Self { state: Arc::default(), mints, horizon: ExpiryHorizon::default() }
    }

    /// The same disk in a machine with this clock.
    pub(crate) fn with_clock(self, clock: SimClock) -> Self {
        Self { horizon: ExpiryHorizon::new(Arc::new(clock)), ..self }
    }

    /// Drops the rows that have expired by `horizon`, or by the disk's own if it is `None`.
    pub(crate) fn drop_expired(&self, horizon: Option<&ExpiryHorizon>) {
        let horizon = horizon.unwrap_or(&self.horizon);
        self.lock().rows.retain(|key, value| !horizon.may_drop(key, value));
    }

    /// Forgets the last writes, of those that were not synced all but the first `kept`. Gives how many.
    pub fn lose_power(&self, kept: usize) -> usize {
        let mut state = self.lock();
        let kept = kept.min(state.unsynced.len());
        let lost = state.unsynced.split_off(kept);
        state.unsynced.clear();
        for (key, before) in lost.iter().flatten().rev() {
            state.set(key, before.clone());
        }
        lost.len()
    }

    /// Forgets everything.
    pub fn wipe(&self) {
        *self.lock() = State::default();
    }

    /// Has all that is there copied, in place of an earlier copy.
    pub fn copy(&self) {
        let mut state = self.lock();
        state.copy = state.rows.clone();
    }

    /// Puts the copy in the place of all that is there.
    pub fn put_back(&self) {
        let mut state = self.lock();
        state.rows = state.copy.clone();
        state.unsynced.clear();
    }

    /// Has a row stay as it is, or as `value` if there is one, whatever is written there.
    pub(crate) fn fix(&self, key: Vec<u8>, value: Option<Vec<u8>>) {
        let mut state = self.lock();
        if value.is_some() {
            state.set(&key, value);
        }
        state.fixed.insert(key);
    }

    /// Fills it, or makes room again.
    pub fn set_room(&self, room: Room) {
        self.lock().room = room;
    }

    /// How many writes have found no room so far.
    pub fn refused(&self) -> u64 {
        self.lock().refused
    }

    /// How many writes are not synced.
    pub fn unsynced(&self) -> usize {
        self.lock().unsynced.len()
    }

    /// Makes all writes so far survive the loss of power.
    pub fn sync_all(&self) {
        self.lock().unsynced.clear();
    }

    /// All rows whose stored key begins with `prefix`.
    pub fn rows(&self, prefix: &[u8]) -> Vec<(Vec<u8>, Vec<u8>)> {
        let state = self.lock();
        let from_prefix = state.rows.range(prefix.to_vec()..);
        from_prefix
            .take_while(|(key, _)| key.starts_with(prefix))
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect()
    }

    /// Puts all rows whose stored key begins with `prefix` of another disk in the place of its own.
    pub(crate) fn take_over(&self, prefix: &[u8], other: &Self) {
        let rows = other.rows(prefix);
        self.lock().rows.extend(rows);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn check_room(&mut self, writes: &WriteSet) -> EngineResult<()> {
        let outcome = match self.room {
            Room::Enough => return Ok(()),
            Room::Reserve if writes.makes_room() => return Ok(()),
            Room::Reserve => Outcome::NotApplied,
            Room::Nothing => Outcome::Unknown,
        };
        self.refused += 1;
        Err(EngineError::Failed { outcome, source: "the simulated disk is full".into() })
    }

    fn set(&mut self, key: &[u8], value: Option<Vec<u8>>) -> Option<Vec<u8>> {
        match value {
            Some(value) => self.rows.insert(key.to_vec(), value),
            None => self.rows.remove(key),
        }
    }
}

impl Engine for SimDisk {
    fn name(&self) -> &'static str {
        "simulated"
    }

    fn folder(&self) -> Option<&Path> {
        None
    }

    fn get(&self, key: &[u8], _: Wait, found: &mut dyn FnMut(&[u8])) -> EngineResult<()> {
        if let Some(value) = self.lock().rows.get(key) {
            found(value);
        }
        Ok(())
    }

    fn write(&self, writes: &WriteSet, sync: bool, _: Wait) -> EngineResult<()> {
        let mut state = self.lock();
        state.check_room(writes)?;
        let mut undo = Vec::with_capacity(writes.len());
        for (key, value) in writes.iter() {
            if state.fixed.contains(key) {
                continue;
            }
            if let Some(value) = value {
                self.mints.see(key, value);
            }
            let before = state.set(key, value.map(<[u8]>::to_vec));
            undo.push((key.to_vec(), before));
        }
        state.unsynced.push(undo);
        if sync {
            state.unsynced.clear();
        }
        Ok(())
    }

    fn scan(&self, range: &Range, order: Order, _: Wait, visit: Visit<'_>) -> EngineResult<()> {
        if is_empty(range) {
            return Ok(());
        }
        let state = self.lock();
        let found = state.rows.range(range.clone());
        let mut visit = |(key, value): (&Vec<u8>, &Vec<u8>)| visit(key, value);
        let _: ControlFlow<()> = match order {
            Order::Ascending => found.into_iter().try_for_each(&mut visit),
            Order::Descending => found.into_iter().rev().try_for_each(&mut visit),
        };
        Ok(())
    }

    fn scan_all(&self, visit: Visit<'_>) -> EngineResult<()> {
        self.scan(&(Bound::Unbounded, Bound::Unbounded), Order::Ascending, Wait::Allowed, visit)
    }

    fn sync(&self, _: Wait) -> EngineResult<()> {
        self.sync_all();
        Ok(())
    }

    fn sync_time(&self) -> Duration {
        let mut state = self.lock();
        state.syncs += 1;
        if state.syncs.is_multiple_of(SLOW_EVERY) { SLOW_SYNC_TIME } else { SYNC_TIME }
    }

    fn expiry_horizon(&self) -> Option<&ExpiryHorizon> {
        Some(&self.horizon)
    }

    fn compact(&self) -> EngineResult<()> {
        self.drop_expired(None);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::History;

    fn write(disk: &SimDisk, key: &str, value: Option<&str>, sync: bool) {
        let mut writes = WriteSet::default();
        writes.stored(key.as_bytes(), value.map(str::as_bytes));
        disk.write(&writes, sync, Wait::Never).unwrap();
    }

    #[test]
    fn power_takes_what_was_not_synced() {
        let disk = SimDisk::new(Mints::new(History::default()));
        write(&disk, "1a", Some("old"), false);
        write(&disk, "1b", Some("synced"), true);
        write(&disk, "1a", Some("new"), false);
        write(&disk, "1b", None, false);
        write(&disk, "1c", Some("lost"), false);
        assert_eq!(disk.unsynced(), 3);

        assert_eq!(disk.lose_power(1), 2);
        let row = |key: &str, value: &str| (key.as_bytes().to_vec(), value.as_bytes().to_vec());
        assert_eq!(disk.rows(b"1"), [row("1a", "new"), row("1b", "synced")]);
        assert_eq!(disk.lose_power(0), 0);
    }

    #[test]
    fn a_full_disk_takes_what_makes_room_at_most() {
        let disk = SimDisk::new(Mints::new(History::default()));
        write(&disk, "1a", Some("there"), true);
        let try_to = |value: Option<&[u8]>| {
            let mut writes = WriteSet::default();
            writes.stored(b"1a", value);
            disk.write(&writes, false, Wait::Never).is_ok()
        };
        disk.set_room(Room::Nothing);
        assert!(!try_to(Some(b"more")) && !try_to(None));
        disk.set_room(Room::Reserve);
        assert!(!try_to(Some(b"more")));
        assert_eq!((disk.refused(), disk.rows(b"1").len()), (3, 1));
        assert!(try_to(None));
        disk.set_room(Room::Enough);
        assert!(try_to(Some(b"more")));
    }
}
