//! Scenarios and rules for records.

use kvs_rng::layout::{Change, Quorum};
use kvs_rng::log::core::world::node;

use super::setting::member;
use super::{Setting, Write};
use crate::protocol::{Protocol, Rule, Scenario};

/// The record replication protocol.
pub const RECORDS: Protocol<Setting> = Protocol { scenarios: &SCENARIOS, rules: &RULES };

/// Node 4 gets the bucket, and node 1 leaves it.
fn leave() -> Setting {
    Setting { reads: 1, ..Setting::new(vec![Change::Leave(node(1))]) }
}

fn put(replica: u8) -> Write {
    Write { minter: Some(node(replica)), deletes: false }
}

fn delete(replica: u8) -> Write {
    Write { minter: Some(node(replica)), deletes: true }
}

const SCENARIOS: [Scenario<Setting>; 13] = [
    Scenario {
        name: "joiner-writes",
        about: "a write at the new replica of a bucket that moves",
        setting: || Setting { writes: vec![put(4)], ..leave() },
    },
    Scenario {
        name: "leaver-writes",
        about: "a write at the replica that a bucket leaves",
        setting: || Setting { writes: vec![put(1)], ..leave() },
    },
    Scenario {
        name: "old-replica-crashes",
        about: "as `leaver-writes`, and a replica crashes after the new one has streamed from it",
        setting: || Setting { writes: vec![put(1)], crashes: 1, faulty: Some(node(2)), ..leave() },
    },
    Scenario {
        name: "delete",
        about: "a delete during tombstone GC",
        setting: || Setting {
            held: [1, 2, 3].map(node).to_vec(),
            writes: vec![delete(1)],
            reads: 1,
            collections: 1,
            ..Setting::new(Vec::new())
        },
    },
    Scenario {
        name: "late-repair",
        about: "a read finds a replica that lacks the record, which is concurrently deleted and garbage collected",
        setting: || Setting {
            held: [1, 2].map(node).to_vec(),
            writes: vec![delete(1)],
            reads: 2,
            repairs: true,
            collections: 1,
            ..Setting::new(Vec::new())
        },
    },
    Scenario {
        name: "old-replica-returns",
        about: "a node regains a bucket and still has a record that was deleted and garbage collected",
        setting: || Setting { left_behind: Some(node(4)), ..leave() },
    },
    Scenario {
        name: "lost-nodes",
        about: "two of three nodes are removed in turn, provided that no data is lost",
        setting: || {
            let remove = |number| Change::Remove { node: node(number), accepts_loss: false };
            let alone = Change::SetQuorum(Quorum::default());
            Setting {
                members: 3,
                writes: vec![put(1)],
                reads: 1,
                ..Setting::new(vec![remove(1), remove(2), alone])
            }
        },
    },
    Scenario {
        name: "any-move",
        about: "a write and a crash anywhere, during a rebalance that rolls back once",
        setting: || Setting { writes: vec![ANY], crashes: 1, silences: 1, ..leave() },
    },
    Scenario {
        name: "any-return",
        about: "a write anywhere, while a node leaves and joins again",
        setting: || Setting {
            writes: vec![ANY],
            reads: 1,
            ..Setting::new(vec![Change::Leave(node(1)), Change::Join(member(1))])
        },
    },
    Scenario {
        name: "any-cancel",
        about: "a write anywhere, while one node's leave is cancelled and another node leaves",
        setting: || Setting {
            writes: vec![ANY],
            reads: 1,
            ..Setting::new(vec![Change::Leave(node(1)), Change::Cancel, Change::Leave(node(2))])
        },
    },
    Scenario {
        name: "any-loss",
        about: "a write anywhere, while a node leaves, and another one is removed",
        setting: || {
            let gone = Change::Remove { node: node(2), accepts_loss: false };
            Setting {
                writes: vec![ANY],
                reads: 1,
                ..Setting::new(vec![Change::Leave(node(1)), gone])
            }
        },
    },
    Scenario {
        name: "any-quorum",
        about: "a write anywhere, while the quorum changes to one that reads from a single replica",
        setting: || Setting {
            writes: vec![ANY],
            reads: 1,
            ..Setting::new(vec![Change::SetQuorum(Quorum { n: 2, w: 2, r: 1 })])
        },
    },
    Scenario {
        name: "any-delete",
        about: "a delete and a write anywhere, GC and read repair, before and during a rebalance",
        setting: || Setting {
            held: [1, 2].map(node).to_vec(),
            writes: vec![Write { deletes: true, ..ANY }, ANY],
            reads: 2,
            repairs: true,
            collections: 1,
            ..leave()
        },
    },
];

/// A write coordinated by any replica.
const ANY: Write = Write { minter: None, deletes: false };

/// All rules. See [`Rules`](super::Rules).
const RULES: [Rule<Setting>; 8] = [
    Rule::new("both_lists", "joiner-writes", |it| it.rules.both_lists = false),
    Rule::new("last_reading", "leaver-writes", |it| it.rules.last_reading = false),
    Rule::new("one_count", "leaver-writes", |it| it.rules.one_count = false),
    Rule::new("entered_on_disk", "old-replica-crashes", |it| it.rules.entered_on_disk = false),
    Rule::new("fence", "leaver-writes", |it| it.rules.fence = false),
    Rule::new("marks_first", "delete", |it| it.rules.marks_first = false),
    Rule::new("fresh_repairs", "late-repair", |it| it.rules.fresh_repairs = false),
    Rule::new("empty_joiners", "old-replica-returns", |it| it.rules.empty_joiners = false),
];
