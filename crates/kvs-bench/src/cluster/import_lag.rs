//! The lag of `kvs import --follow`: the time from a write in Redis until kvs returns it.

use std::net::SocketAddr;
use std::process::Command;
use std::time::Duration;

use redis::aio::MultiplexedConnection;
use redis::cmd;

use super::kvs::Processes;
use super::peers::{Peer, REDIS};
use super::process::{self, Server};
use super::resp::connect_to;
use crate::Result;
use crate::measure::{now, percentile, retry};
use crate::report::Report;

/// 20,000 writes a second, for 20 seconds.
const TICK: Duration = Duration::from_millis(10);
const WRITES_PER_TICK: u32 = 200;
const TICKS: u32 = 2_000;
const KEYS: u32 = 100_000;
const LAG_GOAL_MS: f64 = 1_000.0;
const WAIT_MAX: Duration = Duration::from_secs(120);

pub(super) async fn measure(report: &mut Report) -> Result {
    for (setup, nodes, database) in
        [("one node", 1, 0_u8), ("three nodes", 3, 1), ("three nodes", 3, 0)]
    {
        let (ring, redis) = (Processes::start(nodes, &[]).await?, Peer::start(REDIS).await?);
        let mut import = Command::new(process::kvs()?);
        import.args(["import", "--follow", &format!("redis://{}", redis.address)]);
        import.args(["--db", &database.to_string(), "--connect", &ring.address()?.to_string()]);
        // The importer has no port of its own to wait for.
        let _importer = Server::start(&mut import, redis.address).await?;
        let source = &mut connect_to(redis.address, 0).await?;
        let target = &mut connect_to(ring.address()?, database).await?;
        probe(source, target).await?;

        let probes = async {
            let (start, mut lags) = (now(), Vec::new());
            while start.elapsed() < TICK * TICKS {
                lags.push(probe(source, target).await?);
            }
            // If the import falls behind, this probe shows by how much.
            probe(source, target).await.map(|last| [lags, vec![last]].concat())
        };
        let (rate, mut lags) = futures_util::future::try_join(write(redis.address), probes).await?;
        let what = format!("import into {setup}, database {database}");
        let longest_ms = 1e3 * lags.iter().max().map_or(0.0, Duration::as_secs_f64);
        report.add(&what, "operations/s", None, rate, None);
        report.add(&format!("{what}, lag p50"), "ms", None, percentile(&mut lags, 50) / 1e3, None);
        report.add(&format!("{what}, longest lag"), "ms", None, longest_ms, Some(LAG_GOAL_MS));
    }
    Ok(())
}

/// Writes strings with a TTL, counters, hashes and lists, and returns the rate that it has reached.
async fn write(source: SocketAddr) -> Result<f64> {
    let (mut source, value) = (connect_to(source, 0).await?, "x".repeat(100));
    let (start, mut ticks) = (now(), tokio::time::interval(TICK));
    for tick in 0..TICKS {
        ticks.tick().await;
        let mut pipeline = redis::pipe();
        for n in tick * WRITES_PER_TICK..(tick + 1) * WRITES_PER_TICK {
            let key = n % KEYS;
            match key % 4 {
                0 => pipeline.cmd("SETEX").arg(key).arg(600).arg(&value),
                1 => pipeline.cmd("INCR").arg(key),
                2 => pipeline.cmd("HSET").arg(key).arg(tick).arg(&value),
                _ => pipeline.cmd("LPUSH").arg(key).arg(&value),
            };
        }
        pipeline.exec_async(&mut source).await?;
    }
    Ok(f64::from(TICKS * WRITES_PER_TICK) / start.elapsed().as_secs_f64())
}

async fn probe(
    source: &mut MultiplexedConnection,
    target: &mut MultiplexedConnection,
) -> Result<Duration> {
    let start = now();
    let written: u64 = cmd("INCR").arg("probe").query_async(source).await?;
    retry(WAIT_MAX, TICK, async || {
        let found: Option<u64> = cmd("GET").arg("probe").query_async(&mut *target).await?;
        if found == Some(written) {
            Ok(start.elapsed())
        } else {
            Err("a write doesn't arrive".into())
        }
    })
    .await
}
