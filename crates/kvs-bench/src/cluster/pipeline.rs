//! A lightweight pipelining client. It shares the cores with the server, so it pre-encodes its requests and only skips
//! over the replies.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::Result;
use crate::measure::{Speed, now};

/// The arguments of a command, which can include placeholders such as [`KEY`] and [`VALUE`].
pub(super) type Words = &'static [&'static str];

/// A placeholder for a key that changes with each command.
pub(super) const KEY: &str = "{key}";
/// A placeholder for a number below [`KEYS`] that changes with each command.
pub(super) const NUMBER: &str = "{number}";
/// A placeholder for a random number of twelve digits that changes with each command.
pub(super) const RANDOM_NUMBER: &str = "{random number}";
/// A placeholder for a constant 100-byte value.
pub(super) const VALUE: &str = "{value}";
/// A placeholder for a random 100-byte value that changes with each command.
pub(super) const RANDOM_VALUE: &str = "{random value}";
/// The length of values.
pub(super) const VALUE_BYTES: usize = 100;
/// The number of distinct keys.
pub(super) const KEYS: u64 = 100_000;

/// The stride between consecutive keys. It visits every key, and never two adjacent ones in a row.
const STEP: u64 = 61_803;
/// The period of the numbers, which differs from that of the keys.
const PRIME: u64 = 99_991;
/// The number of digits in a key.
const DIGITS: usize = 12;
/// The number of keys with that many digits.
pub(super) const KEY_SPACE: u64 = 1_000_000_000_000;
/// The distance between consecutive [`scattered`] keys. It is coprime to [`KEY_SPACE`], so no key repeats.
const KEY_STEP: u128 = 618_033_988_749;
/// The number of clients in [`send`].
const CLIENTS: usize = 50;
/// Commands in each of their pipelines.
const PIPELINE: usize = 16;

/// A connection that repeatedly sends one pipeline and waits for its replies.
pub(super) struct Connection {
    stream: TcpStream,
    requests: Vec<u8>,
    /// The offsets in `requests` at which keys end.
    keys: Vec<usize>,
    /// The offsets at which numbers end.
    numbers: Vec<usize>,
    /// The offsets at which random numbers end.
    random_numbers: Vec<usize>,
    /// The offsets at which random values end.
    random_values: Vec<usize>,
    commands: u64,
    replies: Vec<u8>,
    sequence: Arc<AtomicU64>,
}

impl Connection {
    /// Opens a connection whose pipeline has `commands` commands. Connections share `sequence` to pick their keys.
    pub(super) async fn open(
        address: SocketAddr,
        words: &[&str],
        commands: usize,
        sequence: Arc<AtomicU64>,
    ) -> Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let (mut requests, mut keys, mut numbers) = (Vec::new(), Vec::new(), Vec::new());
        let (mut random_numbers, mut random_values) = (Vec::new(), Vec::new());
        for _ in 0..commands {
            requests.extend(format!("*{}\r\n", words.len()).into_bytes());
            for word in words {
                let content = match *word {
                    KEY => key_text(0),
                    NUMBER | RANDOM_NUMBER => "0".repeat(DIGITS),
                    VALUE | RANDOM_VALUE => ".".repeat(VALUE_BYTES),
                    word => word.to_owned(),
                };
                requests.extend(format!("${}\r\n{content}", content.len()).into_bytes());
                match *word {
                    KEY => keys.push(requests.len()),
                    NUMBER => numbers.push(requests.len()),
                    RANDOM_NUMBER => random_numbers.push(requests.len()),
                    RANDOM_VALUE => random_values.push(requests.len()),
                    _ => {}
                }
                requests.extend(b"\r\n");
            }
        }
        let commands = u64::try_from(commands)?;
        let replies = Vec::new();
        Ok(Self {
            stream,
            requests,
            keys,
            numbers,
            random_numbers,
            random_values,
            commands,
            replies,
            sequence,
        })
    }

    /// Switches to a database, unless it is 0.
    async fn select(mut self, database: u8) -> Result<Self> {
        if database > 0 {
            self.stream.write_all(format!("SELECT {database}\r\n").as_bytes()).await?;
            self.receive(1).await?;
        }
        Ok(self)
    }

    /// Sends the pipeline once and waits for the replies.
    pub(super) async fn round(&mut self) -> Result {
        let sequence = self.sequence.clone();
        let next_key = || sequence.fetch_add(1, Ordering::Relaxed) % KEYS * STEP % KEYS;
        self.round_with(next_key).await.map(drop)
    }

    /// Like [`round`](Self::round), with the caller's keys. Returns the total size of the replies.
    pub(super) async fn round_with(&mut self, next_key: impl Fn() -> u64) -> Result<u64> {
        for end in &self.keys {
            write_digits(&mut self.requests, *end, next_key());
        }
        for end in &self.random_values {
            static VALUES: AtomicU64 = AtomicU64::new(0);
            let value = self.requests.get_mut(end - VALUE_BYTES..*end).unwrap_or_default();
            let seeds = VALUES.fetch_add(VALUE_BYTES as u64, Ordering::Relaxed)..;
            for (chunk, seed) in value.chunks_mut(8).zip(seeds) {
                chunk.iter_mut().zip(mix(seed).to_le_bytes()).for_each(|(to, from)| *to = from);
            }
        }
        for end in &self.numbers {
            // Use a separate counter, or each key would always get the same number.
            static NUMBERS: AtomicU64 = AtomicU64::new(0);
            let number = NUMBERS.fetch_add(STEP, Ordering::Relaxed) % PRIME;
            write_digits(&mut self.requests, *end, number);
        }
        for end in &self.random_numbers {
            static NUMBERS: AtomicU64 = AtomicU64::new(0);
            write_digits(&mut self.requests, *end, mix(NUMBERS.fetch_add(1, Ordering::Relaxed)));
        }
        self.stream.write_all(&self.requests).await?;
        self.receive(self.commands).await
    }

    /// Waits for `missing` replies, and returns their total size.
    async fn receive(&mut self, mut missing: u64) -> Result<u64> {
        let mut reply_bytes = 0;
        while missing > 0 {
            if self.stream.read_buf(&mut self.replies).await? == 0 {
                return Err("the server closed the connection".into());
            }
            let taken = take(&self.replies, &mut missing)?;
            self.replies.drain(..taken);
            reply_bytes += taken as u64;
        }
        Ok(reply_bytes)
    }
}

/// Returns the key with this numeric part.
pub(super) fn key_text(number: u64) -> String {
    format!("key:{number:0DIGITS$}")
}

/// Returns the numeric part of the `n`-th key in a scattered order.
pub(super) fn scattered(n: u64) -> u64 {
    (u128::from(n) * KEY_STEP % u128::from(KEY_SPACE)) as u64
}

/// Hashes `n` with two rounds of multiplicative hashing.
pub(super) fn mix(n: u64) -> u64 {
    let round = |n: u64| (n ^ (n >> 32)).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    round(round(n)).rotate_left(32)
}

/// Overwrites the digits before `end` with `number`.
fn write_digits(requests: &mut [u8], end: usize, mut number: u64) {
    for digit in requests.iter_mut().take(end).rev().take(DIGITS) {
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
    }
}

/// Skips up to `missing` complete replies, and returns their total length.
fn take(replies: &[u8], missing: &mut u64) -> Result<usize> {
    let mut taken = 0;
    while *missing > 0 {
        let rest = replies.get(taken..).unwrap_or_default();
        let Some(end) = rest.iter().position(|byte| *byte == b'\n') else { break };
        let line = std::str::from_utf8(rest.get(..end).unwrap_or_default())?.trim_end();
        let number = || line.get(1..).and_then(|number| number.parse::<i64>().ok()).unwrap_or(-1);
        let mut length = end + 1;
        match line.chars().next() {
            Some('-') => return Err(line.into()),
            // A null bulk string has no payload.
            Some('$') => length += usize::try_from(number()).map_or(0, |bytes| bytes + 2),
            // Count an array's elements as further replies.
            Some('*') => *missing += u64::try_from(number()).unwrap_or(0),
            _ => {}
        }
        if rest.len() < length {
            break;
        }
        taken += length;
        *missing -= 1;
    }
    Ok(taken)
}

/// A workload in which each client sends pipelines of `depth` commands.
#[derive(Clone, Copy)]
pub(super) struct Load<'a> {
    pub(super) words: &'a [&'a str],
    pub(super) clients: usize,
    pub(super) depth: usize,
    pub(super) time: Duration,
}

/// Runs `load` against the server at `address`.
pub(super) async fn run(address: SocketAddr, load: Load<'_>) -> Result<Speed> {
    let sequence = Arc::new(AtomicU64::new(0));
    let mut connections = Vec::new();
    for _ in 0..load.clients {
        connections
            .push(Connection::open(address, load.words, load.depth, sequence.clone()).await?);
    }
    let start = now();
    let working = connections.into_iter().map(|mut connection| {
        kvs::env::spawn(async move {
            let mut commands = 0;
            while start.elapsed() < load.time {
                connection.round().await.map_err(|error| error.to_string())?;
                commands += connection.commands;
            }
            Ok::<_, String>(commands)
        })
    });
    let mut commands = 0;
    for client in working.collect::<Vec<_>>() {
        commands += client.await??;
    }
    Ok(Speed::new(commands, start.elapsed()))
}

/// Sends a command for each of `numbers`, rounded up to whole pipelines. `words` must include [`KEY`]. Returns the rate and
/// the bytes of all replies.
pub(super) async fn send(
    address: SocketAddr,
    words: &[&str],
    numbers: Range<u64>,
    key: impl Fn(u64) -> u64,
) -> Result<(Speed, u64)> {
    send_in(address, 0, words, numbers, key).await
}

/// Like [`send`], in a database.
pub(super) async fn send_in(
    address: SocketAddr,
    database: u8,
    words: &[&str],
    numbers: Range<u64>,
    key: impl Fn(u64) -> u64,
) -> Result<(Speed, u64)> {
    let open = async |_| {
        Connection::open(address, words, PIPELINE, Arc::default()).await?.select(database).await
    };
    let mut connections = try_join_all((0..CLIENTS).map(open)).await?;
    let (next, start) = (AtomicU64::new(numbers.start), now());
    let client = async |connection: &mut Connection| -> Result<u64> {
        let mut reply_bytes = 0;
        while next.load(Ordering::Relaxed) < numbers.end {
            let next_key = || key(next.fetch_add(1, Ordering::Relaxed));
            reply_bytes += connection.round_with(next_key).await?;
        }
        Ok(reply_bytes)
    };
    let reply_bytes = try_join_all(connections.iter_mut().map(&client)).await?;
    let speed = Speed::new(next.load(Ordering::Relaxed) - numbers.start, start.elapsed());
    Ok((speed, reply_bytes.into_iter().sum()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_are_counted_however_they_are_fragmented() {
        let replies =
            b"+OK\r\n$-1\r\n$4\r\na\r\nb\r\n$0\r\n\r\n*2\r\n:1\r\n$1\r\nx\r\n*0\r\n:7\r\n+OK\r\n";
        for cut in 0..replies.len() {
            let (mut missing, mut input) = (7, replies[..cut].to_vec());
            let taken = take(&input, &mut missing).unwrap();
            input.drain(..taken);
            input.extend(&replies[cut..]);
            let taken = take(&input, &mut missing).unwrap();
            assert_eq!((missing, &input[taken..]), (0, &b"+OK\r\n"[..]), "cut at {cut}");
        }
        assert!(take(b"-ERR no\r\n", &mut 1).is_err());
    }
}
