//! The requests of a restore that replaces a cluster's data, over `RING.RESTORE`.

use kvs_core::{CallOptions, Result};
use redis::cmd;

use crate::servers::RetryPolicy;
use crate::{Connection, Servers};

impl Servers {
    /// Sends an encoded request of a restore, and returns the encoded reply. The request is retried after an unknown outcome
    /// only if it `is_repeatable`.
    #[doc(hidden)]
    pub async fn restore(&self, request: &[u8], is_repeatable: bool) -> Result<Vec<u8>> {
        let policy =
            if is_repeatable { RetryPolicy::Idempotent } else { RetryPolicy::NotIdempotent };
        let attempt = |server: Connection| async move {
            Ok(server.query(cmd("RING.RESTORE").arg(request), true).await?)
        };
        self.retry(&CallOptions::default(), policy, attempt).await
    }
}
