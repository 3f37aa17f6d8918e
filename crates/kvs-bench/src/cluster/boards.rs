//! Leaderboards and Redis sorted sets, against Kvrocks for scores and Valkey for ranks.
//!
//! Each server gets one board, which grows through the given sizes. At each size, the benchmark measures the server's CPU
//! time for a rank and for a new score of a random member. The servers run one after the other, because the compactions
//! of one would slow the other down.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, value_parser};
use tokio::time::sleep;

use super::kvs::Processes;
use super::peers;
use super::pipeline::{self, KEY, NUMBER, RANDOM_NUMBER, mix, scattered};
use crate::Result;
use crate::measure::{Speed, now, retry};
use crate::report::Report;

/// Options of the benchmark.
#[derive(Args)]
pub(crate) struct Settings {
    /// Prints JSON lines instead of tables.
    #[arg(long)]
    json: bool,
    /// The board sizes at which to measure one node.
    #[arg(long, value_delimiter = ',', default_value = "200000,1000000,2000000,10000000")]
    #[arg(value_parser = value_parser!(u64).range(1_000..))]
    members: Vec<u64>,
    /// The size of the board on three nodes.
    #[arg(long, default_value = "1000000", value_parser = value_parser!(u64).range(1_000..))]
    cluster_members: u64,
    /// The number of commands in each measurement. The same number of untimed ranks warms the caches first.
    #[arg(long, default_value = "300000", value_parser = value_parser!(u64).range(1_000..))]
    commands: u64,
    /// Draws scores from 100,000 values, so that most members are tied with others.
    #[arg(long)]
    ties: bool,
    /// The `kvs` binary of an earlier release, as the baseline for three nodes.
    #[arg(long, value_name = "PATH")]
    baseline: Option<PathBuf>,
    /// Skips the idle board, which takes up to ten minutes.
    #[arg(long)]
    quick: bool,
}

const BOARD: &str = "board";
/// The gauge of the memory for ranks.
const RANK_BYTES: &str = "kvs_entity_ranks_size_bytes";
/// Kvrocks and Valkey are measured up to this size.
const PEER_MEMBERS_MAX: u64 = 2_000_000;
/// The size that larger boards are compared with.
const BASE_MEMBERS: u64 = 1_000_000;
/// Longer than the age of a node's metrics.
const METRICS_DELAY: Duration = Duration::from_millis(1_500);
/// Longer than an idle board keeps its counts.
const IDLE_MAX: Duration = Duration::from_secs(630);
/// The maximum time for another node to take a bucket over.
const FAILOVER_MAX: Duration = Duration::from_secs(30);

/// The commands of one data type.
#[derive(Clone, Copy)]
struct Commands {
    score: [&'static str; 4],
    rank: [&'static str; 3],
    len: &'static str,
}

impl Commands {
    fn leaderboard(number: &'static str) -> Self {
        Self {
            score: ["LEADERBOARD.SET", BOARD, KEY, number],
            rank: ["LEADERBOARD.RANK", BOARD, KEY],
            len: "LEADERBOARD.LEN",
        }
    }

    fn sorted_set(number: &'static str) -> Self {
        Self { score: ["ZADD", BOARD, number, KEY], rank: ["ZREVRANK", BOARD, KEY], len: "ZCARD" }
    }
}

/// A board on one server.
struct Board {
    address: SocketAddr,
    commands: Commands,
    members: u64,
}

impl Board {
    fn new(address: SocketAddr, commands: Commands) -> Self {
        Self { address, commands, members: 0 }
    }

    async fn grow_to(&mut self, members: u64) -> Result {
        let added = self.members..members;
        pipeline::send(self.address, &self.commands.score, added, scattered).await?;
        self.members = members;
        Ok(())
    }

    /// Sends `count` commands about random members. Each `round` picks other members.
    async fn send(&self, words: &[&str], count: u64, round: u64) -> Result<Speed> {
        let (numbers, member) =
            (round * count..(round + 1) * count, |n| scattered(mix(n) % self.members));
        Ok(pipeline::send(self.address, words, numbers, member).await?.0)
    }

    /// Returns the server's CPU time per command in microseconds.
    async fn cost(
        &self,
        words: &[&str],
        (count, round): (u64, u64),
        cpu_seconds: impl Fn() -> Result<f64>,
    ) -> Result<f64> {
        let before = cpu_seconds()?;
        let sent = self.send(words, count, round).await?.operations();
        Ok(1e6 * (cpu_seconds()? - before) / sent as f64)
    }

    async fn rank_cost(&self, count: u64, cpu_seconds: impl Fn() -> Result<f64>) -> Result<f64> {
        self.send(&self.commands.rank, count, 0).await?;
        self.cost(&self.commands.rank, (count, 1), cpu_seconds).await
    }

    async fn score_cost(&self, count: u64, cpu_seconds: impl Fn() -> Result<f64>) -> Result<f64> {
        self.cost(&self.commands.score, (count, 2), cpu_seconds).await
    }
}

/// Microseconds of CPU time per command, by board size.
#[derive(Default)]
struct Costs {
    scores: BTreeMap<u64, f64>,
    ranks: BTreeMap<u64, f64>,
}

/// Runs the benchmark.
pub(crate) fn run(settings: &Settings) -> Result {
    let report = Report::new("boards", settings.json);
    report.fill_on_one_thread(async |report| measure(settings, report).await)
}

async fn measure(settings: &Settings, report: &mut Report) -> Result {
    let mut sizes = settings.members.clone();
    sizes.sort_unstable();
    sizes.dedup();
    let number = if settings.ties { NUMBER } else { RANDOM_NUMBER };
    let (leaderboard, sorted_set) = (Commands::leaderboard(number), Commands::sorted_set(number));
    let peers = peer_costs(&sizes, sorted_set, settings.commands).await?;
    for commands in [leaderboard, sorted_set] {
        one_node(&sizes, commands, settings.commands, &peers, report).await?;
    }

    // Earlier releases have no sorted sets, so both types are compared with their leaderboards.
    let mut baseline = None;
    if let Some(program) = &settings.baseline {
        let nodes = Processes::start_program(program, 3, &[]).await?;
        baseline = Some(cluster_rate(&nodes, leaderboard, settings).await?.per_second());
    }
    for commands in [leaderboard, sorted_set] {
        let mut nodes = Processes::start(3, &[]).await?;
        let rate = cluster_rate(&nodes, commands, settings).await?.per_second();
        let [score, ..] = commands.score;
        let reference = baseline.map(|rate| ("baseline".to_owned(), rate));
        let what = format!("{score}, three nodes");
        report.add(&what, "operations/s", reference, rate, baseline.map(|_| 2.5));
        fail_over(&mut nodes, commands, report).await?;
        if !settings.quick {
            idle(&nodes, commands, report).await?;
        }
    }
    Ok(())
}

/// Measures the scores of Kvrocks and the ranks of Valkey, if they are installed.
async fn peer_costs(sizes: &[u64], commands: Commands, count: u64) -> Result<Costs> {
    let (mut costs, sizes) = (Costs::default(), sizes.iter().filter(|it| **it <= PEER_MEMBERS_MAX));
    if let Some(kvrocks) = peers::kvrocks().await? {
        let mut board = Board::new(kvrocks.address, commands);
        for size in sizes.clone() {
            board.grow_to(*size).await?;
            costs.scores.insert(*size, board.score_cost(count, || kvrocks.cpu_seconds()).await?);
        }
    }
    if let Some(valkey) = peers::valkey().await? {
        let mut board = Board::new(valkey.address, commands);
        for size in sizes {
            board.grow_to(*size).await?;
            costs.ranks.insert(*size, board.rank_cost(count, || valkey.cpu_seconds()).await?);
        }
    }
    Ok(costs)
}

async fn one_node(
    sizes: &[u64],
    commands: Commands,
    count: u64,
    peers: &Costs,
    report: &mut Report,
) -> Result {
    let node = Processes::single().await?;
    let (mut board, mut ours) = (Board::new(node.address()?, commands), Costs::default());
    let ([score, ..], [rank, ..]) = (commands.score, commands.rank);
    for &size in sizes {
        board.grow_to(size).await?;
        // Ranks come first, so that the scores have to update the counts in memory.
        let rank_cost = board.rank_cost(count, || node.cpu_seconds()).await?;
        let score_cost = board.score_cost(count, || node.cpu_seconds()).await?;
        for (command, cost, ours, (peer, theirs, goal)) in [
            (score, score_cost, &mut ours.scores, ("kvrocks", &peers.scores, 1.3)),
            (rank, rank_cost, &mut ours.ranks, ("valkey", &peers.ranks, 4.0)),
        ] {
            let what = format!("{command}, {size} members, CPU time");
            let reference = match (theirs.get(&size), ours.get(&BASE_MEMBERS)) {
                (Some(theirs), _) => Some(((peer.to_owned(), *theirs), goal)),
                (None, Some(base)) => Some(((format!("{BASE_MEMBERS} members"), *base), 2.0)),
                (None, None) => None,
            };
            let (reference, goal) = reference.unzip();
            report.add(&what, "µs", reference, cost, goal);
            ours.insert(size, cost);
        }
        let what = format!("{rank}, {size} members, memory per member");
        let bytes = rank_bytes(&node).await? / size as f64;
        report.add(&what, "bytes", None, bytes, None);
    }
    Ok(())
}

/// Fills a board, and measures the rate of new scores at its owner.
async fn cluster_rate(nodes: &Processes, commands: Commands, settings: &Settings) -> Result<Speed> {
    let mut board = Board::new(nodes.address()?, commands);
    board.grow_to(settings.cluster_members).await?;
    board.address = *nodes.addresses().get(owner(nodes).await?).ok_or("no address")?;
    board.send(&commands.score, settings.commands, 0).await
}

/// Returns the node that has committed the most commands.
async fn owner(nodes: &Processes) -> Result<usize> {
    sleep(METRICS_DELAY).await;
    let committed = nodes.metric("kvs_entity_commands_total").await?.into_iter().enumerate();
    Ok(committed.max_by(|one, other| one.1.total_cmp(&other.1)).ok_or("no node")?.0)
}

async fn rank_bytes(nodes: &Processes) -> Result<f64> {
    sleep(METRICS_DELAY).await;
    Ok(nodes.metric(RANK_BYTES).await?.into_iter().sum())
}

/// Kills the board's owner, and measures the first rank once another node has taken over.
async fn fail_over(nodes: &mut Processes, commands: Commands, report: &mut Report) -> Result {
    let owner = owner(nodes).await?;
    let survivor = *nodes.kill(owner).first().ok_or("no address")?;
    let client = redis::Client::open(format!("redis://{survivor}/"))?;
    let mut connection = client.get_multiplexed_async_connection().await?;
    let mut len = redis::cmd(commands.len);
    len.arg(BOARD);
    let count = async || Result::Ok(len.query_async::<u64>(&mut connection).await?);
    let members = retry(FAILOVER_MAX, Duration::from_millis(10), count).await?;
    let ([command, ..], start) = (commands.rank, now());
    let mut rank = redis::cmd(command);
    rank.arg(BOARD).arg(pipeline::key_text(scattered(members / 2)));
    let rank: Option<u64> = rank.query_async(&mut connection).await?;
    let took_ms = 1e3 * start.elapsed().as_secs_f64();
    rank.ok_or("a member is missing after the failover")?;
    let what = format!("first {command} after a failover, {members} members");
    report.bounded(&what, "ms", 100.0, took_ms);
    Ok(())
}

/// Measures the memory for ranks once the board has been idle.
async fn idle(nodes: &Processes, commands: Commands, report: &mut Report) -> Result {
    let start = now();
    let mut bytes = rank_bytes(nodes).await?;
    while bytes > 0.0 && start.elapsed() < IDLE_MAX {
        bytes = rank_bytes(nodes).await?;
    }
    let [rank, ..] = commands.rank;
    report.add(&format!("{rank}, memory of an idle board"), "bytes", None, bytes, None);
    Ok(())
}
