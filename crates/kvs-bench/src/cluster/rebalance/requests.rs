//! Client load during a rebalance.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::ring::Ring;
use super::rows::{Numbers, Rows};
use crate::Result;
use crate::cluster::load::{Client, Target};
use crate::measure::{now, percentile};

/// The number of clients, each with one request in flight.
const CLIENTS: usize = 16;
/// The time limit for retries of one request, and the pause between them.
const REPEAT_MAX: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(10);

/// Running clients.
pub(super) struct Requests {
    stop: Arc<AtomicBool>,
    clients: Vec<JoinHandle<Result<Latencies>>>,
}

/// The latency of each request.
#[derive(Default)]
pub(super) struct Latencies {
    gets: Vec<Duration>,
    puts: Vec<Duration>,
}

impl Requests {
    /// Starts the clients. Each alternates between a get and a put.
    pub(super) async fn begin(ring: &Ring, rows: &Rows) -> Result<Self> {
        let (stop, target) = (Arc::new(AtomicBool::new(false)), ring.clients());
        let mut clients = Vec::new();
        for n in 0..CLIENTS {
            let (client, rows, stop) = (target.client(n).await?, rows.clone(), stop.clone());
            clients.push(kvs::env::spawn(async move {
                work(client, rows, Numbers(n as u64), &stop).await
            }));
        }
        Ok(Self { stop, clients })
    }

    /// Stops the clients and returns their latencies.
    pub(super) async fn end(self) -> Result<Latencies> {
        self.stop.store(true, Ordering::Relaxed);
        let mut all = Latencies::default();
        for client in self.clients {
            let Latencies { gets, puts } = client.await??;
            all.gets.extend(gets);
            all.puts.extend(puts);
        }
        Ok(all)
    }
}

impl Latencies {
    /// Returns the p99 latency of gets and of puts, in milliseconds.
    pub(super) fn p99(self) -> [(&'static str, f64); 2] {
        [("get", self.gets), ("put", self.puts)]
            .map(|(name, mut times)| (name, percentile(&mut times, 99) / 1e3))
    }
}

async fn work(
    mut client: Box<dyn Client>,
    rows: Rows,
    mut numbers: Numbers,
    stop: &AtomicBool,
) -> Result<Latencies> {
    let mut latencies = Latencies::default();
    while !stop.load(Ordering::Relaxed) {
        let key = Rows::key(numbers.next(rows.count()));
        latencies.gets.push(request(&mut *client, &key, None).await?);
        let key = Rows::key(numbers.next(rows.count()));
        let value = rows.value(numbers.next(rows.count()));
        latencies.puts.push(request(&mut *client, &key, Some(value)).await?);
    }
    Ok(latencies)
}

/// Puts `value`, or gets the key if there is none, and returns the latency including retries. A request can be refused
/// while a node joins or a bucket is handed over.
pub(super) async fn request(
    client: &mut dyn Client,
    key: &[u8],
    value: Option<&[u8]>,
) -> Result<Duration> {
    let began = now();
    loop {
        let done = match value {
            Some(value) => client.put(key, value).await,
            None => client.get(key).await,
        };
        match done {
            Ok(()) => return Ok(began.elapsed()),
            Err(error) if began.elapsed() > REPEAT_MAX => return Err(error),
            Err(_) => sleep(PAUSE).await,
        }
    }
}
