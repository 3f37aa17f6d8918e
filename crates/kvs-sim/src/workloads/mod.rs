//! Workloads: clients and checks for one feature each.
//!
//! Records, [entities](crate::entities) and [boards](crate::boards) are used in every run. In addition, each seed
//! [selects](of_seed) a few workloads. To add one, implement `Workload` and add a row to `ALL`.
//!
//! | workload | property |
//! |---|---|
//! | one per data type, named after it | writes, reads, deletions and retries are linearizable against a model; TTLs hold |
//! | `transfers` | transactions are atomic and isolated, also after a lease expires |
//! | `list-queue`, `stream-queue` | blocked consumers in databases 1 to 15 get every job once |
//! | `waiters` | a waiter or a feed's watcher misses no commit |
//! | `hot-reads` | shared reads are linearizable, and cached replies are within their maximum age |
//! | `rescoring` | each page of a replaced ranking belongs to one version, and no acknowledged version is lost, and only a write fails a replacement |
//! | `leagues` | cohorts keep their size, tiers follow the moves, and each submit, correction and closing counts once |
//! | `tiers` | placements, new rules and replaced seasons apply completely or not at all, and are never lost |
//! | `copies` | a swap loses no concurrent write, even after its fence expires |
//! | `redis-pipelines`, `redis-transfers`, `redis-queues` | pipelines, transactions, scripts and blocking pops keep their guarantees through real Redis servers |
//! | `redis-limits`, `redis-closings` | a transaction above the limit changes nothing, and each closing reaches its feed |
//! | `redis-expiry`, `redis-move` | no `expired` event is false, and moving database 0 loses no write |
//! | `http-shop` | a retried HTTP transaction is applied once, a refused one never, and money is conserved |

mod copies;
mod hot_reads;
mod leagues;
mod queues;
mod rescoring;
mod tiers;
mod transfers;
mod types;
mod waiters;
mod workload;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use futures_util::future::join_all;

use crate::check::Violation;
use crate::http;
use crate::random::Draw;
use crate::redis;
use crate::world::ROUNDS;
use queues::{GroupQueue, ListQueue, QueueWorkload};
use types::{DataType, TypeWorkload};

pub(crate) use workload::{Context, Workload};

/// A workload's name and constructor.
type Row = (&'static str, fn() -> Arc<dyn Workload>);

/// All workloads.
const ALL: &[Row] = &[
    of_type::<types::Feed>(),
    of_type::<types::Sorted>(),
    of_type::<types::Leaderboard>(),
    of_type::<types::Register>(),
    of_type::<types::Directory>(),
    of_type::<types::Table>(),
    of_type::<types::Hash>(),
    of_type::<types::Board>(),
    of_type::<types::ZSet>(),
    of_type::<types::Timeline>(),
    of_type::<types::Stream>(),
    of_type::<types::List>(),
    of_type::<types::Set>(),
    ("transfers", new::<transfers::Transfers>),
    ("list-queue", new::<QueueWorkload<ListQueue>>),
    ("stream-queue", new::<QueueWorkload<GroupQueue>>),
    ("waiters", new::<waiters::Waiters>),
    ("hot-reads", new::<hot_reads::HotReads>),
    ("rescoring", new::<rescoring::Rescoring>),
    ("leagues", new::<leagues::Leagues>),
    (TIERS, new::<tiers::Tiers>),
    ("copies", new::<copies::Copies>),
    ("redis-pipelines", new::<redis::Pipelines>),
    ("redis-transfers", new::<redis::Transfers>),
    ("redis-queues", new::<redis::Queues>),
    ("redis-limits", new::<redis::Limits>),
    ("redis-closings", new::<redis::Closings>),
    (EXPIRY, new::<redis::Expiry>),
    (MOVE, new::<redis::Pushes>),
    (HTTP, new::<http::Shop>),
];

/// Runs in the seeds of `redis-pipelines`.
const EXPIRY: &str = "redis-expiry";
/// Runs in the seeds of `leagues`.
const TIERS: &str = "tiers";
/// Runs only during [long operations](crate::operations).
pub const MOVE: &str = "redis-move";
/// Runs only in scenarios [with HTTP ports](crate::Scenario::with_http).
pub(crate) const HTTP: &str = "http-shop";

fn new<W: Workload + Default + 'static>() -> Arc<dyn Workload> {
    Arc::new(W::default())
}

const fn of_type<T: DataType>() -> Row {
    (T::NAME, new::<TypeWorkload<T>>)
}

/// Seeds 1 to `CYCLE` together run every workload but [`MOVE`] and `http-shop` once, and so does each following group of as many seeds.
pub const CYCLE: u64 = 5;

/// Returns the names of all workloads.
pub fn names() -> impl Iterator<Item = &'static str> {
    ALL.iter().map(|(name, _)| *name)
}

/// Returns the names of the workloads that `seed` selects.
pub fn of_seed(seed: u64) -> Vec<&'static str> {
    let index = seed.wrapping_sub(1);
    let mut shuffled: Vec<_> =
        names().filter(|it| ![EXPIRY, TIERS, MOVE, HTTP].contains(it)).collect();
    shuffled.sort_by_key(|name| Draw::new(index / CYCLE, name).number());
    let dealt = (0..CYCLE).cycle().zip(shuffled);
    let mut selected: Vec<_> =
        dealt.filter(|(slot, _)| *slot == index % CYCLE).map(|(_, name)| name).collect();
    for (workload, companion) in [("redis-pipelines", EXPIRY), ("leagues", TIERS)] {
        if selected.contains(&workload) {
            selected.push(companion);
        }
    }
    selected
}

/// The workloads of one run. Clones share them.
#[derive(Clone, Debug)]
pub struct Workloads {
    selected: Vec<(&'static str, Arc<dyn Workload>)>,
    /// The acknowledged writes at the first fault.
    before_faults: Arc<OnceLock<Counts>>,
    /// The acknowledged writes when the faults stopped.
    acknowledged: Arc<OnceLock<Counts>>,
}

/// Each workload's name and number of writes.
type Counts = Vec<(&'static str, usize)>;

impl Workloads {
    pub(crate) fn new(names: &[&str]) -> Self {
        let selected = ALL.iter().filter(|(name, _)| names.contains(name));
        let selected = selected.map(|(name, new)| (*name, new())).collect();
        Self { selected, before_faults: Arc::default(), acknowledged: Arc::default() }
    }

    /// Runs one node's clients until the faults end.
    pub(crate) async fn work(self, context: Context) {
        let mut clients = Vec::new();
        for (name, workload) in &self.selected {
            let context = context.named(name);
            clients.push(async move { workload.work(&context).await });
        }
        join_all(clients).await;
    }

    /// Runs one node's part of a read round.
    pub(crate) async fn finish(&self, context: &Context, round: u64) {
        let mut clients = Vec::new();
        for (name, workload) in &self.selected {
            let context = context.named(&format!("{name} round {round}"));
            clients.push(async move {
                if round < ROUNDS {
                    workload.settle(&context).await;
                } else {
                    workload.read(&context).await;
                }
                let ms = context.world.time.ms();
                tracing::info!(workload = name, round, ms, "finished a read round");
            });
        }
        join_all(clients).await;
    }

    pub(crate) fn violations(&self) -> Vec<Violation> {
        let found = self.selected.iter().flat_map(|(name, workload)| {
            workload.violations().into_iter().map(|what| Violation::new(name, None, what))
        });
        found.collect()
    }

    fn counts(&self) -> Counts {
        self.selected.iter().map(|(name, workload)| (*name, workload.acknowledged())).collect()
    }

    /// Counts the acknowledged writes, if this is the first fault.
    pub(crate) fn note_fault(&self) {
        self.before_faults.get_or_init(|| self.counts());
    }

    /// Counts the acknowledged writes when the faults stop. Later ones would hide a workload that never succeeds under faults.
    pub(crate) fn count_acknowledged(&self) {
        self.acknowledged.get_or_init(|| self.counts());
    }

    /// Returns each workload's name and the number of its writes that were acknowledged during the faults.
    pub fn acknowledged(&self) -> Vec<(&'static str, usize)> {
        self.acknowledged.get().cloned().unwrap_or_default()
    }

    /// Like [`acknowledged`](Self::acknowledged), without the writes before the first fault.
    pub fn acknowledged_after_first_fault(&self) -> Vec<(&'static str, usize)> {
        let mut counts = self.acknowledged();
        for (all, before) in counts.iter_mut().zip(self.before_faults.get().into_iter().flatten()) {
            all.1 = all.1.saturating_sub(before.1);
        }
        counts
    }

    /// Returns the data types of the keys that the workloads wrote and found again at the end.
    pub fn stored_types(&self) -> BTreeSet<String> {
        self.selected.iter().flat_map(|(_, workload)| workload.stored_types()).collect()
    }

    /// Returns everything that the clients observed, with one line per call.
    pub fn history(&self) -> Vec<String> {
        let lines = self.selected.iter().flat_map(|(name, workload)| {
            workload.history().into_iter().map(move |line| format!("{name}: {line}"))
        });
        lines.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_data_type_has_a_workload() {
        for name in kvs_consistency::type_names() {
            assert!(names().any(|it| it == name), "add a model of {name:?} to workloads/types");
        }
    }

    #[test]
    fn each_cycle_of_seeds_runs_every_workload_once() {
        for first in [1, CYCLE + 1] {
            let selected: Vec<_> =
                (first..first + CYCLE).flat_map(of_seed).chain([MOVE, HTTP]).collect();
            assert_eq!(selected.len(), ALL.len());
            assert_eq!(BTreeSet::from_iter(selected).len(), ALL.len());
        }
    }
}
