//! Detects owners that are up but slow, as on a machine that is busy with something else.
//!
//! When a command takes long at its owner, this node probes the owner and one other node at the same time. If both answer
//! late, the cause is this node or its network. A node that is repeatedly the only late one loses each bucket on its next
//! use. Buckets don't move back when it recovers, so ownership doesn't flap.
//!
//! An answer is late if it takes several times as long as that node's fastest one, since some nodes are far away. A node
//! that is doing a lot of the ring's work is loaded, not slow: its probes wait behind that work, and moving its buckets would
//! only add to the load.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::join;
use kvs_core::env::spawn;
use tokio::time::{Instant, timeout};

use super::health::PeerHealth;
use crate::hash::Bucket;
use crate::identity::NodeId;

/// No answer is late before this.
const LATE_MIN: Duration = Duration::from_millis(50);
/// An answer is late if it takes so many times as long as the quickest one.
const LATE_TIMES: u32 = 4;
/// How long the quickest answer counts: the way to a node may change.
const QUICKEST: Duration = Duration::from_secs(600);
/// So many late answers within [`LATE_WITHIN`] make a node slow.
const LATE_MAX: u32 = 3;
const LATE_WITHIN: Duration = Duration::from_secs(10);
/// For how long it then is.
const SLOW: Duration = Duration::from_secs(30);
/// How often a node is asked at most.
const ASK_PAUSE: Duration = Duration::from_millis(100);
/// A node is loaded if it exchanges this much work with this node within [`LOAD_WINDOW`]. Each message and each KiB counts as one.
const LOADED_WORK: usize = 250;
const LOAD_WINDOW: Duration = Duration::from_secs(1);
/// How long it then counts as loaded.
const LOADED_FOR: Duration = Duration::from_secs(2);

/// How quickly other nodes answer.
pub(crate) struct Pace {
    is_judged: bool,
    seen: Mutex<BTreeMap<NodeId, Seen>>,
}

#[derive(Default)]
struct Seen {
    /// The quickest answer, and when it came.
    quickest: Option<(Duration, Instant)>,
    /// How many were late, and since when.
    late: Option<(u32, Instant)>,
    slow: Option<Instant>,
    asked: Option<Instant>,
    /// The work in the current window, and when the window began.
    work: Option<(usize, Instant)>,
    loaded: Option<Instant>,
}

impl Seen {
    fn is_slow(&self) -> bool {
        self.slow.is_some_and(|at| at.elapsed() < SLOW)
    }
}

impl Pace {
    pub(super) fn new(is_judged: bool) -> Self {
        Self { is_judged, seen: Mutex::default() }
    }

    fn of<T>(&self, node: NodeId, then: impl FnOnce(&mut Seen) -> T) -> T {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        then(seen.entry(node).or_default())
    }

    /// An answer took this long.
    fn took(&self, node: NodeId, time: Duration) {
        self.of(node, |seen| {
            if seen.quickest.is_none_or(|(best, at)| time <= best || at.elapsed() > QUICKEST) {
                seen.quickest = Some((time, Instant::now()));
            }
        });
    }

    /// Records that `node` has sent so many `messages`, with `bytes` in total.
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

    /// Whether the recent work of `node` explains late answers.
    pub(super) fn is_loaded(&self, node: NodeId) -> bool {
        self.of(node, |seen| seen.loaded.is_some_and(|at| at.elapsed() < LOADED_FOR))
    }

    /// After which time an answer is late.
    fn late_after(&self, node: NodeId) -> Duration {
        let quickest = self.of(node, |seen| seen.quickest);
        quickest.map_or(LATE_MIN, |(best, _)| LATE_MIN.max(best * LATE_TIMES))
    }

    /// A node was late while another one was not.
    fn was_late(&self, node: NodeId) {
        self.of(node, |seen| {
            let late = seen.late.filter(|(_, since)| since.elapsed() < LATE_WITHIN);
            let (before, since) = late.unwrap_or((0, Instant::now()));
            seen.late = Some((before + 1, since));
            if before + 1 >= LATE_MAX {
                if !seen.is_slow() {
                    tracing::warn!(%node, "a node answers late: the buckets that it owns are taken over as they \
                        are used; see what its machine is busy with");
                }
                seen.slow = Some(Instant::now());
            }
        });
    }

    /// Whether a node is to be asked, as it was not a moment ago.
    fn is_to_be_asked(&self, node: NodeId) -> bool {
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
    /// Waits for the answer of `node`. If that takes long, finds out whether the node is slow.
    pub(crate) async fn watched<T, E>(
        self: &Arc<Self>,
        node: NodeId,
        answer: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let began = Instant::now();
        let mut answer = pin!(answer);
        let answered = match timeout(self.pace.late_after(node), &mut answer).await {
            Ok(answered) => answered,
            Err(_elapsed) => {
                if self.pace.is_to_be_asked(node) {
                    let health = self.clone();
                    spawn(async move { health.compare(node).await });
                }
                answer.await
            }
        };
        answered.inspect(|_| self.pace.took(node, began.elapsed()))
    }

    /// Takes note if `node` is late, and another one is not.
    async fn compare(&self, node: NodeId) {
        let Some(layout) = self.layouts.current() else { return };
        let mut others = layout.members().keys().filter(|it| **it != node && **it != self.me);
        let Some(other) = others.find(|it| self.seems_up(**it) && !self.is_slow(**it)) else {
            return;
        };
        if let (true, false) = join(self.is_late(node), self.is_late(*other)).await
            && !self.pace.is_loaded(node)
        {
            self.pace.was_late(node);
        }
    }

    /// Whether `node` is late with an answer that takes it no time.
    async fn is_late(&self, node: NodeId) -> bool {
        let (late, began) = (self.pace.late_after(node), Instant::now());
        // Any bucket will do.
        let answered = self.ask_owner(Bucket(0), node).await.is_ok();
        let took = began.elapsed();
        if answered {
            self.pace.took(node, took);
        }
        took > late
    }

    /// Whether another node answers late, and its load does not explain that.
    pub(crate) fn is_slow(&self, node: NodeId) -> bool {
        node != self.me
            && self.pace.is_judged
            && self.pace.of(node, |it| it.is_slow())
            && !self.pace.is_loaded(node)
    }
}
