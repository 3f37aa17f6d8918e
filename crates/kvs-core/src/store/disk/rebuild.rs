//! Replaces a damaged engine with a copy of its readable rows, while the store is in use.
//!
//! During the copy, each write goes to both engines. Writes and pages of the copy take turns, so a page never overwrites a
//! newer row.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use super::damage::encode_lost;
use super::spans::Spans;
use super::vital::{RESTORING_KEY, read_rows};
use super::walk::Walk;
use super::{DamageReport, Disk, Monitor};
use crate::batch::Priority;
use crate::engine::{Engine, EngineError, EngineResult, Io, Volume, Wait, WriteSet};
use crate::error::Result;
use crate::format::stored_key::RowKind;

const OPERATION: &str = "rebuild";
/// How long new calls wait for the running ones before the switch is postponed.
const DRAIN_MAX: Duration = Duration::from_millis(200);
/// The free space that a page of the copy needs.
const STEP_BYTES: usize = 1 << 20;

/// The engine that is being filled.
#[derive(Default)]
pub(super) struct Spare {
    is_on: AtomicBool,
    filling: Mutex<Option<Filling>>,
}

struct Filling {
    engine: Box<dyn Engine>,
    walk: Walk,
}

impl Spare {
    pub(super) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Acquire)
    }

    /// Calls `write`, and applies the same `writes` to the spare if there is one.
    pub(super) fn mirror(
        &self,
        writes: &WriteSet,
        wait: Wait,
        write: impl FnOnce() -> EngineResult<()>,
    ) -> EngineResult<()> {
        if !self.is_on() {
            return write();
        }
        wait.may_block()?;
        let mut filling = self.filling.lock();
        write()?;
        // If this fails, only the rebuild does.
        filling.take_if(|it| it.engine.write(writes, false, wait).is_err());
        Ok(())
    }
}

fn abandoned() -> EngineError {
    EngineError::read("a write to the new copy of the store failed")
}

/// A complete copy of a store's readable rows, which is kept up to date until it is installed or dropped.
pub struct Rebuild<'a> {
    disk: Disk<'a>,
    /// The ranges that the copy lacks.
    lost: Spans,
}

impl<'a> Disk<'a> {
    /// Returns whether the disk has space for a second copy of the data.
    pub fn has_space_to_rebuild(self) -> bool {
        let bytes = self.monitor.stats().tables_bytes.unwrap_or(0);
        self.store.disk_room().is_none_or(|room| room.free > room.reserve + bytes + bytes / 4)
    }

    /// Copies all readable rows, except the `skipped` ones, into a spare engine. Only one rebuild may run at a time. Call
    /// [`remove_spare`](Self::remove_spare) afterwards, unless it was installed.
    pub async fn rebuild(self, skipped: &Spans) -> Result<Rebuild<'a>> {
        let walk = Walk::new(&Spans::of_kinds(&RowKind::ALL).without(skipped));
        self.remove_spare().await?;
        self.run(OPERATION, |monitor| {
            let engine = monitor.volume_to_rebuild()?.create_spare()?;
            *monitor.spare.filling.lock() = Some(Filling { engine, walk });
            Ok(())
        })
        .await?;
        let mut rebuild = Rebuild { disk: self, lost: skipped.clone() };
        self.monitor.spare.is_on.store(true, Ordering::Release);
        // Wait for the writes that began without the spare.
        drop(self.store.pause_writes().await);
        loop {
            self.store.disk.force_check();
            self.store.check_space(STEP_BYTES, Priority::Freeing).await?;
            self.monitor.simulate_delay(Io::Read).await;
            if let Some(unreadable) = self.run(OPERATION, Monitor::copy_page).await? {
                rebuild.lost.extend(unreadable.without(&self.monitor.vital.spans()).iter());
                return Ok(rebuild);
            }
            tokio::task::yield_now().await;
        }
    }

    /// Deletes the copy that a rebuild has left behind, if any.
    pub async fn remove_spare(self) -> Result<()> {
        self.run(OPERATION, |monitor| {
            drop(monitor.spare.filling.lock().take());
            monitor.volume_to_rebuild()?.remove_spare().map_err(EngineError::read)
        })
        .await
    }

    /// Deletes the files of the engines that were replaced.
    pub async fn remove_damaged_files(self) -> Result<()> {
        self.run(OPERATION, |monitor| {
            monitor.volume.iter().try_for_each(|it| it.remove_damaged()).map_err(EngineError::read)
        })
        .await
    }
}

impl Rebuild<'_> {
    /// Switches the store to the copy, and marks what the copy lacks as lost. Returns `false`, without a change, while a
    /// snapshot or a compaction uses the old engine.
    pub async fn try_install(&self) -> Result<bool> {
        if Arc::strong_count(&self.disk.monitor.snapshots) > 1 {
            return Ok(false);
        }
        let lost = self.lost.clone();
        self.disk.run(OPERATION, move |monitor| monitor.install(lost)).await
    }
}

impl Drop for Rebuild<'_> {
    fn drop(&mut self) {
        self.disk.monitor.spare.is_on.store(false, Ordering::Release);
    }
}

impl Monitor {
    fn volume_to_rebuild(&self) -> EngineResult<&dyn Volume> {
        self.volume.as_deref().ok_or_else(|| EngineError::read("it has no data directory"))
    }

    /// Copies the next page. After the last one, it returns the ranges that couldn't be read.
    fn copy_page(&self) -> EngineResult<Option<Spans>> {
        self.with(Wait::Allowed, |engine| {
            let mut filling = self.spare.filling.lock();
            let Filling { engine: spare, walk } = filling.as_mut().ok_or_else(abandoned)?;
            let Some(rows) = walk.next(self, engine)? else {
                // The switch also blocks reads, and then has little left to flush.
                spare.flush()?;
                return Ok(Some(walk.unreadable.clone()));
            };
            let mut writes = WriteSet::default();
            rows.iter().for_each(|row| writes.stored(&row.key, Some(&row.value)));
            if !writes.is_empty() {
                spare.write(&writes, false, Wait::Allowed)?;
            }
            MutexGuard::unlock_fair(filling);
            Ok(None)
        })
    }

    fn install(&self, mut lost: Spans) -> EngineResult<bool> {
        let volume = self.volume_to_rebuild()?;
        let Some(mut engine) = self.engine.try_write_for(DRAIN_MAX) else { return Ok(false) };
        // A rebuild that was cancelled has missed writes.
        let filling = self.spare.filling.lock().take().filter(|_| self.spare.is_on());
        let spare = filling.ok_or_else(abandoned)?.engine;
        lost.extend(self.damages.lost().iter());
        let mut state = encode_lost(&lost).map_err(EngineError::read)?;
        state.stored(RESTORING_KEY, None);
        let copied = read_rows(&*spare, &self.vital.spans())?;
        spare.write(&self.vital.overwrite(&copied), false, Wait::Allowed)?;
        spare.write(&state, true, Wait::Allowed)?;
        // The spare's log is in key order, so a part of it is no state that the store was ever in.
        spare.flush()?;
        drop(spare);

        self.damages.update(|report| report.lost = lost.clone());
        self.vital.note(&state);
        self.vital.save(self)?;
        // The old engine stays in use if the switch fails, and it must then have all writes.
        engine.iter().try_for_each(|old| old.sync(Wait::Allowed))?;
        *engine = None;
        let installed = volume.install_spare().map_err(EngineError::read);
        *engine = Some(volume.open()?);
        installed?;
        self.vital.is_restoring.store(false, Ordering::Release);
        self.damages.update(|report| {
            *report = DamageReport { lost, incidents: report.incidents, ..DamageReport::default() };
        });
        Ok(true)
    }
}
