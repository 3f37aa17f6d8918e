//! Many readers of one feed on one node, against as many subscribers of a Redis channel.

use std::time::Duration;

use futures_util::future::{try_join, try_join_all};
use redis::aio::MultiplexedConnection;
use redis::{Cmd, cmd};
use tokio::time::interval;

use super::{connect, time};
use crate::Result;
use crate::cluster::kvs::Processes;
use crate::cluster::peers;
use crate::cluster::reader::{MESSAGE, Reader, subscribe};
use crate::measure::percentile;
use crate::report::Report;

const NAME: &str = "final";
const MESSAGES: usize = 100;
/// Ten messages a second.
const PERIOD: Duration = Duration::from_millis(100);

/// Reports the cost of an event and of a reader, and how much the readers slow the writer.
pub(super) async fn measure(count: u32, report: &mut Report) -> Result {
    let nodes = Processes::single().await?;
    let node = nodes.first()?;
    let (mut writer, mut add) = (connect(node.addresses.resp).await?, cmd("FEED.ADD"));
    add.arg(NAME).arg(MESSAGE);
    let alone_us = send(&add, &mut writer).await?;

    let idle_kib = node.server.resident_kib()?;
    let mut readers = subscribe(count, |_| Reader::of_feed(node.addresses.http, NAME)).await?;
    let (add_us, event_us) =
        deliver(&add, &mut writer, &mut readers, || node.server.cpu_seconds()).await?;
    let kib = node.server.resident_kib()?.saturating_sub(idle_kib) as f64 / f64::from(count);
    drop((readers, nodes));

    let redis = redis_cost(count).await?.map(|cost| ("redis PUBLISH".to_owned(), 1e3 * cost));
    let goal = redis.as_ref().map(|_| 2.0);
    report.add(&format!("{count} readers, CPU per event"), "ns", redis, 1e3 * event_us, goal);
    report.bounded(&format!("{count} readers, memory per reader"), "KiB", 30.0, kib);
    let alone = Some(("no readers".to_owned(), alone_us));
    report.add(&format!("{count} readers, p50 of the add"), "µs", alone, add_us, None);
    Ok(())
}

/// Returns the CPU time of Redis per delivered message in microseconds, if Redis is installed.
async fn redis_cost(count: u32) -> Result<Option<f64>> {
    let Some(redis) = peers::redis().await? else { return Ok(None) };
    let address = redis.address;
    let (mut writer, mut publish) = (connect(address).await?, cmd("PUBLISH"));
    publish.arg(NAME).arg(MESSAGE);
    cmd("CONFIG").arg("SET").arg("maxclients").arg(count + 10).exec_async(&mut writer).await?;
    let mut readers = subscribe(count, |_| Reader::of_channel(address, NAME)).await?;
    Ok(Some(deliver(&publish, &mut writer, &mut readers, || redis.cpu_seconds()).await?.1))
}

/// Sends all messages and waits until every reader has them. Returns the median latency of the command and the server's
/// CPU time per delivered message, in microseconds.
async fn deliver(
    command: &Cmd,
    writer: &mut MultiplexedConnection,
    readers: &mut [Reader],
    cpu_seconds: impl Fn() -> Result<f64>,
) -> Result<(f64, f64)> {
    let before = cpu_seconds()?;
    let receiving = try_join_all(readers.iter_mut().map(|reader| reader.receive(MESSAGES)));
    let (latency, _) = try_join(send(command, writer), receiving).await?;
    Ok((latency, 1e6 * (cpu_seconds()? - before) / (MESSAGES * readers.len()) as f64))
}

/// Sends all messages, and returns the median latency in microseconds.
async fn send(command: &Cmd, writer: &mut MultiplexedConnection) -> Result<f64> {
    let (mut ticks, mut latencies) = (interval(PERIOD), Vec::new());
    for _ in 0..MESSAGES {
        ticks.tick().await;
        latencies.push(time(command, writer).await?);
    }
    Ok(percentile(&mut latencies, 50))
}
