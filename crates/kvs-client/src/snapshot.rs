//! Point-in-time snapshots of a cluster, over `RING.SNAPSHOT`.

use kvs_core::{CallOptions, Result, SnapshotPage, StoredRow};
use redis::cmd;

use crate::servers::RetryPolicy;
use crate::{ClientError, Connection, Servers};

const COMMAND: &str = "RING.SNAPSHOT";

impl Servers {
    /// Takes a point-in-time snapshot of the cluster, and returns its id. Returns `None` if the cluster has no
    /// snapshots, or this client may not take one.
    ///
    /// ```no_run
    /// # async fn example(servers: kvs_client::Servers) -> kvs_core::Result<()> {
    /// if let Some(id) = servers.take_snapshot().await? {
    ///     let mut cursor = Some(Vec::new());
    ///     while let Some(at) = cursor {
    ///         let page = servers.read_snapshot(id, &at).await?;
    ///         println!("{} rows of bucket {}", page.rows.len(), page.bucket);
    ///         cursor = page.next;
    ///         servers.keep_snapshot(id).await?;
    ///     }
    ///     servers.release_snapshot(id).await?;
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn take_snapshot(&self) -> Result<Option<u64>> {
        let attempt = |server: Connection| async move {
            match server.query(cmd(COMMAND).arg("TAKE"), false).await {
                // The user may not take snapshots.
                Err(ClientError::Refused { .. }) => Ok(None),
                taken => Ok(taken?),
            }
        };
        self.retry(&CallOptions::default(), RetryPolicy::ReadOnly, attempt).await
    }

    /// Reads one page of a snapshot. An empty cursor starts at the first page.
    pub async fn read_snapshot(&self, id: u64, cursor: &[u8]) -> Result<SnapshotPage> {
        type Reply = (Option<Vec<u8>>, u32, Vec<(Vec<u8>, Vec<u8>)>);
        let attempt = |server: Connection| async move {
            Ok(server.query::<Reply>(cmd(COMMAND).arg("READ").arg(id).arg(cursor), false).await?)
        };
        let (next, bucket, rows) =
            self.retry(&CallOptions::default(), RetryPolicy::ReadOnly, attempt).await?;
        let rows = rows.into_iter().map(|(key, value)| StoredRow { key, value });
        Ok(SnapshotPage { bucket, rows: rows.collect(), next })
    }

    /// Sends a keep-alive for a snapshot. The nodes drop a snapshot after 30 s without one.
    pub async fn keep_snapshot(&self, id: u64) -> Result<()> {
        self.snapshot_step("KEEP", id).await
    }

    /// Releases a snapshot.
    pub async fn release_snapshot(&self, id: u64) -> Result<()> {
        self.snapshot_step("RELEASE", id).await
    }

    async fn snapshot_step(&self, step: &str, id: u64) -> Result<()> {
        let attempt = |server: Connection| async move {
            Ok(server.write(cmd(COMMAND).arg(step).arg(id)).await?)
        };
        self.retry(&CallOptions::default(), RetryPolicy::Idempotent, attempt).await
    }
}
