//! Scenarios and rules for the replicated logs of entities.

use std::time::Duration;

use kvs_rng::log::core::Voters;
use kvs_rng::log::core::world::{Bounds, Setting, Step, World, node};

use crate::explore;
use crate::protocol::{Protocol, Rule, Scenario};

impl explore::Setting for Setting {
    type World = World;
    type Step = Step;

    fn begin(&self) -> World {
        World::new(self)
    }

    fn steps(&self, world: &World, steps: &mut Vec<Step>) {
        world.steps(self, steps);
    }

    fn take(&self, world: &mut World, step: Step) {
        world.take(self, step);
    }

    fn violation(world: &World) -> Option<&'static str> {
        world.history.violation
    }

    fn works(world: &World) -> bool {
        !world.history.committed.is_empty()
    }
}

/// The log replication protocol.
pub const LOGS: Protocol<Setting> = Protocol { scenarios: &SCENARIOS, rules: &RULES };

const NONE: Bounds = Bounds {
    take_overs: 0,
    submits: 0,
    confirms: 0,
    crashes: 0,
    ticks: 0,
    step_downs: 0,
    power_losses: 0,
    wipes: 0,
    trims: 0,
    passes: 0,
};

/// Creates a three-node setting in which `owners` take over in order and only `links` are connected. Each message is
/// delivered at most once, and refusals are dropped.
fn narrow(bounds: Bounds, owners: &[u8], links: &[(u8, u8)]) -> Setting {
    let mut setting = Setting::new(3);
    setting.bounds = bounds;
    setting.bounds.take_overs = u8::try_from(owners.len()).unwrap_or(u8::MAX);
    setting.owners = owners.iter().copied().map(node).collect();
    setting.links = links.iter().map(|(one, other)| (node(*one), node(*other))).collect();
    setting.repeats = false;
    setting.refusals = false;
    setting
}

/// Nodes 1 and 3 own the bucket in turn, each with node 2 as its quorum. A lease lasts two time steps.
fn leased(bounds: Bounds) -> Setting {
    let mut setting = narrow(bounds, &[1, 3], &[(1, 2), (2, 3)]);
    setting.limits.lease = Duration::from_secs(2);
    setting
}

/// Node 4 replaces node 3.
fn change(mut setting: Setting) -> Setting {
    setting.nodes = [1, 2, 3, 4].map(node).to_vec();
    let (old, new) = ([1, 2, 3].map(node), [1, 2, 4].map(node));
    setting.stages = vec![Voters::new(1, old), Voters::joint(2, old, new), Voters::new(3, new)];
    setting
}

/// Nodes 2 and 3 leave.
fn shrink(mut setting: Setting) -> Setting {
    let (old, new) = ([1, 2, 3].map(node), [node(1)]);
    setting.stages = vec![Voters::new(1, old), Voters::joint(2, old, new), Voters::new(3, new)];
    setting
}

/// Lets node `faulty` crash at any point during its writes.
fn crash(mut setting: Setting, faulty: u8) -> Setting {
    setting.bounds.crashes = 1;
    setting.writes_at_once = false;
    setting.faulty = Some(node(faulty));
    setting
}

/// All scenarios: first the narrow ones, which are explored exhaustively, then the wide ones.
const SCENARIOS: [Scenario<Setting>; 23] = [
    Scenario {
        name: "deposed",
        about: "two owners in a row with one replica in common, and a command",
        setting: || narrow(Bounds { submits: 1, ..NONE }, &[1, 3], &[(1, 2), (2, 3)]),
    },
    Scenario {
        name: "successor",
        about: "the second owner has an empty log",
        setting: || narrow(NONE, &[1, 3], &[(1, 2), (2, 3)]),
    },
    Scenario {
        name: "longer",
        about: "an owner returns with a longer but older log",
        setting: || {
            let mut setting = narrow(NONE, &[1, 3], &[(1, 2), (2, 3)]);
            setting.prelude = vec![(node(3), node(1)); 2];
            setting
        },
    },
    Scenario {
        name: "older",
        about: "an entry of an earlier owner reaches a majority late",
        setting: || narrow(NONE, &[1, 3, 1, 3], &[(1, 2), (2, 3)]),
    },
    Scenario {
        name: "histories",
        about: "the second owner takes over twice, while the first has a conflicting entry",
        setting: || narrow(Bounds { submits: 1, ..NONE }, &[1, 2, 2], &[(1, 2), (2, 3)]),
    },
    Scenario {
        name: "reads",
        about: "a read at an owner that was deposed",
        setting: || narrow(Bounds { submits: 1, confirms: 1, ..NONE }, &[1, 2], &[(1, 2), (2, 3)]),
    },
    Scenario {
        name: "leased",
        about: "reads under a lease, while another node wants to own the bucket",
        setting: || leased(Bounds { submits: 1, confirms: 2, passes: 2, ..NONE }),
    },
    Scenario {
        name: "granter-crashes",
        about: "as `leased`, and the node that granted the lease crashes",
        setting: || {
            let mut setting =
                leased(Bounds { submits: 1, confirms: 2, passes: 1, crashes: 1, ..NONE });
            setting.faulty = Some(node(2));
            setting
        },
    },
    Scenario {
        name: "gives-up",
        about: "an owner steps down with a command in flight",
        setting: || narrow(Bounds { submits: 1, step_downs: 1, ..NONE }, &[1, 1], &[(1, 2)]),
    },
    Scenario {
        name: "replica-crashes",
        about: "a replica crashes between its replies and its writes",
        setting: || crash(narrow(NONE, &[1, 2], &[(1, 2), (2, 3)]), 2),
    },
    Scenario {
        name: "owner-crashes",
        about: "an owner crashes between its messages and its writes",
        setting: || crash(narrow(NONE, &[1, 3], &[(1, 2), (1, 3)]), 1),
    },
    Scenario {
        name: "power",
        about: "a replica loses acknowledged entries in a power loss",
        setting: || {
            let mut setting =
                narrow(Bounds { power_losses: 1, ..NONE }, &[1, 3], &[(1, 2), (2, 3)]);
            setting.faulty = Some(node(2));
            setting
        },
    },
    Scenario {
        name: "wipe",
        about: "a replica loses its disk",
        setting: || {
            let mut setting = narrow(Bounds { wipes: 1, ..NONE }, &[1, 3], &[(1, 2), (2, 3)]);
            setting.faulty = Some(node(2));
            setting
        },
    },
    Scenario {
        name: "snapshot",
        about: "a replica has missed entries that are trimmed",
        setting: || {
            narrow(Bounds { submits: 1, trims: 1, ticks: 2, ..NONE }, &[1], &[(1, 2), (1, 3)])
        },
    },
    Scenario {
        name: "joint",
        about: "a joining node and a majority that doesn't know of it",
        setting: || change(narrow(NONE, &[2, 1], &[(2, 3), (1, 4)])),
    },
    Scenario {
        name: "old-layout",
        about: "a node whose voter set is two changes old",
        setting: || {
            let mut setting = shrink(narrow(NONE, &[1, 3], &[(1, 2), (2, 3)]));
            setting.informed = vec![node(1)];
            setting
        },
    },
    Scenario {
        name: "stages",
        about: "the stages of a change, one after another",
        setting: || {
            let mut setting = change(narrow(NONE, &[2, 4], &[(2, 3), (2, 4), (4, 1)]));
            setting.informed = [2, 4].map(node).to_vec();
            setting
        },
    },
    Scenario {
        name: "returns",
        about: "a node leaves, drops its log and rejoins, while another still uses the first voter set",
        setting: || {
            let mut setting = shrink(narrow(NONE, &[1, 2], &[(1, 3), (2, 3)]));
            setting.stages.push(Voters::joint(4, [node(1)], [1, 3].map(node)));
            setting.informed = [1, 3].map(node).to_vec();
            setting
        },
    },
    Scenario {
        name: "joiner",
        about: "a joining node that lacks the earlier entries",
        setting: || change(narrow(Bounds { submits: 1, ..NONE }, &[2], &[(1, 2), (2, 4)])),
    },
    Scenario {
        name: "any-rivals",
        about: "any two take-overs and a command, fully connected",
        setting: || wide(Bounds { take_overs: 2, submits: 1, ..NONE }),
    },
    Scenario {
        name: "repeats",
        about: "two take-overs and a command; messages and refusals may be duplicated",
        setting: || {
            let mut setting = narrow(Bounds { submits: 1, ..NONE }, &[1, 3], &[(1, 2), (2, 3)]);
            setting.repeats = true;
            setting.refusals = true;
            setting
        },
    },
    Scenario {
        name: "any-crash",
        about: "any two take-overs, a crash at any point of any node's writes",
        setting: || {
            let mut setting = wide(Bounds { take_overs: 2, crashes: 1, ..NONE });
            setting.writes_at_once = false;
            setting
        },
    },
    Scenario {
        name: "any-change",
        about: "any two take-overs, while a replica is replaced",
        setting: || change(wide(Bounds { take_overs: 2, ..NONE })),
    },
];

/// Creates a fully connected three-node setting. By symmetry node 1 takes over first, and any node may do so later.
/// Each message is delivered at most once, and refusals are dropped.
fn wide(bounds: Bounds) -> Setting {
    let take_overs = bounds.take_overs;
    let mut setting = narrow(bounds, &[1], &[]);
    setting.bounds.take_overs = take_overs;
    setting
}

/// All rules. See [`Rules`](kvs_rng::log::core::Rules).
const RULES: [Rule<Setting>; 19] = [
    Rule::new("promises", "deposed", |it| it.rules.promises = false),
    Rule::new("persisted_answers", "replica-crashes", |it| it.rules.persisted_answers = false),
    Rule::new("persisted_self", "owner-crashes", |it| it.rules.persisted_self = false),
    Rule::new("highest_tail", "successor", |it| it.rules.highest_tail = false),
    Rule::new("epoch_before_length", "longer", |it| it.rules.epoch_before_length = false),
    Rule::new("own_entry_first", "older", |it| it.rules.own_entry_first = false),
    Rule::new("matching_prev", "histories", |it| it.rules.matching_prev = false),
    Rule::new("told_commit", "owner-crashes", |it| it.rules.told_commit = false),
    Rule::new("read_rounds", "reads", |it| it.rules.read_rounds = false),
    Rule::new("unknown_outcomes", "gives-up", |it| it.rules.unknown_outcomes = false),
    Rule::new("joint_majorities", "joint", |it| it.rules.joint_majorities = false),
    Rule::new("newest_layout", "old-layout", |it| it.rules.newest_layout = false),
    Rule::new("own_layout", "returns", |it| it.rules.own_layout = false),
    Rule::new("stages_committed", "stages", |it| it.rules.stages_committed = false),
    Rule::new("joiner_data", "joiner", |it| it.rules.joiner_data = false),
    Rule::new("doubts", "power", |it| it.rules.doubts = false),
    Rule::new("leases", "leased", |it| it.rules.leases = false),
    Rule::new("leases_outlast_starts", "granter-crashes", |it| {
        it.rules.leases_outlast_starts = false
    }),
    Rule::new("new_identity", "wipe", |it| it.rules.new_identity = false),
];
