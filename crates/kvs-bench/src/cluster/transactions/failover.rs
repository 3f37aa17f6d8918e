//! Kills the coordinator of many trades, and measures how long their keys stay locked.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{try_join, try_join_all};
use redis::Cmd;
use tokio::time::timeout;

use super::market::{Market, Setup, key};
use super::workloads::{COUNTERS, TRADE};
use crate::Result;
use crate::cluster::pipeline::{KEY_SPACE, mix};
use crate::cluster::resp::connect_to;
use crate::measure::{now, retry};
use crate::report::Report;

/// With so few players, writing all their counters takes little time.
const PLAYERS: u64 = 200;
const GOAL_MS: f64 = 2_000.0;
const WAIT_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Reports the run whose keys stayed locked longest after the failover.
pub(super) async fn measure(setup: Setup<'_>, runs: u32, report: &mut Report) -> Result {
    let (setup, mut times) = (Setup { players: PLAYERS, is_routed: true, ..setup }, Vec::new());
    for _ in 0..runs {
        times.push(run(setup).await?);
    }
    let (failover, locked) = times.into_iter().max_by_key(|it| it.1).ok_or("no runs")?;
    report.value("from the kill to the failover", "ms", 1e3 * failover.as_secs_f64());
    let what = "from the failover until all keys are usable";
    report.bounded(what, "ms", GOAL_MS, 1e3 * locked.as_secs_f64());
    Ok(())
}

/// Returns the time from the kill to the failover, and from the failover until every counter has accepted a write.
async fn run(setup: Setup<'_>) -> Result<(Duration, Duration)> {
    let mut market = Market::open(setup).await?;
    let before = market.totals().await?;

    // The first node owns all the buyers and gets all the requests, so it coordinates every trade.
    let (addresses, owned_keys) =
        ([market.ring.first()?.addresses.http], market.owned_keys.clone());
    let load = setup.load(TRADE, &addresses, &owned_keys);
    let buyer = |n| mix(n) % PLAYERS;
    let warm_up = load.send_for(0, setup.time / 5, buyer).await?.operations();
    // The clients stay connected, so that the node cancels none of their requests before it dies.
    let mut trading = pin!(load.send(warm_up..KEY_SPACE, buyer));
    if let Ok(stopped) = timeout(setup.time, &mut trading).await {
        stopped?;
    }
    let killed = now();
    market.ring.kill(0);

    let owned = owned_keys.first().and_then(|keys| keys.first());
    let unlocked = key("{{key}}/unlocked", *owned.ok_or("no buyers")?);
    let failover = retry(WAIT_MAX, POLL_INTERVAL, async || {
        let mut connection = connect_to(market.ring.address()?, 0).await?;
        Cmd::incr(&unlocked, 0).exec_async(&mut connection).await?;
        Ok(killed.elapsed())
    });
    let writes = COUNTERS.map(|counter| {
        let (market, write) = (&market, move |n| Cmd::incr(key(counter, n), 0));
        retry(WAIT_MAX, POLL_INTERVAL, async move || market.for_each_player::<()>(write).await)
    });
    let (failover, _) = try_join(failover, try_join_all(writes)).await?;
    let locked = killed.elapsed() - failover;

    // The interrupted trades may or may not have committed, but each must be whole.
    let after = market.totals().await?;
    let paid = u64::try_from(before[0] - after[0]).unwrap_or(0);
    TRADE.audit(paid.max(warm_up), before, after)?;
    Ok((failover, locked))
}
