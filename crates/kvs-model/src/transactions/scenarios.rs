//! Scenarios and rules for transactions.

use super::Setting;
use super::setting::Access::{self, Read, Write};
use super::setting::Plan;
use crate::protocol::{Protocol, Rule, Scenario};

/// The protocol for transactions across buckets.
pub const TRANSACTIONS: Protocol<Setting> = Protocol { scenarios: &SCENARIOS, rules: &RULES };

const fn in_order(home: usize, keys: &'static [Access]) -> Plan {
    Plan { home, keys, locks_home_last: false }
}

const fn home_last(home: usize, keys: &'static [Access]) -> Plan {
    Plan { home, keys, locks_home_last: true }
}

const TRADE: &[Plan] = &[in_order(0, &[Write, Write])];
const WIDE_TRADE: &[Plan] = &[in_order(1, &[Write, Write, Write])];
const TWO_TRADES: &[Plan] = &[in_order(0, &[Write, Write]), in_order(1, &[Write, Write])];
const AUDIT: &[Plan] = &[in_order(0, &[Write, Write]), in_order(1, &[Read, Read])];
const HOME_AUDIT: &[Plan] = &[in_order(1, &[Write, Write]), in_order(0, &[Read, Read])];
const HOT_KEY: &[Plan] = &[home_last(0, &[Write, Write])];
const TWO_HOT: &[Plan] = &[home_last(0, &[Write, Write, Write]); 2];
const SKEW: &[Plan] = &[home_last(0, &[Write, Read]), home_last(1, &[Read, Write])];
const MIXED: &[Plan] = &[home_last(0, &[Write, Write]), in_order(0, &[Write, Write])];
const DEPENDENT: &[Plan] = &[in_order(0, &[Write]), in_order(1, &[Read, Write])];

const SCENARIOS: [Scenario<Setting>; 14] = [
    Scenario {
        name: "trade",
        about: "a transaction over three buckets, two failovers and a repeated request",
        setting: || Setting { failovers: 2, repeats: 1, ..Setting::new(WIDE_TRADE) },
    },
    Scenario {
        name: "two-trades",
        about: "two transactions on the same keys with different homes, and a failover",
        setting: || Setting { failovers: 1, ..Setting::new(TWO_TRADES) },
    },
    Scenario {
        name: "audit",
        about: "a read-only transaction beside one that writes, and a failover",
        setting: || Setting { failovers: 1, ..Setting::new(AUDIT) },
    },
    Scenario {
        name: "home-audit",
        about: "as `audit`, but the reader locks its home first",
        setting: || Setting { failovers: 1, ..Setting::new(HOME_AUDIT) },
    },
    Scenario {
        name: "two-hot",
        about: "two transactions over three buckets that lock the same home last",
        setting: || Setting::new(TWO_HOT),
    },
    Scenario {
        name: "hot-key",
        about: "a transaction that locks its home last, a failover, a repeated request and a backup",
        setting: || Setting { failovers: 1, repeats: 1, has_backup: true, ..Setting::new(HOT_KEY) },
    },
    Scenario {
        name: "write-skew",
        about: "two transactions that lock their homes last, and read the key that the other writes",
        setting: || Setting { failovers: 1, ..Setting::new(SKEW) },
    },
    Scenario {
        name: "mixed-orders",
        about: "a transaction that locks its home last, one that locks in order, and a failover",
        setting: || Setting { failovers: 1, ..Setting::new(MIXED) },
    },
    Scenario {
        name: "trade-power",
        about: "a transaction, a failover and two power failures",
        setting: || Setting { failovers: 1, power_failures: 2, ..Setting::new(TRADE) },
    },
    Scenario {
        name: "two-trades-power",
        about: "as `two-trades`, with a power failure",
        setting: || Setting { failovers: 1, power_failures: 1, ..Setting::new(TWO_TRADES) },
    },
    Scenario {
        name: "dependent-power",
        about: "a transaction that reads an unsynced write, and a power failure",
        setting: || Setting { power_failures: 1, ..Setting::new(DEPENDENT) },
    },
    Scenario {
        name: "trade-backup",
        about: "a transaction over three buckets during a backup, and a failover",
        setting: || Setting { failovers: 1, has_backup: true, ..Setting::new(WIDE_TRADE) },
    },
    Scenario {
        name: "mixed-backup",
        about: "the transactions of `mixed-orders` during a backup",
        setting: || Setting { has_backup: true, ..Setting::new(MIXED) },
    },
    Scenario {
        name: "dependent-backup",
        about: "a transaction that reads another's write during a backup",
        setting: || Setting { has_backup: true, ..Setting::new(DEPENDENT) },
    },
];

const RULES: [Rule<Setting>; 21] = [
    Rule::new("lock_order", "two-trades", |it| it.rules.lock_order = false),
    Rule::new("short_waits", "two-hot", |it| it.rules.short_waits = false),
    Rule::new("leased_prepares", "two-trades", |it| it.rules.leased_prepares = false),
    Rule::new("lasting_locks", "two-trades", |it| it.rules.lasting_locks = false),
    Rule::new("read_intents", "write-skew", |it| it.rules.read_intents = false),
    Rule::new("confirmed_leases", "audit", |it| it.rules.confirmed_leases = false),
    Rule::new("confirmed_homes", "home-audit", |it| it.rules.confirmed_homes = false),
    Rule::new("loaded_intents", "two-trades", |it| it.rules.loaded_intents = false),
    Rule::new("waiting_views", "trade", |it| it.rules.waiting_views = false),
    Rule::new("locked_ids", "trade", |it| it.rules.locked_ids = false),
    Rule::new("confirmed_aborts", "trade", |it| it.rules.confirmed_aborts = false),
    Rule::new("pending_decisions", "trade", |it| it.rules.pending_decisions = false),
    Rule::new("confirmed_finishes", "trade", |it| it.rules.confirmed_finishes = false),
    Rule::new("named_intents", "hot-key", |it| it.rules.named_intents = false),
    Rule::new("kept_decisions", "trade", |it| it.rules.kept_decisions = false),
    Rule::new("synced_intents", "trade-power", |it| it.rules.synced_intents = false),
    Rule::new("synced_decisions", "trade-power", |it| it.rules.synced_decisions = false),
    Rule::new("synced_aborts", "trade-power", |it| it.rules.synced_aborts = false),
    Rule::new("synced_finishes", "trade-power", |it| it.rules.synced_finishes = false),
    Rule::new("causal_cuts", "trade-backup", |it| it.rules.causal_cuts = false),
    Rule::new("archived_intents", "trade-backup", |it| it.rules.archived_intents = false),
];
