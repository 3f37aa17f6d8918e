//! Scenarios: a cluster and its fault schedule, generated from the seed before the simulation starts.

mod bad_disk;
mod changes;
mod clients;
mod clocks;
mod drill;
mod fault;
mod growth;
mod operations;
mod operator;
mod plan;
mod ports;
mod shipping;
mod zones;

use std::ops::RangeInclusive;
use std::time::Duration;

use kvs_core::internal::simulated::Limits;
use kvs_rng::layout::Quorum;

use crate::operations::Operation;
use crate::random::Draw;
use crate::rules::{self, Rule};
use crate::workloads;
use changes::Changes;
use operator::OperatorPattern;
use plan::Plan;

pub use drill::Drill;
pub use fault::Fault;
pub use shipping::{Incident, Shipping};

/// The default duration of the phase with clients and faults.
pub const DURATION_MS: u64 = 16_000;

/// The range of cluster sizes.
pub const NODES: std::ops::RangeInclusive<usize> = 3..=7;

/// The range to which seeds lower the number of operations in a transaction.
pub const TRANSACTION_OPS: RangeInclusive<u64> = 1_300..=1_600;
/// The same for its size in bytes.
const TRANSACTION_BYTES: RangeInclusive<u64> = 200_000..=250_000;

/// Longer than any simulation.
const NEVER: Duration = Duration::from_secs(86_400);

/// A cluster configuration and its fault schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// The seed that generated it.
    pub seed: u64,
    /// The total number of nodes.
    pub nodes: usize,
    /// The number of nodes, counted from the last, that join under load.
    pub late: usize,
    /// The number of zones, to which nodes are assigned round-robin. With 0, the nodes have no zone.
    pub zones: usize,
    /// Whether some records have a TTL.
    pub expires: bool,
    /// The number of replicas, and the write and read quorums.
    pub quorum: Quorum,
    /// Whether no node is configured with that quorum, so that it follows the members.
    pub has_automatic_quorum: bool,
    /// Whether each write is synced before it is acknowledged.
    pub durable: bool,
    /// The number of clients per node.
    pub clients: usize,
    /// The duration of the read leases granted to entity owners. Zero disables them.
    pub read_lease: Duration,
    /// The interval of tombstone garbage collection.
    pub collects_every: Duration,
    /// The duration of the phase with clients and faults, in milliseconds.
    pub lasts_ms: u64,
    /// Whether clients use only records, and write each key once.
    pub once: bool,
    /// Whether the board clients run, unless `once` is set or a rule is disabled.
    pub has_boards: bool,
    /// The only node that clients use, if restricted.
    pub only: Option<usize>,
    /// Whether many replica writes are then delayed by seconds or lost.
    pub late_stores: bool,
    /// Whether the final catch-up of a rebalance skips the outgoing replicas, as it does if they are unreachable.
    pub skips_outgoing: bool,
    /// Whether entity logs are so short that a briefly absent node needs a snapshot.
    pub short_logs: bool,
    /// Whether a quarter of the reads wait for the disk, so that entities are cold.
    pub slow_reads: bool,
    /// The drill that follows the final reads, if any.
    pub drill: Option<Drill>,
    /// The names of the [workloads] that run besides records, entities and boards.
    pub workloads: Vec<&'static str>,
    /// The long operations that run during them.
    pub operations: Vec<Operation>,
    /// The continuous backup, if any.
    pub shipping: Option<Shipping>,
    /// The lowered limits on a transaction, if any.
    pub limits: Option<Limits>,
    /// The disabled rule, if any.
    pub without: Option<Rule>,
    /// The faults in order, each with its time in milliseconds after the clients start.
    pub faults: Vec<(u64, Fault)>,
}

/// The maximum latency of a healthy link, in milliseconds.
pub const LATENCY_MS: u64 = 12;

impl Scenario {
    /// Generates the scenario for a seed, with `nodes` nodes if given.
    pub fn new(seed: u64, nodes: Option<usize>) -> Self {
        let draw = Draw::new(seed, "scenario");
        let drawn = draw.between(*NODES.start() as u64, *NODES.end() as u64);
        let nodes = nodes.unwrap_or(usize::try_from(drawn).unwrap_or(3));
        let quorum = quorum(&draw, nodes);
        let durable = draw.chance(50);
        let clients = if nodes > 4 { 1 } else { usize::try_from(draw.between(1, 2)).unwrap_or(1) };
        let read_lease = if draw.chance(50) { draw.between(100, 3000) } else { 0 };
        let mut plan = Plan::new(draw, nodes, quorum, durable);
        let operator = Draw::new(seed, "operator");
        let short_logs = operator.chance(60);
        let pattern = OperatorPattern::draw(&operator, plan.may_wipe);
        plan.faults = pattern.map_or(Vec::new(), |pattern| pattern.faults(&operator, nodes));
        // An old directory has also lost its layout votes, so the layout must not change.
        let (mut changes, collects_every) = match pattern {
            Some(OperatorPattern::RestoresOldCopy) => (Changes::default(), DURATION_MS * 100),
            _ => {
                let collections = Draw::new(seed, "collections");
                (Changes::draw(seed, nodes, &quorum), collections.between(0, 8000))
            }
        };
        if changes.lost.is_some() {
            // A write acknowledged by the lost node and one other must survive on that other.
            (plan.may_forget, plan.may_wipe) = (durable, false);
        }
        // If one of three nodes leaves, one of the other two is the only layout voter, and wiping it would lose the
        // layout.
        plan.may_wipe &= changes.leaves.is_none() || nodes > 3;
        // Nothing is guaranteed for a node on an old directory until its peers detect that.
        let zones = zones::count(seed, nodes);
        if pattern != Some(OperatorPattern::RestoresOldCopy) {
            plan.draw();
            changes.faults.extend(operator::backups(seed, nodes));
            changes.faults.extend(zones::outage(seed, nodes + changes.late, zones, durable));
            changes.faults.extend(clocks::set_back(seed));
            changes.faults.extend(clocks::restart_ahead(seed, nodes));
            changes.faults.extend(clients::frozen_owner(seed));
            changes.faults.extend(clients::hang_ups(seed, nodes));
        }
        let ends = Draw::new(seed, "ends");
        let expires = ends.chance(50);
        if expires && ends.chance(70) {
            let sleep = Fault::Sleep(ends.between(130_000, 7_200_000));
            changes.faults.push((ends.between(3_000, DURATION_MS - 3_000), sleep));
        }
        let goes_back = changes.faults.iter().any(|(_, fault)| matches!(fault, Fault::SetBack(_)));
        plan.faults.extend(changes.faults);
        plan.faults.extend(clocks::compactions(seed, &plan.faults));
        plan.faults.sort_by_key(|(at, _)| *at);
        Self {
            seed,
            nodes: nodes + changes.late,
            late: changes.late,
            zones,
            expires: expires || goes_back,
            quorum,
            has_automatic_quorum: false,
            durable,
            clients,
            read_lease: Duration::from_millis(read_lease),
            collects_every: Duration::from_millis(collects_every),
            lasts_ms: DURATION_MS,
            once: false,
            has_boards: true,
            only: None,
            late_stores: false,
            skips_outgoing: false,
            short_logs,
            slow_reads: false,
            drill: Drill::draw(seed, zones),
            workloads: workloads::of_seed(seed),
            operations: Vec::new(),
            shipping: None,
            limits: Some(limits_of(seed)),
            without: None,
            faults: plan.faults,
        }
    }

    /// Returns a short scenario of three nodes, without faults or workloads.
    pub fn calm(seed: u64) -> Self {
        Self {
            seed,
            nodes: 3,
            late: 0,
            zones: 0,
            expires: false,
            quorum: Quorum { n: 3, w: 2, r: 2 },
            has_automatic_quorum: false,
            durable: false,
            clients: 2,
            read_lease: Duration::ZERO,
            collects_every: NEVER,
            lasts_ms: 3_000,
            once: false,
            has_boards: true,
            only: None,
            late_stores: false,
            skips_outgoing: false,
            short_logs: false,
            slow_reads: false,
            drill: None,
            workloads: Vec::new(),
            operations: Vec::new(),
            shipping: None,
            limits: None,
            without: None,
            faults: Vec::new(),
        }
    }

    /// Returns a short scenario of three nodes with the settings and the drill of `seed`, but without its faults or workloads.
    ///
    /// ```
    /// assert_eq!(kvs_sim::Scenario::short(1).faults, []);
    /// ```
    pub fn short(seed: u64) -> Self {
        let Self { durable, read_lease, collects_every, drill, .. } = Self::new(seed, Some(3));
        Self {
            durable,
            read_lease,
            collects_every,
            drill,
            clients: 1,
            lasts_ms: 7_000,
            ..Self::calm(seed)
        }
    }

    /// Returns this scenario or, if `rule` is given, the one for the same seed that disables the rule and shows why it
    /// is needed.
    #[must_use]
    pub fn without(self, rule: Option<Rule>) -> Self {
        match rule {
            Some(rule) => rules::scenario(self.seed, rule),
            None => self,
        }
    }

    /// Returns this scenario with the same faults, spread over `factor` times as long.
    ///
    /// ```
    /// assert_eq!(kvs_sim::Scenario::calm(1).stretched(2).lasts_ms, 6_000);
    /// ```
    #[must_use]
    pub fn stretched(mut self, factor: u64) -> Self {
        self.lasts_ms *= factor;
        self.faults.iter_mut().for_each(|(ms, _)| *ms *= factor);
        self
    }

    /// Returns whether any of the faults `matches`.
    pub fn has(&self, matches: impl Fn(&Fault) -> bool) -> bool {
        self.faults.iter().any(|(_, fault)| matches(fault))
    }

    /// Returns whether the workloads use no hash tags. Scenarios with an upgrade keep them, to cover transactions in one bucket.
    pub(crate) fn is_untagged(&self) -> bool {
        !self.operations.contains(&Operation::Upgrade)
    }

    /// Returns `text` with the hash tag `tag` turned into a plain prefix, if the scenario [is untagged](Self::is_untagged).
    pub(crate) fn untag(&self, text: String, tag: &str) -> String {
        if !self.is_untagged() {
            return text;
        }
        text.replace(&format!("{{{tag}}}"), &format!("({tag})"))
    }

    /// Returns the name of a node's zone, which is empty if there are no zones.
    pub(crate) fn zone_of(&self, node: usize) -> String {
        node.checked_rem(self.zones).map_or(String::new(), |zone| format!("zone {zone}"))
    }
}

fn quorum(draw: &Draw, nodes: usize) -> Quorum {
    let quorum = |n, w, r| Quorum { n, w, r };
    match draw.below(10) {
        0 => quorum(3, 3, 2),
        1 => quorum(3, 2, 3),
        2 if nodes >= 4 => quorum(4, 3, 2),
        3 | 4 if nodes >= 5 => quorum(5, 3, 3),
        _ => quorum(3, 2, 2),
    }
}

fn limits_of(seed: u64) -> Limits {
    let draw = Draw::new(seed, "limits");
    let [ops, bytes] = [TRANSACTION_OPS, TRANSACTION_BYTES]
        .map(|range| draw.between(*range.start(), *range.end()) as usize);
    Limits { ops, bytes }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scenarios_keep_the_rules() {
        for seed in 0..500 {
            let scenario = Scenario::new(seed, None);
            assert_eq!(scenario, Scenario::new(seed, None));
            assert!(NODES.contains(&(scenario.nodes - scenario.late)));
            let first = scenario.nodes - scenario.late;
            assert!(usize::from(scenario.quorum.n) <= first);
            assert_eq!(scenario.quorum.check(false), Ok(()));
            assert!(scenario.faults.is_sorted_by_key(|(at, _)| *at));
            let forget = |(_, fault): &&(u64, Fault)| matches!(fault, Fault::PowerLoss(_));
            let forgetful = scenario.faults.iter().filter(forget).count();
            let wiped = |(_, fault): &&(u64, Fault)| {
                matches!(fault, Fault::Wipe(_) | Fault::PutBack(_) | Fault::Lose(_))
            };
            let wiped = scenario.faults.iter().filter(wiped).count();
            assert!(wiped <= 1 && (scenario.durable || forgetful + wiped <= 1));
        }
    }
}
