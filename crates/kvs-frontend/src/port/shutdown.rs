//! The shutdown signal that a listener shares with its connections.

use tokio::sync::watch;

/// Waits until `stop` is set or its sender is dropped.
pub async fn stopped(stop: &mut watch::Receiver<bool>) {
    // An error means that the sender was dropped.
    let _ = stop.wait_for(|stop| *stop).await;
}
