//! Records on disk that an idle node has synced all its writes.
//!
//! After a power failure, a node that finds this marker has lost nothing, and can serve without recovery.
//!
//! ```text
//! Meta "node/synced"  → version 0x01, incarnation: present while all writes of this run are synced
//! ```

use std::time::Duration;

use kvs_core::{DbaError, RowKind, Store};
use tokio::time::sleep;

use crate::identity::Incarnation;
use crate::replica;

const NAME: &[u8] = b"node/synced";
const VERSION: u8 = 1;
/// How long the node must be idle before the marker is written.
const PAUSE: Duration = Duration::from_secs(1);

/// Checks the previous run's marker, and returns a store that maintains the marker for `incarnation`. A store that
/// syncs every write needs no marker.
pub(super) async fn store(store: &Store, incarnation: Incarnation) -> Result<Store, DbaError> {
    let before = Incarnation(incarnation.0.saturating_sub(1));
    if store.raw().get(key()).await? == Some(value(before)) {
        replica::ended_synced(store).await?;
    }
    Ok(match store.is_durable() {
        true => store.clone(),
        false => store.with_synced_mark(key(), value(incarnation)),
    })
}

/// Writes the marker whenever `store` is idle. Runs until the node stops.
pub(super) async fn mark(store: Store) {
    loop {
        sleep(PAUSE).await;
        if let Err(error) = store.mark_if_synced().await {
            tracing::debug!(%error, "could not write the idle sync marker");
        }
    }
}

pub(super) fn key() -> Vec<u8> {
    [&[RowKind::Meta as u8], NAME].concat()
}

fn value(incarnation: Incarnation) -> Vec<u8> {
    [&[VERSION], incarnation.0.to_be_bytes().as_slice()].concat()
}
