//! Calls that test a suspect disk. If it fails the test, they show up as a stall.

use std::ops::ControlFlow;
use std::time::Duration;

use super::Disk;
use super::spans::bounds;
use crate::engine::{Engine, EngineResult, Io, Wait};
use crate::error::Result;
use crate::scan::{Order, Range};

/// The size of a probe of reads, in steps of the engine's verifier. Each reads about a megabyte at most.
const PROBE_STEPS: usize = 8;
/// A failed read is repeated for a minute at most, because some engines recover only with the next write.
const RETRIES_MAX: u32 = 240;
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// How much of a failed scan is repeated.
const RETRY_BYTES: usize = 8 << 20;

impl Disk<'_> {
    /// Reads a few blocks past all caches. They count as one read, so a very slow disk stalls although each of its calls returns.
    /// Returns `false` if an earlier probe is still running.
    pub async fn probe_reads(self) -> Result<bool> {
        let probe = self.run("probe", |monitor| {
            let Some(_probing) = monitor.activity.probing.try_lock() else { return Ok(false) };
            monitor.call(Io::Read, Wait::Allowed, |engine| {
                let mut verifier = engine.verifier();
                // Errors are left to the scrub.
                let step = || verifier.as_mut()?.step().ok().flatten();
                std::iter::from_fn(step).take(PROBE_STEPS).for_each(drop);
                Ok(true)
            })
        });
        probe.await
    }

    /// Repeats the last read that has failed without damage, if there is one. All attempts count as one read, so a disk
    /// whose reads keep failing stalls.
    pub async fn retry_failed_read(self) {
        let Some((range, order)) = self.monitor.damages.failed_read.lock().take() else { return };
        let _running = self.monitor.activity.begin(Io::Read);
        for attempt in 0..RETRIES_MAX {
            let range = range.clone();
            let read = self.run("scan", move |monitor| {
                monitor.with(Wait::Allowed, |engine| read_again(engine, &range, order))
            });
            let Some(error) = read.await.err().filter(|it| !it.is_damage()) else { return };
            if attempt == 0 {
                tracing::warn!(%error, "a read keeps failing; retrying");
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Syncs the store even if nothing was written, to find out whether the disk responds.
    pub async fn probe(self) -> Result<()> {
        self.store.syncs.written();
        self.store.syncs.wait().await
    }
}

/// Reads the first key of `range` too, because a point read uses filters, which a scan doesn't.
fn read_again(engine: &dyn Engine, range: &Range, order: Order) -> EngineResult<()> {
    engine.get(&bounds(range).0, Wait::Allowed, &mut |_| {})?;
    let mut bytes = 0;
    engine.scan_once(range, order, Wait::Allowed, &mut |key, value| {
        bytes += key.len() + value.len();
        if bytes < RETRY_BYTES { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })
}
