//! A sleep that doesn't need the runtime's timers.

use std::time::Duration;
use std::{io, thread};

use tokio::sync::oneshot;

/// Sleeps for `pause`. Uses a thread, because the application's runtime may have timers disabled.
pub async fn after(pause: Duration) -> io::Result<()> {
    if pause.is_zero() {
        return Ok(());
    }
    let (sender, receiver) = oneshot::channel::<()>();
    thread::Builder::new().name("kvs-pause".to_owned()).spawn(move || {
        thread::sleep(pause);
        drop(sender);
    })?;
    // Dropping the sender is the signal.
    receiver.await.ok();
    Ok(())
}
