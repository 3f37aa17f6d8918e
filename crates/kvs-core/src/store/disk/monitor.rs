//! The wrapper through which a store calls its engine.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;

use super::activity::Activity;
use super::damage::Damages;
use super::rebuild::Spare;
use super::spans::{Spans, bounds, point, span};
use super::vital::VitalRows;
use crate::engine::{
    Engine, EngineError, EngineResult, EngineStats, ExpiryHorizon, Io, SnapshotScan, Visit, Volume,
    Wait, WriteSet,
};
use crate::env::{Clock, uncancelled};
use crate::scan::{Order, Range, is_empty};

/// How often a simulated disk is asked whether it still hangs.
const HANG_POLL: Duration = Duration::from_millis(20);

/// An engine that times the calls to another one, records their damage, and refuses to read lost rows.
pub(in crate::store) struct Monitor {
    pub(super) spare: Spare,
    /// `None` if it could not be opened again after a rebuild.
    pub(super) engine: RwLock<Option<Box<dyn Engine>>>,
    name: &'static str,
    folder: Option<PathBuf>,
    horizon: Option<ExpiryHorizon>,
    pub(in crate::store) volume: Option<Box<dyn Volume>>,
    /// Each open snapshot holds a clone.
    pub(in crate::store) snapshots: Arc<()>,
    pub(super) activity: Arc<Activity>,
    pub(super) damages: Damages,
    pub(super) vital: VitalRows,
}

impl Monitor {
    pub(in crate::store) fn new(engine: Box<dyn Engine>, clock: Arc<dyn Clock>) -> Self {
        Self {
            name: engine.name(),
            folder: engine.folder().map(Path::to_owned),
            horizon: engine.expiry_horizon().cloned(),
            volume: engine.volume(),
            engine: RwLock::new(Some(engine)),
            snapshots: Arc::default(),
            activity: Arc::new(Activity::new(clock)),
            damages: Damages::default(),
            vital: VitalRows::default(),
            spare: Spare::default(),
        }
    }

    /// Runs `work` with the engine, which isn't replaced during that time.
    pub(super) fn with<T>(
        &self,
        wait: Wait,
        work: impl FnOnce(&dyn Engine) -> EngineResult<T>,
    ) -> EngineResult<T> {
        let engine = match wait {
            Wait::Allowed => self.engine.read(),
            Wait::Never => self.engine.try_read().ok_or(EngineError::WouldBlock)?,
        };
        let closed = || EngineError::read("it can't be opened after a repair; restart the node");
        work(engine.as_deref().ok_or_else(closed)?)
    }

    /// Like [`with`](Self::with), for a call that a working disk finishes quickly.
    pub(super) fn call<T>(
        &self,
        io: Io,
        wait: Wait,
        work: impl FnOnce(&dyn Engine) -> EngineResult<T>,
    ) -> EngineResult<T> {
        // Engines expect some calls to be served by the page cache. On a stalled disk, those would block the runtime.
        if wait == Wait::Never && self.activity.would_block(io) {
            return Err(EngineError::WouldBlock);
        }
        let _running = self.activity.begin(io);
        self.with(wait, work)
    }

    /// Asks the engine something that must not block. While a rebuild replaces it, or waits to, the reply is the default.
    fn ask<T: Default>(&self, ask: impl FnOnce(&dyn Engine) -> T) -> T {
        self.engine.try_read().and_then(|it| it.as_deref().map(ask)).unwrap_or_default()
    }

    /// Waits for as long as a simulated disk takes or hangs. Like a real call, the wait counts as running even if its caller gives up.
    pub(in crate::store) async fn simulate_delay(self: &Arc<Self>, io: Io) {
        if io == Io::Read
            && let Some(time) = self.ask(|engine| engine.read_time())
        {
            tokio::time::sleep(time).await;
        }
        if self.hangs(io) {
            let this = self.clone();
            let waiting = uncancelled(async move {
                let _running = this.activity.begin(io);
                while this.hangs(io) {
                    tokio::time::sleep(HANG_POLL).await;
                }
            });
            waiting.await;
            self.activity.observe();
        }
    }

    /// Scans up to the first key that is `lost`, and fails if the visitor wants more.
    fn scan_until(
        &self,
        lost: &Spans,
        (range, order): (&Range, Order),
        visit: Visit<'_>,
        scan: SnapshotScan<'_>,
    ) -> EngineResult<()> {
        let found = |error| match error {
            EngineError::WouldBlock => error,
            error => self.damages.read_failed(error, range, order),
        };
        let readable = match order {
            Order::Ascending => lost.iter().next().map(|it| span(&bounds(range).0, &bounds(&it).0)),
            Order::Descending => {
                lost.iter().next_back().map(|it| span(&bounds(&it).1, &bounds(range).1))
            }
        };
        let Some(readable) = readable else { return scan(range, order, visit).map_err(found) };
        let mut flow = ControlFlow::Continue(());
        if !is_empty(&readable) {
            let visit = &mut |key: &[u8], value: &[u8]| {
                flow = visit(key, value);
                flow
            };
            scan(&readable, order, visit).map_err(found)?;
        }
        if flow.is_break() { Ok(()) } else { Err(self.damages.refusal()) }
    }

    fn scan_with(
        &self,
        (range, order, wait): (&Range, Order, Wait),
        visit: Visit<'_>,
        scan: fn(&dyn Engine, &Range, Order, Wait, Visit<'_>) -> EngineResult<()>,
    ) -> EngineResult<()> {
        if self.vital.scan_restored(|| range.clone(), order, visit) {
            return Ok(());
        }
        let mut visited = 0;
        let scanned = self.call(Io::Read, wait, |engine| {
            let visit = &mut |key: &[u8], value: &[u8]| {
                visited += 1;
                visit(key, value)
            };
            let lost = self.damages.lost_within(|| range.clone());
            self.scan_until(&lost, (range, order), visit, &|range, order, visit| {
                scan(engine, range, order, wait, visit)
            })
        });
        scanned.or_else(|error| self.vital.resume_scan(error, (range, order), visited, visit))
    }

    /// Applies `writes` with `write`, and also to the copies of the engine.
    fn write_with(
        &self,
        (writes, io, wait): (&WriteSet, Io, Wait),
        write: impl FnOnce(&dyn Engine) -> EngineResult<()>,
    ) -> EngineResult<()> {
        self.call(io, wait, |engine| {
            let written = self.spare.mirror(writes, wait, || write(engine));
            if written.as_ref().is_err_and(EngineError::is_damage) {
                self.damages.update(|report| report.blocks_writes = true);
            }
            written.map_err(|error| self.damages.found(error, None))?;
            self.vital.note(writes);
            Ok(())
        })
    }

    /// Runs a compaction, which yields to a rebuild.
    fn maintain(
        &self,
        proceed: &dyn Fn() -> bool,
        work: fn(&dyn Engine, &dyn Fn() -> bool) -> EngineResult<()>,
    ) -> EngineResult<()> {
        self.with(Wait::Allowed, |engine| {
            let done = work(engine, &|| !self.spare.is_on() && proceed());
            done.map_err(|error| self.damages.found(error, None))
        })
    }
}

/// Turns the callback of a point read into that of a scan.
fn first_value(found: &mut dyn FnMut(&[u8])) -> impl FnMut(&[u8], &[u8]) -> ControlFlow<()> {
    move |_, value| {
        found(value);
        ControlFlow::Break(())
    }
}

impl Engine for Monitor {
    fn name(&self) -> &'static str {
        self.name
    }

    fn folder(&self) -> Option<&Path> {
        self.folder.as_deref()
    }

    fn get(&self, key: &[u8], wait: Wait, found: &mut dyn FnMut(&[u8])) -> EngineResult<()> {
        if self.vital.scan_restored(|| point(key), Order::Ascending, &mut first_value(found)) {
            return Ok(());
        }
        self.call(Io::Read, wait, |engine| {
            if !self.damages.lost_within(|| point(key)).is_empty() {
                return Err(self.damages.refusal());
            }
            match engine.get(key, wait, found) {
                Err(error @ EngineError::Failed { .. }) => {
                    let error = self.damages.read_failed(error, &point(key), Order::Ascending);
                    let visit = &mut first_value(found);
                    self.vital.resume_scan(error, (&point(key), Order::Ascending), 0, visit)
                }
                read => read,
            }
        })
    }

    fn write(&self, writes: &WriteSet, sync: bool, wait: Wait) -> EngineResult<()> {
        let io = if sync { Io::Sync } else { Io::Write };
        self.write_with((writes, io, wait), |engine| engine.write(writes, sync, wait))?;
        if sync {
            self.activity.synced();
        }
        Ok(())
    }

    fn can_bulk_load(&self) -> bool {
        self.ask(|engine| engine.can_bulk_load())
    }

    fn bulk_load(&self, writes: &WriteSet) -> EngineResult<()> {
        self.write_with((writes, Io::Write, Wait::Allowed), |engine| engine.bulk_load(writes))
    }

    fn scan(&self, range: &Range, order: Order, wait: Wait, visit: Visit<'_>) -> EngineResult<()> {
        self.scan_with((range, order, wait), visit, Engine::scan)
    }

    fn scan_once(
        &self,
        range: &Range,
        order: Order,
        wait: Wait,
        visit: Visit<'_>,
    ) -> EngineResult<()> {
        self.scan_with((range, order, wait), visit, Engine::scan_once)
    }

    fn scan_all(&self, visit: Visit<'_>) -> EngineResult<()> {
        self.with(Wait::Allowed, |engine| {
            if !self.damages.lost().is_empty() {
                return Err(self.damages.refusal());
            }
            engine.scan_all(visit).map_err(|error| self.damages.found(error, None))
        })
    }

    fn with_snapshot(&self, read: &mut dyn FnMut(SnapshotScan<'_>)) -> EngineResult<()> {
        self.with(Wait::Allowed, |engine| {
            // The snapshot lacks these rows even after the store has them again.
            let mut lost = self.damages.lost();
            engine.with_snapshot(&mut |scan| {
                lost.extend(self.damages.lost().iter());
                read(&|range, order, visit| {
                    let _running = self.activity.begin(Io::Read);
                    self.scan_until(&lost.within(range), (range, order), visit, scan)
                });
            })
        })
    }

    fn sync(&self, wait: Wait) -> EngineResult<()> {
        self.call(Io::Sync, wait, |engine| engine.sync(wait))?;
        self.activity.synced();
        Ok(())
    }

    fn sync_time(&self) -> Duration {
        self.ask(|engine| engine.sync_time())
    }

    fn hangs(&self, io: Io) -> bool {
        self.ask(|engine| engine.hangs(io))
    }

    fn working_bytes(&self) -> u64 {
        self.ask(|engine| engine.working_bytes())
    }

    fn memory_use(&self) -> Option<(u64, u64)> {
        self.ask(|engine| engine.memory_use())
    }

    fn make_room(&self, missing: u64) {
        self.ask(|engine| engine.make_room(missing));
    }

    fn stats(&self) -> EngineStats {
        self.ask(|engine| engine.stats())
    }

    fn expiry_horizon(&self) -> Option<&ExpiryHorizon> {
        self.horizon.as_ref()
    }

    fn reclaim_space(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        // An engine stops accepting writes once a compaction meets damage.
        if self.damages.is_any() { Ok(()) } else { self.maintain(proceed, Engine::reclaim_space) }
    }

    fn compact(&self) -> EngineResult<()> {
        self.compact_while(&|| true)
    }

    fn compact_while(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        self.maintain(proceed, Engine::compact_while)
    }
}
