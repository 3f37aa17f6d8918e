//! A scenario for each rule that shows why it is needed.
//!
//! The scenarios for record rules include a rebalance or tombstone GC. Clients write each record once and delete some,
//! so a lost or resurrected record is still visible at the end.

use std::time::Duration;

use super::Rule;
use crate::big_bucket;
use crate::disk::{DiskFault, Room};
use crate::operations::Operation;
use crate::random::Draw;
use crate::scenario::{Drill, Fault, Scenario, Shipping};

/// Generates the scenario of `seed` in which disabling `rule` may cause a violation.
pub(crate) fn scenario(seed: u64, rule: Rule) -> Scenario {
    let draw = Draw::new(seed, "rule");
    let at = |ms: u64| ms + draw.below(300);
    let leave = at(1_000);
    let calm = Scenario { without: Some(rule), ..Scenario::calm(seed) };
    // One of four nodes leaves.
    let leaving = Scenario {
        nodes: 4,
        clients: 4,
        lasts_ms: 5_000,
        once: true,
        late_stores: true,
        faults: vec![(leave, Fault::Leave(1))],
        ..calm.clone()
    };
    // The faults of the ordinary seed, without the clients that only add time.
    let with_workload = |workload, operations: &[Operation]| Scenario {
        workloads: vec![workload],
        clients: 0,
        drill: None,
        without: Some(rule),
        ..Scenario::new(seed, Some(3)).during(operations)
    };
    let across_buckets = |faults| Scenario {
        workloads: vec!["transfers"],
        clients: 0,
        lasts_ms: 8_000,
        faults,
        ..calm.clone()
    };
    match rule {
        Rule::PreparedLocks => across_buckets(Vec::new()),
        // All nodes lose power at once. That may lose the last writes within one bucket, such as those to a board.
        Rule::SyncedSteps => {
            let outage = |ms| {
                let losses = (0..3).map(move |node| (ms, Fault::PowerLoss(node)));
                losses.chain((0..3).map(move |node| (ms + 200, Fault::Start(node))))
            };
            let faults = [at(2_500), at(6_000)].into_iter().flat_map(outage).collect();
            Scenario { has_boards: false, ..across_buckets(faults) }
        }
        // The node that takes over has just been overwritten with the stale rows of a node that was down.
        Rule::OwnKind => {
            let fails = at(1_500);
            let faults = vec![
                (at(500), Fault::Kill(2)),
                (fails, Fault::Kill(0)),
                (fails, Fault::Overwrite(2, 1)),
                (fails, Fault::Start(2)),
            ];
            Scenario { clients: 6, short_logs: true, faults, ..calm }
        }
        Rule::CommandIds | Rule::NamedOwners => calm,
        Rule::FreshSharedReads => {
            Scenario { workloads: vec!["hot-reads"], lasts_ms: 10_000, ..calm }
        }
        // The next ordinary seed that selects a big bucket.
        Rule::SlowTransfers => {
            let mut ordinary = (0..).map(|later| Scenario::new(seed.wrapping_add(later), None));
            let drawn = ordinary.find(big_bucket::is_drawn).unwrap_or(calm);
            Scenario { workloads: Vec::new(), without: Some(rule), ..drawn }
        }
        // The next ordinary seed that freezes an owner, and in which no process exits: an exit may lose a job too.
        Rule::AbandonedPops => {
            let mut ordinary = (0..).map(|later| Scenario::new(seed.wrapping_add(later), Some(4)));
            let drawn = ordinary.find(|it| {
                !big_bucket::is_drawn(it)
                    && it.has(|fault| matches!(fault, Fault::FreezeOwner(_)))
                    && !it.has(|fault| matches!(fault, Fault::Start(_) | Fault::Lose(_)))
            });
            let (workloads, drawn) = (vec!["redis-queues"], drawn.unwrap_or(calm));
            Scenario { workloads, clients: 0, drill: None, without: Some(rule), ..drawn }
        }
        // The faults of ordinary seeds are enough.
        Rule::ExpiryHorizon
        | Rule::Relays
        | Rule::ConfirmedTime
        | Rule::SteadyTime
        | Rule::LogReserve => {
            Scenario { workloads: Vec::new(), without: Some(rule), ..Scenario::new(seed, None) }
        }
        // A young ring, whose bad disk loses the tail of its log while some link is cut.
        Rule::LostHeads => {
            let mut young = (0..).map(|_| Scenario::short(draw.number()).with_bad_disk());
            let drawn = young.find(|it| {
                it.has(|fault| matches!(fault, Fault::Disk(_, DiskFault::LoseTail(_))))
                    && it.has(|fault| matches!(fault, Fault::Cut(..)))
            });
            Scenario { seed, drill: None, without: Some(rule), ..drawn.unwrap_or(calm) }
        }
        Rule::StretchedTimeouts | Rule::YieldingCommands => Scenario {
            clients: 0,
            lasts_ms: 0,
            drill: Some(Drill::BusyMachines),
            limits: Scenario::new(seed, None).limits,
            ..calm
        },
        // One clock after another jumps ahead, and the other nodes take up to a second to follow.
        Rule::CausalStamps => {
            let jump = |step: u8| {
                (
                    at(u64::from(step) * 500),
                    Fault::Clock(usize::from(step % 3), i64::from(step) * 500),
                )
            };
            let (shipping, faults) = (Some(Shipping::default()), (1..5).map(jump).collect());
            Scenario { clients: 0, shipping, faults, ..calm }
        }
        // After an outage, two of the three nodes return, and one of them has a slow clock.
        Rule::ConfirmedStamps => {
            let (down, up) = (at(500), at(11_000));
            let mut faults = Vec::from_iter((0..calm.nodes).map(|node| (down, Fault::Kill(node))));
            faults.push((down, Fault::Clock(0, -3_600_000)));
            faults.extend([(up, Fault::Start(0)), (up, Fault::Start(1))]);
            let shipping = Some(Shipping::default());
            Scenario { clients: 0, lasts_ms: 17_000, shipping, faults, ..calm }
        }
        // The logs are trimmed while the storage is unavailable.
        Rule::HeldEntries => {
            let shipping = Some(Shipping { outage_ms: (0, calm.lasts_ms), ..Shipping::default() });
            Scenario { clients: 1, short_logs: true, shipping, ..calm }
        }
        // No later write makes up for a lost copy.
        Rule::DirtyKeys => {
            Scenario { clients: 6, once: true, shipping: Some(Shipping::default()), ..calm }
        }
        Rule::LimitsAbort => with_workload("redis-limits", &[]),
        Rule::LostWatches => with_workload("rescoring", &[]),
        // The layout changes while a disk is full.
        Rule::Patience => {
            let faults = vec![
                (leave, Fault::Fill(2, Room::Nothing)),
                (leave, Fault::Leave(1)),
                (leave + 1_000, Fault::Fill(2, Room::Enough)),
            ];
            Scenario { nodes: 4, faults, ..calm }
        }
        // Clients use the leaving node, whose last writes are easily lost.
        Rule::LastReading => Scenario { clients: 32, only: Some(1), ..leaving },
        // That node has all of its own writes, so reading it would hide the loss.
        Rule::OneCount | Rule::Fence => Scenario {
            clients: 96,
            only: Some(1),
            lasts_ms: 2_500,
            skips_outgoing: true,
            ..leaving
        },
        // Another node that may share the leaving node's data is lost soon after.
        Rule::BothLists => {
            let faults = [
                (leave, Fault::Leave(1)),
                (leave + 3_000, Fault::Lose(2)),
                (leave + 3_100, Fault::Remove(2)),
            ];
            Scenario { clients: 8, faults: faults.into(), ..leaving }
        }
        Rule::MarksFirst | Rule::FreshRepairs => Scenario {
            nodes: 3,
            clients: 16,
            collects_every: Duration::ZERO,
            faults: Vec::new(),
            ..leaving
        },
        // The leaving node is down during the rebalance, and is then isolated with another node that has crashed.
        Rule::EnteredOnDisk => {
            let crash = at(4_000);
            let links = [(1, 0), (1, 3), (2, 0), (2, 3)].into_iter();
            let cuts = links.flat_map(|(a, b)| [Fault::Cut(a, b), Fault::Cut(b, a)]);
            let mut faults = vec![(leave, Fault::Leave(1)), (leave + 400, Fault::Kill(1))];
            faults.extend(cuts.map(|cut| (crash, cut)));
            faults.push((crash, Fault::Kill(2)));
            faults.extend([1, 2].map(|node| (crash + 100, Fault::Start(node))));
            Scenario { lasts_ms: 6_000, only: Some(1), late_stores: false, faults, ..leaving }
        }
        // A node is down while another holds some of its buckets, in which records are deleted and garbage collected.
        Rule::EmptyJoiners => {
            let faults = vec![
                (at(3_500), Fault::Kill(1)),
                (at(3_800), Fault::Join(3)),
                (at(7_500), Fault::Leave(3)),
                (at(7_800), Fault::Start(1)),
            ];
            Scenario {
                late: 1,
                lasts_ms: 9_000,
                only: Some(0),
                late_stores: false,
                collects_every: Duration::from_secs(3),
                faults,
                ..leaving
            }
        }
    }
}
