//! Runs seeded clusters under faults, and tests that the simulation detects violations.

use std::collections::BTreeSet;

use clap::ValueEnum;
use kvs_core::RowKind;
use kvs_rng::layout::Quorum;
use kvs_rng::replica::Condition;
use kvs_sim::disk::{DiskFault, Hang, ReadError};
use kvs_sim::rules::Rule;
use kvs_sim::scenario::{Drill, Fault};
use kvs_sim::{Run, Scenario, run};
use progress::assert_makes_progress;

#[path = "../support/progress.rs"]
mod progress;

fn report(run: &Run) -> String {
    let violations: Vec<_> = run.violations.iter().map(ToString::to_string).collect();
    let Scenario { seed, nodes, late, .. } = run.scenario;
    let (nodes, what) = (nodes - late, violations.join("\n"));
    let (bad_disk, http) = (run.scenario.has_bad_disk(), run.scenario.has_http());
    let slow_reads = if run.scenario.slow_reads { " --slow-reads" } else { "" };
    format!(
        "{what}\n  to replay: cargo xtask sim --seed {seed} --nodes {nodes} --bad-disk={bad_disk}{slow_reads} --http={http} --verbose"
    )
}

/// Returns a seed's scenario without its workloads, which keeps the tests of particular faults quick.
fn basic(seed: u64, nodes: usize) -> Scenario {
    Scenario { workloads: Vec::new(), ..Scenario::new(seed, Some(nodes)) }
}

/// Returns the first scenario with `nodes` nodes and no late ones that `is_selected`.
fn first_with(nodes: usize, is_selected: impl Fn(&Scenario) -> bool) -> Option<Scenario> {
    let mut scenarios = (1..100_000).map(|seed| Scenario::new(seed, Some(nodes)));
    scenarios.find(|scenario| scenario.late == 0 && is_selected(scenario))
}

/// Declares a module of four slow tests that divide `$items` between them, so that they can share the cores.
/// Each test passes its part to `$check`.
macro_rules! in_parts {
    ($module:ident, $item:ty, $items:expr, $check:expr) => {
        mod $module {
            use super::*;
            in_parts!(@tests $item, $items, $check, part_1 0, part_2 1, part_3 2, part_4 3);
        }
    };
    (@tests $item:ty, $items:expr, $check:expr, $($test:ident $offset:literal),*) => {$(
        #[test]
        #[ignore = "takes minutes: cargo xtask test --thorough"]
        fn $test() {
            let check: fn(Vec<$item>) = $check;
            check($items.skip($offset).step_by(4).collect());
        }
    )*};
}

// These come after the macro, which they use.
mod cross_bucket;
mod growth;
mod shipping;

/// Runs a seed with all its workloads, and asserts that the cluster was correct and made progress.
fn run_correctly(seed: u64) -> Run {
    let run = run(Scenario::new(seed, None));
    assert!(run.violations.is_empty(), "seed {seed}: {}", report(&run));
    assert!(run.counts.done >= 100, "seed {seed}: nothing was done: {:?}", run.counts);
    assert_makes_progress(&run);
    run
}

fn survive_slow_reads(seed: u64) {
    let run = run(Scenario { slow_reads: true, ..Scenario::new(seed, Some(3)) });
    assert!(run.violations.is_empty(), "seed {seed}: {}", report(&run));
    assert!(run.counts.done >= 100, "seed {seed}: nothing was done: {:?}", run.counts);
}

#[test]
fn clusters_are_correct_with_slow_reads() {
    survive_slow_reads(1);
}

in_parts!(many_slow_disks_break_no_guarantee, u64, 2..=25, |seeds| {
    seeds.into_iter().for_each(survive_slow_reads);
});

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn clusters_are_correct_under_faults() {
    let (mut has_collected, mut closed_kinds) = (false, BTreeSet::new());
    let mut stored_types = BTreeSet::new();
    for run in (1..=5).map(run_correctly) {
        has_collected |= run.world.reports().values().any(|it| it.layout.has_collected());
        stored_types.extend(run.world.workloads.stored_types());
        for history in run.world.boards.histories().into_values() {
            let audited = history.audits.iter().filter(|audit| !audit.reads.is_empty());
            closed_kinds
                .extend(audited.flat_map(|audit| &audit.closings).map(|period| period.kind));
        }
    }
    assert_eq!(stored_types, kvs_consistency::type_names().map(String::from).collect());
    assert!(has_collected, "no cluster ran tombstone GC");
    assert_eq!(closed_kinds, ["month", "season"].into(), "the kinds of periods that have closed");
}

in_parts!(many_clusters_are_correct_under_faults, u64, 6..=60, |seeds| {
    seeds.into_iter().map(run_correctly).for_each(drop);
});

/// Moves database 0 with each seed, and asserts that no run has a violation and that some write was acknowledged.
fn move_correctly(seeds: Vec<u64>) {
    let mut writes = 0;
    for seed in seeds {
        let run = run(Scenario::new(seed, Some(3)).with_move());
        assert!(run.violations.is_empty(), "{} --workload redis-move", report(&run));
        writes += run.world.workloads.acknowledged().iter().map(|(_, count)| count).sum::<usize>();
    }
    assert!(writes > 0);
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn moving_database_0_loses_no_write() {
    move_correctly(vec![2, 3]);
}

in_parts!(many_moves_of_database_0_lose_no_write, u64, 4..=30, move_correctly);

#[test]
fn expired_keys_are_reported_while_a_node_restarts() {
    let run = run(Scenario {
        nodes: 3,
        late: 0,
        clients: 0,
        lasts_ms: 10_000,
        short_logs: false,
        drill: None,
        workloads: vec!["redis-expiry"],
        faults: vec![(3_000, Fault::Kill(0)), (5_000, Fault::Start(0))],
        ..Scenario::new(1, Some(3))
    });
    assert!(run.violations.is_empty(), "{}", report(&run));
    assert!(run.world.workloads.history().iter().any(|line| line.ends_with("has expired")));
}

/// The first seed restores an old data directory. In the second, a node was down for longer than the logs reach.
#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn service_resumes_after_an_old_directory_and_a_long_absence() {
    assert!(basic(1, 3).has(|fault| matches!(fault, Fault::PutBack(_))));
    for seed in [1, 4] {
        let run = run(basic(seed, 3));
        assert!(run.violations.is_empty(), "seed {seed}: {}", report(&run));
    }
}

/// An owner freezes while two pipelined scripts are on their way to it.
#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_script_with_an_unknown_outcome_is_not_repeated() {
    let workloads = vec!["hash", "set", "list-queue", "redis-transfers"];
    let run = run(Scenario { workloads, ..Scenario::new(398, None) });
    assert!(run.violations.is_empty(), "{}", report(&run));
}

#[test]
fn a_ring_is_saved_under_load_and_restored() {
    let workloads = vec!["transfers", "hash", "redis-pipelines", "list"];
    let drills =
        (134..).map(|seed| Scenario::new(seed, None)).filter(|it| it.drill == Some(Drill::Restore));
    let has_snapshot = drills.take(5).any(|scenario| {
        let run = run(Scenario { workloads: workloads.clone(), ..scenario });
        assert!(run.violations.is_empty(), "{}", report(&run));
        run.world.backups.snapshots().iter().any(|it| !it.blocked_writes)
    });
    assert!(has_snapshot, "no engine snapshot was taken");
}

#[test]
fn leagues_survive_a_crash_of_each_node() {
    let crashes = [(2_000, 0), (5_000, 1), (8_000, 2)]
        .map(|(ms, node)| [(ms, Fault::Kill(node)), (ms + 1_500, Fault::Start(node))]);
    let run = run(Scenario {
        nodes: 3,
        late: 0,
        quorum: Quorum { n: 3, w: 2, r: 2 },
        clients: 0,
        lasts_ms: 12_000,
        short_logs: false,
        drill: None,
        workloads: vec!["leagues", "tiers"],
        faults: crashes.concat(),
        ..Scenario::new(1, Some(3))
    });
    assert!(run.violations.is_empty(), "{}", report(&run));
    assert!(run.world.workloads.history().iter().any(|write| write.contains("season:2")));
    assert!(run.world.workloads.history().iter().any(|league| league.contains("done: 9")));
}

#[test]
fn a_seed_replays_exactly() {
    let scenario = Scenario { lasts_ms: 8_000, short_logs: false, drill: None, ..basic(2, 3) };
    let first = run(scenario.clone());
    // Another run between them changes nothing.
    let short = Scenario { lasts_ms: 1_000, short_logs: false, ..basic(3, 3) };
    run(Scenario { nodes: 3, late: 0, drill: None, faults: Vec::new(), ..short });
    let second = run(scenario);
    assert_eq!(first.hash, second.hash);
    assert_eq!(first.world.history.operations(), second.world.history.operations());
}

/// Scripts run on other threads, and a crash interrupts them.
#[test]
fn the_redis_workloads_replay_exactly() {
    let faults = vec![
        (1_000, Fault::Kill(0)),
        (1_500, Fault::Start(0)),
        (2_000, Fault::HangUp(1)),
        (3_000, Fault::Pause(2)),
    ];
    let scenario = Scenario {
        nodes: 3,
        late: 0,
        clients: 0,
        lasts_ms: 5_000,
        short_logs: false,
        drill: None,
        workloads: vec!["redis-pipelines", "redis-transfers", "redis-queues"],
        faults,
        ..Scenario::new(1, Some(3))
    };
    let (first, second) = (run(scenario.clone()), run(scenario));
    assert!(first.violations.is_empty(), "{}", report(&first));
    let history = first.world.workloads.history();
    assert!(history.iter().any(|call| call.contains(" EVAL ") && call.contains("-> Integer")));
    assert_eq!(history, second.world.workloads.history());
    assert_eq!(first.hash, second.hash);
}

#[test]
fn the_http_workload_is_correct_and_replays_exactly() {
    let faults = vec![
        (2_000, Fault::HangUp(1)),
        (2_500, Fault::Kill(0)),
        (3_000, Fault::Start(0)),
        (4_000, Fault::Pause(2)),
    ];
    let scenario =
        Scenario { clients: 0, lasts_ms: 6_000, faults, ..Scenario::calm(1) }.with_http();
    let (first, second) = (run(scenario.clone()), run(scenario));
    assert!(first.violations.is_empty(), "{}", report(&first));
    let history = first.world.workloads.history();
    // An acknowledged order, a failed condition, and a retry after a lost response.
    for event in ["Some(Response { status: 200", "condition_failed", "None, Some("] {
        assert!(history.iter().any(|line| line.contains(event)), "no {event:?} in {history:#?}");
    }
    assert_eq!(history, second.world.workloads.history());
    assert_eq!(first.hash, second.hash);
}

in_parts!(http_orders_count_once_under_faults, u64, 1..=8, |seeds| {
    for seed in seeds {
        let run = run(Scenario::new(seed, None).with_http());
        assert!(run.violations.is_empty(), "{}", report(&run));
        assert_makes_progress(&run);
    }
});

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_ring_survives_a_lost_zone_a_frozen_owner_and_hang_ups() {
    let scenario = first_with(4, |it| {
        (it.zones, it.drill) == (3, Some(Drill::LoseZone))
            && it.quorum == Quorum { n: 3, w: 2, r: 2 }
            && !it.has(|fault| {
                matches!(fault, Fault::SetQuorum(_) | Fault::Leave(_) | Fault::Lose(_))
            })
            && it.has(|fault| matches!(fault, Fault::FreezeOwner(_)))
            && it.has(|fault| matches!(fault, Fault::HangUp(_)))
    });
    let run = run(Scenario { short_logs: false, workloads: Vec::new(), ..scenario.unwrap() });
    assert!(run.violations.is_empty(), "{}", report(&run));
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn nine_nodes_lose_a_zone_and_return_to_their_shape() {
    let scenario = Scenario {
        nodes: 9,
        late: 0,
        zones: 3,
        quorum: Quorum { n: 3, w: 2, r: 2 },
        clients: 0,
        lasts_ms: 8_000,
        short_logs: false,
        drill: Some(Drill::LoseZone),
        workloads: vec!["hot-reads", "rescoring"],
        faults: [0, 3, 6].map(|node| (2_000, Fault::Kill(node))).into(),
        ..Scenario::new(2, Some(9))
    };
    let run = run(scenario);
    assert!(run.violations.is_empty(), "{}", report(&run));
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_lost_disk_costs_nothing_and_its_node_is_replaced() {
    let scenarios = (1..).map(|seed| basic(seed, 4));
    for scenario in scenarios.filter(|it| it.has(|fault| matches!(fault, Fault::Wipe(_)))).take(2) {
        let run = run(scenario);
        let seed = run.scenario.seed;
        assert!(run.violations.is_empty(), "seed {seed}: {}", report(&run));
        let reports = run.world.reports();
        for node in reports.values() {
            assert_eq!(node.status.condition, Condition::Clean, "seed {seed}");
            // One version per join, and one for the wiped node.
            assert!(node.layout.version() > 4, "seed {seed}: version {}", node.layout.version());
            assert_eq!(node.layout.members().len(), reports.len(), "seed {seed}");
            assert!(node.layout.member(node.status.node).is_some(), "seed {seed}");
        }
    }
}

/// Runs small clusters with a removal, a quorum change, a cancellation, a backup and a suspend, until one has restored
/// a backup.
#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn rings_are_correct_while_they_change() {
    let kinds: [fn(&Fault) -> bool; 5] = [
        |fault| matches!(fault, Fault::Remove(_)),
        |fault| matches!(fault, Fault::SetQuorum(_)),
        |fault| matches!(fault, Fault::Cancel),
        |fault| matches!(fault, Fault::Save(_)),
        |fault| matches!(fault, Fault::Sleep(_)),
    ];
    let has_all = |scenario: &Scenario| kinds.iter().all(|is_it| scenario.has(*is_it));
    let scenarios = (1..10_000).map(|seed| basic(seed, 4));
    let has_loaded = scenarios.filter(has_all).take(40).any(|scenario| {
        let run = run(scenario);
        assert!(run.violations.is_empty(), "{}", report(&run));
        run.world.backups.all().iter().any(|backup| !backup.copies.is_empty())
    });
    assert!(has_loaded, "no backup was loaded");
}

/// A single-replica bucket writes without a log. The buckets are then rebalanced and get more replicas.
#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn single_replica_data_survives_getting_more_replicas() {
    let [one, three] = [(1, 1, 1), (3, 2, 2)].map(|(n, w, r)| Quorum { n, w, r });
    let faults = vec![
        (1_000, Fault::Kill(0)),
        (1_500, Fault::Start(0)),
        (2_500, Fault::Join(3)),
        (6_000, Fault::SetQuorum(three)),
        (8_000, Fault::Kill(1)),
        (8_600, Fault::Start(1)),
    ];
    for (seed, workloads) in [
        (1, vec!["transfers", "redis-transfers", "zset", "directory", "feed"]),
        (2, vec!["board", "leaderboard", "stream", "sorted", "copies"]),
    ] {
        let scenario = Scenario { workloads, ..Scenario::new(seed, Some(3)) };
        let scenario =
            Scenario { nodes: 4, late: 1, quorum: one, faults: faults.clone(), ..scenario };
        let run = run(Scenario { durable: false, ..scenario });
        assert!(run.violations.is_empty(), "{}", report(&run));
        assert!(run.counts.done >= 100, "seed {seed}: nothing was done: {:?}", run.counts);
    }
}

/// With a quorum that lets reads miss writes, some must.
#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_weak_quorum_is_detected() {
    let found = (1..=20).any(|seed| {
        let quorum = Quorum { n: 3, w: 1, r: 1 };
        let run = run(Scenario { quorum, drill: None, ..basic(seed, 5) });
        run.violations.iter().any(|violation| violation.check == "acknowledged writes are read")
    });
    assert!(found, "twenty seeds with a weak quorum, and no read missed a write");
}

/// Returns a seed that fails without `rule`, for the rules that only few seeds depend on.
fn pinned_seed(rule: Rule) -> Option<u64> {
    match rule {
        Rule::ConfirmedTime => Some(130),
        Rule::SteadyTime => Some(110),
        Rule::OneCount => Some(21),
        Rule::Fence => Some(12),
        Rule::EmptyJoiners => Some(12),
        Rule::LostHeads => Some(7),
        Rule::LogReserve => Some(29),
        Rule::AbandonedPops => Some(1659),
        _ => None,
    }
}

/// Asserts that the run without `rule` reports a violation that contains `message`.
fn assert_fails_without(rule: Rule, message: &str) {
    let run = run(Scenario::new(pinned_seed(rule).unwrap_or(1), None).without(Some(rule)));
    let is_found = run.violations.iter().any(|violation| violation.to_string().contains(message));
    assert!(is_found, "without {rule:?}, no violation contains {message:?}: {}", report(&run));
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_board_that_follows_a_clock_ahead_is_detected() {
    assert_fails_without(Rule::ConfirmedTime, "periods close on time");
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_job_that_a_departed_client_pops_is_detected() {
    assert_fails_without(Rule::AbandonedPops, "jobs were lost");
}

#[test]
fn a_read_that_joins_a_running_call_is_detected() {
    assert_fails_without(Rule::FreshSharedReads, "a stale read");
}

#[test]
fn time_that_goes_back_is_detected() {
    assert_fails_without(Rule::SteadyTime, "expired records are absent");
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn full_disks_that_stop_reads_are_detected() {
    assert_fails_without(Rule::LogReserve, "reads continue on full disks");
}

#[test]
fn a_transaction_that_commits_up_to_a_limit_is_detected() {
    assert_fails_without(Rule::LimitsAbort, "a DEL was committed alone");
}

#[test]
fn a_replacement_that_a_new_owner_fails_is_detected() {
    assert_fails_without(Rule::LostWatches, "nobody wrote");
}

#[test]
fn a_ring_on_busy_machines_only_gets_slower() {
    let scenario = Scenario::new(1, None).without(Some(Rule::StretchedTimeouts));
    let run = run(Scenario { without: None, ..scenario });
    assert!(run.violations.is_empty(), "{}", report(&run));
}

#[test]
fn take_overs_among_busy_machines_are_detected() {
    assert_fails_without(Rule::StretchedTimeouts, "busy machines keep their buckets");
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_command_that_silences_its_node_is_detected() {
    assert_fails_without(Rule::YieldingCommands, "long commands yield");
}

#[test]
fn a_node_joins_a_ring_on_busy_machines_under_load() {
    let busy = (0..4).map(|node| (0, Fault::Busy(node, true)));
    let run = run(Scenario {
        nodes: 4,
        late: 1,
        quorum: Quorum { n: 3, w: 2, r: 2 },
        short_logs: false,
        drill: None,
        workloads: vec!["transfers", "copies"],
        faults: busy.chain([(3_000, Fault::Join(3))]).collect(),
        ..Scenario::new(1, Some(3))
    });
    assert!(run.violations.is_empty(), "{}", report(&run));
}

/// Asserts that some seed fails without `rule`, and passes with it.
fn assert_is_needed(rule: Rule) {
    let seeds = pinned_seed(rule).into_iter().chain(1..=10);
    let mut scenarios = seeds.map(|seed| Scenario::new(seed, None).without(Some(rule)));
    let failed = scenarios.find(|scenario| !run(scenario.clone()).violations.is_empty());
    let failed = failed.unwrap_or_else(|| panic!("no violation without {rule:?}"));
    let kept = run(Scenario { without: None, ..failed });
    assert!(kept.violations.is_empty(), "under {rule:?}: {}", report(&kept));
}

in_parts!(each_rule_is_needed, Rule, Rule::value_variants().iter().copied(), |rules| {
    rules.into_iter().for_each(assert_is_needed);
});

fn survive_bad_disk(scenario: Scenario) -> Run {
    let run = run(scenario);
    assert!(run.violations.is_empty(), "{:?}: {}", run.scenario, report(&run));
    run
}

fn pass_drill(drill: Drill) {
    survive_bad_disk(Scenario { lasts_ms: 500, drill: Some(drill), ..Scenario::calm(1) });
}

fn flipped(kind: RowKind) -> DiskFault {
    DiskFault::FlipBit { kind, after_percent: 0, rows: usize::MAX }
}

#[test]
fn a_damaged_disk_is_hidden_and_repaired() {
    pass_drill(Drill::DamagedDisk(flipped(RowKind::Entity)));
}

#[test]
fn a_hung_disk_is_hidden_and_its_node_returns() {
    pass_drill(Drill::HungDisk(Hang::All));
}

#[test]
fn no_node_steps_down_if_all_disks_hang() {
    pass_drill(Drill::AllDisksHung(Hang::All));
}

fn disk_drills() -> impl Iterator<Item = Drill> {
    let damaged = RowKind::ALL.map(flipped).map(Drill::DamagedDisk);
    let failing = [ReadError::Damage, ReadError::Other]
        .map(|it| Drill::DamagedDisk(DiskFault::FailReads(Some(it))));
    let hung = [Hang::Reads, Hang::Writes, Hang::Syncs]
        .map(|it| [Drill::HungDisk(it), Drill::AllDisksHung(it)]);
    damaged.into_iter().chain(hung.concat()).chain(failing)
}

in_parts!(every_disk_drill_passes, Drill, disk_drills(), |drills| {
    drills.into_iter().for_each(pass_drill);
});

#[test]
fn a_disk_with_every_fault_loses_nothing_and_replays_exactly() {
    let disk = |ms, fault| (ms, Fault::Disk(1, fault));
    let faults = vec![
        disk(500, flipped(RowKind::Log)),
        disk(600, DiskFault::FailCompaction),
        disk(2_000, DiskFault::LoseTail(50)),
        (2_100, Fault::Start(1)),
        disk(3_000, DiskFault::FailReads(Some(ReadError::Damage))),
        disk(3_500, DiskFault::FailReads(None)),
        disk(4_000, DiskFault::LoseEngine),
        (4_100, Fault::Start(1)),
        disk(5_500, DiskFault::Hang(Some(Hang::All))),
    ];
    let scenario = Scenario { faults, drill: None, ..Scenario::short(1) };
    let [first, second] = [scenario.clone(), scenario].map(survive_bad_disk);
    assert!(first.calls.done >= 50, "nothing was done: {:?}", first.calls);
    assert_eq!(first.hash, second.hash);
}

#[test]
fn the_layout_consensus_survives_failing_reads() {
    survive_bad_disk(Scenario::short(3_025).with_bad_disk());
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_node_that_cannot_write_is_repaired_during_a_backup() {
    survive_bad_disk(Scenario::new(10_094, Some(3)).with_bad_disk());
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_node_that_cannot_open_a_log_is_repaired_during_a_backup() {
    survive_bad_disk(Scenario::new(1_020_320, None).with_http().with_bad_disk());
}

#[test]
fn a_damaged_node_starts_after_a_start_on_a_full_disk() {
    survive_bad_disk(Scenario::new(10_214, Some(3)).with_bad_disk());
}

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn a_write_that_a_recovery_has_left_out_is_no_new_loss() {
    survive_bad_disk(Scenario::new(10_270, Some(3)).with_bad_disk());
}

#[test]
fn a_bucket_that_is_lost_with_its_head_is_detected() {
    assert_is_needed(Rule::LostHeads);
}

in_parts!(many_bad_disks_lose_nothing, u64, 1..=24, |seeds| {
    for seed in seeds {
        survive_bad_disk(Scenario { workloads: vec!["hash"], ..basic(seed, 3) }.with_bad_disk());
    }
});

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn the_successors_of_a_stalled_owner_do_not_depose_each_other() {
    survive_bad_disk(Scenario::new(24_106, Some(3)).with_bad_disk());
}
