//! A suite that runs against local and clustered sharding, and tests specific to each.

#![cfg(test)]

#[cfg(feature = "cluster")]
mod cluster;
#[cfg(feature = "cluster")]
mod fabric;
mod handlers;
mod local;
mod suite;

use kvs_core::Value;
use kvs_core::env::spawn;
use kvs_sharding::{Config, Handler, Region, SendError, StartError};
use tokio::task::JoinHandle;

/// A region's handle on each node, or the error of starting it.
type Started<H> = Result<Vec<Region<<H as Handler>::Message, <H as Handler>::Reply>>, StartError>;

/// Local or clustered sharding.
pub(crate) trait Harness: Sync {
    /// Starts a region at every node.
    fn start<H: Handler + Clone>(&self, name: &str, handler: H) -> Started<H>;
}

/// Returns a configuration with small size limits.
pub(crate) fn small() -> Config {
    let mut config = Config::default();
    config.message_bytes_max = 1000;
    config.reply_bytes_max = 1000;
    config
}

/// Sends a message on another task.
pub(crate) fn sending<M: Value, R: Value>(
    region: &Region<M, R>,
    entity: &[u8],
    message: M,
) -> JoinHandle<Result<R, SendError>> {
    let (region, entity) = (region.clone(), entity.to_vec());
    spawn(async move { region.send(&entity, message).await })
}
