//! Long operations, which run while the clients of all workloads work.
//!
//! A scenario [selects](crate::Scenario::during) some. They prepare their data, and then start together. Each runs through
//! one node at a time, and is repeated after any failure until it has finished. So an operation that the product refuses
//! during another one follows it.
//!
//! To add one, implement `Steps`, add it to [`Operation`], and pin seeds for its pairs in `tests/operations.rs`.

mod builds;
mod database_move;
mod import;
mod mass_expiry;
mod restore;
mod ring;

use std::fmt::Debug;
use std::future::pending;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use clap::ValueEnum;
use futures_util::future::{join, join_all};
use kvs::Kvs;
use parking_lot::Mutex;

use crate::check::Violation;
use crate::probes::Probed;
use crate::random::Draw;
use crate::retry::eventually;
use crate::workloads::Context;
use crate::world::Phase;

pub(crate) use database_move::{TARGET as MOVE_TARGET, finish_move, reopen_database_0};

/// The longest pause before a node looks for work, in milliseconds. Each failure of a step adds as much.
const POLL_MS_MAX: u64 = 200;

/// An operation that takes long on a real ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Operation {
    /// The keys of database 0 move to database 1.
    Move,
    /// A live import applies a stream of writes, and then restores their TTLs.
    Import,
    /// A node joins the ring.
    Rebalance,
    /// The nodes restart one by one, as in an upgrade that keeps the node protocol.
    Upgrade,
    /// The ring is saved to an archive.
    Backup,
    /// The keys with one prefix are replaced from an archive.
    Restore,
    /// A union and a ranking are built that exceed a transaction.
    Builds,
    /// Many keys expire at once.
    MassExpiry,
}

impl Operation {
    /// Returns the two to four operations that `seed` selects.
    pub fn of_seed(seed: u64) -> Vec<Self> {
        let (draw, mut all) = (Draw::new(seed, "operations"), Self::value_variants().to_vec());
        all.sort_by_cached_key(|_| draw.number());
        all.truncate(2 + draw.index(3));
        all
    }

    fn steps(self) -> Box<dyn Steps> {
        match self {
            Self::Move => Box::new(database_move::Move),
            Self::Import => Box::<import::Import>::default(),
            Self::Rebalance => Box::new(ring::Rebalance),
            Self::Upgrade => Box::<ring::Upgrade>::default(),
            Self::Backup => Box::new(ring::Backup),
            Self::Restore => Box::<restore::Restore>::default(),
            Self::Builds => Box::new(builds::Builds),
            Self::MassExpiry => Box::new(mass_expiry::MassExpiry),
        }
    }
}

/// The steps of an operation. One value serves all nodes, and a crash drops a step at any `await`.
#[async_trait(?Send)]
trait Steps: Debug + Send + Sync {
    /// Stores the data that the operation works on.
    async fn prepare(&self, _context: &Context) -> Probed {
        Ok(())
    }

    /// Runs or resumes the operation, until it has finished.
    async fn run(&self, context: &Context) -> Probed;

    /// Reads a key that exists before and after the operation, and returns its name if the reply is that it doesn't exist.
    async fn missing_key(&self, _context: &Context) -> Option<String> {
        None
    }

    /// Checks the result through a node of the healed cluster.
    async fn check(&self, _context: &Context) -> Probed {
        Ok(())
    }

    /// Checks a store that was loaded from a backup, which was taken after the preparation.
    async fn check_backup(&self, _loaded: &Kvs) -> Probed {
        Ok(())
    }
}

#[derive(Debug)]
struct Slot {
    operation: Operation,
    steps: Box<dyn Steps>,
    /// Held by the node that runs a step.
    lock: tokio::sync::Mutex<()>,
    prepared_ms: OnceLock<u64>,
    started_ms: OnceLock<u64>,
    /// Whether the clients were still working at the start.
    has_load: OnceLock<bool>,
    finished_ms: OnceLock<u64>,
    /// The failed steps, and the failed checks.
    failures: Mutex<Vec<String>>,
    problems: Mutex<Vec<String>>,
}

/// The operations of one run. Clones share them.
#[derive(Clone, Debug)]
pub struct Operations(Arc<[Slot]>);

impl Operations {
    pub(crate) fn new(operations: &[Operation]) -> Self {
        let slot = |operation: &Operation| Slot {
            operation: *operation,
            steps: operation.steps(),
            lock: tokio::sync::Mutex::default(),
            prepared_ms: OnceLock::new(),
            started_ms: OnceLock::new(),
            has_load: OnceLock::new(),
            finished_ms: OnceLock::new(),
            failures: Mutex::default(),
            problems: Mutex::default(),
        };
        Self(operations.iter().map(slot).collect())
    }

    /// Runs the steps that no other node is running, if this node has a Redis server. Never returns.
    pub(crate) async fn run(&self, context: &Context) {
        if context.redis.is_some() {
            let work = |slot| join(self.operate(slot, context), self.watch(slot, context));
            join_all(self.0.iter().map(work)).await;
        }
        pending().await
    }

    /// Checks that no read misses a key while the operation runs.
    async fn watch(&self, slot: &Slot, context: &Context) {
        let context = context.named(&format!("reads during {:?}", slot.operation));
        while slot.finished_ms.get().is_none() {
            context.pause(POLL_MS_MAX).await;
            if slot.started_ms.get().is_some()
                && let Some(key) = slot.steps.missing_key(&context).await
            {
                slot.problems
                    .lock()
                    .push(format!("node {}: {key} was reported as missing", context.node));
                return;
            }
        }
    }

    async fn operate(&self, slot: &Slot, context: &Context) {
        let (context, time) =
            (context.named(&format!("{:?}", slot.operation)), &context.world.time);
        while slot.finished_ms.get().is_none() {
            let failures = slot.failures.lock().len() as u64;
            context.pause(POLL_MS_MAX * (1 + failures)).await;
            let is_open =
                context.world.phase() != Phase::Forming && slot.finished_ms.get().is_none();
            let (true, Ok(_lock)) = (is_open, slot.lock.try_lock()) else { continue };
            let (result, done_ms) = if slot.prepared_ms.get().is_none() {
                (slot.steps.prepare(&context).await, &slot.prepared_ms)
            } else if self.start_ms(context.world.scenario.seed).is_some_and(|ms| ms <= time.ms()) {
                slot.started_ms.get_or_init(|| time.ms());
                slot.has_load.get_or_init(|| context.is_working());
                (slot.steps.run(&context).await, &slot.finished_ms)
            } else {
                continue;
            };
            match result {
                Ok(()) => _ = done_ms.set(time.ms()),
                Err(error) => {
                    let failure = format!("{} ms, node {}: {error}", time.ms(), context.node);
                    tracing::info!(operation = ?slot.operation, failure, "a step failed");
                    slot.failures.lock().push(failure);
                }
            }
        }
    }

    /// Returns the time at which the last operation was prepared.
    fn prepared_ms(&self) -> Option<u64> {
        self.0.iter().try_fold(0, |last, slot| Some(last.max(*slot.prepared_ms.get()?)))
    }

    /// Returns the time at which the operations start: often before the first fault, and otherwise among the faults.
    fn start_ms(&self, seed: u64) -> Option<u64> {
        let draw = Draw::new(seed, "start of the operations");
        Some(self.prepared_ms()? + draw.between(500, if draw.chance(50) { 1_000 } else { 10_000 }))
    }

    pub(crate) fn is_prepared(&self, operation: Operation) -> bool {
        self.0.iter().any(|it| it.operation == operation && it.prepared_ms.get().is_some())
    }

    pub(crate) fn has_finished(&self, operation: Operation) -> bool {
        self.0.iter().any(|it| it.operation == operation && it.finished_ms.get().is_some())
    }

    pub(crate) fn have_finished(&self) -> bool {
        self.0.iter().all(|slot| slot.finished_ms.get().is_some())
    }

    /// Checks the results through one node.
    pub(crate) async fn check(&self, context: &Context) {
        for slot in self.0.iter().filter(|_| context.redis.is_some()) {
            if let Err(error) = eventually(|| slot.steps.check(context)).await {
                slot.problems.lock().push(format!("node {}: {error}", context.node));
            }
        }
    }

    /// Checks a store that was loaded from a backup, which began at `start_ms`.
    pub(crate) async fn check_backup(&self, loaded: &Kvs, start_ms: u64) {
        for slot in self.0.iter().filter(|it| it.prepared_ms.get().is_some_and(|ms| *ms < start_ms))
        {
            if let Err(error) = slot.steps.check_backup(loaded).await {
                slot.problems.lock().push(format!("the backup of {start_ms} ms: {error}"));
            }
        }
    }

    /// Returns the failed checks, and the operations that haven't finished.
    pub(crate) fn violations(&self) -> Vec<Violation> {
        let of_slot = |slot: &Slot| {
            let (operation, mut problems) = (slot.operation, slot.problems.lock().clone());
            if slot.finished_ms.get().is_none() {
                problems.push(format!(
                    "unfinished; the last failure: {:?}",
                    slot.failures.lock().last()
                ));
            }
            let violation = move |what| {
                Violation::new("long operations", None, format!("{operation:?}: {what}"))
            };
            problems.into_iter().map(violation)
        };
        self.0.iter().flat_map(of_slot).collect()
    }

    /// Returns the time in milliseconds from the first attempt of each operation to its end, if it began under load.
    pub fn spans(&self) -> Vec<(Operation, Range<u64>)> {
        let span = |it: &Slot| Some((it.operation, *it.started_ms.get()?..*it.finished_ms.get()?));
        self.0.iter().filter(|slot| slot.has_load.get() == Some(&true)).filter_map(span).collect()
    }

    /// Returns one line for each step that failed and was repeated.
    pub fn history(&self) -> Vec<String> {
        let lines = |slot: &Slot| {
            Vec::from_iter(
                slot.failures.lock().iter().map(|it| format!("{:?}: {it}", slot.operation)),
            )
        };
        self.0.iter().flat_map(lines).collect()
    }
}

/// Fails unless `found` is `expected`.
fn expect<T: Debug + PartialEq>(what: &str, found: T, expected: T) -> Probed {
    if found == expected {
        return Ok(());
    }
    Err(format!("{what}: {found:?} instead of {expected:?}").into())
}
