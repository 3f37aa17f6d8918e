//! Detects that this node is cut off from its cluster, or has left it. Its streams would otherwise stay open without events, and their
//! readers would never move to another node.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use kvs::Kvs;
use kvs::env::Background;
use kvs_frontend::status::Node;
use tokio::time::{sleep, timeout};

/// The pause between two checks.
const INTERVAL: Duration = Duration::from_secs(2);
/// The number of names that a check reads. They are spread over the buckets, and don't have to exist.
const PROBES: usize = 16;
/// How long a probe may take, which is longer than a failover.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Checks the node until it is dropped.
pub(super) struct Watchdog {
    pub(super) is_cut_off: Arc<AtomicBool>,
    _task: Background,
}

impl Watchdog {
    pub(super) fn start(node: Arc<dyn Node>, kvs: Kvs) -> Self {
        let is_cut_off = Arc::new(AtomicBool::new(false));
        let flag = is_cut_off.clone();
        let task = Background::run(async move {
            loop {
                sleep(INTERVAL).await;
                // Readiness alone is too strict: a full disk, or one bucket without a quorum, stops few streams or none.
                let is_cut_off =
                    has_left(&kvs) || node.ready().await.is_err() && most_reads_fail(&kvs).await;
                flag.store(is_cut_off, Ordering::Relaxed);
            }
        });
        Self { is_cut_off, _task: task }
    }
}

/// Returns whether the node is no longer a member. Its reads may still work, but it doesn't hear of changes.
pub(super) fn has_left(kvs: &Kvs) -> bool {
    kvs.node().is_some_and(|node| node.layout().is_some_and(|it| it.member(node.id()).is_none()))
}

async fn most_reads_fail(kvs: &Kvs) -> bool {
    let probes = (0..PROBES).map(|n| timeout(PROBE_TIMEOUT, kvs.type_of(format!("probe/{n}"))));
    let replies = join_all(probes).await;
    replies.iter().filter(|reply| matches!(reply, Ok(Ok(_)))).count() < PROBES / 2
}
