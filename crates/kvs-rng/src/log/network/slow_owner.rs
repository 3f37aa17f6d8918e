//! Detects owners that are up but slow, for example because another process is using their machine.
//!
//! When a command takes long at its owner, this node probes the owner and one other node at the same time. If both
//! answer late, the cause is this node or its network. A node that is repeatedly the only slow one loses each bucket on
//! its next use. Buckets don't move back when it recovers, so ownership doesn't flap. Databases 1 to 15 stay with
//! a slow owner.
//!
//! A reply counts as late if it takes several times as long as that node's fastest one, since some nodes are far away.
//! A node that is doing a lot of the ring's work is loaded, not slow: its probes wait behind that work, and moving its
//! buckets would only add to the load.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use kvs_core::env::spawn;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::health::PeerHealth;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::rare_cell::RareCell;

/// The minimum latency that counts as late.
const LATE_MIN: Duration = Duration::from_millis(50);
/// A reply is late if it takes this many times as long as the fastest one.
const LATE_TIMES: u32 = 4;
/// How long the fastest latency is remembered. The route to a node may change.
const QUICKEST: Duration = Duration::from_secs(600);
/// This many late replies within [`LATE_WITHIN`] mark a node as slow.
const LATE_MAX: u32 = 3;
const LATE_WITHIN: Duration = Duration::from_secs(10);
/// How long a node then counts as slow.
const SLOW: Duration = Duration::from_secs(30);
/// The minimum interval between probes of a node.
const ASK_PAUSE: Duration = Duration::from_millis(100);
/// A node is loaded if it exchanges this much work with this node within [`LOAD_WINDOW`]. Each message and each KiB counts as one.
const LOADED_WORK: usize = 250;
const LOAD_WINDOW: Duration = Duration::from_secs(1);
/// How long it then counts as loaded.
const LOADED_FOR: Duration = Duration::from_secs(2);

/// The observed latency and load of each peer.
pub(crate) struct LatencyTracker {
    is_enabled: bool,
    seen: Mutex<BTreeMap<NodeId, PeerLatency>>,
    /// The slow nodes, and when each was last found to be slow.
    slow: RareCell<BTreeMap<NodeId, Instant>>,
}

#[derive(Default)]
struct PeerLatency {
    /// The lowest latency, and when it was observed.
    quickest: Option<(Duration, Instant)>,
    /// The number of late replies, and the time of the first.
    late: Option<(u32, Instant)>,
    asked: Option<Instant>,
    /// The work in the current window, and when the window began.
    work: Option<(usize, Instant)>,
    loaded: Option<Instant>,
}

impl LatencyTracker {
    pub(super) fn new(is_enabled: bool) -> Self {
        Self { is_enabled, seen: Mutex::default(), slow: RareCell::default() }
    }

    fn is_slow(&self, node: NodeId) -> bool {
        self.slow.lock_if_set().is_some_and(|mut slow| {
            slow.retain(|_, at| at.elapsed() < SLOW);
            slow.contains_key(&node)
        })
    }

    fn of<T>(&self, node: NodeId, then: impl FnOnce(&mut PeerLatency) -> T) -> T {
        let mut seen = self.seen.lock();
        then(seen.entry(node).or_default())
    }

    /// Records a reply's latency.
    fn record_latency(&self, node: NodeId, time: Duration) {
        self.of(node, |seen| {
            if seen.quickest.is_none_or(|(best, at)| time <= best || at.elapsed() > QUICKEST) {
                seen.quickest = Some((time, Instant::now()));
            }
        });
    }

    /// Records that `node` has sent `messages` messages, with `bytes` in total.
    pub(crate) fn note_work(&self, node: NodeId, messages: usize, bytes: usize) {
        let now = Instant::now();
        self.of(node, |seen| {
            let window = seen.work.filter(|(_, since)| now - *since < LOAD_WINDOW);
            let (before, since) = window.unwrap_or((0, now));
            let work = before + messages + (bytes >> 10);
            seen.work = Some((work, since));
            if work >= LOADED_WORK {
                seen.loaded = Some(now);
            }
        });
    }

    /// Returns whether the recent load of `node` explains late replies.
    pub(super) fn is_loaded(&self, node: NodeId) -> bool {
        self.of(node, |seen| seen.loaded.is_some_and(|at| at.elapsed() < LOADED_FOR))
    }

    /// Returns the latency above which a reply from `node` is late.
    fn late_after(&self, node: NodeId) -> Duration {
        let quickest = self.of(node, |seen| seen.quickest);
        quickest.map_or(LATE_MIN, |(best, _)| LATE_MIN.max(best * LATE_TIMES))
    }

    /// Records that `node` was late while another node was not.
    fn was_late(&self, node: NodeId) {
        self.of(node, |seen| {
            let late = seen.late.filter(|(_, since)| since.elapsed() < LATE_WITHIN);
            let (before, since) = late.unwrap_or((0, Instant::now()));
            seen.late = Some((before + 1, since));
            if before + 1 >= LATE_MAX {
                if !self.is_slow(node) {
                    tracing::warn!(%node, "a node is slow, so its buckets will be taken over on their next \
                        use; check the load on its machine");
                }
                self.slow.lock().insert(node, Instant::now());
            }
        });
    }

    /// Returns whether a probe of `node` is due, and if so records it.
    fn is_probe_due(&self, node: NodeId) -> bool {
        self.of(node, |seen| {
            let is_due = seen.asked.is_none_or(|at| at.elapsed() >= ASK_PAUSE);
            if is_due {
                seen.asked = Some(Instant::now());
            }
            is_due
        })
    }
}

impl PeerHealth {
    /// Awaits a reply from `node`. If it is late, probes the node in the background.
    pub(crate) async fn await_reply<T, E>(
        self: &Arc<Self>,
        node: NodeId,
        answer: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let began = Instant::now();
        let mut answer = pin!(answer);
        let answered = match timeout(self.latency.late_after(node), &mut answer).await {
            Ok(answered) => answered,
            Err(_elapsed) => {
                if self.latency.is_probe_due(node) {
                    let health = self.clone();
                    spawn(async move { health.compare(node).await });
                }
                answer.await
            }
        };
        answered.inspect(|_| self.latency.record_latency(node, began.elapsed()))
    }

    /// Probes `node` and one other node, and records if only `node` is late.
    async fn compare(&self, node: NodeId) {
        let Some(layout) = self.layouts.current() else { return };
        let mut others = layout.members().keys().filter(|it| **it != node && **it != self.me);
        let Some(other) = others.find(|it| self.seems_up(**it) && !self.is_slow(**it)) else {
            return;
        };
        if let (true, false) = join(self.is_late(node), self.is_late(*other)).await
            && !self.latency.is_loaded(node)
        {
            self.latency.was_late(node);
        }
    }

    /// Returns whether `node` is late in replying to a trivial request.
    async fn is_late(&self, node: NodeId) -> bool {
        let (late, began) = (self.latency.late_after(node), Instant::now());
        // Any bucket will do.
        let answered = self.ask_owner(Bucket(0), node).await.is_ok();
        let record_latency = began.elapsed();
        if answered {
            self.latency.record_latency(node, record_latency);
        }
        record_latency > late
    }

    /// Returns whether a peer's replies are late, and its load doesn't explain that.
    pub(crate) fn is_slow(&self, node: NodeId) -> bool {
        node != self.me
            && self.latency.is_enabled
            && self.latency.is_slow(node)
            && !self.latency.is_loaded(node)
    }
}
