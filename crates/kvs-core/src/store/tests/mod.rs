//! What stores make of engines that fail.

mod compaction;
mod durability;
mod faulty;
mod long_writes;
mod partial_failure;

use std::time::Duration;

/// Longer than anything takes.
const PATIENCE: Duration = Duration::from_secs(120);

async fn until(holds: impl Fn() -> bool) {
    let wait = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(PATIENCE, wait).await.unwrap();
}
