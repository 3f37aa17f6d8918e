//! Workloads: clients and checks for one feature each.
//!
//! Records, [entities](crate::entities) and [boards](crate::boards) are used in every run. In addition, each seed
//! [selects](of_seed) a few workloads. To add one, implement `Workload` and add a row to `ALL`.

mod workload;

use std::sync::Arc;

use futures_util::future::join_all;

use crate::check::Violation;
use crate::random::Draw;
use crate::world::ROUNDS;

pub(crate) use workload::{Context, Workload};

/// A workload's name and constructor.
type Row = (&'static str, fn() -> Arc<dyn Workload>);

/// All workloads.
const ALL: &[Row] = &[];

/// Seeds 1 to `CYCLE` together run every workload once, and so does each following group of as many seeds.
pub const CYCLE: u64 = 5;

/// Returns the names of all workloads.
pub fn names() -> impl Iterator<Item = &'static str> {
    ALL.iter().map(|(name, _)| *name)
}

/// Returns the names of the workloads that `seed` selects.
pub fn of_seed(seed: u64) -> Vec<&'static str> {
    let index = seed.wrapping_sub(1);
    let mut shuffled: Vec<_> = names().collect();
    shuffled.sort_by_key(|name| Draw::new(index / CYCLE, name).number());
    let dealt = (0..CYCLE).cycle().zip(shuffled);
    dealt.filter(|(slot, _)| *slot == index % CYCLE).map(|(_, name)| name).collect()
}

/// The workloads of one run. Clones share them.
#[derive(Clone, Debug)]
pub struct Workloads(Vec<(&'static str, Arc<dyn Workload>)>);

impl Workloads {
    pub(crate) fn new(names: &[&str]) -> Self {
        let selected = ALL.iter().filter(|(name, _)| names.contains(name));
        Self(selected.map(|(name, new)| (*name, new())).collect())
    }

    /// Runs one node's clients until the faults end.
    pub(crate) async fn work(self, context: Context) {
        let mut clients = Vec::new();
        for (name, workload) in &self.0 {
            let context = context.named(name);
            clients.push(async move { workload.work(&context).await });
        }
        join_all(clients).await;
    }

    /// Runs one node's part of a read round.
    pub(crate) async fn finish(&self, context: &Context, round: u64) {
        let mut clients = Vec::new();
        for (name, workload) in &self.0 {
            let context = context.named(&format!("{name} round {round}"));
            clients.push(async move {
                if round < ROUNDS {
                    workload.settle(&context).await;
                } else {
                    workload.read(&context).await;
                }
            });
        }
        join_all(clients).await;
    }

    pub(crate) fn violations(&self) -> Vec<Violation> {
        let found = self.0.iter().flat_map(|(name, workload)| {
            workload.violations().into_iter().map(|what| Violation::new(name, None, what))
        });
        found.collect()
    }

    /// Returns each workload's name and its number of acknowledged writes.
    pub fn acknowledged(&self) -> Vec<(&'static str, usize)> {
        self.0.iter().map(|(name, workload)| (*name, workload.acknowledged())).collect()
    }

    /// Returns everything that the clients observed, with one line per call.
    pub fn history(&self) -> Vec<String> {
        let lines = self.0.iter().flat_map(|(name, workload)| {
            workload.history().into_iter().map(move |line| format!("{name}: {line}"))
        });
        lines.collect()
    }
}
