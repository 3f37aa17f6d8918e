//! Starts a primary and its standby, and waits for their progress.

use std::path::Path;
use std::pin::pin;
use std::time::Duration;

use kvs::env::Env;
use redis::cmd;
use serde_json::Value;
use tokio::time::timeout;

use super::Settings;
use crate::Result;
use crate::cluster::kvs::Processes;
use crate::cluster::metrics::Metrics;
use crate::cluster::resp::connect_to;
use crate::measure::retry;

const WAIT_MAX: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A node refreshes its metrics at most this often.
const SCRAPE_INTERVAL: Duration = Duration::from_secs(1);

/// Starts a ring, and waits until each node has all members and no rebalance.
pub(super) async fn start(settings: &Settings, nodes: usize, flags: &[&str]) -> Result<Processes> {
    let memory = format!("--memory={}MiB", settings.memory_mib);
    let mut flags = [flags, &[&memory]].concat();
    flags.extend(settings.serve_flags.split_whitespace());
    let ring = Processes::spawn(&settings.program()?, nodes, &flags).await?;
    for address in ring.addresses() {
        retry(WAIT_MAX, SCRAPE_INTERVAL / 4, async || {
            let text: String =
                cmd("RING.STATUS").query_async(&mut connect_to(*address, 0).await?).await?;
            let status: Value = serde_json::from_str(&text)?;
            let is_ready =
                status.get("members").and_then(Value::as_array).is_some_and(|it| it.len() == nodes)
                    && status.get("moving").is_none_or(Value::is_null)
                    && status.get("state").is_some_and(|it| it != "no_quorum");
            if is_ready { Ok(()) } else { Err(format!("the ring is not ready: {text}").into()) }
        })
        .await?;
    }
    Ok(ring)
}

/// Starts a ring that ships to the directory `backup`, and waits for its first base.
pub(super) async fn primary(settings: &Settings, nodes: usize, backup: &Path) -> Result<Processes> {
    let to = format!("--backup-to={}", backup.display());
    let ring = start(settings, nodes, &[&to, "--backup-continuous"]).await?;
    until_shipped(&ring).await?;
    Ok(ring)
}

/// Starts three nodes that follow the directory `backup`.
pub(super) async fn standby(settings: &Settings, backup: &Path) -> Result<Processes> {
    start(settings, 3, &[&format!("--standby-of={}", backup.display())]).await
}

/// Starts a primary and its standby with three nodes each, and waits until a round has arrived.
pub(super) async fn pair(settings: &Settings, backup: &Path) -> Result<(Processes, Processes)> {
    // The standby's nodes join while it is empty, so it needs no rebalance.
    let standby = standby(settings, backup).await?;
    let primary = primary(settings, 3, backup).await?;
    write(&primary, "ready").await?;
    read(&standby, "ready").await?;
    Ok((primary, standby))
}

/// Waits until the current time can be restored. Fails after a gap, because a new base would stand in for the segments.
pub(super) async fn until_shipped(primary: &Processes) -> Result {
    let (http, now_s) =
        (primary.first()?.addresses.http, Env::system().clock.now_ms() as f64 / 1e3);
    let gap_s = retry(WAIT_MAX, SCRAPE_INTERVAL / 2, async || {
        let metrics = Metrics::of(http).await?;
        let [from_s, until_s, gap_s] = [
            "kvs_backup_restorable_from_timestamp_seconds",
            "kvs_backup_restorable_until_timestamp_seconds",
            "kvs_backup_last_gap_timestamp_seconds",
        ]
        .map(|name| metrics.sum(name, ""));
        if from_s > 0.0 && until_s >= now_s {
            Ok(gap_s)
        } else {
            Err("the backup doesn't catch up".into())
        }
    })
    .await?;
    if gap_s > 0.0 { Err("the backup has a gap".into()) } else { Ok(()) }
}

/// Runs `work`, and returns its result with the longest lag of the backup that it has sampled, in milliseconds.
pub(super) async fn with_lag<T>(
    primary: &Processes,
    work: impl Future<Output = Result<T>>,
) -> Result<(T, f64)> {
    let (done, mut longest_s) = (tokio::sync::Notify::new(), 0.0_f64);
    let working = async {
        let result = work.await;
        done.notify_one();
        result
    };
    let sampling = async {
        let (mut done, mut is_done) = (pin!(done.notified()), false);
        while !is_done {
            is_done = timeout(SCRAPE_INTERVAL, &mut done).await.is_ok();
            let metrics = Metrics::of(primary.first()?.addresses.http).await?;
            longest_s = longest_s.max(metrics.sum("kvs_backup_lag_seconds", ""));
        }
        Ok(1e3 * longest_s)
    };
    futures_util::future::try_join(working, sampling).await
}

/// Sets `key` to 0, and retries until the ring accepts that.
pub(super) async fn write(ring: &Processes, key: &str) -> Result {
    let mut connection = connect_to(ring.address()?, 0).await?;
    retry(WAIT_MAX, POLL_INTERVAL, async || {
        Ok(cmd("SET").arg(key).arg(0).exec_async(&mut connection).await?)
    })
    .await
}

/// Waits until `key` exists, and returns its value.
pub(super) async fn read(ring: &Processes, key: &str) -> Result<u64> {
    let mut connection = connect_to(ring.address()?, 0).await?;
    retry(WAIT_MAX, POLL_INTERVAL, async || {
        let value: Option<u64> = cmd("GET").arg(key).query_async(&mut connection).await?;
        value.ok_or_else(|| format!("the key {key:?} doesn't arrive").into())
    })
    .await
}
