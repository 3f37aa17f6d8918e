//! A periodic task that doesn't need the runtime's timers.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::Duration;

/// A thread that exits when this is dropped.
pub(super) struct Ticker {
    _stop: Sender<()>,
}

impl Ticker {
    /// Calls `tick` every `pause`. Returns `None` if the thread can't be started.
    pub(super) fn start(pause: Duration, tick: impl Fn() + Send + 'static) -> Option<Self> {
        let (stop, stopped) = channel();
        let started = thread::Builder::new().name("kvs-counts".to_owned()).spawn(move || {
            while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                tick();
            }
        });
        started.ok().map(|_| Self { _stop: stop })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_ticks_until_it_is_dropped() {
        let (sender, ticks) = channel();
        let ticker = Ticker::start(Duration::from_millis(1), move || sender.send(()).unwrap());
        assert_eq!(ticks.iter().take(3).count(), 3);
        drop(ticker);
        // This returns once the thread has exited.
        ticks.iter().for_each(drop);
    }
}
