//! A bounded queue of log lines, and the thread that writes them.
//!
//! A write blocks when the log's reader stalls, so no other thread of a node may write to stderr. A full queue drops its oldest
//! lines, which keeps the ones that explain an exit. `tracing-appender` drops the newest, and limits lines instead of bytes.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;
use std::{mem, thread};

use parking_lot::{Condvar, Mutex};

/// The size of the lines that may wait. The thread holds up to as much again while it writes.
const QUEUE_BYTES_MAX: usize = 1 << 20;
/// How long [`LogQueue::flush`] waits.
const FLUSH_WAIT_MAX: Duration = Duration::from_secs(2);

/// The lines that wait to be written.
#[derive(Default)]
pub(super) struct LogQueue {
    state: Mutex<State>,
    has_lines: Condvar,
    is_idle: Condvar,
}

#[derive(Default)]
struct State {
    lines: VecDeque<String>,
    bytes: usize,
    /// The number of lines that were dropped before the first of `lines`.
    dropped: u64,
    /// Whether any line is queued or being written.
    is_busy: bool,
    /// Whether a flush has timed out since the thread last took lines.
    is_stalled: bool,
}

impl LogQueue {
    /// Starts a thread that writes to `out` until the process exits. Once it can write again after lines were lost, it calls
    /// `report` with their number.
    pub(super) fn start(
        out: impl Write + Send + 'static,
        report: impl FnMut(u64) + Send + 'static,
    ) -> io::Result<Arc<Self>> {
        let queue = Arc::new(Self::default());
        let shared = queue.clone();
        thread::Builder::new().name("kvs-log".to_owned()).spawn(move || shared.run(out, report))?;
        Ok(queue)
    }

    /// Adds a line, and drops the oldest ones if the queue is full. It never waits for a write.
    pub(super) fn push(&self, line: String) {
        let (mut state, mut dropped) = (self.state.lock(), 0);
        state.bytes += line.capacity();
        while state.bytes > QUEUE_BYTES_MAX
            && let Some(oldest) = state.lines.pop_front()
        {
            state.bytes -= oldest.capacity();
            dropped += 1;
        }
        state.lines.push_back(line);
        state.dropped += dropped;
        state.is_busy = true;
        drop(state);
        self.has_lines.notify_one();
        count_dropped(dropped);
    }

    /// Waits until all lines are written, for up to [`FLUSH_WAIT_MAX`]. Only the first call during a stall waits.
    pub(super) fn flush(&self) {
        let mut state = self.state.lock();
        let must_wait = |state: &mut State| state.is_busy && !state.is_stalled;
        if self.is_idle.wait_while_for(&mut state, must_wait, FLUSH_WAIT_MAX).timed_out() {
            state.is_stalled = true;
        }
    }

    fn run(&self, mut out: impl Write, mut report: impl FnMut(u64)) {
        let mut lost = 0;
        loop {
            let (lines, dropped) = self.take();
            lost += dropped;
            let mut is_flowing = false;
            for line in lines {
                // One write for each line, so that processes that share a pipe don't mix their lines.
                is_flowing = out.write_all(line.as_bytes()).is_ok();
                lost += u64::from(!is_flowing);
                count_dropped(u64::from(!is_flowing));
            }
            if is_flowing && lost > 0 {
                report(mem::take(&mut lost));
            }
        }
    }

    /// Waits for lines, and returns them with the number of those that were dropped before them.
    fn take(&self) -> (VecDeque<String>, u64) {
        let mut state = self.state.lock();
        while state.lines.is_empty() {
            state.is_busy = false;
            self.is_idle.notify_all();
            self.has_lines.wait(&mut state);
        }
        let taken = mem::replace(&mut *state, State { is_busy: true, ..State::default() });
        (taken.lines, taken.dropped)
    }
}

fn count_dropped(lines: u64) {
    if lines > 0 {
        metrics::counter!("kvs_log_lines_dropped_total").increment(lines);
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn a_stalled_log_keeps_its_newest_lines_and_counts_the_others() {
        const LINES: usize = 10_000;
        let ((reader, writer), (sender, reports)) = (io::pipe().unwrap(), channel());
        let queue = LogQueue::start(writer, move |lost| sender.send(lost).unwrap()).unwrap();
        for n in 1..=LINES {
            queue.push(format!("{n:01000}\n"));
            assert!(queue.state.lock().bytes <= QUEUE_BYTES_MAX);
        }

        let numbers = BufReader::new(reader).lines().map(|it| it.unwrap().parse().unwrap());
        let older: Vec<usize> = numbers.take_while(|n| *n < LINES).collect();
        assert!(older.is_sorted() && older.len() < LINES / 4, "{older:?}");
        let mut unaccounted = LINES - older.len() - 1;
        while unaccounted > 0 {
            unaccounted -= usize::try_from(reports.recv().unwrap()).unwrap();
        }
    }

    #[test]
    fn failed_writes_are_reported_after_one_succeeds() {
        // A write of an empty line succeeds even here.
        let (full, (sender, reports)) = (io::Cursor::new([0; 0]), channel());
        let queue = LogQueue::start(full, move |lost| sender.send(lost).unwrap()).unwrap();
        for line in ["one\n", "two\n", ""] {
            queue.push(line.to_owned());
            queue.flush();
        }
        assert_eq!(reports.recv(), Ok(2));
    }
}
