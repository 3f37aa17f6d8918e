//! A simulated disk that loses unsynced writes, can fill up, and can [go bad](DiskFault).

mod faults;
mod volume;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::engine::{
    Engine, EngineError, EngineResult, ExpiryHorizon, Io, SnapshotScan, Visit, Volume, Wait,
    WriteSet,
};
use kvs_core::internal::disk::Loss;
use kvs_core::{Order, Outcome, Range};
use parking_lot::Mutex;

use crate::assigned_versions::Mints;
use crate::clock::SimClock;
use crate::cpu::{self, Cpu};
use faults::Damage;

pub use faults::{DiskFault, Hang, ReadError};

/// A node's disk: an in-memory ordered map that outlives the node. Clones share it.
///
/// Writes survive a process crash. [Synced](Self::sync) writes also survive a [power loss](Self::lose_power).
#[derive(Clone, Debug)]
pub struct SimDisk {
    state: Arc<Mutex<State>>,
    mints: Mints,
    horizon: ExpiryHorizon,
    cpu: Cpu,
    has_slow_reads: bool,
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

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

/// The contents of a data directory.
#[derive(Clone, Debug, Default)]
struct Directory {
    rows: Rows,
    damage: Damage,
    /// The second copy of the vital rows.
    vital: Option<Vec<u8>>,
    loss: Loss,
}

#[derive(Debug, Default)]
struct State {
    directory: Directory,
    /// The engine that a rebuild is filling.
    spare: Option<SimDisk>,
    hang: Option<Hang>,
    read_error: Option<ReadError>,
    /// The undo records of the synced writes since the engine was opened, oldest first.
    synced: Vec<Vec<Undo>>,
    /// The undo records of the writes since the last sync, oldest first.
    unsynced: Vec<Vec<Undo>>,
    /// The number of syncs with simulated latency.
    syncs: u64,
    /// The number of reads that could have waited, on a disk with slow reads.
    reads: u64,
    /// Rows that ignore writes.
    fixed: BTreeSet<Vec<u8>>,
    /// An operator's copy of the directory.
    copy: Directory,
    room: Room,
    /// The number of calls that have failed for lack of space, or with a temporary read error.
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

/// On a disk with slow reads, one in this many takes [`READ_TIME`].
const UNCACHED_EVERY: u64 = 4;
const READ_TIME: Duration = Duration::from_millis(3);

/// A key and its previous value.
type Undo = (Vec<u8>, Option<Vec<u8>>);

impl SimDisk {
    /// Creates an empty disk that reports every write to `mints`.
    pub fn new(mints: Mints) -> Self {
        let (state, horizon, cpu) = Default::default();
        Self { state, mints: mints.for_disk(), horizon, cpu, has_slow_reads: false }
    }

    /// Sets the clock for the expiry horizon.
    pub(crate) fn with_clock(self, clock: SimClock) -> Self {
        Self { horizon: ExpiryHorizon::new(Arc::new(clock)), ..self }
    }

    /// Sets the CPU that is charged for reads and writes.
    pub(crate) fn with_cpu(self, cpu: Cpu) -> Self {
        Self { cpu, ..self }
    }

    /// Sets whether one read in [`UNCACHED_EVERY`] has to wait.
    pub(crate) fn with_slow_reads(self, has_slow_reads: bool) -> Self {
        Self { has_slow_reads, ..self }
    }

    /// Returns the CPU of the disk's machine.
    pub(crate) fn cpu(&self) -> &Cpu {
        &self.cpu
    }

    /// Drops the rows that have expired by `horizon`, or by the disk's own if it is `None`.
    pub(crate) fn drop_expired(&self, horizon: Option<&ExpiryHorizon>) {
        let horizon = horizon.unwrap_or(&self.horizon);
        self.state.lock().directory.rows.retain(|key, value| !horizon.may_drop(key, value));
    }

    /// Discards the unsynced writes except the first `kept`, and returns how many were lost.
    pub fn lose_power(&self, kept: usize) -> usize {
        let mut state = self.state.lock();
        let kept = kept.min(state.unsynced.len());
        let lost = state.unsynced.split_off(kept);
        state.sync();
        state.undo(&lost);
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

    /// Takes a copy of the directory, replacing any earlier copy.
    pub fn copy(&self) {
        let mut state = self.state.lock();
        state.copy = state.directory.clone();
    }

    /// Replaces the directory with the copy.
    pub fn put_back(&self) {
        let mut state = self.state.lock();
        state.directory = state.copy.clone();
        state.clear_log();
        self.mints.orphan();
    }

    /// Replaces the directory with that of `other`.
    pub(crate) fn copy_from(&self, other: &Self) {
        let directory = other.state.lock().directory.clone();
        self.state.lock().directory = directory;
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

    /// Returns the number of calls that have failed for lack of space, or with a temporary read error.
    pub fn refused(&self) -> u64 {
        self.state.lock().refused
    }

    /// Returns the number of unsynced writes.
    pub fn unsynced(&self) -> usize {
        self.state.lock().unsynced.len()
    }

    /// Makes all writes so far survive a power loss, unless syncs hang.
    pub fn sync_all(&self) {
        if !self.hangs(Io::Sync) {
            self.state.lock().sync();
        }
    }

    /// Returns all rows whose stored key starts with `prefix`.
    pub fn rows(&self, prefix: &[u8]) -> Vec<(Vec<u8>, Vec<u8>)> {
        let state = self.state.lock();
        let from_prefix = state.directory.rows.range(prefix.to_vec()..);
        from_prefix
            .take_while(|(key, _)| key.starts_with(prefix))
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect()
    }

    /// Overwrites this disk's rows with those of `other` whose stored key starts with `prefix`.
    pub(crate) fn take_over(&self, prefix: &[u8], other: &Self) {
        let rows = other.rows(prefix);
        self.state.lock().directory.rows.extend(rows);
    }
}

impl State {
    fn sync(&mut self) {
        self.synced.append(&mut self.unsynced);
    }

    fn clear_log(&mut self) {
        self.synced.clear();
        self.unsynced.clear();
    }

    fn undo(&mut self, writes: &[Vec<Undo>]) {
        for (key, before) in writes.iter().flatten().rev() {
            self.set(key, before.clone());
        }
    }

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
            Some(value) => self.directory.rows.insert(key.to_vec(), value),
            None => self.directory.rows.remove(key),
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

    fn get(&self, key: &[u8], wait: Wait, found: &mut dyn FnMut(&[u8])) -> EngineResult<()> {
        let state = self.begin(Io::Read, wait)?;
        self.cpu.charge(cpu::GET);
        state.directory.damage.check_get(key)?;
        if let Some(value) = state.directory.rows.get(key) {
            found(value);
        }
        Ok(())
    }

    fn write(&self, writes: &WriteSet, sync: bool, wait: Wait) -> EngineResult<()> {
        let mut state = self.begin(if sync { Io::Sync } else { Io::Write }, wait)?;
        state.check_space(writes)?;
        state.directory.damage.admit(writes)?;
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
            state.sync();
        }
        Ok(())
    }

    fn scan(&self, range: &Range, order: Order, wait: Wait, visit: Visit<'_>) -> EngineResult<()> {
        let state = self.begin(Io::Read, wait)?;
        state.directory.damage.scan(&state.directory.rows, range, order, &mut |key, value| {
            self.cpu.charge(cpu::SCAN_OR_WRITE);
            visit(key, value)
        })
    }

    fn scan_all(&self, visit: Visit<'_>) -> EngineResult<()> {
        self.scan(&(Bound::Unbounded, Bound::Unbounded), Order::Ascending, Wait::Allowed, visit)
    }

    fn with_snapshot(&self, read: &mut dyn FnMut(SnapshotScan<'_>)) -> EngineResult<()> {
        let rows = self.state.lock().directory.rows.clone();
        read(&|range, order, visit| {
            self.begin(Io::Read, Wait::Allowed)?.directory.damage.scan(&rows, range, order, visit)
        });
        Ok(())
    }

    fn sync(&self, wait: Wait) -> EngineResult<()> {
        self.begin(Io::Sync, wait)?.sync();
        Ok(())
    }

    fn read_time(&self) -> Option<Duration> {
        self.has_slow_reads.then_some(READ_TIME)
    }

    fn hangs(&self, io: Io) -> bool {
        self.state.lock().hang.is_some_and(|hang| hang.affects(io))
    }

    fn volume(&self) -> Option<Box<dyn Volume>> {
        Some(Box::new(self.clone()))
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
