//! The consumer groups of Redis streams.

use std::fmt::Display;

use kvs_collections::stream::{
    AutoClaimed, ClaimOptions, ConsumerInfo, GroupCommand, PendingFilter, PendingPage,
    PendingSummary, StreamCommand, StreamEntry, StreamId,
};
use kvs_core::Value;
use kvs_core::codec::Bytes;

use super::{XStream, typed};
use crate::handles::members::bytes;
use crate::registry::Failure;

/// A consumer group of a [stream](XStream). The group delivers each entry to one of its consumers, and keeps it *pending*
/// until it is acknowledged. Another consumer can claim an entry that stays pending for too long.
///
/// One call delivers, acknowledges or claims at most 30,000 entries, and returns at most 12 MiB. To wait for entries, use
/// [`Executor::waiter`](crate::Executor::waiter).
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_collections::stream::{ClaimOptions, StreamId};
/// # use kvs_consistency::Executor;
/// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// let jobs = kvs.stream::<String>("jobs");
/// let id = jobs.add([("send", "invoice")]).await?;
/// let workers = jobs.group("workers");
/// workers.create(Some(StreamId::MIN)).await?;
/// assert_eq!(workers.read("one", 10).await?[0].id, id);
/// assert!(workers.activity().await?.iter().all(|(_, active_ms)| active_ms.is_some()));
///
/// // The first worker has crashed, and the second one takes over.
/// let claimed = workers.auto_claim("two", StreamId::MIN, 10, ClaimOptions::default()).await?;
/// assert_eq!(workers.acknowledge(claimed.entries.iter().map(|entry| entry.id)).await?, 1);
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
pub struct ConsumerGroup<V> {
    pub(super) stream: XStream<V>,
    pub(super) name: Bytes,
}

impl<V> Clone for ConsumerGroup<V> {
    fn clone(&self) -> Self {
        Self { stream: self.stream.clone(), name: self.name.clone() }
    }
}

impl<V: TryFrom<Vec<u8>, Error: Display>> ConsumerGroup<V> {
    /// Creates the group, and the stream if necessary. The group reads the entries after the given id, or only new entries.
    pub async fn create(&self, after: Option<StreamId>) -> Result<(), Failure> {
        self.create_with(after, None, true).await
    }

    /// Like [`create`](Self::create), with the number of entries that were ever added up to `after`, from which the group's lag
    /// is counted. A missing stream is created only if `may_create` is set.
    pub async fn create_with(
        &self,
        after: Option<StreamId>,
        entries_read: Option<u64>,
        may_create: bool,
    ) -> Result<(), Failure> {
        let name = self.name.clone();
        self.stream.run(StreamCommand::CreateGroup { name, after, entries_read, may_create }).await
    }

    /// Deletes the group with its consumers and pending entries, and returns whether it existed.
    pub async fn destroy(&self) -> Result<bool, Failure> {
        self.stream.run(StreamCommand::DestroyGroup { name: self.name.clone() }).await
    }

    /// Moves the group to another position; the arguments are those of [`create_with`](Self::create_with).
    pub async fn seek(
        &self,
        after: Option<StreamId>,
        entries_read: Option<u64>,
    ) -> Result<(), Failure> {
        self.run(GroupCommand::Seek { after, entries_read }).await
    }

    /// Returns whether the stream has entries that the group hasn't read.
    pub async fn has_unread(&self) -> Result<bool, Failure> {
        self.run(GroupCommand::HasUnread).await
    }

    /// Delivers up to `limit` unread entries to `consumer`, and makes them pending. With a command id or an idempotency key in
    /// the stream's options, a retry returns the same entries.
    pub async fn read(
        &self,
        consumer: impl Into<Vec<u8>>,
        limit: u64,
    ) -> Result<Vec<StreamEntry<V>>, Failure> {
        self.entries(GroupCommand::Deliver { consumer: bytes(consumer), limit, needs_ack: true })
            .await
    }

    /// Like [`read`](Self::read), but the entries count as acknowledged at once.
    pub async fn take(
        &self,
        consumer: impl Into<Vec<u8>>,
        limit: u64,
    ) -> Result<Vec<StreamEntry<V>>, Failure> {
        self.entries(GroupCommand::Deliver { consumer: bytes(consumer), limit, needs_ack: false })
            .await
    }

    /// Delivers the pending entries of `consumer` above `after` again. A deleted entry has no fields.
    pub async fn read_pending(
        &self,
        consumer: impl Into<Vec<u8>>,
        after: StreamId,
        limit: u64,
    ) -> Result<Vec<StreamEntry<V>>, Failure> {
        self.entries(GroupCommand::Redeliver { consumer: bytes(consumer), after, limit }).await
    }

    /// Acknowledges entries, and returns how many were pending.
    pub async fn acknowledge(
        &self,
        ids: impl IntoIterator<Item = StreamId>,
    ) -> Result<u64, Failure> {
        self.run(GroupCommand::Acknowledge { ids: ids.into_iter().collect() }).await
    }

    /// Transfers pending entries to `consumer`, and returns them. Those that the stream no longer has stop being pending.
    pub async fn claim(
        &self,
        consumer: impl Into<Vec<u8>>,
        ids: impl IntoIterator<Item = StreamId>,
        options: ClaimOptions,
    ) -> Result<Vec<StreamEntry<V>>, Failure> {
        let (ids, options) = (ids.into_iter().collect(), Box::new(options));
        self.entries(GroupCommand::Claim { consumer: bytes(consumer), ids, options }).await
    }

    /// Like [`claim`](Self::claim), for up to `limit` pending entries from `start` on. It examines ten times as many.
    pub async fn auto_claim(
        &self,
        consumer: impl Into<Vec<u8>>,
        start: StreamId,
        limit: u64,
        options: ClaimOptions,
    ) -> Result<AutoClaimed<V>, Failure> {
        let (consumer, options) = (bytes(consumer), Box::new(options));
        let AutoClaimed::<Bytes> { entries, deleted, next } =
            self.run(GroupCommand::AutoClaim { consumer, start, limit, options }).await?;
        Ok(AutoClaimed { entries: typed(entries)?, deleted, next })
    }

    /// Returns an overview of the pending entries.
    pub async fn pending_summary(&self) -> Result<PendingSummary, Failure> {
        self.run(GroupCommand::PendingSummary).await
    }

    /// Returns a page of pending entries.
    pub async fn pending(&self, filter: PendingFilter) -> Result<PendingPage, Failure> {
        self.run(GroupCommand::Pending(Box::new(filter))).await
    }

    /// Returns the consumers, by name.
    pub async fn consumers(&self) -> Result<Vec<ConsumerInfo>, Failure> {
        self.run(GroupCommand::Consumers).await
    }

    /// Returns the consumers, each with the time at which it last got a pending entry, in milliseconds since 1970 UTC.
    pub async fn activity(&self) -> Result<Vec<(ConsumerInfo, Option<u64>)>, Failure> {
        self.run(GroupCommand::Activity).await
    }

    /// Creates a consumer, and returns whether it is new. A consumer's first read or claim also creates it.
    pub async fn create_consumer(&self, consumer: impl Into<Vec<u8>>) -> Result<bool, Failure> {
        self.run(GroupCommand::CreateConsumer { consumer: bytes(consumer) }).await
    }

    /// Deletes a consumer and its pending entries, and returns their number. They are removed in steps of 10,000.
    pub async fn delete_consumer(&self, consumer: impl Into<Vec<u8>>) -> Result<u64, Failure> {
        let step = self.command(GroupCommand::DeleteConsumer { consumer: bytes(consumer) });
        let first = self.stream.run(step.clone()).await?;
        Ok(self.stream.finish_removal(first, |_| step.clone()).await?)
    }

    fn command(&self, command: GroupCommand) -> StreamCommand {
        StreamCommand::Group { name: self.name.clone(), command }
    }

    async fn run<A: Value>(&self, command: GroupCommand) -> Result<A, Failure> {
        self.stream.run(self.command(command)).await
    }

    async fn entries(&self, command: GroupCommand) -> Result<Vec<StreamEntry<V>>, Failure> {
        Ok(typed(self.run(command).await?)?)
    }
}
