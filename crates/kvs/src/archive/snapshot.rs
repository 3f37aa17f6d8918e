//! Saves a cluster from a point-in-time snapshot, while writes continue.

use std::time::Duration;

use kvs_core::env::spawn;
use kvs_core::format::stored_key;
use kvs_core::{BoxStream, Result, RowKind, SnapshotPage, StoredRow, stream};
use kvs_macros::boxed;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::cluster::{BucketRows, archive_key, without_old_results};
use super::live_rows::LiveRows;
use crate::kvs::{Kvs, Mode};

/// The heartbeat interval. The cluster drops the snapshot after 30 s without a heartbeat.
const KEEP_PERIOD: Duration = Duration::from_secs(2);

/// A snapshot of a cluster. The nodes keep it until this is dropped.
pub(super) struct ClusterSnapshot {
    kvs: Kvs,
    pub(super) id: u64,
    _release: oneshot::Sender<()>,
    heartbeat: JoinHandle<()>,
}

impl ClusterSnapshot {
    /// Takes a snapshot, or returns `None` if the cluster doesn't support them.
    #[boxed]
    pub(super) async fn take(kvs: &Kvs) -> Result<Option<Self>> {
        let taken = match &kvs.mode {
            Mode::Embedded { .. } => None,
            #[cfg(feature = "cluster")]
            Mode::Cluster { node, .. } => retried(|| node.take_snapshot()).await?,
            #[cfg(feature = "client")]
            Mode::Client(servers) => servers.take_snapshot().await?,
        };
        let Some(id) = taken else { return Ok(None) };
        let (_release, mut released) = oneshot::channel();
        let cluster = kvs.clone();
        // A separate task releases the snapshot even if the save is cancelled.
        let heartbeat = spawn(async move {
            while timeout(KEEP_PERIOD, &mut released).await.is_err() {
                send_heartbeat(&cluster, id, true).await;
            }
            send_heartbeat(&cluster, id, false).await;
        });
        Ok(Some(Self { kvs: kvs.clone(), id, _release, heartbeat }))
    }

    /// Streams all rows that belong in an archive.
    pub(super) fn rows(&self) -> BoxStream<'static, BucketRows> {
        let (kvs, id) = (self.kvs.clone(), self.id);
        let start = (Vec::new(), LiveRows::new(kvs.env.clock.clone()));
        stream::pages(start, move |(cursor, mut live): (Vec<u8>, LiveRows)| {
            let kvs = kvs.clone();
            Box::pin(async move {
                let SnapshotPage { bucket, rows, next } = read(&kvs, id, &cursor).await?;
                let mut saved = Vec::with_capacity(rows.len());
                for row in rows {
                    if live.is_saved(&row)? {
                        saved.push(archived(row)?);
                    }
                }
                Ok((
                    vec![(bucket, without_old_results(saved, kvs.now_ms()))],
                    next.map(|next| (next, live)),
                ))
            })
        })
    }

    /// Releases the snapshot, and waits until the nodes have been notified.
    pub(super) async fn release(self) {
        let Self { _release, heartbeat, .. } = self;
        drop(_release);
        let _ = heartbeat.await;
    }
}

/// Converts a row for the archive.
pub(super) fn archived(row: StoredRow) -> Result<StoredRow> {
    if RowKind::of(&row.key)? == RowKind::Entity {
        return Ok(row);
    }
    Ok(StoredRow { key: archive_key(&stored_key::decode(&row.key)?.1), ..row })
}

async fn read(kvs: &Kvs, id: u64, cursor: &[u8]) -> Result<SnapshotPage> {
    match &kvs.mode {
        Mode::Embedded { .. } => Ok(SnapshotPage::default()),
        #[cfg(feature = "cluster")]
        Mode::Cluster { node, .. } => retried(|| node.read_snapshot(id, cursor)).await,
        #[cfg(feature = "client")]
        Mode::Client(servers) => servers.read_snapshot(id, cursor).await,
    }
}

/// Sends a keep-alive for the snapshot, or releases it. If the message is lost, at worst the snapshot expires and
/// reading it fails.
async fn send_heartbeat(kvs: &Kvs, id: u64, is_needed: bool) {
    match &kvs.mode {
        Mode::Embedded { .. } => {}
        #[cfg(feature = "cluster")]
        Mode::Cluster { node, .. } if is_needed => node.keep_snapshot(id).await,
        #[cfg(feature = "cluster")]
        Mode::Cluster { node, .. } => node.release_snapshot(id).await,
        #[cfg(feature = "client")]
        Mode::Client(servers) if is_needed => drop(servers.keep_snapshot(id).await),
        #[cfg(feature = "client")]
        Mode::Client(servers) => drop(servers.release_snapshot(id).await),
    }
}

/// Retries a call to the local node for as long as a client would.
#[cfg(feature = "cluster")]
pub(super) async fn retried<T, F: Future<Output = Result<T>>>(call: impl Fn() -> F) -> Result<T> {
    retried_if(|_| true, call).await
}

/// Like [`retried`], but only after the errors that `may_retry` accepts.
#[cfg(feature = "cluster")]
pub(super) async fn retried_if<T, F: Future<Output = Result<T>>>(
    may_retry: impl Fn(&kvs_core::DbaError) -> bool,
    call: impl Fn() -> F,
) -> Result<T> {
    use tokio::time::{Instant, sleep};

    let until = Instant::now() + Duration::from_secs(30);
    loop {
        match call().await {
            Err(error) if error.is_retryable() && may_retry(&error) && Instant::now() < until => {}
            done => return done,
        }
        sleep(Duration::from_secs(1)).await;
    }
}
