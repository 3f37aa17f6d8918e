//! The handle through which a restore writes to a cluster that refuses all other writes.

use std::sync::Arc;

use async_trait::async_trait;
use kvs_consistency::internal::ReplyCommand;
use kvs_consistency::{Answer, Command, Entities, Executor, WholeCommand};
use kvs_core::codec::Bytes;
use kvs_core::{Batch, CallOptions, Database, Dba, Key, Op, Page, Result, Scan};

use super::batches::Batches;
use super::protocol::Request;
use crate::kvs::Kvs;

impl Kvs {
    /// Returns a handle in database 0 whose writes belong to the restore `id`.
    pub(super) fn restoring(&self, id: u64) -> Self {
        let cluster = self.database(Database::ZERO);
        let writer =
            Arc::new(RestoreWriter { batches: Batches::new(cluster.clone()), cluster, id });
        let entities = Executor::remote(writer.clone());
        Self {
            // An open index keeps the handle that opened it, so the restore must not share indexes with other callers.
            #[cfg(feature = "search")]
            indexes: crate::search::all_indexes::AllIndexes::new(
                kvs_search::Indexes::new(kvs_core::Copies::in_memory(), self.env.clone()),
                &entities,
                |_| None,
            ),
            records: writer,
            entities,
            ..self.clone()
        }
    }
}

/// Sends commands and writes as [`Request`]s. The only records that a restore reads are chunks, which need no id.
struct RestoreWriter {
    cluster: Kvs,
    batches: Arc<Batches>,
    id: u64,
}

#[async_trait]
impl Entities for RestoreWriter {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        self.run(name, Command::from_bytes(&command)?, options).await
    }

    async fn run(&self, name: &Arc<[u8]>, command: Command, _: &CallOptions) -> Result<Answer> {
        // Most entities are loaded with one `Put`, and their replies with one `Add`. Both are safe to repeat, and an id would cost a row.
        let needs_id = !command.is_query()
            && !matches!(
                command,
                Command::Whole(WholeCommand::Put { .. })
                    | Command::Replies(ReplyCommand::Add { .. })
            );
        let request = Request::Command {
            id: self.id,
            name: Bytes(name.to_vec()),
            command: Bytes(command.to_bytes()?),
            command_id: needs_id.then(|| self.cluster.command_id().to_string()),
        };
        self.batches.clone().send(request).await.map(Answer::from_bytes)
    }

    fn ledgers(&self) -> Vec<Arc<[u8]>> {
        self.cluster.entities().ledgers()
    }

    fn ledger(&self, name: &[u8]) -> Option<Arc<[u8]>> {
        self.cluster.entities().ledger(name)
    }
}

#[async_trait]
impl Dba for RestoreWriter {
    fn is_shared(&self) -> bool {
        true
    }

    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        self.cluster.records.get_with(key, options).await
    }

    async fn put_with(&self, key: &Key, value: Vec<u8>, options: &CallOptions) -> Result<()> {
        self.write_with(key.partition(), Batch::new().put(key.clustering(), value), options).await
    }

    async fn delete_with(&self, key: &Key, options: &CallOptions) -> Result<()> {
        self.write_with(key.partition(), Batch::new().delete(key.clustering()), options).await
    }

    async fn write_with(&self, name: &[u8], batch: Batch, options: &CallOptions) -> Result<()> {
        let rows = batch.into_iter().map(|op| match op {
            Op::Put { clustering, value } => (Bytes(clustering), Some(Bytes(value))),
            Op::Delete { clustering } => (Bytes(clustering), None),
        });
        let (id, partition, ttl) = (self.id, Bytes(name.to_vec()), options.lasting);
        let request = Request::Write { id, partition, rows: rows.collect(), ttl };
        self.batches.clone().send(request).await.map(drop)
    }

    async fn scan_with(&self, name: &[u8], scan: &Scan, options: &CallOptions) -> Result<Page> {
        self.cluster.records.scan_with(name, scan, options).await
    }
}
