//! A simulated disk that loses unsynced writes and can fill up.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, ControlFlow};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::engine::{
    Engine, EngineError, EngineResult, ExpiryHorizon, SnapshotScan, Visit, Wait, WriteSet,
};
use kvs_core::scan::is_empty;
use kvs_core::{Order, Outcome, Range};
use parking_lot::Mutex;

use crate::assigned_versions::Mints;
use crate::clock::SimClock;
use crate::cpu::{self, Cpu};

/// A node's disk: an in-memory ordered map that outlives the node. Clones share it.
///
/// Writes survive a process crash. [Synced](Self::sync) writes also survive a [power loss](Self::lose_power).
#[derive(Clone, Debug)]
pub struct SimDisk {
    state: Arc<Mutex<State>>,
    mints: Mints,
    horizon: ExpiryHorizon,
    cpu: Cpu,
}

/// The free space on a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Room {
    /// All writes succeed.
    #[default]
    Enough,
    /// Only the reserve is left, and the disk reports that. Writes that free space and the few vital ones succeed, and the
    /// others are refused cleanly.
    Reserve,
    /// The disk is completely full. Writes fail inside the engine with an unknown outcome.
    Nothing,
}

#[derive(Debug, Default)]
struct State {
    rows: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The undo records of the writes since the last sync, oldest first.
    unsynced: Vec<Vec<Undo>>,
    /// The number of syncs with simulated latency.
    syncs: u64,
    /// Rows that ignore writes.
    fixed: BTreeSet<Vec<u8>>,
    /// An operator's copy of the rows.
    copy: BTreeMap<Vec<u8>, Vec<u8>>,
    room: Room,
    /// The number of writes refused for lack of space.
    refused: u64,
    /// Whether the node learns of a full disk only by a refused write, and can't use the reserve for large values.
    hides_reserve: bool,
}

/// The size from which a value doesn't count as freeing space on a disk that [hides its reserve](SimDisk::hide_reserve).
pub(crate) const LARGE_BYTES: usize = 4 << 10;

/// The latency of an awaited sync, and of one in [`SLOW_EVERY`]. The slow one is long enough for other nodes to finish
/// the same write and for the power to fail.
const SYNC_TIME: Duration = Duration::from_millis(2);
const SLOW_SYNC_TIME: Duration = Duration::from_millis(500);
const SLOW_EVERY: u64 = 8;

/// A key and its previous value.
type Undo = (Vec<u8>, Option<Vec<u8>>);

impl SimDisk {
    /// Creates an empty disk that reports every write to `mints`.
    pub fn new(mints: Mints) -> Self {
        let (state, horizon, cpu) = Default::default();
        Self { state, mints: mints.for_disk(), horizon, cpu }
    }

    /// Sets the clock for the expiry horizon.
    pub(crate) fn with_clock(self, clock: SimClock) -> Self {
        Self { horizon: ExpiryHorizon::new(Arc::new(clock)), ..self }
    }

    /// Sets the CPU that is charged for reads and writes.
    pub(crate) fn with_cpu(self, cpu: Cpu) -> Self {
        Self { cpu, ..self }
    }

    /// Returns the CPU of the disk's machine.
    pub(crate) fn cpu(&self) -> &Cpu {
        &self.cpu
    }

    /// Drops the rows that have expired by `horizon`, or by the disk's own if it is `None`.
    pub(crate) fn drop_expired(&self, horizon: Option<&ExpiryHorizon>) {
        let horizon = horizon.unwrap_or(&self.horizon);
        self.state.lock().rows.retain(|key, value| !horizon.may_drop(key, value));
    }

    /// Discards the unsynced writes except the first `kept`, and returns how many were lost.
    pub fn lose_power(&self, kept: usize) -> usize {
        let mut state = self.state.lock();
        let kept = kept.min(state.unsynced.len());
        let lost = state.unsynced.split_off(kept);
        state.unsynced.clear();
        for (key, before) in lost.iter().flatten().rev() {
            state.set(key, before.clone());
        }
        if !lost.is_empty() {
            self.mints.orphan();
        }
        lost.len()
    }

    /// Erases the disk.
    pub fn wipe(&self) {
        *self.state.lock() = State::default();
        self.mints.orphan();
    }

    /// Takes a copy of the rows, replacing any earlier copy.
    pub fn copy(&self) {
        let mut state = self.state.lock();
        state.copy = state.rows.clone();
    }

    /// Replaces the rows with the copy.
    pub fn put_back(&self) {
        let mut state = self.state.lock();
        state.rows = state.copy.clone();
        state.unsynced.clear();
        self.mints.orphan();
    }

    /// Freezes a row, after setting it to `value` if one is given.
    pub(crate) fn fix(&self, key: Vec<u8>, value: Option<Vec<u8>>) {
        let mut state = self.state.lock();
        if value.is_some() {
            state.set(&key, value);
        }
        state.fixed.insert(key);
    }

    /// Fills the disk or frees space.
    pub fn set_room(&self, room: Room) {
        self.state.lock().room = room;
    }

    /// Stops reporting that only the reserve is left, and keeps large values from using it.
    pub(crate) fn hide_reserve(&self) {
        self.state.lock().hides_reserve = true;
    }

    /// Returns the number of writes refused for lack of space.
    pub fn refused(&self) -> u64 {
        self.state.lock().refused
    }

    /// Returns the number of unsynced writes.
    pub fn unsynced(&self) -> usize {
        self.state.lock().unsynced.len()
    }

    /// Makes all writes so far survive a power loss.
    pub fn sync_all(&self) {
        self.state.lock().unsynced.clear();
    }

    /// Returns all rows whose stored key starts with `prefix`.
    pub fn rows(&self, prefix: &[u8]) -> Vec<(Vec<u8>, Vec<u8>)> {
        let state = self.state.lock();
        let from_prefix = state.rows.range(prefix.to_vec()..);
        from_prefix
            .take_while(|(key, _)| key.starts_with(prefix))
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect()
    }

    /// Overwrites this disk's rows with those of `other` whose stored key starts with `prefix`.
    pub(crate) fn take_over(&self, prefix: &[u8], other: &Self) {
        let rows = other.rows(prefix);
        self.state.lock().rows.extend(rows);
    }
}

impl State {
    fn check_space(&mut self, writes: &WriteSet) -> EngineResult<()> {
        let is_large = |value: &[u8]| value.len() >= LARGE_BYTES;
        let is_kept_out = self.hides_reserve && writes.iter().filter_map(|it| it.1).any(is_large);
        let outcome = match self.room {
            Room::Enough => return Ok(()),
            Room::Reserve if writes.makes_room() && !is_kept_out => return Ok(()),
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
        self.cpu.charge(cpu::GET);
        if let Some(value) = self.state.lock().rows.get(key) {
            found(value);
        }
        Ok(())
    }

    fn write(&self, writes: &WriteSet, sync: bool, _: Wait) -> EngineResult<()> {
        let mut state = self.state.lock();
        state.check_space(writes)?;
        let mut undo = Vec::with_capacity(writes.len());
        for (key, value) in writes.iter() {
            self.cpu.charge(cpu::SCAN_OR_WRITE);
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
        scan(&self.state.lock().rows, range, order, &mut |key, value| {
            self.cpu.charge(cpu::SCAN_OR_WRITE);
            visit(key, value)
        });
        Ok(())
    }

    fn scan_all(&self, visit: Visit<'_>) -> EngineResult<()> {
        self.scan(&(Bound::Unbounded, Bound::Unbounded), Order::Ascending, Wait::Allowed, visit)
    }

    fn with_snapshot(&self, read: &mut dyn FnMut(SnapshotScan<'_>)) -> EngineResult<()> {
        let rows = self.state.lock().rows.clone();
        read(&|range, order, visit| {
            scan(&rows, range, order, visit);
            Ok(())
        });
        Ok(())
    }

    fn sync(&self, _: Wait) -> EngineResult<()> {
        self.sync_all();
        Ok(())
    }

    fn sync_time(&self) -> Duration {
        let mut state = self.state.lock();
        state.syncs += 1;
        if state.syncs.is_multiple_of(SLOW_EVERY) { SLOW_SYNC_TIME } else { SYNC_TIME }
    }

    /// Without a directory, this is how an engine reports that it is at its limit.
    fn memory_use(&self) -> Option<(u64, u64)> {
        let state = self.state.lock();
        (state.room == Room::Reserve && !state.hides_reserve).then_some((1, 1))
    }

    fn expiry_horizon(&self) -> Option<&ExpiryHorizon> {
        Some(&self.horizon)
    }

    fn compact(&self) -> EngineResult<()> {
        self.drop_expired(None);
        Ok(())
    }
}

fn scan(rows: &BTreeMap<Vec<u8>, Vec<u8>>, range: &Range, order: Order, visit: Visit<'_>) {
    if is_empty(range) {
        return;
    }
    let mut found = rows.range(range.clone());
    let visit = |(key, value): (&Vec<u8>, &Vec<u8>)| visit(key, value);
    let _: ControlFlow<()> = match order {
        Order::Ascending => found.try_for_each(visit),
        Order::Descending => found.rev().try_for_each(visit),
    };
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
    fn a_power_loss_discards_unsynced_writes() {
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
    fn a_full_disk_accepts_at_most_writes_that_free_space() {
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
