//! Detects owners that are up but slow, for example because another process is using their machine.
//!
//! When a command takes long at its owner, this node probes the owner and one other node at the same time. A node that is
//! repeatedly the only late one loses each bucket on its next use. Such a bucket stays with its new owner for a minute, so
//! ownership doesn't flap. Databases 1 to 15 stay with a slow owner.
//!
//! When every node is slow, none is to blame. Delays on busy machines are random, so one of two probes is often late by chance.
//! A late probe therefore counts only if the other node has been punctual for a while, and this node's own
//! [scheduling delay](crate::scheduling) doesn't explain it.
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
/// A round trip waits for a CPU about this many times.
const WAKE_UPS: u32 = 8;
/// How long the fastest latency is remembered. The route to a node may change.
const QUICKEST: Duration = Duration::from_secs(600);
/// A node is slow once its late probes outnumber its punctual ones by this many, within [`LATE_WITHIN`].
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
    /// The number of late probes that count against the node, and the time of the first.
    late: Option<(u32, Instant)>,
    /// The time of the last late probe.
    last_late: Option<Instant>,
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

    /// Returns the time of the last late probe of `node`, if that is recent.
    fn recently_late(&self, node: NodeId) -> Option<Instant> {
        self.of(node, |seen| seen.last_late).filter(|at| at.elapsed() < LATE_WITHIN)
    }

    /// Records that a probe of `node` was punctual, which cancels a late one.
    fn was_punctual(&self, node: NodeId) {
        self.of(node, |seen| {
            seen.late = seen.late.filter(|(late, _)| *late > 1).map(|(late, at)| (late - 1, at));
        });
    }

    /// Forgets that `node` was late, because it wasn't the only one.
    fn excuse(&self, node: NodeId) {
        self.of(node, |seen| seen.late = None);
        self.slow.lock().remove(&node);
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
        let answered = match timeout(self.late_after(node), &mut answer).await {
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

    /// Returns the latency above which a reply from `node` is late, even for a machine as busy as this one.
    fn late_after(&self, node: NodeId) -> Duration {
        self.latency.late_after(node).max(self.delay.get().saturating_mul(WAKE_UPS))
    }

    /// Probes `node` and one other node, and records if only `node` is late.
    async fn compare(&self, node: NodeId) {
        let Some(layout) = self.layouts.current() else { return };
        let others = layout.members().keys().copied();
        let others = others.filter(|it| *it != node && *it != self.me && self.seems_up(*it));
        let Some(other) = others.min_by_key(|it| self.latency.recently_late(*it)) else { return };
        let (is_late, _) = join(self.is_late(node), self.is_late(other)).await;
        if !is_late {
            self.latency.was_punctual(node);
        } else if self.latency.recently_late(other).is_some() {
            [node, other].into_iter().for_each(|it| self.latency.excuse(it));
        } else if !self.latency.is_loaded(node) {
            self.latency.was_late(node);
        }
    }

    /// Returns whether `node` is late in replying to a trivial request, and records that.
    async fn is_late(&self, node: NodeId) -> bool {
        let began = Instant::now();
        // Any bucket will do.
        let answered = self.ask_owner(Bucket(0), node).await.is_ok();
        let latency = began.elapsed();
        let is_late = latency > self.late_after(node);
        if answered {
            self.latency.record_latency(node, latency);
        }
        if is_late {
            self.latency.of(node, |seen| seen.last_late = Some(Instant::now()));
        }
        is_late
    }

    /// Returns whether a peer is [slow](Self::is_slow), and a probe has confirmed that within [`LATE_WITHIN`]. After that
    /// time, the node keeps its buckets until it is late again.
    pub(crate) fn is_still_slow(&self, node: NodeId) -> bool {
        self.is_slow(node) && self.latency.recently_late(node).is_some()
    }

    /// Returns whether a peer's replies are late, and its load doesn't explain that.
    pub(crate) fn is_slow(&self, node: NodeId) -> bool {
        node != self.me
            && self.latency.is_enabled
            && self.latency.is_slow(node)
            && !self.latency.is_loaded(node)
    }
}
