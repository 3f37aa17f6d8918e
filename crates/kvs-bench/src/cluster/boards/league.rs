//! A league against the same board without cohorts, both on one node.

use std::time::Duration;

use tokio::time::sleep;

use super::{Settings, batch, create, one_client, start_node, submit};
use crate::Result;
use crate::cluster::kvs::Processes;
use crate::cluster::pipeline::{CLIENTS, Load, mix};
use crate::report::Report;

const RULES: &str = "COHORT 30 TIERS 10 PROMOTE 7 RELEGATE 5";
/// The size of the league whose closing is the baseline.
const SMALL_MEMBERS: u64 = 1_000;
/// The number of members in a measured batch.
const BATCH: u64 = 100;
/// The number of rounds per side.
const ROUNDS: u64 = 10;
/// The time for the node to deliver a closing, so that the delivery doesn't slow the next measurement.
const CLOSING_PAUSE: Duration = Duration::from_millis(500);

pub(super) async fn measure(settings: &Settings, report: &mut Report) -> Result {
    let (members, submits) = (settings.league_members, settings.submits);
    let node = start_node(&settings.options).await?;
    create(&node, "plain", "", members).await?;
    create(&node, "league", RULES, members).await?;
    create(&node, "small", RULES, SMALL_MEMBERS).await?;

    let requests = ["plain", "league"].map(submit);
    let loads =
        requests.each_ref().map(|it| Load { clients: CLIENTS, depth: 4, ..one_client(&node, it) });
    let random = |seed: u64| move |n: u64| mix((seed << 48) + n) % members;
    let baseline = |cost: Cost| Some(("no cohorts".to_owned(), cost.cpu_us));
    // The first ranks read their blocks from disk.
    alternate(&node, loads, submits / 10, random(1)).await?;
    node.until_idle().await?;
    let [plain, league] = alternate(&node, loads, submits, random(2)).await?;
    let what = format!("CPU per submit among {members} seated members");
    report.add(&what, "µs", baseline(plain), league.cpu_us, None);

    batches(&node, submits, random(3), report).await?;

    // The node's first closing also serves as a warm-up.
    close(&node, "plain").await?;
    let small = Some((format!("{SMALL_MEMBERS} members"), close(&node, "small").await?));
    let large = close(&node, "league").await?;
    report.add(&format!("closing with {members} members"), "µs", small, large, None);

    // No member may submit twice, and the two sides take different members.
    let (mut shuffled, count) = (Vec::from_iter(0..members), submits.min(members / 2));
    shuffled.sort_unstable_by_key(|n| mix(*n));
    let member = |n: u64| shuffled.get(n as usize).copied().unwrap_or(n);
    let [plain, league] = alternate(&node, loads, count, member).await?;
    let what = format!("CPU per first submit of {count} members after the closing");
    report.add(&what, "µs", baseline(plain), league.cpu_us, None);
    Ok(())
}

/// Compares batches to the league with and without ranks.
async fn batches(
    node: &Processes,
    submits: u64,
    member: impl Fn(u64) -> u64,
    report: &mut Report,
) -> Result {
    let requests = ["", "UNRANKED"].map(|flags| batch("league", flags, BATCH));
    let loads = requests.each_ref().map(|it| one_client(node, it));
    let [ranked, unranked] = alternate(node, loads, submits / BATCH, member).await?;
    for (what, unit, theirs, ours) in [
        ("CPU", "µs", ranked.cpu_us, unranked.cpu_us),
        ("reply", "bytes", ranked.reply_bytes, unranked.reply_bytes),
    ] {
        let what = format!("{what} per member of an UNRANKED batch of {BATCH}");
        let baseline = Some(("with ranks".to_owned(), theirs / BATCH as f64));
        report.add(&what, unit, baseline, ours / BATCH as f64, None);
    }
    Ok(())
}

/// Closes the first season, and returns the latency in microseconds.
async fn close(node: &Processes, board: &str) -> Result<f64> {
    let request = format!("BOARD.CLOSE {board} 1");
    let sent = Load { setup: Some("PING"), ..one_client(node, &request) }.send(0..1, |n| n).await?;
    sleep(CLOSING_PAUSE).await;
    Ok(1e6 / sent.speed.per_second())
}

/// The mean cost of a request.
#[derive(Clone, Copy, Default)]
struct Cost {
    cpu_us: f64,
    reply_bytes: f64,
}

/// Sends up to `requests` of each load in alternating rounds. No two requests have the same number.
async fn alternate(
    node: &Processes,
    loads: [Load<'_>; 2],
    requests: u64,
    member: impl Fn(u64) -> u64,
) -> Result<[Cost; 2]> {
    let (mut sides, mut next) = (loads.map(|load| (load, Cost::default())), 0);
    let mut order = sides.each_mut();
    for _ in 0..ROUNDS {
        for (load, cost) in &mut order {
            let depth = load.depth as u64;
            let (count, before) = (requests / ROUNDS / depth * depth, node.cpu_seconds()?);
            let sent = load.send(next..next + count, &member).await?;
            let total = (count * ROUNDS) as f64;
            cost.cpu_us += 1e6 * (node.cpu_seconds()? - before) / total;
            cost.reply_bytes += sent.reply_bytes as f64 / total;
            next += count;
        }
        // The second side inherits the first one's background work.
        order.reverse();
    }
    Ok(sides.map(|(_, cost)| cost))
}
