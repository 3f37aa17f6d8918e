//! A big bucket whose only majority depends on a slow transfer.
//!
//! In some runs, after the other faults, one replica of a feed goes down and the feed grows by several MiB. The replica
//! returns behind a slow link, and a second replica goes down before the snapshot has arrived. The feed must accept
//! entries again while that second replica is still down.

use std::time::Duration;

use kvs_consistency::Executor;
use kvs_core::Result;
use tokio::time::{Instant, sleep};

use crate::random::Draw;
use crate::scenario::{Drill, Scenario};
use crate::world::World;

const FEED: &str = "feed/big";
/// The feed grows by this many entries of this size.
const ENTRIES: u64 = 24;
const ENTRY_BYTES: usize = 256 << 10;
/// How long one attempt to append keeps retrying, and the pause between retries.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(100);

/// The roles of the feed's three replicas, and the timing.
pub(crate) struct Plan {
    /// The replica that is down while the feed grows, and then restarts.
    pub(crate) returning: usize,
    /// The replica that is stopped next.
    pub(crate) stopped: usize,
    /// The replica that stays up and runs the clients.
    pub(crate) survivor: usize,
    /// The bandwidth of the returning node's links, in bytes per second.
    pub(crate) bandwidth: u64,
    /// The time between the return and the next stop.
    pub(crate) pause_ms: u64,
}

/// Returns whether the seed of `scenario` selects this fault. It needs short logs, or the feed would have to exceed 64
/// MiB. Runs with a restore drill skip it, because the feed would slow down the restore.
pub(crate) fn is_drawn(scenario: &Scenario) -> bool {
    scenario.short_logs
        && scenario.drill != Some(Drill::Restore)
        && Draw::new(scenario.seed, "big bucket").chance(40)
}

impl Plan {
    /// Returns the plan for `world`, if its seed selects the fault and the feed has three running replicas.
    pub(crate) fn draw(world: &World) -> Option<Self> {
        let layout = world
            .newest_layout()
            .filter(|_| is_drawn(&world.scenario) && world.scenario.operations.is_empty())?;
        let replicas = layout.replicas(layout.bucket_of(FEED.as_bytes()));
        let reports = world.reports().into_iter();
        let holders = reports.filter(|(_, report)| replicas.contains(&report.status.node));
        let mut nodes: Vec<usize> = holders.map(|(node, _)| node).collect();
        if nodes.len() != 3 || replicas.len() != 3 {
            return None;
        }
        let draw = Draw::new(world.scenario.seed, "big bucket roles");
        let mut pick = || nodes.swap_remove(draw.index(nodes.len()));
        Some(Self {
            returning: pick(),
            stopped: pick(),
            survivor: pick(),
            bandwidth: draw.between(800 << 10, 1_400 << 10),
            pause_ms: draw.between(0, 1_500),
        })
    }
}

/// Fills the feed. A retry continues where the last attempt ended.
pub(crate) async fn grow(entities: &Executor) -> Result<()> {
    let (feed, entry) = (entities.feed::<String>(FEED), "x".repeat(ENTRY_BYTES));
    for _ in feed.len().await?..ENTRIES {
        feed.add(&entry).await?;
    }
    Ok(())
}

/// Appends a small entry. Returns whether it follows all the large ones.
pub(crate) async fn append(entities: &Executor) -> Result<bool> {
    let (feed, until) = (entities.feed::<String>(FEED), Instant::now() + RETRY_TIMEOUT);
    loop {
        match feed.add(&String::new()).await {
            Err(_) if Instant::now() < until => sleep(PAUSE).await,
            added => return added.map(|eid| eid.0 > ENTRIES),
        }
    }
}
