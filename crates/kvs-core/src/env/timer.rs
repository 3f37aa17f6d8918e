//! Waiting where nobody has timers.

use std::time::Duration;
use std::{io, thread};

use tokio::sync::oneshot;

/// Ends after a while. A thread sees to that, as a program's runtime may have no timers.
pub async fn after(pause: Duration) -> io::Result<()> {
    if pause.is_zero() {
        return Ok(());
    }
    let (tell, told) = oneshot::channel::<()>();
    thread::Builder::new().name("kvs-pause".to_owned()).spawn(move || {
        thread::sleep(pause);
        drop(tell);
    })?;
    // It is told by being dropped.
    told.await.ok();
    Ok(())
}
