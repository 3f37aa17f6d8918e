//! Keeps a cluster read-only for everyone else while a restore loads its data.

use std::time::Duration;

use kvs_core::codec::Bytes;
use kvs_core::env::spawn;
use kvs_core::{BoxStream, DbaError, Key, Outcome, Result, Value, stream};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::protocol::{KeyCursor, KeyPage, RecordKey, Request};
use super::read_only::process_description;
use super::selection::{Keys, Selection};
use crate::jobs::heartbeat::with_heartbeat;
use crate::kvs::{Kvs, Mode};

/// The heartbeat interval, and a client's timeout for each heartbeat. After 15 s without one, an idle cluster considers the
/// restore interrupted.
const PERIOD: Duration = Duration::from_secs(2);
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(4);
/// A client's timeout for the requests that involve all nodes or all buckets.
const SLOW_TIMEOUT: Duration = Duration::from_secs(120);
/// A client's timeout for the first request. A busy node waits up to 160 s for an earlier restore, and twice 80 s for the members.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(360);

/// A restore's exclusive right to write. If it is dropped before [`finish`](Self::finish), the cluster marks the restore as
/// interrupted, and stays read-only.
pub(super) struct RestoreLock {
    pub(super) id: u64,
    /// Whether the cluster may have the incomplete data of an earlier restore.
    pub(super) follows_interruption: bool,
    cluster: Kvs,
    _close: oneshot::Sender<()>,
    heartbeat: JoinHandle<()>,
}

impl RestoreLock {
    /// Blocks the writes of everyone else, and waits for those in flight.
    pub(super) async fn acquire(kvs: &Kvs, selection: &Selection, replaces: bool) -> Result<Self> {
        let id = kvs.env.random.next_u64();
        let is_name = matches!(selection.keys, Keys::Name(_));
        let part = selection.prefix().map(|it| (Bytes(selection.database.qualify(it)), is_name));
        let begin = Request::Begin { id, client: process_description(), part, replaces };
        let (cluster, heartbeats) =
            (kvs.with_own_pool(SLOW_TIMEOUT), kvs.with_own_pool(HEARTBEAT_TIMEOUT));
        let ((report, begun), (_close, closed)) = (oneshot::channel(), oneshot::channel());
        let at = kvs.with_own_pool(BEGIN_TIMEOUT);
        // A separate task reports the interruption even if the restore is cancelled.
        let heartbeat = spawn(async move {
            // The cluster expects heartbeats as soon as it blocks writes, which can be long before it replies.
            let restore = async {
                let _ = report.send(at.send(begin).await);
                let _ = closed.await;
            };
            // If the cluster has given up on the restore, its next write fails.
            with_heartbeat(PERIOD, || heartbeats.send(Request::Keep { id }), restore).await;
            // This does nothing if the restore has finished, or never began.
            let _ = heartbeats.send(Request::Interrupt { id }).await;
        });
        let reply = begun.await.map_err(|_closed| DbaError::Ring {
            operation: "restore",
            reason: "the background task exited".to_owned(),
            outcome: Outcome::Unknown,
            is_retryable: true,
        })??;
        let follows_interruption = !reply.is_empty();
        Ok(Self { id, follows_interruption, cluster, _close, heartbeat })
    }

    /// Lists the records and chunks with `prefix`.
    pub(super) fn keys(&self, prefix: &[u8]) -> BoxStream<'static, Key> {
        let (id, cluster, prefix) = (self.id, self.cluster.clone(), Bytes(prefix.to_vec()));
        stream::pages(KeyCursor::default(), move |cursor| {
            let (cluster, prefix) = (cluster.clone(), prefix.clone());
            Box::pin(async move {
                let reply = cluster.send(Request::Keys { id, prefix, cursor }).await?;
                let (keys, next) = KeyPage::from_bytes(&reply)?;
                Ok((Vec::from_iter(keys.into_iter().map(RecordKey::into_key)), next))
            })
        })
    }

    /// Deletes all entities except the users and the state of scheduled backups.
    pub(super) async fn flush(&self) -> Result<()> {
        self.cluster.send(Request::Flush { id: self.id }).await.map(drop)
    }

    /// Drops the search index whose directory has this stored name.
    pub(super) async fn drop_index(&self, directory: Vec<u8>) -> Result<()> {
        let request = Request::DropIndex { id: self.id, directory: Bytes(directory) };
        self.cluster.send(request).await.map(drop)
    }

    /// Resumes writes.
    pub(super) async fn finish(&self) -> Result<()> {
        self.cluster.send(Request::Finish { id: self.id }).await.map(drop)
    }

    /// Drops the lock, and waits until the cluster has been notified.
    pub(super) async fn close(self) {
        let Self { _close, heartbeat, .. } = self;
        drop(_close);
        let _ = heartbeat.await;
    }
}

impl Kvs {
    /// Returns a handle whose [requests](Self::send) don't queue behind the restore's writes.
    #[cfg_attr(not(feature = "client"), expect(unused_variables, reason = "a node has no pool"))]
    fn with_own_pool(&self, reply_timeout: Duration) -> Self {
        #[cfg(feature = "client")]
        if let Mode::Client(servers) = &self.mode {
            return Self::of_servers(servers.answering_within(reply_timeout));
        }
        self.clone()
    }
}
