//! Probes: checks that the driver runs on the nodes, with keys that no client uses.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, LocalBoxFuture, select, try_join_all};
use kvs::Kvs;
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::retry::retry;
use crate::workloads::Context;

/// How often a node checks whether a probe is due.
const PERIOD: Duration = Duration::from_millis(50);
/// How many keys a probe uses: enough for every node to own some.
pub(crate) const KEYS: usize = 24;
/// The number of attempts for each operation of a probe.
const ATTEMPTS: usize = 5;

/// The result of a probe, or of one of its operations.
pub(crate) type Probed<T = ()> = Result<T, Box<dyn Error>>;

type Task = dyn Fn(&Context, Kvs) -> LocalBoxFuture<'static, Probed> + Send + Sync;

/// A check for the nodes to run.
#[derive(Clone)]
pub(crate) struct Probe {
    task: Arc<Task>,
    only: Option<usize>,
}

impl Probe {
    /// Creates a probe that every running node runs, given its index and its store.
    pub(crate) fn new<F>(task: impl Fn(usize, Kvs) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Probed> + 'static,
    {
        Self { task: Arc::new(move |context, kvs| Box::pin(task(context.node, kvs))), only: None }
    }

    /// Like [`new`](Self::new), for a probe that needs a node's Redis server.
    pub(crate) fn in_context<F>(task: fn(Context) -> F) -> Self
    where
        F: Future<Output = Probed> + 'static,
    {
        Self { task: Arc::new(move |context, _| Box::pin(task(context.clone()))), only: None }
    }

    /// Creates a probe that runs `attempt` on all keys concurrently, [with retries](with_retries). It gets the node's
    /// index and the key's number, and returns whether the key has the expected value.
    pub(crate) fn on_keys<F>(attempt: fn(usize, usize, Kvs) -> F) -> Self
    where
        F: Future<Output = Probed<bool>> + 'static,
    {
        Self::new(move |node, kvs| async move {
            let kvs = &kvs;
            let keys = (0..KEYS).map(|key| async move {
                match with_retries(|| attempt(node, key, kvs.clone())).await {
                    Ok(true) => Ok(()),
                    Ok(false) => Err(format!("key {key} is lost")),
                    Err(error) => Err(format!("key {key} is not served: {error}")),
                }
            });
            try_join_all(keys).await?;
            Ok(())
        })
    }

    /// Restricts the probe to one node.
    pub(crate) fn at(self, node: usize) -> Self {
        Self { only: Some(node), ..self }
    }
}

impl fmt::Debug for Probe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Probe").field("only", &self.only).finish_non_exhaustive()
    }
}

/// Repeats a failing operation a few times.
pub(crate) async fn with_retries<T, E, F>(attempt: impl Fn() -> F) -> Result<T, E>
where
    F: Future<Output = Result<T, E>>,
{
    retry(ATTEMPTS, attempt).await
}

/// The probe that is due, and its results. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Probes(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    due: Option<Probe>,
    /// The results by node.
    results: BTreeMap<usize, Result<(), String>>,
}

impl Probes {
    pub(crate) fn begin(&self, probe: Probe) {
        *self.0.lock() = State { due: Some(probe), results: BTreeMap::new() };
    }

    /// Returns whether `node` has nothing to do.
    pub(crate) fn is_done_at(&self, node: usize) -> bool {
        self.due_at(node).is_none()
    }

    /// Ends the probe, and returns the first failure. A node that is still running it drops its calls.
    pub(crate) fn end(&self) -> Result<(), String> {
        let mut results = std::mem::take(&mut *self.0.lock()).results.into_iter();
        results.try_for_each(|(node, result)| result.map_err(|why| format!("node {node}: {why}")))
    }

    /// Runs each probe that becomes due at the node of `context`. Never returns.
    pub(crate) async fn run(&self, context: &Context, kvs: &Kvs) {
        let node = context.node;
        loop {
            sleep(PERIOD).await;
            let Some(task) = self.due_at(node) else { continue };
            let is_due = || self.due_at(node).is_some_and(|due| Arc::ptr_eq(&due, &task));
            let ended = pin!(async {
                while is_due() {
                    sleep(PERIOD).await;
                }
            });
            if let Either::Left((result, _)) = select(task(context, kvs.clone()), ended).await
                && is_due()
            {
                self.0.lock().results.insert(node, result.map_err(|error| error.to_string()));
            }
        }
    }

    fn due_at(&self, node: usize) -> Option<Arc<Task>> {
        let state = self.0.lock();
        let probe = state.due.as_ref().filter(|_| !state.results.contains_key(&node))?;
        probe.only.is_none_or(|only| only == node).then(|| probe.task.clone())
    }
}
