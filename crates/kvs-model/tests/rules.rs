//! Tests that the checker finds a violation when any one rule is disabled, and none otherwise.

use kvs_model::explore::{Setting, explore};
use kvs_model::logs::LOGS;
use kvs_model::protocol::Protocol;
use kvs_model::records::RECORDS;
use kvs_model::transactions::TRANSACTIONS;

const STATES_MAX: usize = 4_000_000;

/// The scenarios that are explored exhaustively with all rules enabled.
const EXHAUSTED_LOGS: [&str; 9] = [
    "deposed",
    "leased",
    "granter-crashes",
    "successor",
    "older",
    "gives-up",
    "power",
    "wipe",
    "joint",
];
const EXHAUSTED_RECORDS: [&str; 3] = ["joiner-writes", "leaver-writes", "delete"];

fn setting<S>(protocol: &Protocol<S>, name: &str) -> S {
    protocol.setting(name).unwrap_or_else(|| panic!("there is no scenario {name}"))
}

fn each_rule_is_needed<S: Setting>(protocol: &Protocol<S>, exhausted: &[&str]) {
    for rule in protocol.rules {
        let setting = setting(protocol, rule.scenario);
        let mut without = setting.clone();
        (rule.off)(&mut without);
        let report = explore(without, 1, STATES_MAX);
        assert!(report.violation.is_some(), "no violation without {}", rule.name);
        if !exhausted.contains(&rule.scenario) {
            // With the rule enabled, the same number of states has no violation.
            let report = explore(setting, 1, report.states);
            assert_eq!(report.violation, None, "{}", rule.scenario);
        }
    }
}

fn assert_safe<S: Setting>(protocol: &Protocol<S>, scenarios: &[&str]) {
    for name in scenarios {
        let report = explore(setting(protocol, name), 1, STATES_MAX);
        assert_eq!(report.violation, None, "{name}");
        assert!(report.is_complete, "{name}: {} states", report.states);
        assert!(report.works, "{name} makes no progress");
    }
}

#[test]
fn each_log_rule_is_needed() {
    each_rule_is_needed(&LOGS, &EXHAUSTED_LOGS);
}

#[test]
fn each_record_rule_is_needed() {
    each_rule_is_needed(&RECORDS, &EXHAUSTED_RECORDS);
}

#[test]
fn logs_are_safe_with_all_rules() {
    assert_safe(&LOGS, &EXHAUSTED_LOGS);
}

#[test]
fn records_are_safe_with_all_rules() {
    assert_safe(&RECORDS, &EXHAUSTED_RECORDS);
}

#[test]
fn transactions_are_safe_with_all_rules_and_need_each() {
    let scenarios = Vec::from_iter(TRANSACTIONS.scenario_names());
    assert_safe(&TRANSACTIONS, &scenarios);
    each_rule_is_needed(&TRANSACTIONS, &scenarios);
}
