//! Resolves the seed names in `join`.
//!
//! A name may not resolve yet, for example if its machine starts later, and its address may change. So names are
//! resolved repeatedly, and the node uses whichever addresses it has.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use kvs_core::env::Background;
use kvs_core::env::net::Network;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// How long to wait for the first lookup of all names.
const FIRST_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause between rounds of lookups.
const PAUSE: Duration = Duration::from_secs(5);
/// The maximum number of concurrent lookups. Each may block a thread indefinitely.
const LOOKUPS_AT_ONCE: usize = 16;

/// The addresses of each name, or `None` before its first lookup.
type Resolved = Vec<Option<Vec<SocketAddr>>>;

/// The seeds' addresses, which are refreshed until this is dropped.
pub(super) struct Seeds {
    resolved: watch::Receiver<Resolved>,
    _lookups: Background,
}

impl Seeds {
    pub(super) fn new(names: Vec<String>, network: Arc<dyn Network>) -> Self {
        let (sender, resolved) = watch::channel(vec![None; names.len()]);
        Self { resolved, _lookups: Background::run(look_up(names, network, sender)) }
    }

    /// Returns the known addresses, and whether every name has resolved.
    pub(super) async fn addresses(&mut self) -> (Vec<SocketAddr>, bool) {
        let by_name = self.by_name().await;
        (by_name.concat(), by_name.iter().all(|addresses| !addresses.is_empty()))
    }

    /// Returns the known addresses of each name.
    pub(super) async fn by_name(&mut self) -> Vec<Vec<SocketAddr>> {
        let are_looked_up = |resolved: &Resolved| resolved.iter().all(Option::is_some);
        // On timeout, continue with the addresses so far.
        let _ = timeout(FIRST_TIMEOUT, self.resolved.wait_for(are_looked_up)).await;
        self.resolved.borrow().iter().map(|it| it.clone().unwrap_or_default()).collect()
    }
}

async fn look_up(names: Vec<String>, network: Arc<dyn Network>, resolved: watch::Sender<Resolved>) {
    loop {
        stream::iter(names.iter().enumerate())
            .for_each_concurrent(LOOKUPS_AT_ONCE, async |(index, name)| {
                let addresses = network.resolve(name).await.unwrap_or_else(|error| {
                    tracing::warn!(name, %error, "could not resolve a join address; retrying");
                    Vec::new()
                });
                resolved.send_modify(|resolved| {
                    if let Some(known) = resolved.get_mut(index) {
                        *known = Some(addresses);
                    }
                });
            })
            .await;
        sleep(PAUSE).await;
    }
}
