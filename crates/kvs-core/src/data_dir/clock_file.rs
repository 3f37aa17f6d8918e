//! The `CLOCK` file, which keeps a store's time from going back across a restart.
//!
//! A thread overwrites the file twice a second, in place, so that it needs no free space. The file is not synced. After a
//! power failure it may be as old as the operating system's writeback delay, or invalid, and is then ignored.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64;

use super::ok_if_missing;
use crate::env::{Clock, SteadyClock, TimeFloor};

pub(super) const CLOCK: &str = "CLOCK";

const VERSION: u8 = 1;
const INTERVAL: Duration = Duration::from_millis(500);
/// How far the clock may have run past the saved time when the process crashes.
const MARGIN_MS: u64 = 1_000;
/// A larger lead over the system clock is logged.
const LEAD_LOGGED_MS: u64 = 5_000;

/// Saves a clock's floor until it is dropped.
pub(crate) struct ClockFile {
    /// The thread stops when the sender is dropped.
    running: Option<(Sender<()>, JoinHandle<()>)>,
}

impl ClockFile {
    /// Raises `clock` to the floor that is saved in `dir`, and starts saving it there.
    pub(crate) fn open(dir: &Path, clock: Arc<SteadyClock>) -> io::Result<Self> {
        let path = dir.join(CLOCK);
        if let Some((floor, margin_ms)) = fs::read(&path).ok().as_deref().and_then(decode) {
            // A clock that hasn't gone back needs no margin, and would get ahead by it.
            let margin_ms = if clock.now_ms() < floor.time_ms { margin_ms } else { 0 };
            clock.raise(TimeFloor { time_ms: floor.time_ms.saturating_add(margin_ms), ..floor });
        }
        let file =
            File::options().create(true).truncate(false).write(true).mode(0o600).open(&path)?;
        save(&file, &clock, MARGIN_MS);
        let mut is_leading = log_lead(&clock, false);
        let (stop, stopped) = mpsc::channel();
        let thread = Builder::new().name("kvs-clock".to_owned()).spawn(move || {
            while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                save(&file, &clock, MARGIN_MS);
                is_leading = log_lead(&clock, is_leading);
            }
            save(&file, &clock, 0);
        })?;
        Ok(Self { running: Some((stop, thread)) })
    }

    /// Deletes the file in `dir`, if there is one.
    pub(crate) fn remove(dir: &Path) -> io::Result<()> {
        ok_if_missing(fs::remove_file(dir.join(CLOCK)))
    }
}

impl Drop for ClockFile {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

fn save(file: &File, clock: &SteadyClock, margin_ms: u64) {
    if let Err(error) = file.write_all_at(&encode(clock.floor(), margin_ms), 0) {
        // The older floor in the file is still valid.
        tracing::debug!(%error, "failed to save the time");
    }
}

/// Logs when the clock gets ahead of its source, and when that ends. Returns whether it is ahead.
fn log_lead(clock: &SteadyClock, was_leading: bool) -> bool {
    let lead_ms = clock.lead_ms();
    let is_leading = lead_ms > if was_leading { LEAD_LOGGED_MS / 2 } else { LEAD_LOGGED_MS };
    match (was_leading, is_leading) {
        (false, true) => tracing::warn!(
            "the system time has gone back; the store's time continues {} s ahead of it, and runs 5% slow until they \
             meet. If the earlier time was wrong, run `kvs ring reset-clock`, or delete the file CLOCK of a closed \
             embedded store",
            lead_ms / 1_000
        ),
        (true, false) => tracing::info!("the store's time matches the system time again"),
        _ => {}
    }
    is_leading
}

/// Encodes the version, the resets, the time, the margin, and a checksum of them.
fn encode(floor: TimeFloor, margin_ms: u64) -> Vec<u8> {
    let mut bytes = vec![VERSION];
    bytes.extend([floor.resets, floor.time_ms, margin_ms].into_iter().flat_map(u64::to_be_bytes));
    bytes.extend(xxh3_64(&bytes).to_be_bytes());
    bytes
}

fn decode(bytes: &[u8]) -> Option<(TimeFloor, u64)> {
    let field =
        |index: usize| Some(u64::from_be_bytes(*bytes.get(1 + 8 * index..)?.first_chunk()?));
    let (floor, margin_ms) = (TimeFloor { resets: field(0)?, time_ms: field(1)? }, field(2)?);
    (bytes == encode(floor, margin_ms)).then_some((floor, margin_ms))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::ManualClock;

    /// Returns the time at which a store in `dir` starts, if the system time is `system_ms`.
    fn starts_at(dir: &Path, system_ms: u64) -> u64 {
        let clock = Arc::new(SteadyClock::new(Arc::new(ManualClock::new(system_ms))));
        let _file = ClockFile::open(dir, clock.clone()).unwrap();
        clock.now_ms()
    }

    #[test]
    fn time_continues_after_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let starts = [5_000, 10, 10, 5_001].map(|system_ms| starts_at(dir.path(), system_ms));
        assert_eq!(starts, [5_000, 5_000, 5_000, 5_001]);

        let crashed = encode(TimeFloor { resets: 0, time_ms: 5_000 }, MARGIN_MS);
        for (bytes, system_ms, expected) in
            [(&crashed[..], 10, 6_000), (&crashed, 5_001, 5_001), (&crashed[..30], 10, 10)]
        {
            fs::write(dir.path().join(CLOCK), bytes).unwrap();
            assert_eq!(starts_at(dir.path(), system_ms), expected);
        }
    }

    #[test]
    fn the_format_is_pinned() {
        let fields = b"\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\x01\x03\0\0\0\0\0\0\0\x04";
        let bytes = [&fields[..], &xxh3_64(fields).to_be_bytes()].concat();
        assert_eq!(decode(&bytes), Some((TimeFloor { resets: 2, time_ms: 0x103 }, 4)));
    }
}
