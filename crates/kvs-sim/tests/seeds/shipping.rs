//! Log shipping, its standby, and the incidents of a backup.

use kvs::archive::shipping::Fence;
use kvs_sim::scenario::{Incident, Shipping};

use super::*;

/// Runs a scenario with log shipping, and asserts that it was correct and that the standby has refused writes.
fn ship_correctly(scenario: Scenario) -> Run {
    let run = run(scenario);
    let Shipping { incident, has_read_only_standby, .. } =
        run.scenario.shipping.unwrap_or_default();
    let incident = incident.to_possible_value().unwrap_or_default();
    assert!(
        run.violations.is_empty(),
        "{} --shipping --incident {} --read-only-standby={has_read_only_standby}",
        report(&run),
        incident.get_name()
    );
    assert!(run.world.shipping.progress().refused_writes > 0);
    run
}

/// Returns a short scenario with a standby, in which the storage has an outage and two nodes crash.
fn short_shipping(shipping: Shipping) -> Scenario {
    let crashes = [(1_000, 0), (4_000, 1)]
        .map(|(ms, node)| [(ms, Fault::Kill(node)), (ms + 1_500, Fault::Start(node))]);
    Scenario {
        clients: 0,
        lasts_ms: 8_000,
        short_logs: true,
        shipping: Some(Shipping { outage_ms: (2_000, 4_000), has_standby: true, ..shipping }),
        faults: crashes.concat(),
        ..Scenario::calm(1).with_shipping()
    }
}

#[test]
fn shipping_restores_any_time_and_feeds_a_standby() {
    let run = ship_correctly(short_shipping(Shipping::default()));
    let progress = run.world.shipping.progress();
    assert!(progress.bases > 1 && progress.replays > 5, "{progress:?}");
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn shipping_recovers_from_a_gap_and_replays_exactly() {
    let scenario = short_shipping(Shipping { forces_gap: true, ..Shipping::default() });
    let [first, second] = [scenario.clone(), scenario].map(ship_correctly);
    assert!(!first.world.shipping.progress().gaps.is_empty());
    assert_eq!(first.hash, second.hash);
    assert_eq!(
        first.world.shipping.progress().promotion,
        second.world.shipping.progress().promotion
    );
}

/// The buckets write without a log until shipping starts. After the join, only former replicas have some entries.
#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn shipping_covers_single_replicas() {
    for starts_under_load in [false, true] {
        let mut scenario = short_shipping(Shipping { starts_under_load, ..Shipping::default() });
        scenario.faults.insert(2, (2_600, Fault::Join(3)));
        let quorum = Quorum { n: 1, w: 1, r: 1 };
        ship_correctly(Scenario { nodes: 4, late: 1, quorum, ..scenario });
    }
}

/// The joiner has only a layout that lacks it, and restarts behind a partition.
#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_node_that_was_killed_during_its_join_joins_after_a_restart() {
    ship_correctly(Scenario::new(710_092, None).with_shipping().with_bad_disk());
}

/// The board is live when the restore reads it, and has expired when it is written.
#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_board_that_expires_during_a_restore_delivers_its_closing() {
    ship_correctly(Scenario::new(720_068, None).with_shipping());
}

/// Each node notices the jump at another time.
#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn stamps_stay_causal_when_all_clocks_jump_ahead() {
    let scenario = Scenario::new(18, None).with_shipping();
    assert!(scenario.faults.iter().any(|(_, fault)| matches!(fault, Fault::Sleep(_))));
    ship_correctly(scenario);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn nodes_that_restart_with_a_slow_clock_date_no_write_too_early() {
    ship_correctly(Scenario::new(14_034, Some(3)).with_shipping().with_bad_disk());
}

in_parts!(shipping_is_correct_under_faults, u64, 1..=8, |seeds| {
    for seed in seeds {
        ship_correctly(Scenario::new(seed, Some(3)).with_shipping());
    }
});

/// Returns a scenario that has no faults before its incident.
fn with_incident(incident: Incident) -> Scenario {
    let shipping = Some(Shipping { has_standby: true, incident, ..Shipping::default() });
    Scenario { clients: 0, shipping, ..Scenario::calm(1) }
}

fn fence_after(scenario: Scenario) -> Option<Fence> {
    ship_correctly(scenario).world.shipping.progress().promotion.as_ref().map(|it| it.fence)
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn lost_bases_are_noticed_and_replaced() {
    let run = ship_correctly(with_incident(Incident::LostBases));
    assert!(!run.world.shipping.progress().gaps.is_empty());
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_clone_forks_the_backup_until_an_operator_resolves_it() {
    let run = ship_correctly(with_incident(Incident::Clone));
    assert!(!run.world.shipping.progress().forks.is_empty());
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_switch_loses_no_write() {
    assert!(fence_after(with_incident(Incident::Switch)).is_some_and(|it| it != Fence::Skipped));
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_read_only_standby_is_promoted_without_stopping_its_primary() {
    let scenario = with_incident(Incident::Failover).with_read_only_standby();
    assert_eq!(fence_after(scenario), Some(Fence::Pending));
}

in_parts!(
    incidents_of_a_backup_are_survived,
    Incident,
    [Incident::LostSegment, Incident::Rollback, Incident::Failover, Incident::Rehearsal]
        .into_iter(),
    |incidents| {
        for incident in incidents {
            ship_correctly(with_incident(incident));
        }
    }
);

#[test]
fn shipping_without_causal_stamps_is_detected() {
    assert_fails_without(Rule::CausalStamps, "is there without the write before it");
}

#[test]
fn shipping_without_confirmed_stamps_is_detected() {
    assert_fails_without(Rule::ConfirmedStamps, "is there, but began later");
}

#[test]
fn shipping_without_held_entries_is_detected() {
    assert_fails_without(Rule::HeldEntries, "the backup has no gap");
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn shipping_without_dirty_keys_is_detected() {
    assert_fails_without(Rule::DirtyKeys, "the latest replay equals the ring: record");
}
