//! Tells a continuous backup how long a flush lasts.

use std::time::Duration;

use kvs_core::DbaError;
use kvs_rng::log::shipping::Marker;
use tokio::time::Instant;

use crate::jobs::heartbeat::with_heartbeat;
use crate::kvs::Kvs;

/// The interval of the markers. It is shorter than a round, so a replay from a base inside the flush finds one.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// Runs `flush` between markers, so that a replay refuses the times at which only some keys were deleted.
pub async fn flushing<T, E: From<DbaError>>(
    kvs: &Kvs,
    flush: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    let Some(logs) = kvs.node().map(|node| node.logs()).filter(|logs| logs.is_shipping()) else {
        return flush.await;
    };
    let (id, started) = (kvs.env.random.next_u64(), Instant::now());
    let mark = |is_done| async move {
        let elapsed_ms = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);
        Marker::Flush { id, elapsed_ms, is_done }.ship(logs, None).await
    };
    Marker::Flush { id, elapsed_ms: 0, is_done: false }.ship(logs, None).await?;
    let flushed = with_heartbeat(HEARTBEAT, || mark(false), flush).await?;
    // Without this marker, the flush counts as unfinished until its last heartbeat lapses.
    let _ = mark(true).await;
    Ok(flushed)
}
