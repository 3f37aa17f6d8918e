//! A fresh ring with the players' counters and a board, on which one workload is measured and audited.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use redis::{Cmd, FromRedisValue, cmd};
use tokio::time::sleep;

use super::workloads::{COUNTERS, Totals, Workload};
use crate::Result;
use crate::cluster::kvs::Processes;
use crate::cluster::node::Program;
use crate::cluster::owners::keys_by_owner;
use crate::cluster::pipeline::{Load, Protocol, key_text, mix};
use crate::cluster::process::cores;
use crate::cluster::resp::connect_to;

/// The first value of each counter, which no run uses up.
const BALANCE: i64 = 1_000_000_000;
/// The commands in one pipeline of a fill or an audit.
const BATCH: usize = 200;
/// The pause after a load, in which the nodes finish its transactions and delete their decisions.
const PAUSE: Duration = Duration::from_secs(3);

/// The nodes and the clients of a run.
#[derive(Clone, Copy)]
pub(super) struct Setup<'a> {
    pub(super) kvs: &'a Path,
    pub(super) flags: &'a str,
    pub(super) players: u64,
    pub(super) clients: usize,
    /// Whether clients send each request to the owner of its buyer.
    pub(super) is_routed: bool,
    pub(super) time: Duration,
}

impl Setup<'_> {
    /// Returns the clients of a workload, spread over `addresses`.
    pub(super) fn load<'a>(
        self,
        Workload { protocol, request, .. }: Workload,
        addresses: &'a [SocketAddr],
        owned_keys: &'a [Vec<u64>],
    ) -> Load<'a> {
        let load = Load::new(addresses, request);
        let depth = if protocol == Protocol::Http { 1 } else { load.depth };
        Load { protocol, depth, clients: self.clients, scores: self.players, owned_keys, ..load }
    }
}

/// The result of a run.
pub(super) struct Figures {
    /// The CPU time of all nodes per request.
    pub(super) cpu_ns: f64,
    pub(super) rate: f64,
    /// The peak resident memory of the largest node.
    pub(super) peak_mib: f64,
}

pub(super) struct Market<'a> {
    setup: Setup<'a>,
    pub(super) ring: Processes,
    /// The buyers that each node owns, if the clients route.
    pub(super) owned_keys: Vec<Vec<u64>>,
}

impl<'a> Market<'a> {
    pub(super) async fn open(setup: Setup<'a>) -> Result<Self> {
        let program = Program { threads: Some(cores()), ..Program::at(setup.kvs.to_owned()) };
        let flags = Vec::from_iter(setup.flags.split_whitespace());
        let ring = Processes::start_program(&program, 3, &flags).await?;
        let mut market = Self { setup, ring, owned_keys: Vec::new() };

        // `LEADERBOARD.SCORE` reads the first period, which must not close during the run.
        let rules = ["global", "COLUMNS", "points:i64:high", "PERIODS", "all,day,week"];
        let mut connection = connect_to(market.ring.address()?, 0).await?;
        cmd("BOARD.DECLARE").arg(&rules).exec_async(&mut connection).await?;
        for counter in COUNTERS {
            let set = |n| Cmd::set(key(counter, n), BALANCE);
            market.for_each_player::<()>(set).await?;
        }
        let score =
            |n| cmd("BOARD.SET").arg("global").arg(key_text(n)).arg(mix(n) % 1_000_000).clone();
        market.for_each_player::<()>(score).await?;
        if setup.is_routed {
            let nodes = market.ring.addresses();
            market.owned_keys = keys_by_owner(nodes, Load::new(nodes, ""), setup.players).await?;
        }
        Ok(market)
    }

    pub(super) async fn measure(self, workload: Workload) -> Result<Figures> {
        let Setup { players, time, .. } = self.setup;
        let addresses =
            Vec::from_iter(self.ring.nodes().iter().map(|node| match workload.protocol {
                Protocol::Http => node.addresses.http,
                _ => node.addresses.resp,
            }));
        let load = self.setup.load(workload, &addresses, &self.owned_keys);
        let (before, buyer) = (self.totals().await?, |n| mix(n) % players);
        let warm_up = load.send_for(0, time / 5, buyer).await?.operations();
        sleep(PAUSE).await;

        let cpu_seconds = self.ring.cpu_seconds()?;
        let speed = load.send_for(warm_up, time, buyer).await?;
        sleep(PAUSE).await;
        let cpu_ns = 1e9 * (self.ring.cpu_seconds()? - cpu_seconds) / speed.operations() as f64;
        let mut peak_kib = 0;
        for node in self.ring.nodes() {
            peak_kib = peak_kib.max(node.server.peak_resident_kib()?);
        }

        workload.audit(warm_up + speed.operations(), before, self.totals().await?)?;
        Ok(Figures { cpu_ns, rate: speed.per_second(), peak_mib: peak_kib as f64 / 1024.0 })
    }

    pub(super) async fn totals(&self) -> Result<Totals> {
        let mut totals = Totals::default();
        for (index, total) in totals.iter_mut().enumerate() {
            let read = |n| match COUNTERS.get(index) {
                Some(counter) => Cmd::get(key(counter, n)),
                None => cmd("LEADERBOARD.SCORE").arg("global").arg(key_text(n)).clone(),
            };
            *total = self.for_each_player::<Vec<i64>>(read).await?.iter().flatten().sum();
        }
        Ok(totals)
    }

    /// Sends a command for each player, and returns the replies of each pipeline.
    pub(super) async fn for_each_player<T: FromRedisValue>(
        &self,
        command: impl Fn(u64) -> Cmd,
    ) -> Result<Vec<T>> {
        let (mut connection, mut replies) = (connect_to(self.ring.address()?, 0).await?, vec![]);
        for first in (0..self.setup.players).step_by(BATCH) {
            let mut pipeline = redis::pipe();
            for n in (first..self.setup.players).take(BATCH) {
                pipeline.add_command(command(n));
            }
            replies.push(pipeline.query_async(&mut connection).await?);
        }
        Ok(replies)
    }
}

/// Returns the key of one of the [`COUNTERS`] of the `n`-th player.
pub(super) fn key(counter: &str, n: u64) -> String {
    counter.replace("{key}", &key_text(n))
}
