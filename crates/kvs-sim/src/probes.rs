//! Probes: checks that all running nodes perform at the same time, with keys that no client uses.
//!
//! - Keys with a long TTL are stored before the faults, and must still be there after them. The faults include
//!   compactions under a wrong clock.
//! - After all other faults, one link may be cut. Every node must then serve every key.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::try_join_all;
use kvs_consistency::{Condition, Executor, Expiry};
use kvs_core::{Dba, Key};
use kvs_rng::node::Node;
use tokio::time::sleep;

use crate::big_bucket;
use crate::random::Draw;
use crate::scenario::{Fault, Scenario};
use crate::world::World;

/// How often a node checks whether a probe is due.
const PERIOD: Duration = Duration::from_millis(50);
/// How many keys a probe uses: enough for every node to own some.
const KEYS: usize = 24;
/// Longer than any simulation including its suspend, and shorter than the largest clock skew.
const TTL: Duration = Duration::from_secs(86_400);
/// How often an operation of a probe is tried, and the pause in between.
const ATTEMPTS: usize = 5;
const PAUSE: Duration = Duration::from_millis(500);

/// A check for the nodes to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Probe {
    /// The first node stores the keys with a TTL.
    StoreExpiring,
    /// Every node reads them.
    ReadExpiring,
    /// Every node writes and reads registers and records.
    UseAll,
    /// This node fills the [big bucket](big_bucket).
    GrowBigBucket(usize),
    /// This node writes to it.
    UseBigBucket(usize),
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
        *self.lock() = State { due: Some(probe), results: BTreeMap::new() };
    }

    pub(crate) fn is_done_at(&self, node: usize) -> bool {
        self.lock().results.contains_key(&node)
    }

    /// Ends the probe, and returns the first failure.
    pub(crate) fn end(&self) -> Result<(), String> {
        let mut results = std::mem::take(&mut *self.lock()).results.into_iter();
        results.try_for_each(|(node, result)| result.map_err(|why| format!("node {node}: {why}")))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Runs each probe that becomes due at node `index`.
pub(crate) async fn run(world: &World, index: usize, node: &Node, entities: &Executor) {
    let probes = &world.probes;
    loop {
        sleep(PERIOD).await;
        let due = probes.lock().due;
        if let Some(probe) = due.filter(|_| !probes.is_done_at(index)) {
            let keys = (0..KEYS).map(|key| with_retries(probe, index, key, node, entities));
            let result = try_join_all(keys).await.map(drop);
            probes.lock().results.insert(index, result);
        }
    }
}

async fn with_retries(
    probe: Probe,
    index: usize,
    key: usize,
    node: &Node,
    entities: &Executor,
) -> Result<(), String> {
    let mut failure = String::new();
    for _ in 0..ATTEMPTS {
        match attempt(probe, index, key, node, entities).await {
            Ok(true) => return Ok(()),
            Ok(false) => return Err(format!("key {key} is lost")),
            Err(error) => failure = format!("key {key} is not served: {error}"),
        }
        sleep(PAUSE).await;
    }
    Err(failure)
}

/// Runs a probe on one key, and returns whether the key has the expected value.
async fn attempt(
    probe: Probe,
    index: usize,
    key: usize,
    node: &Node,
    entities: &Executor,
) -> kvs_core::Result<bool> {
    let expiring = entities.register::<u64>(format!("expiring/{key}"));
    match probe {
        Probe::StoreExpiring if index > 0 => Ok(true),
        Probe::StoreExpiring => expiring.set_until(&1, Condition::Always, Expiry::After(TTL)).await,
        Probe::ReadExpiring => expiring.exists().await,
        Probe::GrowBigBucket(at) | Probe::UseBigBucket(at) if at != index || key > 0 => Ok(true),
        Probe::GrowBigBucket(_) => big_bucket::grow(entities).await.map(|()| true),
        Probe::UseBigBucket(_) => big_bucket::append(entities).await,
        Probe::UseAll => {
            let name = format!("probe/{index}/{key}");
            let (register, record) =
                (entities.register::<u64>(name.as_str()), Key::from(name.as_str()));
            register.set(&1).await?;
            node.ring().put(&record, vec![1]).await?;
            Ok(register.exists().await? && node.ring().get(&record).await?.is_some())
        }
    }
}

/// Schedules a compaction soon after each fault that skews a clock.
pub(crate) fn compactions(seed: u64, faults: &[(u64, Fault)]) -> Vec<(u64, Fault)> {
    let draw = Draw::new(seed, "compactions");
    let compaction = |(at, fault): &(u64, Fault)| match *fault {
        Fault::Clock(node, ahead_ms) if ahead_ms != 0 => {
            Some((at + draw.below(1_500), Fault::Compact(node)))
        }
        _ => None,
    };
    faults.iter().filter_map(compaction).collect()
}

/// Returns whether keys with a TTL are probed: a node must compact, and at most one clock may ever be past their
/// expiry. Two such clocks can be a majority.
pub(crate) fn checks_expiry(scenario: &Scenario) -> bool {
    let faults = || scenario.faults.iter().map(|(_, fault)| *fault);
    let is_past_expiry = |node: &usize| {
        faults().any(|fault| {
            matches!(fault, Fault::Clock(of, ms) if of == *node && i128::from(ms) * 2 > TTL.as_millis().cast_signed())
        })
    };
    faults().any(|fault| matches!(fault, Fault::Compact(_)))
        && (0..scenario.nodes).filter(is_past_expiry).count() <= 1
}

/// Returns the directions of one link between `nodes` to cut at the end of the run: none, one or both.
pub(crate) fn cut_link(seed: u64, nodes: &[usize]) -> Vec<(usize, usize)> {
    let (draw, mut nodes) = (Draw::new(seed, "cut link"), nodes.to_vec());
    // With only two nodes, there is no third one to relay through.
    if nodes.len() < 3 {
        return Vec::new();
    }
    let mut pick = || nodes.swap_remove(draw.index(nodes.len()));
    let (a, b) = (pick(), pick());
    [(a, b), (b, a)].into_iter().take(draw.index(3)).collect()
}
