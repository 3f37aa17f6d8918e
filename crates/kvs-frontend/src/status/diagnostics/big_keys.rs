//! Runs size scans on demand, one at a time, and caches the latest.

use std::sync::Arc;
use std::time::Duration;

use kvs::Kvs;
use kvs::env::Background;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::status::size_scan::SizeScan;

/// How long a result is reused at least.
const REUSE_MIN: Duration = Duration::from_secs(5);
/// How long a result is reused, as a multiple of the scan's duration.
const REUSE_FACTOR: u32 = 5;
/// How long after the start of a scan requests wait for it, so that the result for a small store is current.
const WAIT_MAX: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct ScanCache(Mutex<Option<Run>>);

struct Run {
    scan: Arc<SizeScan>,
    /// The result to show until `scan` has finished.
    previous: Option<Arc<SizeScan>>,
    started: Instant,
    /// When the next scan is due; `None` while this one is running.
    due: watch::Receiver<Option<Instant>>,
    _task: Background,
}

impl ScanCache {
    /// Returns the latest finished scan, or else the first one while it runs. Starts a scan if one is due.
    pub(super) async fn latest(&self, kvs: &Kvs) -> Arc<SizeScan> {
        let (scan, previous, started, mut due) = {
            let mut run = self.0.lock();
            let outdated =
                run.take_if(|it| it.due.borrow().is_some_and(|due| due <= Instant::now()));
            let run = run.get_or_insert_with(|| Run::start(kvs, outdated.map(|it| it.scan)));
            (run.scan.clone(), run.previous.clone(), run.started, run.due.clone())
        };
        let finished = async { due.wait_for(Option::is_some).await.is_ok() };
        match timeout_at(started + WAIT_MAX, finished).await {
            Ok(true) => scan,
            _ => previous.unwrap_or(scan),
        }
    }
}

impl Run {
    fn start(kvs: &Kvs, previous: Option<Arc<SizeScan>>) -> Self {
        let (scan, started) = (Arc::new(SizeScan::default()), Instant::now());
        let (finished, due) = watch::channel(None);
        let (kvs, running) = (kvs.clone(), scan.clone());
        let _task = Background::run(async move {
            running.run(&kvs, true).await;
            let reuse = REUSE_MIN.max(started.elapsed() * REUSE_FACTOR);
            finished.send_replace(Some(Instant::now() + reuse));
        });
        Self { scan, previous, started, due, _task }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_result_is_reused_until_it_is_outdated() {
        let (kvs, cache) = (Kvs::memory(), ScanCache::default());
        let scanned = async || cache.latest(&kvs).await.report(0, |_, _| true).scanned_keys;
        assert_eq!(scanned().await, Some(0));
        kvs.increment("visits", 1).await.unwrap();
        assert_eq!(scanned().await, Some(0));
        tokio::time::advance(REUSE_MIN).await;
        assert_eq!(scanned().await, Some(1));
    }
}
