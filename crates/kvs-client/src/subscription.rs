//! Wakes a client's waiting readers, over one connection that runs `ENTITY.WAIT` in a loop.
//!
//! The subscription belongs to the connection. Readers are woken when the server acknowledges their names and whenever the
//! connection fails, so they miss no commit during a failover. If the server refuses the command, readers
//! are woken periodically instead.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::entity::{Changes, RemoteSubscription};
use kvs_core::env::Background;
use parking_lot::Mutex;
use redis::cmd;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, timeout_at};

use crate::{ClientError, Link, Servers};

/// How long one `ENTITY.WAIT` blocks. It is below the reply timeout, so that a silent server is detected.
const WAIT_MS: u64 = 2_000;
/// The maximum number of names in one request.
const NAMES_MAX: usize = 1_024;
/// How often names without a reader are unsubscribed.
const PRUNE_INTERVAL: Duration = Duration::from_secs(10);
/// The delay between attempts to connect, and between two wake-ups while there is no subscription.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The number of such intervals after a refusal before the next server is asked.
const POLLS_AFTER_REFUSAL: usize = 25;

/// The subscriptions of a client's readers, and the task that serves them.
#[derive(Default)]
pub(crate) struct Subscriber {
    readers: Arc<Changes>,
    task: Mutex<Option<Background>>,
}

impl Subscriber {
    /// Returns the table that readers subscribe to, and starts the task if necessary. Returns `None` outside a runtime.
    pub(crate) fn changes(&self, servers: &Servers) -> Option<Arc<Changes>> {
        let mut task = self.task.lock();
        if task.as_ref().is_none_or(Background::is_over) {
            Handle::try_current().ok()?;
            let (readers, link) = (self.readers.clone(), servers.new_link());
            *task = Some(Background::run(async move {
                let names = RemoteSubscription::default();
                tokio::join!(track(&readers, &names), maintain(link, &readers, &names));
            }));
        }
        Some(self.readers.clone())
    }
}

/// Keeps `names` equal to the names that readers wait for.
async fn track(readers: &Changes, names: &RemoteSubscription) {
    loop {
        names.replace(readers.names());
        let next_prune = Instant::now() + PRUNE_INTERVAL;
        while Instant::now() < next_prune {
            let added = timeout_at(next_prune, readers.new_names()).await.unwrap_or_default();
            added.into_iter().for_each(|name| names.insert(name));
        }
    }
}

/// Subscribes at one server after another.
async fn maintain(mut link: Link, readers: &Changes, names: &RemoteSubscription) {
    loop {
        // Don't connect while there is no reader.
        names.updated().await;
        let polls = match subscribe(&mut link, readers, names).await {
            Ok(()) => 0,
            Err(error) if error.is_retryable() => 1,
            Err(_) => POLLS_AFTER_REFUSAL,
        };
        link.move_on();
        for _ in 0..polls {
            readers.notify_all();
            sleep(POLL_INTERVAL).await;
        }
        names.reset();
    }
}

/// Sends updates and passes notifications on, until a request fails or no name is left.
async fn subscribe(
    link: &mut Link,
    readers: &Changes,
    names: &RemoteSubscription,
) -> Result<(), ClientError> {
    let connection = link.connection().await?;
    while readers.has_subscribers() || !names.names().is_empty() {
        let update = names.take_update(NAMES_MAX);
        let mut request = cmd("ENTITY.WAIT");
        request.arg(if update.is_empty() { WAIT_MS } else { 0 });
        for (action, names) in [("ADD", &update.add), ("DROP", &update.remove)] {
            for name in names {
                request.arg(action).arg(&name[..]);
            }
        }
        let mut reply = pin!(connection.query::<Vec<Vec<u8>>>(&request, false));
        let changed = tokio::select! {
            biased;
            changed = &mut reply => changed?,
            // Any further request ends the wait.
            () = names.updated(), if update.is_empty() => tokio::try_join!(reply, connection.ping())?.0,
        };
        update.add.iter().for_each(|name| readers.notify(name));
        changed.iter().for_each(|name| readers.notify(name));
    }
    Ok(())
}
