//! The requests that a restore sends to a cluster: to its own node, or encoded through `RING.RESTORE`.

use std::time::Duration;

use kvs_core::codec::Bytes;
use kvs_core::{DbaError, Key, Result};
use kvs_macros::boxed;
use serde::{Deserialize, Serialize};

use crate::kvs::{Kvs, Mode};

/// A request of the restore `id`. A variant's position is its number on the wire. The reply is empty unless stated.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// Blocks the writes of everyone else, and their reads of the selected keys. `part` is a stored prefix, and whether that is a
    /// whole name. The reply is one byte if keys were already closed.
    Begin { id: u64, client: String, part: Option<(Bytes, bool)>, replaces: bool },
    /// A heartbeat.
    Keep { id: u64 },
    /// Resumes writes.
    Finish { id: u64 },
    /// Reports that the restore has failed. Writes stay blocked.
    Interrupt { id: u64 },
    /// Resumes writes after an interrupted restore. The reply is one byte if there was one.
    Abort,
    /// Deletes all entities except the users and the state of scheduled backups.
    Flush { id: u64 },
    /// Drops the search index whose directory has this stored name. Only a node can unsubscribe it from hashes.
    DropIndex { id: u64, directory: Bytes },
    /// Runs an encoded command on an entity, and returns the encoded reply.
    Command { id: u64, name: Bytes, command: Bytes, command_id: Option<String> },
    /// Writes records of one partition. A row without a value is deleted.
    Write { id: u64, partition: Bytes, rows: Vec<(Bytes, Option<Bytes>)>, ttl: Option<Duration> },
    /// Lists the records with a prefix, and returns a [`KeyPage`].
    Keys { id: u64, prefix: Bytes, cursor: KeyCursor },
    /// Runs encoded `Command` and `Write` requests concurrently, and returns [`BatchReplies`].
    Batch { requests: Vec<Bytes> },
}

/// The reply to each request of a batch, or `None` if that has failed or is too large.
pub(super) type BatchReplies = Vec<Option<Bytes>>;

/// The keys of some records, and the cursor of the next page.
pub(super) type KeyPage = (Vec<RecordKey>, Option<KeyCursor>);
/// A bucket, and the last key that was listed in it.
pub(super) type KeyCursor = (u32, Option<RecordKey>);

/// A record's partition and clustering key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct RecordKey(Bytes, Bytes);

impl RecordKey {
    pub(super) fn into_key(self) -> Key {
        Key::new(self.0.0, self.1.0)
    }
}

impl Request {
    /// Returns whether the request may be sent again after an unknown outcome. A deletion may not, because its first attempt
    /// could still arrive after the key was restored. The requests of a batch are repeated one by one.
    pub(super) fn is_repeatable(&self) -> bool {
        match self {
            Self::Flush { .. } | Self::DropIndex { .. } | Self::Batch { .. } => false,
            Self::Write { rows, .. } => rows.iter().all(|(_, value)| value.is_some()),
            _ => true,
        }
    }
}

impl Kvs {
    /// Sends a request to the cluster, with retries, and returns the reply.
    #[boxed]
    pub(super) async fn send(&self, request: Request) -> Result<Vec<u8>> {
        let is_repeatable = request.is_repeatable();
        match &self.mode {
            Mode::Embedded { .. } => Err(no_cluster()),
            #[cfg(feature = "cluster")]
            Mode::Cluster { .. } => {
                let may_retry = |error: &DbaError| {
                    is_repeatable || error.outcome() == kvs_core::Outcome::NotApplied
                };
                super::snapshot::retried_if(may_retry, || Box::pin(self.serve(request.clone())))
                    .await
            }
            #[cfg(feature = "client")]
            Mode::Client(servers) => {
                servers.restore(&kvs_core::Value::to_bytes(&request)?, is_repeatable).await
            }
        }
    }
}

fn no_cluster() -> DbaError {
    DbaError::Unsupported { operation: "a request of a restore", on: "without a cluster node" }
}

/// The node's side.
#[cfg(feature = "cluster")]
mod node {
    use futures_util::future::join_all;
    use kvs_consistency::Entities;
    use kvs_core::codec::{Bytes, Raw};
    use kvs_core::{
        Batch, CallOptions, Database, DbaError, Key, Outcome, RecordPlace, Result, Value,
    };
    use kvs_rng::consensus::ProposeError;
    use kvs_rng::layout::Loading;
    use kvs_rng::log::shipping::Marker;
    use kvs_rng::node::Node;

    use super::{BatchReplies, KeyPage, RecordKey, Request, no_cluster};
    use crate::archive::batches::{ITEM_BYTES_MAX, REQUESTS_MAX};
    use crate::error::Error;
    use crate::flush::Extent;
    use crate::internal::BACKUP_STATE;
    use crate::kvs::Kvs;

    #[doc(hidden)]
    impl Kvs {
        /// Executes an encoded request of a client's restore on this node, and returns the encoded reply.
        #[kvs_macros::boxed]
        pub async fn answer_restore(&self, request: &[u8]) -> Result<Vec<u8>> {
            Box::pin(self.serve(Request::from_bytes(request)?)).await
        }

        /// Serves a request of a batch. No other kind may get past the audit log this way.
        #[kvs_macros::boxed]
        async fn serve_batched(&self, request: Bytes) -> Option<Bytes> {
            let is_allowed =
                |it: &Request| matches!(it, Request::Command { .. } | Request::Write { .. });
            let request = Request::from_bytes(&request.0).ok().filter(is_allowed)?;
            let reply = Box::pin(self.serve(request)).await.ok();
            reply.filter(|it| it.len() <= ITEM_BYTES_MAX).map(Bytes)
        }

        /// Names an encoded request of a restore for the audit log, or returns `None` for one of its many writes and heartbeats.
        pub fn restore_step(request: &[u8]) -> Option<&'static str> {
            match Request::from_bytes(request).ok()? {
                Request::Begin { part: None, .. } => Some("begin"),
                Request::Begin { .. } => Some("begin partial"),
                Request::Flush { .. } => Some("flush"),
                Request::Finish { .. } => Some("finish"),
                Request::Interrupt { .. } => Some("interrupt"),
                Request::Abort => Some("abort"),
                _ => None,
            }
        }

        /// Tells a continuous backup that the restore `id` begins to load `keys`, and whether it `flushes` all data first.
        async fn mark_restore(&self, id: u64, keys: Loading, flushes: bool) -> Result<()> {
            let node = self.node().ok_or_else(no_cluster)?;
            // The listed time of the flush must not be inside the restore.
            if flushes {
                self.mark_flush(None, &options_of(id)).await.map_err(of_store)?;
            }
            Marker::Restoring(keys).ship(node.logs(), Some(id)).await
        }

        /// Makes a scheduled backup due after the restore `id`, by adding `restored_ms` to the schedule's state. No other write can
        /// interfere. A partial restore doesn't count, because each restored key would cost a backup.
        async fn schedule_backup(&self, node: &Node, id: u64) -> Result<()> {
            let current =
                || node.layout()?.saver().filter(|it| [id, !id].contains(&it.id)).cloned();
            // A member that was absent may not know the restore yet.
            if current().is_none() {
                node.catch_up_layout().await;
            }
            let Some(restore) = current().filter(|it| it.is_full_restore()) else { return Ok(()) };
            if !node.logs().is_used(BACKUP_STATE).await? {
                return Ok(());
            }
            let entities = self.restoring(restore.id).entities().all_databases();
            let register = entities.register::<Raw>(BACKUP_STATE);
            let state = register.get().await?.and_then(|it| serde_json::from_slice(&it.0).ok());
            let Some(serde_json::Value::Object(mut state)) = state else { return Ok(()) };
            state.insert("restored_ms".to_owned(), self.now_ms().into());
            register.set(&Raw(serde_json::to_vec(&state).unwrap_or_default())).await?;
            Ok(())
        }

        pub(super) async fn serve(&self, request: Request) -> Result<Vec<u8>> {
            let node = self.node().ok_or_else(no_cluster)?;
            match request {
                Request::Begin { id, client, part, replaces } => {
                    let keys = match part {
                        None => Loading::All,
                        Some((name, true)) => Loading::Name(name.0),
                        Some((prefix, false)) => Loading::Prefix(prefix.0),
                    };
                    begin(node, id, &client, &keys).await?;
                    let was_closed =
                        node.layout().is_some_and(|it| it.states().loading().is_some());
                    node.set_loading(id, Some(keys.clone())).await?;
                    let flushes = replaces && keys == Loading::All;
                    self.mark_restore(id, keys, flushes).await?;
                    return Ok(Vec::from_iter(was_closed.then_some(1)));
                }
                Request::Keys { id, prefix, cursor: (part, after) } => {
                    let cursor = RecordPlace { part, after: after.map(RecordKey::into_key) };
                    let (keys, next) =
                        node.ring().key_page(&prefix.0, cursor, &options_of(id)).await?;
                    let next = next.map(|it| (it.part, it.after.map(record_key)));
                    let page: KeyPage = (keys.into_iter().map(record_key).collect(), next);
                    return page.to_bytes();
                }
                Request::Keep { id } => node.keep_stopped(id).await.map_err(of_layout)?,
                Request::Finish { id } => {
                    // No write may use the settings from before the restore.
                    self.refresh_redis_ports().await;
                    crate::internal::states::apply_stored(self).await?;
                    Box::pin(self.schedule_backup(node, id)).await?;
                    node.finish_restore(id).await.map_err(of_layout)?;
                }
                Request::Interrupt { id } => node.interrupt_restore(id).await.map_err(of_layout)?,
                Request::Abort => {
                    let was_interrupted = node.abort_restore().await.map_err(of_layout)?;
                    return Ok(Vec::from_iter(was_interrupted.then_some(1)));
                }
                Request::Flush { id } => {
                    let (writer, options) = (self.restoring(id), options_of(id));
                    Box::pin(writer.flush(Extent::All, &options)).await.map_err(of_store)?;
                }
                Request::DropIndex { id, directory } => {
                    let writer = self.restoring(id);
                    Box::pin(writer.drop_index_directory(&directory.0)).await.map_err(of_store)?;
                }
                Request::Command { id, name, command, command_id } => {
                    let mut options = options_of(id);
                    options.command = command_id.map(|id| id.parse()).transpose()?;
                    let (entities, name) = (self.entities().all_databases(), name.0.into());
                    let answer = entities.execute(&name, command.0, &options).await?;
                    return match answer.failure() {
                        Some(failure) if failure.is_retryable() => Err(failure.into()),
                        _ => Ok(answer.into_bytes()),
                    };
                }
                Request::Write { id, partition, rows, ttl } => {
                    let mut options = options_of(id);
                    options.lasting = ttl;
                    let batch =
                        rows.into_iter().fold(Batch::new(), |batch, (row, value)| match value {
                            Some(Bytes(value)) => batch.put(row.0, value),
                            None => batch.delete(row.0),
                        });
                    self.records.write_with(&partition.0, batch, &options).await?;
                }
                Request::Batch { requests } => {
                    let served = requests.into_iter().take(REQUESTS_MAX);
                    let replies: BatchReplies =
                        join_all(served.map(|it| self.serve_batched(it))).await;
                    return replies.to_bytes();
                }
            }
            Ok(Vec::new())
        }
    }

    /// Blocks other writes for a restore of `keys`.
    async fn begin(node: &Node, id: u64, client: &str, keys: &Loading) -> Result<()> {
        if node.layout().is_some_and(|it| it.saver().is_some_and(|saver| saver.is_interrupted())) {
            check_takeover(node, keys)?;
        }
        let is_partial = *keys != Loading::All;
        node.begin_restore(id, client, is_partial).await.map_err(of_layout)?;
        // Another restore may have been interrupted while this one waited.
        let checked = check_takeover(node, keys);
        if checked.is_err() {
            node.interrupt_restore(id).await.map_err(of_layout)?;
        }
        checked
    }

    /// Fails unless `keys` include all that an interrupted partial restore has left incomplete.
    fn check_takeover(node: &Node, keys: &Loading) -> Result<()> {
        let layout = node.layout();
        let incomplete = layout.as_ref().and_then(|it| it.states().loading());
        let is_full =
            layout.as_ref().and_then(|it| it.saver()).is_some_and(|it| it.is_full_restore());
        let refused = |reason| DbaError::Ring {
            operation: "restore",
            reason,
            outcome: Outcome::NotApplied,
            is_retryable: false,
        };
        let (what, name) = match incomplete {
            // The upgrade has closed all keys for a partial restore.
            Some(Loading::All) if !is_full && *keys != Loading::All => {
                let reason = "an older release has left a partial restore unfinished, and didn't record its keys; restore all \
                    data with --replace, or run `kvs dump abort` and then repeat that restore";
                return Err(refused(reason.to_owned()));
            }
            Some(Loading::Prefix(prefix)) => ("prefix", prefix),
            Some(Loading::Name(name)) => ("key", name),
            // The layout lets only a full restore follow a full one.
            _ => return Ok(()),
        };
        let (database, key) = Database::split(name);
        let is_included = match keys {
            Loading::All => true,
            Loading::Prefix(prefix) => Database::of(prefix) == database && name.starts_with(prefix),
            _ => Some(keys) == incomplete,
        };
        if is_included {
            return Ok(());
        }
        let key = key.escape_ascii();
        Err(refused(format!(
            "a restore of the {what} '{key}' in database {database} was interrupted; repeat it first, or keep the incomplete data with `kvs dump abort`"
        )))
    }

    fn record_key(key: Key) -> RecordKey {
        RecordKey(Bytes(key.partition().to_vec()), Bytes(key.clustering().to_vec()))
    }

    fn options_of(restore: u64) -> CallOptions {
        let mut options = CallOptions::default();
        options.restore = Some(restore);
        options
    }

    fn of_layout(error: ProposeError) -> DbaError {
        let (outcome, is_retryable) = (error.outcome(), error.is_retryable());
        DbaError::Ring { operation: "restore", reason: error.to_string(), outcome, is_retryable }
    }

    fn of_store(error: Error) -> DbaError {
        let (outcome, is_retryable) = (error.outcome(), error.is_retryable());
        DbaError::Ring { operation: "restore", reason: error.to_string(), outcome, is_retryable }
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::Value;

    use super::*;

    #[test]
    fn the_encoding_is_pinned() {
        let (id, a) = (7, || Bytes(vec![b'a']));
        let rows = vec![(a(), Some(a())), (a(), None)];
        let cases: [(Request, &[u8]); 11] = [
            (Request::Keep { id }, b"\x01\x07"),
            (Request::Finish { id }, b"\x02\x07"),
            (Request::Interrupt { id }, b"\x03\x07"),
            (Request::Abort, b"\x04"),
            (Request::Flush { id }, b"\x05\x07"),
            (Request::DropIndex { id, directory: a() }, b"\x06\x07\x01a"),
            (
                Request::Command { id, name: a(), command: a(), command_id: None },
                b"\x07\x07\x01a\x01a\0",
            ),
            (
                Request::Write { id, partition: a(), rows, ttl: Some(Duration::from_secs(2)) },
                b"\x08\x07\x01a\x02\x01a\x01\x01a\x01a\0\x01\x02\0",
            ),
            (
                Request::Begin {
                    id,
                    client: "a".to_owned(),
                    part: Some((a(), true)),
                    replaces: true,
                },
                b"\0\x07\x01a\x01\x01a\x01\x01",
            ),
            (
                Request::Keys { id, prefix: a(), cursor: (2, Some(RecordKey(a(), a()))) },
                b"\x09\x07\x01a\x02\x01\x01a\x01a",
            ),
            (Request::Batch { requests: vec![a(), a()] }, b"\x0a\x02\x01a\x01a"),
        ];
        for (request, bytes) in cases {
            assert_eq!(request.to_bytes().unwrap(), [&[1, 1][..], bytes].concat(), "{request:?}");
        }
    }
}
