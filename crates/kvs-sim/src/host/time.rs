//! Carries a node's time across restarts, as its file `CLOCK` would, and disables the [rules](Rule) about time.

use std::sync::atomic::Ordering;

use kvs_core::env::Clock;
use kvs_rng::node::Node;
use tokio::time::sleep;

use super::PERIOD;
use crate::clock::SKEW_MAX_MS;
use crate::rules::Rule;
use crate::world::{Machine, World};

/// Continues from the time of the previous run. Call it before the node runs commands.
pub(super) fn resume(world: &World, index: usize, machine: &Machine, node: &Node) {
    node.resume_time(machine.reached_ms.load(Ordering::SeqCst));
    if world.scenario.without == Some(Rule::ConfirmedTime) && !majority_agrees(world, index, node) {
        node.trust_own_clock();
    }
}

/// Saves the node's time periodically. Never returns.
pub(super) async fn keep(world: &World, machine: &Machine, node: &Node) {
    let clock = &node.env().clock;
    loop {
        if clock.is_confirmed() {
            machine.reached_ms.fetch_max(clock.now_ms(), Ordering::SeqCst);
        }
        if world.scenario.without == Some(Rule::SteadyTime) {
            // Make the node follow the system clocks back.
            let mut system = Vec::from_iter(world.machines.iter().map(|it| it.clock.now_ms()));
            system.sort_unstable();
            if system.get(system.len() / 2).is_some_and(|it| clock.now_ms() > it + SKEW_MAX_MS) {
                node.reset_clock().await;
            }
        }
        sleep(PERIOD).await;
    }
}

/// Returns whether a majority of the members is running with clocks that agree, including the starting node `index`.
fn majority_agrees(world: &World, index: usize, node: &Node) -> bool {
    let running = world.reports().into_keys().chain([index]);
    let times =
        Vec::from_iter(running.filter_map(|it| Some(world.machines.get(it)?.clock.now_ms())));
    let members = node.layout().map_or(0, |layout| layout.members().len());
    let agreeing = |time: &u64| times.iter().filter(|it| it.abs_diff(*time) <= SKEW_MAX_MS).count();
    times.iter().any(|time| agreeing(time) > members / 2)
}
