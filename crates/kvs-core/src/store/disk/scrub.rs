//! Verifies the checksums of all stored data, a step at a time.

use std::sync::Arc;

use parking_lot::Mutex;

use super::spans::{Spans, bounds};
use super::walk::Walk;
use super::{Disk, Monitor};
use crate::engine::{Engine, EngineResult, Io, Verifier, Wait};
use crate::error::Result;
use crate::format::stored_key::RowKind;

/// One pass over a store. Don't continue it after a rebuild.
pub struct Scrub<'a> {
    disk: Disk<'a>,
    pass: Arc<Mutex<Pass>>,
}

/// If the engine can verify its files, the rows are walked only to locate damage.
struct Pass {
    verifier: Option<Box<dyn Verifier>>,
    has_damaged_file: bool,
    walk: Walk,
    /// Where reads had failed before the pass began.
    earlier: Spans,
    was_damaged: bool,
}

impl<'a> Disk<'a> {
    /// Begins a scrub. It adds what it finds to the store's [damage](Self::damage), and removes what can be read again.
    pub async fn scrub(self) -> Result<Scrub<'a>> {
        let damage = self.damage();
        let verifier = self.run("scrub", |monitor| {
            monitor.vital.verify(monitor)?;
            monitor.with(Wait::Allowed, |engine| Ok(engine.verifier()))
        });
        let pass = Pass {
            verifier: verifier.await?,
            has_damaged_file: false,
            walk: Walk::new(&Spans::of_kinds(&RowKind::ALL)),
            earlier: damage.unreadable,
            was_damaged: damage.cause.is_some(),
        };
        Ok(Scrub { disk: self, pass: Arc::new(Mutex::new(pass)) })
    }
}

impl Scrub<'_> {
    /// Verifies some data. Returns its size in bytes, or `None` once the pass is complete.
    pub async fn step(&mut self) -> Result<Option<u64>> {
        self.disk.monitor.simulate_delay(Io::Read).await;
        let pass = self.pass.clone();
        let step = move |monitor: &Monitor| {
            monitor.with(Wait::Allowed, |engine| pass.lock().step(monitor, engine))
        };
        self.disk.run("scrub", step).await
    }
}

impl Pass {
    fn step(&mut self, monitor: &Monitor, engine: &dyn Engine) -> EngineResult<Option<u64>> {
        if let Some(verifier) = &mut self.verifier {
            let _running = monitor.activity.begin(Io::Read);
            match verifier.step() {
                Err(error) if error.is_damage() => {
                    monitor.damages.found(error, None);
                    self.has_damaged_file = true;
                }
                Ok(None) if self.was_damaged => {}
                verified => return verified,
            }
            self.verifier = None;
        }
        if let Some(rows) = self.walk.next(monitor, engine)? {
            return Ok(Some(rows.iter().map(|row| (row.key.len() + row.value.len()) as u64).sum()));
        }
        // A point read also uses filters, which a walk doesn't.
        let mut readable = Spans::default();
        for range in self.earlier.clone().without(&self.walk.unreadable).iter() {
            if engine.get(&bounds(&range).0, Wait::Allowed, &mut |_| {}).is_ok() {
                readable.add(&range);
            }
        }
        let has_recovered = self.was_damaged && !self.has_damaged_file;
        monitor.damages.update(|report| {
            report.unreadable = std::mem::take(&mut report.unreadable).without(&readable);
            if has_recovered && report.unreadable.is_empty() && !report.blocks_writes {
                tracing::info!("the disk can read all data again");
                report.cause = None;
            }
        });
        Ok(None)
    }
}
