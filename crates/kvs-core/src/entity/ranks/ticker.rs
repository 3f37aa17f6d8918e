//! Work that is done every so often, where a program's runtime may have no timers.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::Duration;

/// A thread that ends when this is dropped.
pub(super) struct Ticker {
    _stop: Sender<()>,
}

impl Ticker {
    /// Calls `tick` after each `pause`; `None` if the system gives no thread.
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
        let (tell, ticks) = channel();
        let ticker = Ticker::start(Duration::from_millis(1), move || tell.send(()).unwrap());
        assert_eq!(ticks.iter().take(3).count(), 3);
        drop(ticker);
        // This ends with the thread.
        ticks.iter().for_each(drop);
    }
}
