//! The peak resident memory of one node with ten times its memory budget in data.
//!
//! The node is loaded with values of several sizes, none of which compress. Then clients read and overwrite random keys of all
//! sizes. The kernel tracks the peak, so no spike is missed. A refused command fails the benchmark.

use std::cell::Cell;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::node::{Addresses, Node, SINGLE_NODE};
use super::pipeline::mix;
use crate::Result;
use crate::measure::now;
use crate::report::Report;

/// Each size of value in bytes, and how many times the budget its values add up to.
const SIZES: [(usize, f64); 4] = [(100, 0.5), (4 << 10, 3.5), (64 << 10, 4.0), (1 << 20, 2.0)];
/// The number of concurrent clients.
const CLIENTS: u64 = 50;
/// A pipeline has up to this many commands, and holds about [`PIPELINE_BYTES`] of values.
const PIPELINE_MAX: usize = 32;
const PIPELINE_BYTES: usize = 64 << 10;
/// Values are cut from this many random bytes, far more than the compression's window.
const NOISE_BYTES: u64 = 16 << 20;
/// The duration of the random reads and writes.
const MIXED_TIME: Duration = Duration::from_secs(30);

/// The keys with one size of value.
#[derive(Clone, Copy)]
struct Keys {
    value_bytes: usize,
    count: u64,
}

impl Keys {
    fn pipeline(self) -> u64 {
        (PIPELINE_BYTES / self.value_bytes).clamp(1, PIPELINE_MAX) as u64
    }

    /// Encodes the name of a key. Consecutive keys are far apart.
    fn name(self, key: u64) -> String {
        let name = format!("{:016x}:{}", mix(key), self.value_bytes);
        format!("${}\r\n{name}\r\n", name.len())
    }
}

/// Runs the benchmark on a node of `program` with a budget of `budget_mib`.
pub(super) async fn measure(program: &Path, budget_mib: u64, report: &mut Report) -> Result {
    let flags = ["--quorum", SINGLE_NODE, "--memory", &format!("{budget_mib}MiB")];
    let node = Node::start_program(program, Addresses::free()?, None, &flags).await?;
    let noise: Vec<u8> = (0..NOISE_BYTES / 8).flat_map(|n| mix(n).to_le_bytes()).collect();
    let connecting = (0..CLIENTS).map(|_| Client::connect(node.addresses.resp, &noise));
    let mut clients = try_join_all(connecting).await?;
    let mut record = |what: &str, commands: u64, took: Duration| -> Result {
        let peak = node.server.peak_resident_kib()? as f64 / 1024.0;
        let budget = Some(("budget".to_owned(), budget_mib as f64));
        report.add(&format!("{what}, peak memory so far"), "MiB", budget, peak, Some(1.0));
        report.add(what, "operations/s", None, commands as f64 / took.as_secs_f64(), None);
        Ok(())
    };

    let all = SIZES.map(|(value_bytes, times)| {
        let count = ((budget_mib << 20) as f64 * times / value_bytes as f64).ceil() as u64;
        Keys { value_bytes, count }
    });
    for keys in all {
        let (began, next) = (now(), &Cell::new(0));
        try_join_all(clients.iter_mut().map(|client| client.fill(keys, next))).await?;
        let what = format!("SET of {} values of {} bytes", keys.count, keys.value_bytes);
        record(&what, keys.count, now() - began)?;
    }
    let (began, seed) = (now(), &Cell::new(0));
    let commands = try_join_all(clients.iter_mut().map(|client| client.mix(&all, seed))).await?;
    record("random GET and SET of all sizes, 3 to 1", commands.iter().sum(), now() - began)
}

struct Client<'a> {
    stream: BufReader<TcpStream>,
    noise: &'a [u8],
    buffer: Vec<u8>,
}

impl<'a> Client<'a> {
    async fn connect(address: SocketAddr, noise: &'a [u8]) -> Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Self { stream: BufReader::new(stream), noise, buffer: Vec::new() })
    }

    /// Sets keys until all clients together have set each one.
    async fn fill(&mut self, keys: Keys, next: &Cell<u64>) -> Result {
        while next.get() < keys.count {
            let first = next.replace(next.get() + keys.pipeline());
            self.run(keys, (first..next.get().min(keys.count)).map(|key| (key, true))).await?;
        }
        Ok(())
    }

    /// Reads and writes random keys for [`MIXED_TIME`]. Returns the number of commands.
    async fn mix(&mut self, all: &[Keys], seed: &Cell<u64>) -> Result<u64> {
        let random = || mix(seed.replace(seed.get() + 1));
        let (until, mut commands) = (now() + MIXED_TIME, 0);
        while now() < until {
            let keys = *all.get(random() as usize % all.len()).ok_or("no keys")?;
            let chosen =
                (0..keys.pipeline()).map(|_| (random() % keys.count, random().is_multiple_of(4)));
            commands += self.run(keys, chosen).await?;
        }
        Ok(commands)
    }

    /// Sends one pipeline, given as keys and whether to write them, and checks the replies. Returns their number.
    async fn run(
        &mut self,
        keys: Keys,
        commands: impl Iterator<Item = (u64, bool)>,
    ) -> Result<u64> {
        let (bytes, mut count) = (keys.value_bytes, 0);
        self.buffer.clear();
        for (key, is_write) in commands {
            count += 1;
            let name = keys.name(key);
            if is_write {
                let start = mix(!key) as usize % (self.noise.len() - bytes);
                let head = format!("*3\r\n$3\r\nSET\r\n{name}${bytes}\r\n");
                self.buffer.extend_from_slice(head.as_bytes());
                self.buffer
                    .extend_from_slice(self.noise.get(start..start + bytes).ok_or("no value")?);
                self.buffer.extend_from_slice(b"\r\n");
            } else {
                self.buffer.extend_from_slice(format!("*2\r\n$3\r\nGET\r\n{name}").as_bytes());
            }
        }
        self.stream.write_all(&self.buffer).await?;
        let (found, mut line) = (format!("${bytes}\r\n"), String::new());
        for _ in 0..count {
            line.clear();
            self.stream.read_line(&mut line).await?;
            if line == found {
                self.stream.read_exact(&mut vec![0; bytes + 2]).await?;
            } else if line != "+OK\r\n" {
                return Err(format!("unexpected reply {line:?}").into());
            }
        }
        Ok(count)
    }
}
