//! The disk of a server, for clients that write archives on the same machine.

use kvs_core::store::ReserveGuard;
use kvs_core::{CallOptions, Result};
use kvs_macros::boxed;
use redis::{InfoDict, cmd};

use crate::servers::RetryPolicy;
use crate::{ClientError, Connection, Servers};

impl Servers {
    /// Returns the guard for the disk of the connected server. It guards nothing if the server doesn't report its disk, or
    /// this client may not ask.
    ///
    /// ```no_run
    /// # async fn example(servers: kvs_client::Servers, file: std::fs::File) -> kvs_core::Result<()> {
    /// let archive = servers.reserve_guard().await?.guard(file);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Returns [`DbaError::Ring`](kvs_core::DbaError::Ring) with the last attempt's error.
    #[boxed]
    pub async fn reserve_guard(&self) -> Result<ReserveGuard> {
        let attempt = |server: Connection| async move {
            match server.query::<InfoDict>(cmd("INFO").arg("persistence"), false).await {
                Err(ClientError::Refused { .. }) => Ok(None),
                info => Ok(Some(info?)),
            }
        };
        let info = self.retry(&CallOptions::default(), RetryPolicy::ReadOnly, attempt).await?;
        let number = |field| info.as_ref().and_then(|info| info.get(field)).unwrap_or_default();
        Ok(ReserveGuard { disk_id: number("disk_id"), reserve: number("disk_reserve_bytes") })
    }
}
