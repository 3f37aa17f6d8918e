//! Runs all workloads during every long operation, and during every pair of them.

use clap::ValueEnum;
use kvs_sim::operations::Operation::{self, *};
use kvs_sim::random::Draw;
use kvs_sim::scenario::Fault;
use kvs_sim::{Scenario, run, workloads};
use progress::assert_makes_progress;

#[path = "support/progress.rs"]
mod progress;

/// Declares a test for each pinned seed, and the list of their operations.
macro_rules! pinned {
    ($($test:ident: $seed:literal during $operations:expr,)*) => {
        const PINNED: &[&[Operation]] = &[$(&$operations),*];
        $(
            #[test]
            #[ignore = "takes a minute: cargo xtask test --thorough"]
            fn $test() {
                run_during($seed, &$operations);
            }
        )*
    };
}

pinned! {
    move_import_rebalance_upgrade: 107 during [Move, Import, Rebalance, Upgrade],
    a_node_joins_as_the_move_begins: 1154 during [Move, Rebalance, MassExpiry, Builds],
    nodes_restart_after_the_move: 3003 during [MassExpiry, Move],
    move_import_backup_restore: 107 during [Move, Import, Backup, Restore],
    move_import_builds_expiry: 107 during [Move, Import, Builds, MassExpiry],
    rebalance_upgrade_backup_restore: 108 during [Rebalance, Upgrade, Backup, Restore],
    rebalance_upgrade_builds_expiry: 107 during [Rebalance, Upgrade, Builds, MassExpiry],
    backup_restore_builds_expiry: 107 during [Backup, Restore, Builds, MassExpiry],
}

/// Like `pinned`, for seeds that also have a continuous backup and a standby.
macro_rules! shipped {
    ($($test:ident: $seed:literal during $operations:expr,)*) => {
        const SHIPPED: &[&[Operation]] = &[$(&$operations),*];
        $(
            #[test]
            #[ignore = "takes a minute: cargo xtask test --thorough"]
            fn $test() {
                let scenario = Scenario::new($seed, Some(3)).during(&$operations);
                assert_eq!(run(scenario.with_shipping()).violations, []);
            }
        )*
    };
}

shipped! {
    logs_are_shipped_during_long_operations: 4 during [Move, Rebalance, Builds],
    logs_are_shipped_during_a_restore: 4 during [Restore],
    shipping_has_a_gap_during_long_operations: 107 during [Move, Rebalance, Builds, Restore],
    a_standby_is_promoted_during_an_import: 4 during [Import, Upgrade, Backup, MassExpiry],
}

/// Asserts that the run is correct, that all operations overlapped under load, and that every workload made progress.
fn run_during(seed: u64, operations: &[Operation]) {
    let run = run(Scenario::new(seed, Some(3)).during(operations));
    let violations = Vec::from_iter(run.violations.iter().map(ToString::to_string));
    assert!(violations.is_empty(), "seed {seed} with 3 nodes:\n{}", violations.join("\n"));

    let spans = run.world.operations.spans();
    assert_eq!(spans.len(), operations.len(), "some started after the clients: {spans:?}");
    let last_start = spans.iter().map(|(_, ms)| ms.start).max();
    assert!(spans.iter().all(|(_, ms)| Some(ms.end) > last_start), "pin another seed: {spans:?}");

    let all = Vec::from_iter(workloads::names().filter(|it| *it != "http-shop"));
    assert_eq!(run.scenario.workloads, all);
    assert_makes_progress(&run);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn http_orders_count_once_during_long_operations() {
    for operations in [[Move, Import, Backup, Restore], [Rebalance, Upgrade, Builds, MassExpiry]] {
        let run = run(Scenario::new(108, Some(3)).during(&operations).with_http());
        assert_eq!(run.violations, [], "{operations:?}");
        assert!(!run.world.workloads.acknowledged().contains(&("http-shop", 0)), "{operations:?}");
    }
}

#[test]
fn http_retries_count_once_across_a_move_and_a_restore() {
    let scenario =
        Scenario { clients: 0, lasts_ms: 12_000, ..Scenario::calm(1) }.during(&[Move, Restore]);
    let run = run(Scenario { workloads: Vec::new(), ..scenario }.with_http());
    assert_eq!(run.violations, []);
    assert_eq!(run.world.operations.spans().len(), 2, "an operation started after the clients");
    assert_ne!(run.world.workloads.acknowledged(), [("http-shop", 0)]);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn no_client_reaches_the_target_of_a_move_before_its_owner_has_closed_it() {
    let scenario = Scenario::new(31_012, Some(3)).during(&[Rebalance, MassExpiry, Backup, Move]);
    assert_eq!(run(scenario.with_bad_disk()).violations, []);
}

#[test]
fn every_pair_of_operations_has_a_pinned_seed() {
    for first in Operation::value_variants() {
        let is_shipped = SHIPPED.iter().any(|it| it.contains(first));
        assert!(is_shipped, "no pinned seed ships logs during {first:?}");
        for second in Operation::value_variants() {
            let is_covered = PINNED.iter().any(|it| it.contains(first) && it.contains(second));
            assert!(is_covered, "no pinned seed runs {first:?} during {second:?}");
        }
    }
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn the_followers_of_a_feed_outlast_failing_reads() {
    let scenario = Scenario::new(2_018, None).during(&[MassExpiry, Builds]);
    assert_eq!(run(scenario.with_bad_disk()).violations, []);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_node_that_restarts_while_cut_off_does_not_write_to_the_old_database() {
    let scenario = Scenario::new(10_283, Some(3)).during(&[Move, MassExpiry, Backup, Builds]);
    assert_eq!(run(scenario.with_bad_disk()).violations, []);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn stamps_stay_causal_on_a_node_that_is_late_to_confirm_a_jump() {
    let scenario = Scenario::new(13_070, Some(3)).during(&[Rebalance, Builds, Backup, Restore]);
    assert_eq!(run(scenario.with_shipping().with_bad_disk()).violations, []);
}

/// Returns the scenario of `--shipping --during-any --seed 42`, before its HTTP workload. Four nodes restart one after another, while
/// one clock is 25 s slow and another 30 s fast.
fn seed_42() -> Scenario {
    let scenario = Scenario::new(42, None).during(&Operation::of_seed(42));
    let has_slow_clock = scenario.has(|it| matches!(it, Fault::Clock(_, ..-20_000)));
    assert!(has_slow_clock && !Scenario::draws_bad_disk(42), "the seed has another scenario now");
    scenario
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn seed_42_dates_no_write_too_early() {
    assert!(Draw::new(42, "http").chance(50), "the seed has no HTTP workload any more");
    assert_eq!(run(seed_42().with_http().with_shipping()).violations, []);
}

/// Release 0.1.2 had no HTTP workload, and failed with these faults.
#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn seed_42_dates_no_write_too_early_without_http() {
    assert_eq!(run(seed_42().with_shipping()).violations, []);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn repeated_backups_do_not_starve_a_repair() {
    let scenario = Scenario::new(15_192, Some(3)).during(&[Rebalance, Restore, Upgrade, Import]);
    assert_eq!(run(scenario.with_bad_disk()).violations, []);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_cancelled_join_leaves_a_majority_of_the_voters() {
    let scenario = Scenario::new(18_006, Some(3)).during(&[Rebalance, Builds, Move]);
    assert_eq!(run(scenario.with_bad_disk()).violations, []);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn an_uncommitted_entry_does_not_block_the_repair_of_one_of_two_replicas() {
    let scenario = Scenario::new(19_138, Some(3)).during(&[Builds, Import]);
    assert_eq!(run(scenario.with_bad_disk()).violations, []);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_replay_equals_a_ring_whose_clocks_were_a_year_ahead() {
    let scenario = Scenario::new(20_234, Some(3)).during(&[Rebalance, Move, MassExpiry]);
    assert_eq!(run(scenario.with_shipping().with_bad_disk()).violations, []);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_shipper_that_was_overtaken_reports_no_gap() {
    let scenario = Scenario::new(25_053, Some(3)).with_shipping().with_bad_disk();
    assert_eq!(run(scenario).violations, []);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_write_is_shipped_if_all_clocks_go_back_during_a_restart() {
    let scenario = Scenario::new(27_052, Some(3)).with_shipping().with_bad_disk();
    assert_eq!(run(scenario).violations, []);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_rebuilt_node_waits_for_the_sockets_of_its_failed_start() {
    let scenario = Scenario::new(30_322, Some(3)).with_shipping().with_bad_disk();
    assert_eq!(run(scenario).violations, []);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_starting_node_rebuilds_again_if_its_new_store_is_damaged() {
    let scenario = Scenario::new(28_138, Some(3)).during(&[Move, Rebalance, Import]);
    assert_eq!(run(scenario.with_shipping().with_bad_disk()).violations, []);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_standby_that_is_promoted_during_a_move_has_all_closings() {
    let scenario = Scenario::new(930_079, None).during(&[MassExpiry, Move, Import]);
    assert_eq!(run(scenario.with_shipping()).violations, []);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_promoted_standby_delivers_the_closings_that_a_move_has_delayed() {
    let scenario = Scenario::new(1_010_070, None).during(&[Import, Move, Restore, Backup]);
    assert_eq!(run(scenario.with_shipping().with_read_only_standby()).violations, []);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn orders_for_the_same_keys_commit_although_their_syncs_are_slow() {
    let run = run(Scenario::new(940_156, None).with_http());
    assert_eq!(run.violations, []);
    assert_makes_progress(&run);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_backup_may_keep_an_unacknowledged_record_that_the_ring_has_lost() {
    let scenario = Scenario { workloads: vec!["set"], ..Scenario::new(9, None) };
    assert_eq!(run(scenario.with_shipping()).violations, []);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn busy_machines_keep_their_buckets_when_a_timer_is_due() {
    assert_eq!(run(Scenario::new(960_094, None)).violations, []);
}
