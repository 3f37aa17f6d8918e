//! Writes records through all nodes, and verifies them afterwards.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use kvs::env::{Random, SeededRandom};

use crate::client::Client;
use crate::{retry, until};

/// Keys per writer. There are few, so that most are overwritten several times.
const KEYS: u64 = 150;

/// The pause between writes, so that the load leaves CPU time to other tests while this one waits for a timer.
const PAUSE: Duration = Duration::from_millis(10);

/// The reply timeout. It is short, so that a paused node doesn't stall a writer.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// The acceptable values of each key.
#[derive(Default)]
pub(crate) struct Written(BTreeMap<String, Expected>);

/// The acceptable values of a key. `None` means deleted.
#[derive(Default)]
struct Expected {
    /// The last acknowledged write.
    acknowledged: Option<String>,
    /// Writes without a reply. A paused node may apply one when it resumes, however late that is.
    unanswered: Vec<Option<String>>,
}

impl Expected {
    fn allows(&self, found: &Option<String>) -> bool {
        *found == self.acknowledged || self.unanswered.contains(found)
    }
}

impl From<Option<String>> for Expected {
    fn from(acknowledged: Option<String>) -> Self {
        Self { acknowledged, ..Self::default() }
    }
}

/// Running writers.
pub(crate) struct Load {
    stop: Arc<AtomicBool>,
    acknowledged: Arc<AtomicU64>,
    writers: Vec<JoinHandle<Written>>,
}

impl Load {
    /// Starts the writers, each on its own keys. A writer retries each write on random nodes until it is acknowledged.
    pub(crate) fn start(writers: u64, resp_addrs: &[SocketAddr]) -> Self {
        let stop = Arc::<AtomicBool>::default();
        let acknowledged = Arc::<AtomicU64>::default();
        let writers = (0..writers)
            .map(|writer| {
                let (stop, acknowledged) = (stop.clone(), acknowledged.clone());
                let mut clients: Vec<_> = resp_addrs
                    .iter()
                    .map(|addr| Client::new(*addr).reply_timeout(REPLY_TIMEOUT))
                    .collect();
                thread::spawn(move || write(writer, &mut clients, &stop, &acknowledged))
            })
            .collect();
        Self { stop, acknowledged, writers }
    }

    /// Waits for `more` acknowledged writes.
    #[track_caller]
    pub(crate) fn wait_for_progress(&self, more: u64) {
        let goal = self.acknowledged.load(Ordering::Relaxed) + more;
        let here = || self.acknowledged.load(Ordering::Relaxed);
        until(
            || format!("only {} of {goal} writes were acknowledged", here()),
            || {
                let failed = self.writers.iter().any(JoinHandle::is_finished);
                assert!(!failed, "a writer panicked");
                (here() >= goal).then_some(())
            },
        );
    }

    /// Stops the writers, and returns what they wrote.
    pub(crate) fn stop(self) -> Written {
        self.stop.store(true, Ordering::Relaxed);
        let written = self.writers.into_iter().flat_map(|writer| writer.join().unwrap().0);
        Written(written.collect())
    }
}

fn write(
    writer: u64,
    clients: &mut [Client],
    stop: &AtomicBool,
    acknowledged: &AtomicU64,
) -> Written {
    let mut written = Written::default();
    let random = SeededRandom::new(writer);
    let below = |limit: u64| random.next_u64() % limit;
    let mut number = 0;
    while !stop.load(Ordering::Relaxed) {
        number += 1;
        let key = format!("{writer}-{}", below(KEYS));
        let deletes = below(10) == 0;
        let value = format!("{number:0100}");
        let written_now = (!deletes).then(|| value.clone());
        let expected = written.0.entry(key.clone()).or_default();
        retry(&format!("{key} can't be written"), || {
            let at = usize::try_from(below(clients.len() as u64)).unwrap();
            let client = &mut clients[at];
            let reply = if deletes { client.delete(&key) } else { client.put(&key, &value) };
            if reply.is_err() && !expected.unanswered.contains(&written_now) {
                expected.unanswered.push(written_now.clone());
            }
            reply
        });
        expected.acknowledged = written_now;
        acknowledged.fetch_add(1, Ordering::Relaxed);
        thread::sleep(PAUSE);
    }
    written
}

impl Written {
    /// Expects these key-value pairs, which were written by other means.
    pub(crate) fn of(written: impl Iterator<Item = (String, String)>) -> Self {
        Self(written.map(|(key, value)| (key, Some(value).into())).collect())
    }

    /// Writes `count` keys with values of `bytes` bytes.
    pub(crate) fn fill(client: &mut Client, prefix: &str, count: u64, bytes: usize) -> Self {
        let written = (0..count).map(|n| (format!("{prefix}-{n}"), format!("{n:0bytes$}")));
        Self::of(written.inspect(|(key, value)| {
            retry(&format!("{key} can't be written"), || client.put(key, value));
        }))
    }

    /// Merges in newer writes.
    pub(crate) fn and(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        self
    }

    /// Asserts that each of these nodes returns an acceptable value for every key.
    #[track_caller]
    pub(crate) fn assert_readable_on(&self, resp_addrs: &[SocketAddr]) {
        assert!(!self.0.is_empty());
        let verify = |addr: SocketAddr| {
            let mut client = Client::new(addr);
            for (key, expected) in &self.0 {
                let found = retry(&format!("{key} can't be read"), || client.get(key));
                let last = &expected.acknowledged;
                assert!(expected.allows(&found), "{key} at {addr}: {found:?}, not {last:?}");
            }
        };
        thread::scope(|scope| {
            for &addr in resp_addrs {
                scope.spawn(move || verify(addr));
            }
        });
    }
}
