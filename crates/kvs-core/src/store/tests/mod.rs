//! Tests of how a store handles engine failures.

mod compaction;
mod durability;
mod faulty;
mod long_writes;
mod partial_failure;

use std::time::Duration;

/// An upper bound that only a hang reaches.
const TIMEOUT: Duration = Duration::from_secs(120);

async fn until(holds: impl Fn() -> bool) {
    let wait = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, wait).await.unwrap();
}
