//! A lightweight client for the Redis protocol and HTTP. It shares the cores with the server, so it pre-encodes its
//! pipelines and only skips over the replies.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::http;
use crate::Result;
use crate::measure::{Speed, now};

/// The default length of values.
pub(super) const VALUE_BYTES: usize = 100;
/// The default number of clients, which three nodes can share equally.
pub(super) const CLIENTS: usize = 48;
/// The start of each key.
const PREFIX: &str = "key:";
/// The number of digits in a key or a number.
const DIGITS: usize = 12;
/// The number of keys with that many digits.
pub(super) const KEY_SPACE: u64 = 1_000_000_000_000;
/// The distance between consecutive [`scattered`] keys. It is coprime to [`KEY_SPACE`], so no key repeats.
const KEY_STEP: u128 = 618_033_988_749;
/// Waits up to 50 ms until one replica has the connection's writes. With three copies, that is a majority.
const WAIT: &str = "WAIT 1 50";
/// Maximum time until a replica has a pipeline's writes.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// How a [`Load`] sends its requests.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Protocol {
    Redis,
    /// Like `Redis`, and each pipeline ends with [`WAIT`], which doesn't count as a request.
    RedisWithWait,
    /// The request is one call for [`http::encode`], without `{random}`. The depth must be 1.
    Http,
}

/// Clients that send the same request over and over, in pipelines.
#[derive(Clone, Copy)]
pub(super) struct Load<'a> {
    /// The servers, over which the clients are spread.
    pub(super) addresses: &'a [SocketAddr],
    pub(super) protocol: Protocol,
    pub(super) database: u8,
    /// An inline command that each client sends first.
    pub(super) setup: Option<&'a str>,
    /// One or more commands, separated by `;`. These words are placeholders:
    ///
    /// | word | replacement |
    /// |---|---|
    /// | `{key}` | the next key |
    /// | `{number}` | a random number below `scores` |
    /// | `{other}` | over HTTP, the key whose numeric part is that number |
    /// | `{value}` | a constant value |
    /// | `{random}` | a random value |
    pub(super) request: &'a str,
    pub(super) clients: usize,
    /// The number of requests in a pipeline.
    pub(super) depth: usize,
    pub(super) key_bytes: usize,
    pub(super) value_bytes: usize,
    pub(super) scores: u64,
    /// The numeric parts of the keys that each server owns. If it has any, a client sends only its server's keys.
    pub(super) owned_keys: &'a [Vec<u64>],
}

/// The result of a [`Load`].
pub(super) struct Sent {
    /// The number of requests, and their total duration.
    pub(super) speed: Speed,
    pub(super) reply_bytes: u64,
    /// The latency of each pipeline.
    pub(super) latencies: Vec<Duration>,
}

impl<'a> Load<'a> {
    pub(super) fn new(addresses: &'a [SocketAddr], request: &'a str) -> Self {
        Self {
            addresses,
            protocol: Protocol::Redis,
            database: 0,
            setup: None,
            request,
            clients: CLIENTS,
            depth: 16,
            key_bytes: PREFIX.len() + DIGITS,
            value_bytes: VALUE_BYTES,
            scores: KEY_SPACE,
            owned_keys: &[],
        }
    }

    /// Sends a request for each of `numbers`, rounded up to whole pipelines. Each client sends an equal share.
    ///
    /// `key` maps the position of a `{key}`, counted from request 0, to the key's numeric part. An error reply fails the run.
    pub(super) async fn send(self, numbers: Range<u64>, key: impl Fn(u64) -> u64) -> Result<Sent> {
        let addresses = self.addresses.iter().cycle().take(self.clients);
        let opening =
            addresses.map(|address| Connection::open(*address, self.protocol, self.database));
        let mut connections = try_join_all(opening).await?;
        if let Some(setup) = self.setup.map(|setup| format!("{setup}\r\n")) {
            try_join_all(connections.iter_mut().map(|it| it.exchange(setup.as_bytes(), 1))).await?;
        }
        let (pipeline, key, start) = (Pipeline::encode(self), &key, now());
        let clients = connections.into_iter().enumerate().map(|(client, mut connection)| {
            let firsts = numbers.clone().step_by(self.depth).skip(client).step_by(self.clients);
            let mut pipeline = pipeline.clone();
            let key = move |n| self.owned_key(client, key(n));
            async move {
                let (mut reply_bytes, mut latencies) = (0, Vec::new());
                for first in firsts {
                    pipeline.fill_in(self, connection.address, first, key);
                    let start = now();
                    reply_bytes += connection.run(&pipeline).await?;
                    latencies.push(start.elapsed());
                }
                Result::Ok((reply_bytes, latencies))
            }
        });
        let (reply_bytes, latencies): (Vec<u64>, Vec<Vec<Duration>>) =
            try_join_all(clients).await?.into_iter().unzip();
        let (took, latencies) = (start.elapsed(), latencies.concat());
        let speed = Speed::new((latencies.len() * self.depth) as u64, took);
        Ok(Sent { speed, reply_bytes: reply_bytes.into_iter().sum(), latencies })
    }

    /// Like [`send`](Self::send), with the requests from number `first` on, for about `time`.
    pub(super) async fn send_for(
        self,
        first: u64,
        time: Duration,
        key: impl Fn(u64) -> u64,
    ) -> Result<Speed> {
        let (start, mut speed, in_flight) =
            (now(), Speed::default(), (self.clients * self.depth) as u64);
        let mut count = in_flight;
        while start.elapsed() < time {
            let next = first + speed.operations();
            speed.join(self.send(next..next + count, &key).await?.speed);
            let left = time.saturating_sub(start.elapsed()).min(time / 3);
            count =
                ((speed.per_second() * left.as_secs_f64()) as u64 + 1).next_multiple_of(in_flight);
        }
        Ok(speed)
    }

    /// Returns the key with this numeric part.
    pub(super) fn key(self, number: u64) -> String {
        let digits = self.key_bytes - PREFIX.len();
        format!("{PREFIX}{number:0digits$}")
    }

    /// Maps `key` to one that the server of this `client` owns, if the load is routed.
    fn owned_key(self, client: usize, key: u64) -> u64 {
        let keys = self.owned_keys.get(client % self.addresses.len());
        keys.and_then(|keys| keys.get(key as usize % keys.len())).copied().unwrap_or(key)
    }

    /// Returns the `n`-th `{number}`. Callers derive keys from `mix(n)`, and a key must not determine its number.
    fn number(self, n: u64) -> u64 {
        mix(!n) % self.scores
    }

    /// Encodes the `n`-th request as an HTTP call, with an idempotency key that no other request has.
    fn http_request(self, host: SocketAddr, n: u64, key: u64) -> Vec<u8> {
        let call = self
            .request
            .replace("{key}", &self.key(key))
            .replace("{other}", &self.key(self.number(n)))
            .replace("{number}", &self.number(n).to_string())
            .replace("{value}", &".".repeat(self.value_bytes));
        let id = (u128::from(mix(n)) << 64) | u128::from(mix(!n));
        http::encode(&call, host, self.database, id)
    }
}

/// An encoded pipeline, and the offsets at which its placeholders end.
#[derive(Clone, Default)]
struct Pipeline {
    bytes: Vec<u8>,
    commands: u64,
    keys: Vec<usize>,
    numbers: Vec<usize>,
    random_values: Vec<usize>,
}

impl Pipeline {
    fn encode(load: Load<'_>) -> Self {
        if load.protocol == Protocol::Http {
            // Numbers in JSON vary in length, so `fill_in` encodes each request from scratch.
            return Self { commands: 1, ..Self::default() };
        }
        let (mut pipeline, key_bytes) = (Self::default(), load.key_bytes);
        let commands = (0..load.depth).flat_map(|_| load.request.split_terminator(';'));
        let wait = (load.protocol == Protocol::RedisWithWait).then_some(WAIT);
        for words in commands.chain(wait).map(str::split_whitespace) {
            pipeline.commands += 1;
            pipeline.bytes.extend(format!("*{}\r\n", words.clone().count()).into_bytes());
            for word in words {
                let (content, ends) = match word {
                    "{key}" => (format!("{PREFIX:0<key_bytes$}"), Some(&mut pipeline.keys)),
                    "{number}" => ("0".repeat(DIGITS), Some(&mut pipeline.numbers)),
                    "{value}" => (".".repeat(load.value_bytes), None),
                    "{random}" => (".".repeat(load.value_bytes), Some(&mut pipeline.random_values)),
                    word => (word.to_owned(), None),
                };
                pipeline.bytes.extend(format!("${}\r\n{content}", content.len()).into_bytes());
                if let Some(ends) = ends {
                    ends.push(pipeline.bytes.len());
                }
                pipeline.bytes.extend(b"\r\n");
            }
        }
        pipeline
    }

    /// Overwrites the placeholders for the requests from number `first` on.
    fn fill_in(&mut self, load: Load<'_>, host: SocketAddr, first: u64, key: impl Fn(u64) -> u64) {
        if load.protocol == Protocol::Http {
            self.bytes = load.http_request(host, first, key(first));
            return;
        }
        let positions = |ends: &[usize]| first * (ends.len() / load.depth) as u64..;
        for (end, n) in self.keys.iter().zip(positions(&self.keys)) {
            write_digits(&mut self.bytes, *end, key(n));
        }
        for (end, n) in self.numbers.iter().zip(positions(&self.numbers)) {
            write_digits(&mut self.bytes, *end, load.number(n));
        }
        for (end, n) in self.random_values.iter().zip(positions(&self.random_values)) {
            let value = self.bytes.get_mut(end - load.value_bytes..*end).unwrap_or_default();
            for (chunk, seed) in value.chunks_mut(8).zip(n * load.value_bytes as u64..) {
                chunk.iter_mut().zip(mix(seed).to_le_bytes()).for_each(|(to, from)| *to = from);
            }
        }
    }
}

struct Connection {
    address: SocketAddr,
    protocol: Protocol,
    stream: TcpStream,
    replies: Vec<u8>,
    /// Whether the last reply was 0, which [`WAIT`] returns when it times out.
    is_last_reply_zero: bool,
}

impl Connection {
    async fn open(address: SocketAddr, protocol: Protocol, database: u8) -> Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let replies = Vec::with_capacity(16 << 10);
        let mut connection = Self { address, protocol, stream, replies, is_last_reply_zero: false };
        if database > 0 && protocol != Protocol::Http {
            connection.exchange(format!("SELECT {database}\r\n").as_bytes(), 1).await?;
        }
        Ok(connection)
    }

    /// Sends `pipeline`, and returns the total size of its replies. Repeats its [`WAIT`] until that succeeds.
    async fn run(&mut self, pipeline: &Pipeline) -> Result<u64> {
        if self.protocol != Protocol::RedisWithWait {
            return self.exchange(&pipeline.bytes, pipeline.commands).await;
        }
        let replicated = async {
            let reply_bytes = self.exchange(&pipeline.bytes, pipeline.commands).await?;
            while self.is_last_reply_zero {
                // Kvrocks sometimes fails to ask its replicas for an acknowledgement until the next write.
                self.exchange(format!("INCR waits\r\n{WAIT}\r\n").as_bytes(), 2).await?;
            }
            Ok(reply_bytes)
        };
        let late = |_| Err(format!("no replica confirmed a write within {WAIT_MAX:?}").into());
        timeout(WAIT_MAX, replicated).await.unwrap_or_else(late)
    }

    /// Sends `requests`, waits for `missing` replies, and returns their total size.
    async fn exchange(&mut self, requests: &[u8], mut missing: u64) -> Result<u64> {
        self.stream.write_all(requests).await?;
        let mut reply_bytes = 0;
        while missing > 0 {
            if self.stream.read_buf(&mut self.replies).await? == 0 {
                return Err("the server closed the connection".into());
            }
            let taken = match self.protocol {
                Protocol::Redis | Protocol::RedisWithWait => take(&self.replies, &mut missing)?,
                Protocol::Http => http::take(&self.replies, &mut missing)?,
            };
            self.is_last_reply_zero = self.replies.ends_with(b":0\r\n");
            self.replies.drain(..taken);
            reply_bytes += taken as u64;
        }
        Ok(reply_bytes)
    }
}

/// Returns the key with this numeric part.
pub(super) fn key_text(number: u64) -> String {
    format!("{PREFIX}{number:0DIGITS$}")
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

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};

    use futures_util::future::join;
    use tokio::net::TcpListener;
    use tokio::runtime::Builder;

    use super::*;

    const HOST: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 80);

    /// Returns the pipeline from request `first` on, with spaces for line breaks, and its number of replies.
    fn encoded(load: Load<'_>, first: u64) -> (String, u64) {
        let mut pipeline = Pipeline::encode(load);
        pipeline.fill_in(load, HOST, first, |n| n);
        (String::from_utf8_lossy(&pipeline.bytes).replace("\r\n", " "), pipeline.commands)
    }

    #[test]
    fn placeholders_are_numbered_across_requests() {
        let request = "GET {key}; ZADD {key} {number} {value};";
        let sizes = Load { key_bytes: 17, value_bytes: 2, ..Load::new(&[], request) };
        let load = Load { depth: 1, scores: 1, ..sizes };
        let expected = "*2 $3 GET $17 key:0000000000006 \
                        *4 $4 ZADD $17 key:0000000000007 $12 000000000000 $2 .. ";
        assert_eq!(encoded(load, 3), (expected.to_owned(), 2));
    }

    #[test]
    fn a_pipeline_waits_for_a_replica_once() {
        let load = Load { protocol: Protocol::RedisWithWait, depth: 2, ..Load::new(&[], "INCR n") };
        let expected = "*2 $4 INCR $1 n *2 $4 INCR $1 n *3 $4 WAIT $1 1 $2 50 ";
        assert_eq!(encoded(load, 0), (expected.to_owned(), 3));
    }

    #[test]
    fn a_wait_that_times_out_is_repeated_after_a_write() {
        let primary = async |listener: TcpListener| {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut received = Vec::new();
            for (waits, replies) in [(1, "+OK\r\n:0\r\n"), (2, ":1\r\n:1\r\n")] {
                while String::from_utf8_lossy(&received).matches("50\r\n").count() < waits {
                    assert_ne!(stream.read_buf(&mut received).await.unwrap(), 0, "no WAIT");
                }
                stream.write_all(replies.as_bytes()).await.unwrap();
            }
            received
        };
        Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let addresses = [listener.local_addr().unwrap()];
            let load = Load { clients: 1, depth: 1, ..Load::new(&addresses, "SET a b") };
            let load = Load { protocol: Protocol::RedisWithWait, ..load };
            let (received, sent) = join(primary(listener), load.send(0..1, |n| n)).await;
            assert!(received.ends_with(b"INCR waits\r\nWAIT 1 50\r\n"));
            assert_eq!(sent.unwrap().speed.operations(), 1);
        });
    }

    #[test]
    fn http_requests_have_the_same_keys_and_distinct_idempotency_keys() {
        let load = |request| {
            let sizes = Load { key_bytes: 17, value_bytes: 2, ..Load::new(&[], request) };
            Load { protocol: Protocol::Http, depth: 1, scores: 1, ..sizes }
        };
        let (request, replies) = encoded(load("POST /{key} [{number},{value}]"), 6);
        assert!(request.starts_with("POST /key%3A0000000000006 HTTP/1.1 "), "{request}");
        assert!(request.ends_with(" [0,..]"), "{request}");
        assert_eq!(replies, 1);
        assert_ne!(encoded(load("POST /a b"), 6), encoded(load("POST /a b"), 7));
    }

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
