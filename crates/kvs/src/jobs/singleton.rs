//! Runs a task on one node at a time, and shares its status with all nodes.
//!
//! The active node sends heartbeats, and another takes over when they stop. This needs no write, so it also works on a standby and
//! during a restore. Two nodes can be active for a while, so the task must be safe to run twice.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::{BoxFuture, join};
use kvs_rng::identity::NodeId;
use kvs_rng::node::Node;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use crate::internal::{Service, peers};
use crate::kvs::Kvs;

/// The interval between heartbeats, and between attempts.
const PERIOD: Duration = Duration::from_millis(500);
/// The member after the last active one takes over after this long without a heartbeat. Each of the next few waits one period longer.
const SILENCE_MAX: Duration = Duration::from_secs(2);
const RANK_MAX: usize = 4;
/// A node whose attempts have failed for this long lets the others try, in case the cause is local to it.
const FAILING_MAX: Duration = Duration::from_secs(30);
/// The longest pause between two attempts.
const PAUSE_MAX: Duration = Duration::from_secs(4);

/// Why an attempt has failed.
pub(crate) trait AttemptError: Display + Send {
    /// Returns whether another node should try at once, for example after a timeout.
    fn hands_over(&self) -> bool {
        false
    }
}

/// The status of a task.
pub(crate) trait Status:
    Clone + Default + Serialize + DeserializeOwned + Send + 'static
{
    /// The error of an attempt.
    type Error: AttemptError;
    /// What the log says about a failed attempt.
    const FAILURE: &str;
    /// The name of the task's service.
    const SERVICE: &str;
    /// Returns the field with the name of the active node.
    fn node(&mut self) -> &mut Option<String>;
    /// Returns the field with the last error. The task clears it when it makes progress.
    fn error(&mut self) -> &mut Option<String>;
}

/// One node's part in a task. Clones share it.
#[derive(Clone)]
pub(crate) struct Singleton<S> {
    pub(crate) kvs: Kvs,
    state: Arc<Mutex<State<S>>>,
}

struct State<S> {
    status: S,
    is_active: bool,
    /// When a node was last known to be active.
    heard: Instant,
    last_active: Option<NodeId>,
}

impl<S: Status> Singleton<S> {
    const HEARTBEATS: Service = Service { region: S::SERVICE, timeout: PERIOD };

    /// Starts listening for heartbeats.
    pub(crate) fn new(kvs: &Kvs) -> Self {
        let state = Arc::new(Mutex::new(State {
            status: S::default(),
            is_active: false,
            heard: Instant::now(),
            last_active: None,
        }));
        if let Some(node) = kvs.node() {
            let (me, state) = (node.id(), state.clone());
            Self::HEARTBEATS.serve(&*node.owners(), move |from: NodeId, status| {
                let mut state = state.lock();
                // Of two active nodes, the one with the lower id continues.
                if (!state.is_active || from < me)
                    && let Ok(status) = serde_json::from_slice(&status)
                {
                    let (heard, last_active) = (Instant::now(), Some(from));
                    *state = State { status, is_active: false, heard, last_active };
                }
                async { None }
            });
        }
        Self { kvs: kvs.database(kvs_core::Database::ZERO), state }
    }

    pub(crate) fn status(&self) -> S {
        self.state.lock().status.clone()
    }

    pub(crate) fn update<T>(&self, change: impl FnOnce(&mut S) -> T) -> T {
        change(&mut self.state.lock().status)
    }

    /// Returns whether this node is the active one, as an embedded store always is.
    pub(crate) fn is_active(&self) -> bool {
        self.kvs.node().is_none() || self.state.lock().is_active
    }

    /// Records that a node has worked on the task, as a heartbeat would.
    pub(crate) fn record_heartbeat(&self) {
        self.state.lock().heard = Instant::now();
    }

    /// Returns how long no other node has been active.
    pub(crate) fn silence(&self) -> Duration {
        self.state.lock().heard.elapsed()
    }

    /// Repeats `attempt` whenever this node is the active one, as an embedded store always is. Returns once the task is no
    /// longer wanted, which interrupts no attempt.
    pub(crate) async fn run_while<'a>(
        &self,
        is_wanted: impl Fn() -> bool + Sync,
        attempt: impl Fn() -> BoxFuture<'a, Result<(), S::Error>> + Sync,
    ) {
        let mut has_failed = false;
        while is_wanted() {
            let Some(node) = self.kvs.node() else {
                self.repeat(&is_wanted, &attempt).await;
                continue;
            };
            let peers = peers(node);
            let rank = self.rank(node.id(), &peers);
            let rank = if has_failed { RANK_MAX + 1 + rank } else { rank };
            let is_early = !peers.is_empty()
                && self.silence() < node.owners().stretch(SILENCE_MAX + PERIOD * rank as u32);
            if is_early || node.disk().has_stepped_down {
                has_failed &= self.update(|status| status.error().is_some());
                sleep(PERIOD / 2).await;
                continue;
            }
            self.state.lock().is_active = true;
            self.update(|status| {
                *status.node() =
                    node.layout().and_then(|it| Some(it.member(node.id())?.name.clone()));
            });
            has_failed = tokio::select! {
                biased;
                () = self.send_heartbeats(node) => false,
                () = self.repeat(&is_wanted, &attempt) => true,
            };
            let mut state = self.state.lock();
            if state.is_active {
                state.last_active = Some(node.id());
            }
            (state.is_active, state.heard) = (false, Instant::now());
        }
    }

    /// Returns how many peers take over before this node. The members take turns, so two that keep failing can't shut out a third.
    fn rank(&self, me: NodeId, peers: &[NodeId]) -> usize {
        let last_active = self.state.lock().last_active;
        let order = |id: NodeId| (Some(id) <= last_active, id);
        peers.iter().filter(|peer| order(**peer) < order(me)).count().min(RANK_MAX)
    }

    /// Returns once another node has taken over, or this one has stepped down because of its disk.
    async fn send_heartbeats(&self, node: &Node) {
        while !node.disk().has_stepped_down && self.state.lock().is_active {
            let status = serde_json::to_vec(&self.status()).unwrap_or_default();
            join(Self::HEARTBEATS.call_all(self.kvs.node(), &status).count(), sleep(PERIOD)).await;
        }
    }

    /// Returns once the attempts have failed for too long, or the task is no longer wanted.
    async fn repeat<'a>(
        &self,
        is_wanted: &(impl Fn() -> bool + Sync),
        attempt: &(impl Fn() -> BoxFuture<'a, Result<(), S::Error>> + Sync),
    ) {
        let mut failing_since = Instant::now();
        while is_wanted() {
            let Err(error) = attempt().await else { continue };
            let hands_over = error.hands_over();
            let error = error.to_string();
            let before = self.update(|status| status.error().replace(error.clone()));
            if before.as_ref() != Some(&error) {
                tracing::warn!(task = S::SERVICE, %error, "{}; retrying", S::FAILURE);
            }
            if before.is_none() {
                failing_since = Instant::now();
            }
            sleep((failing_since.elapsed() / 4).clamp(PERIOD, PAUSE_MAX)).await;
            if hands_over || failing_since.elapsed() >= FAILING_MAX {
                return;
            }
        }
    }
}
