//! The interface between the simulation and a workload.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kvs::Kvs;
use kvs_check::history::Outcome;
use kvs_consistency::{Executor, Failure};
use kvs_core::env::Env;
use kvs_core::{CallOptions, Database};
use tokio::time::sleep;

use crate::http;
use crate::random::Draw;
use crate::redis::Port;
use crate::world::{Phase, World};

/// The clients, the history and the check for one feature.
///
/// One value serves all nodes of a run, and outlives their processes. A crash drops a node's futures at any `await`,
/// so record a write before sending it.
#[async_trait]
pub(crate) trait Workload: Debug + Send + Sync {
    /// Runs a node's clients while [`Context::is_working`]. Called again after each restart.
    async fn work(&self, context: &Context);

    /// Finishes open work, such as retries. Called on every node after the cluster has healed.
    async fn settle(&self, _context: &Context) {}

    /// Reads the final state. Called on every node after all nodes have settled.
    async fn read(&self, context: &Context);

    /// Checks the history, and describes each violation.
    fn violations(&self) -> Vec<String>;

    /// Returns the number of acknowledged writes.
    fn acknowledged(&self) -> usize;

    /// Returns the data types of the keys that it wrote and found again at the end.
    fn stored_types(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns one line per call, for `--verbose` and for the hash of the run.
    fn history(&self) -> Vec<String>;
}

/// A workload's access to one running node.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) world: World,
    /// The node's index.
    pub(crate) node: usize,
    /// The node's store, in the [home](crate::Scenario::home) database.
    pub(crate) kvs: Kvs,
    pub(crate) entities: Executor,
    /// The node's Redis server, if it has one.
    pub(crate) redis: Option<Arc<Port>>,
    /// The node's HTTP port, if it has one.
    pub(crate) http: Option<http::Port>,
    /// The node's clock and randomness.
    pub(crate) env: Env,
    /// This client's own random sequence.
    pub(crate) draw: Draw,
    name: String,
}

impl Context {
    pub(crate) fn new(world: &World, node: usize, start: u64, kvs: &Kvs, env: &Env) -> Self {
        let name = format!("workloads of node {node} start {start}");
        let draw = Draw::new(world.scenario.seed, &name);
        let home = kvs.database(world.scenario.home());
        Self {
            world: world.clone(),
            node,
            entities: home.entities().clone(),
            kvs: home,
            redis: Port::start(&world.scenario, node, kvs, env),
            http: http::Port::start(&world.scenario, node, kvs),
            env: env.clone(),
            draw,
            name,
        }
    }

    /// Returns the context for another client on this node, with its own random sequence.
    pub(crate) fn named(&self, name: &str) -> Self {
        let name = format!("{}: {name}", self.name);
        Self { draw: Draw::new(self.world.scenario.seed, &name), name, ..self.clone() }
    }

    /// Returns whether faults are still being injected.
    pub(crate) fn is_working(&self) -> bool {
        self.world.phase() == Phase::Working
    }

    /// Returns one of the [other databases](crate::Scenario::databases). All nodes get the same one for an `offset`, and the seed shifts them.
    pub(crate) fn database(&self, offset: usize) -> Database {
        let others = self.world.scenario.databases();
        let index = self.world.scenario.seed.wrapping_add(offset as u64) % others.len() as u64;
        Database::new(others.start + index as u8).unwrap_or_default()
    }

    /// Returns options with a random deadline.
    pub(crate) fn options(&self) -> CallOptions {
        CallOptions::default().deadline(Duration::from_millis(self.draw.between(500, 5000)))
    }

    /// Sleeps for a random time of up to `ms_max` milliseconds.
    pub(crate) async fn pause(&self, ms_max: u64) {
        sleep(Duration::from_millis(self.draw.between(1, ms_max))).await;
    }
}

/// Converts the result of a call for a history.
pub(crate) fn outcome_of<T>(result: Result<T, impl Into<Failure>>) -> Outcome<T> {
    match result.map_err(|error| Into::<Failure>::into(error).outcome()) {
        Ok(value) => Outcome::Ok(value),
        Err(kvs_core::Outcome::NotApplied) => Outcome::NotApplied,
        Err(kvs_core::Outcome::Unknown) => Outcome::Unknown,
    }
}
