//! Keeps archives from filling the disk that the store needs.

use std::time::Duration;

use kvs::Kvs;
use tokio::time::sleep;

/// How often free disk space is checked while an archive is written.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Runs `work`, which writes to disk, and cancels it before it uses up the space that the store needs.
///
/// # Errors
/// Fails once free disk space drops below the store's reserve.
pub(crate) async fn unless_disk_full<T>(
    kvs: &Kvs,
    work: impl Future<Output = T>,
) -> Result<T, String> {
    let is_full = || {
        let space = kvs.node().and_then(|node| node.store().disk_room());
        space.is_some_and(|space| space.free < space.reserve)
    };
    let filled = async {
        while !is_full() {
            sleep(CHECK_INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        () = filled => Err("free disk space is below the store's reserve".to_owned()),
        done = work => Ok(done),
    }
}
