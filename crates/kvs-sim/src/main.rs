//! `kvs-sim`: runs simulations, and reports the seeds that fail.

#![expect(clippy::print_stdout, reason = "this is a command-line tool")]

use std::ops::RangeInclusive;
use std::process::ExitCode;

use clap::builder::PossibleValuesParser;
use clap::{Parser, ValueEnum};
use kvs_core::env::{Clock, SystemClock};
use kvs_sim::operations::Operation;
use kvs_sim::random::Draw;
use kvs_sim::rules::Rule;
use kvs_sim::scenario::{Fault, Incident, NODES, Shipping};
use kvs_sim::shipping::Progress;
use kvs_sim::{Run, Scenario, run, workloads};

/// Simulates one cluster per seed, and checks the clients' histories.
#[derive(Parser)]
#[command(name = "kvs-sim")]
struct Cli {
    /// The inclusive range of seeds to run, such as `1..200`.
    #[arg(long, value_parser = seeds, default_value = "1..20")]
    seeds: RangeInclusive<u64>,
    /// Run a single seed.
    #[arg(long, conflicts_with = "seeds")]
    seed: Option<u64>,
    /// The number of nodes. By default it depends on the seed, or on the rule given to --without.
    #[arg(long, value_parser = clap::value_parser!(u8).range(3..=7))]
    nodes: Option<u8>,
    /// Disable this rule, and expect a failure. Stops at the first seed that fails.
    #[arg(long, value_name = "RULE")]
    without: Option<Rule>,
    /// Run only this workload besides records, entities and boards. Repeatable. By default the seed selects a few.
    #[arg(long, value_name = "NAME", value_parser = PossibleValuesParser::new(workloads::names()))]
    workload: Vec<String>,
    /// Run all workloads during this long operation. Repeatable.
    #[arg(long, value_name = "OPERATION")]
    during: Vec<Operation>,
    /// Run all workloads during two to four long operations, which the seed selects.
    #[arg(long, conflicts_with = "during")]
    during_any: bool,
    /// Add a continuous backup and a standby, and check replays. With --during-any, some seeds do that anyway.
    #[arg(long, conflicts_with = "without")]
    shipping: bool,
    /// Replace the drill with this incident of the continuous backup. By default, half of the seeds with --shipping have one.
    #[arg(long, requires = "shipping", value_name = "INCIDENT")]
    incident: Option<Incident>,
    /// Let the standby only read the backup. By default, some seeds with --shipping do.
    #[arg(long, requires = "shipping", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    read_only_standby: Option<bool>,
    /// Give one node a disk that flips bits, loses synced writes, fails reads or hangs. By default, some seeds do.
    #[arg(long, conflicts_with = "without", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    bad_disk: Option<bool>,
    /// Make a quarter of the reads wait for the disk.
    #[arg(long)]
    slow_reads: bool,
    /// Add the workload `http-shop`. By default, half of the seeds do, unless another option restricts the workloads.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    http: Option<bool>,
    /// Run three nodes briefly, without the seed's crashes, partitions and workloads. It tries more bad disks in the same time.
    #[arg(long, conflicts_with_all = ["without", "nodes"])]
    short: bool,
    /// Start with one node and no configured quorum, and let the others join. By default, some seeds do, unless another option
    /// selects the cluster or its faults.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    #[arg(conflicts_with_all = ["without", "nodes", "short", "bad_disk", "shipping", "during", "during_any"])]
    growing: Option<bool>,
    /// Print every operation and the nodes' logs (filtered by `RUST_LOG`).
    #[arg(long)]
    verbose: bool,
}

impl Cli {
    fn ships(&self, seed: u64) -> bool {
        self.shipping || self.during_any && self.without.is_none() && Shipping::is_drawn(seed)
    }

    fn grows(&self, seed: u64) -> bool {
        let has_cluster = self.without.is_some() || self.nodes.is_some() || self.short;
        let has_faults = self.bad_disk.is_some() || self.shipping;
        let is_free = !has_cluster && !has_faults && self.operations(seed).is_empty();
        self.growing.unwrap_or(is_free && Scenario::draws_growth(seed))
    }

    fn has_bad_disk(&self, seed: u64) -> bool {
        let may_have_one = self.without.is_none() && !self.grows(seed);
        self.bad_disk.unwrap_or(may_have_one && Scenario::draws_bad_disk(seed))
    }

    fn has_http(&self, seed: u64) -> bool {
        let is_unrestricted = self.without.is_none() && self.workload.is_empty() && !self.short;
        self.http.unwrap_or(is_unrestricted && Draw::new(seed, "http").chance(50))
    }

    fn operations(&self, seed: u64) -> Vec<Operation> {
        if self.during_any { Operation::of_seed(seed) } else { self.during.clone() }
    }
}

fn seeds(text: &str) -> Result<RangeInclusive<u64>, String> {
    let wrong = || format!("{text:?} is not a range of seeds, such as 1..200");
    let (first, last) = text.split_once("..").ok_or_else(wrong)?;
    let number = |text: &str| text.parse::<u64>().ok();
    match (number(first), number(last)) {
        (Some(first), Some(last)) if first <= last => Ok(first..=last),
        _ => Err(wrong()),
    }
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    if cli.verbose {
        let filter = tracing_subscriber::EnvFilter::try_from_default_env()
            .unwrap_or_else(|_| "info,turmoil=warn".into());
        tracing_subscriber::fmt().with_env_filter(filter).without_time().init();
    }
    let clock = SystemClock::default();
    let seeds = cli.seed.map_or(cli.seeds.clone(), |seed| seed..=seed);
    let mut failed = Vec::new();
    for seed in seeds {
        let start = clock.monotonic();
        let mut scenario = match cli.short {
            true => Scenario::short(seed),
            false if cli.grows(seed) => Scenario::growing(seed),
            false => Scenario::new(seed, cli.nodes.map(usize::from)).without(cli.without),
        };
        let operations = cli.operations(seed);
        if !operations.is_empty() {
            scenario = scenario.during(&operations);
        }
        if scenario.operations.is_empty() && cli.workload.iter().any(|it| it == workloads::MOVE) {
            scenario = scenario.with_move();
        } else if !cli.workload.is_empty() {
            let is_named = |name: &&str| cli.workload.iter().any(|named| named == name);
            scenario.workloads = workloads::names().filter(is_named).collect();
        }
        if cli.has_http(seed) {
            scenario = scenario.with_http();
        }
        if cli.ships(seed) {
            let incident = cli.incident.unwrap_or(Incident::of_seed(seed));
            scenario = scenario.with_shipping().with_incident(incident);
            if cli.read_only_standby.unwrap_or(Shipping::draws_read_only_standby(seed)) {
                scenario = scenario.with_read_only_standby();
            }
        }
        if cli.has_bad_disk(seed) {
            scenario = scenario.with_bad_disk();
        }
        let done = run(Scenario { slow_reads: cli.slow_reads, ..scenario });
        let took = clock.monotonic().saturating_sub(start);
        print_summary(&done, took.as_millis());
        if cli.verbose {
            done.world.history.operations().iter().for_each(|it| println!("  {it}"));
            done.world.calls.all().iter().for_each(|it| println!("  {it}"));
            done.world.workloads.history().iter().for_each(|it| println!("  {it}"));
            done.world.operations.history().iter().for_each(|it| println!("  {it}"));
            for (kind, history) in done.world.boards.histories() {
                history.submits.iter().for_each(|it| println!("  {}: {it:?}", kind.name()));
            }
        }
        if !done.violations.is_empty() {
            print_violations(&done, &cli);
            failed.push(seed);
            if cli.without.is_some() {
                break;
            }
        }
    }
    if !failed.is_empty() {
        println!("failed: {failed:?}");
    }
    let is_to_fail = cli.without.is_some();
    if failed.is_empty() == is_to_fail { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

fn print_summary(run: &Run, wall_ms: u128) {
    let Scenario { seed, nodes, quorum, durable, read_lease, faults, .. } = &run.scenario;
    let (counts, calls) = (run.counts, run.calls);
    println!(
        "seed {seed}: {nodes} nodes, quorum {quorum}, {}, leases of {} ms, {} faults; {} operations: {} done, {} not \
         applied, {} unknown; {} entity calls: {} done, {} not applied, {} unknown; {} s simulated in {wall_ms} ms; hash {:016x}",
        if *durable { "always synced" } else { "synced each second" },
        read_lease.as_millis(),
        faults.len(),
        counts.operations,
        counts.done,
        counts.not_applied,
        counts.unknown,
        calls.operations,
        calls.done,
        calls.not_applied,
        calls.unknown,
        run.world.time.ms() / 1000,
        run.hash,
    );
    let Scenario { zones, drill, .. } = run.scenario;
    let drill = drill.map_or("no drill".to_owned(), |drill| format!("drill {drill:?}"));
    let snapshots = run.world.backups.snapshots().len();
    println!("  {zones} zones, {snapshots} snapshots, {drill}");
    for (ms, fault) in faults {
        if let Fault::Disk(node, fault) = fault {
            println!("  disk {node} at {ms} ms: {fault:?}");
        }
    }
    if let Some(shipping) = run.scenario.shipping {
        let Progress { bases, replays, gaps, promotion, .. } = &*run.world.shipping.progress();
        println!(
            "  {shipping:?}\n  {bases} bases, {replays} replays, gaps {gaps:?}, {promotion:?}"
        );
    }
    for (operation, ms) in run.world.operations.spans() {
        println!("  {operation:?} from {} to {} ms", ms.start, ms.end);
    }
    let acknowledged = run.world.workloads.acknowledged().into_iter();
    let acknowledged: Vec<_> =
        acknowledged.map(|(name, count)| format!("{name} {count}")).collect();
    if !acknowledged.is_empty() {
        println!("  writes acknowledged during the faults: {}", acknowledged.join(", "));
    }
}

fn print_violations(run: &Run, cli: &Cli) {
    let seed = run.scenario.seed;
    println!("seed {seed} FAILED: {} violations", run.violations.len());
    for violation in run.violations.iter().take(SHOWN) {
        println!("  {violation}");
    }
    if let Some(key) = run.violations.first().and_then(|violation| violation.key.as_ref()) {
        println!("  history of {key}:");
        for operation in run.world.history.operations() {
            if operation.is_about(key) {
                println!("  {operation}");
            }
        }
        for call in run.world.calls.all() {
            if call.entity.as_bytes() == key.partition() {
                println!("  {call}");
            }
        }
    }
    let nodes = cli.nodes.map_or(String::new(), |nodes| format!(" --nodes {nodes}"));
    let without = cli.without.and_then(|rule| rule.to_possible_value());
    let without = without.map_or(String::new(), |rule| format!(" --without {}", rule.get_name()));
    let workloads: String =
        cli.workload.iter().flat_map(|name| [" --workload ", name.as_str()]).collect();
    let operations = cli.operations(seed);
    let during: String = operations
        .iter()
        .filter_map(ValueEnum::to_possible_value)
        .flat_map(|it| [" --during ".to_owned(), it.get_name().to_owned()])
        .collect();
    let shipping = if cli.ships(seed) { " --shipping" } else { "" };
    let incident = cli.incident.and_then(|incident| incident.to_possible_value());
    let incident = incident.map_or(String::new(), |it| format!(" --incident {}", it.get_name()));
    let read_only =
        cli.read_only_standby.map_or(String::new(), |it| format!(" --read-only-standby={it}"));
    let slow_reads = if cli.slow_reads { " --slow-reads" } else { "" };
    let short = if cli.short { " --short" } else { "" };
    let growing = cli.growing.map_or(String::new(), |it| format!(" --growing={it}"));
    let http = cli.http.map_or(String::new(), |it| format!(" --http={it}"));
    let bad_disk = cli.bad_disk.map_or(String::new(), |it| format!(" --bad-disk={it}"));
    println!(
        "  to replay: cargo xtask sim --seed {seed}{nodes}{without}{during}{workloads}{shipping}{incident}{read_only}{bad_disk}{slow_reads}{http}{short}{growing} --verbose"
    );
}

/// The maximum number of violations printed per run.
const SHOWN: usize = 10;

const _: () = assert!(*NODES.start() == 3 && *NODES.end() == 7, "the range of --nodes");
