//! A node at rest: all that it has written is on its disk, and the disk says so.
//!
//! Such a node has lost nothing in a loss of power, and serves at once when it is started again.
//!
//! ```text
//! Meta "node/synced"  → version 0x01, incarnation: there while all that this start has written is synced
//! ```

use std::time::Duration;

use kvs_core::{DbaError, RowKind, Store};
use tokio::time::sleep;

use crate::identity::Incarnation;
use crate::replica;

const NAME: &[u8] = b"node/synced";
const VERSION: u8 = 1;
/// How long nothing has to be written until a node is at rest.
const PAUSE: Duration = Duration::from_secs(1);

/// The store for the start `incarnation` of a node, after a look at how the one before ended. What syncs
/// each write needs no rest.
pub(super) async fn store(store: &Store, incarnation: Incarnation) -> Result<Store, DbaError> {
    let key = [&[RowKind::Meta as u8], NAME].concat();
    let before = Incarnation(incarnation.0.saturating_sub(1));
    if store.raw().get(key.clone()).await? == Some(value(before)) {
        replica::ended_synced(store).await?;
    }
    Ok(match store.is_durable() {
        true => store.clone(),
        false => store.with_synced_mark(key, value(incarnation)),
    })
}

/// Marks `store` whenever it comes to rest, for ever.
pub(super) async fn mark(store: Store) {
    loop {
        sleep(PAUSE).await;
        if let Err(error) = store.mark_if_synced().await {
            tracing::debug!(%error, "that all is synced could not be recorded");
        }
    }
}

fn value(incarnation: Incarnation) -> Vec<u8> {
    [&[VERSION], incarnation.0.to_be_bytes().as_slice()].concat()
}
