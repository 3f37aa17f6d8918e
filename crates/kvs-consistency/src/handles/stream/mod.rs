//! Redis streams.

mod group;

use std::fmt::Display;
use std::marker::PhantomData;
use std::ops::RangeInclusive;

use kvs_collections::stream::{
    Appended, DumpCursor, DumpPage, EntryPage, GroupInfo, NewId, Removed, StreamCommand,
    StreamEntry, StreamId, StreamInfo, StreamItem, Trim,
};
use kvs_core::codec::Bytes;
use kvs_core::entity::operation::Operation;
use kvs_core::{BoxStream, DbaError, Order, Outcome, Result, Value, stream};

use super::macros::handle;
use super::members::bytes;
use crate::executor::{Entity, Executor, Paging};
use crate::registry::{Command, Failure};
pub use group::ConsumerGroup;

impl Executor {
    /// Returns a handle to the Redis stream `name`. Its fields and values are returned as `V`, usually `String` or `Vec<u8>`.
    pub fn stream<V>(&self, name: impl Into<Vec<u8>>) -> XStream<V> {
        XStream { entity: self.entity(name), values: PhantomData }
    }
}

/// A Redis stream: the type that `XADD` creates. An entry is a list of fields with values, and has an id that is higher than
/// all earlier ones. [Consumer groups](ConsumerGroup) share the entries among workers.
///
/// Fields and values are stored as given, so Redis clients see the same bytes. Use `XStream<Vec<u8>>` unless all of them are
/// UTF-8. A stream exists until it is deleted, even without entries.
///
/// Methods that return a [`Failure`] report refusals as [`Failure::Refused`], which decodes to a
/// [`StreamError`](kvs_collections::stream::StreamError).
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_collections::stream::{Keep, StreamId, Trim};
/// # use kvs_consistency::Executor;
/// # use kvs_core::{Order, RowKind, Store, entity::LocalEntities, env::Env};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// let goals = kvs.stream::<String>("goals");
/// goals.add([("scorer", "Kane")]).await?;
/// let id = goals.add([("scorer", "Saka")]).await?;
/// assert_eq!(goals.trim(Trim::exact(Keep::Newest(1))).await?, 1);
///
/// let page = goals.page(StreamId::MIN..=StreamId::MAX, Order::Ascending, 10).await?;
/// assert_eq!((page.entries[0].id, page.entries[0].fields[0].1.as_str()), (id, "Saka"));
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
pub struct XStream<V> {
    entity: Entity,
    values: PhantomData<fn() -> V>,
}

handle!(XStream<V> { entity });

impl<V: TryFrom<Vec<u8>, Error: Display>> XStream<V> {
    /// The type name that [`Executor::type_of`] returns for a stream.
    pub const TYPE: &'static str = StreamCommand::TYPE;

    /// Returns the stream's counters, or `None` if it doesn't exist.
    pub async fn info(&self) -> Result<Option<StreamInfo>> {
        Ok(self.run(StreamCommand::Info).await?)
    }

    /// Returns the number of entries.
    pub async fn len(&self) -> Result<u64> {
        Ok(self.info().await?.map_or(0, |info| info.len))
    }

    /// Returns whether the stream has no entries.
    pub async fn is_empty(&self) -> Result<bool> {
        Ok(self.len().await? == 0)
    }

    /// Returns up to `limit` entries with these ids, and at most 12 MiB.
    pub async fn page(
        &self,
        ids: RangeInclusive<StreamId>,
        order: Order,
        limit: u64,
    ) -> Result<EntryPage<V>> {
        let EntryPage::<Bytes> { entries, next } = self.run(range(ids, order, limit)).await?;
        Ok(EntryPage { entries: typed(entries)?, next })
    }

    /// Streams the entries with these ids, a page at a time. The stream reads one snapshot; see
    /// [`Feed::all`](crate::Feed::all).
    pub fn entries(
        &self,
        ids: RangeInclusive<StreamId>,
        order: Order,
    ) -> BoxStream<'static, StreamEntry<V>>
    where
        V: Send + 'static,
    {
        let entity = self.entity.clone();
        stream::lazy_pages((ids, Paging::FIRST), move |(ids, mut paging)| {
            let entity = entity.clone();
            Box::pin(async move {
                let limit = u64::from(paging.items());
                let query = Command::Stream(range(ids.clone(), order, limit));
                let is_last =
                    |page: &EntryPage| (page.entries.len() as u64) < limit && page.next.is_none();
                let page = paging.read(&entity, query, is_last).await?;
                let last = page.entries.last().filter(|_| !is_last(&page));
                let rest = last.and_then(|last| match order {
                    Order::Ascending => Some(last.id.next()?..=*ids.end()),
                    Order::Descending => Some(*ids.start()..=last.id.previous()?),
                });
                let entries = typed(page.entries)?.into_iter().map(Ok);
                Ok((entries, rest.map(|rest| (rest, paging.longer()))))
            })
        })
    }

    /// Adds an entry with an id from the clock, and returns that id. Ids rise even if the clock goes back.
    pub async fn add(
        &self,
        fields: impl IntoIterator<Item = (impl Into<Vec<u8>>, impl Into<Vec<u8>>)>,
    ) -> Result<StreamId> {
        let id = self.add_with(NewId::Auto, fields, true, None).await?;
        id.ok_or_else(|| DbaError::decode("reply", "an unconditional add has no id"))
    }

    /// Adds an entry and then [trims](Self::trim) the stream. Returns the entry's id, or `None` if the stream doesn't exist
    /// and may not be created.
    pub async fn add_with(
        &self,
        id: NewId,
        fields: impl IntoIterator<Item = (impl Into<Vec<u8>>, impl Into<Vec<u8>>)>,
        may_create: bool,
        trim: Option<Trim>,
    ) -> Result<Option<StreamId>, Failure> {
        let fields =
            fields.into_iter().map(|(field, value)| (bytes(field), bytes(value))).collect();
        let added: Option<Appended> =
            self.run(StreamCommand::Add { id, fields, may_create, trim }).await?;
        if let (Some(Appended { trimmed, .. }), Some(trim)) = (added, trim)
            && trimmed.has_more
        {
            Box::pin(self.finish_trim(trimmed, trim)).await?;
        }
        Ok(added.map(|added| added.id))
    }

    /// Removes the oldest entries, and returns their number. A trim of more than 50,000 entries may take several steps, between
    /// which other commands run.
    ///
    /// # Errors
    /// If a step after the first fails, the error has an unknown [outcome](DbaError::outcome).
    pub async fn trim(&self, trim: Trim) -> Result<u64> {
        let first = self.run(StreamCommand::Trim(trim)).await?;
        self.finish_trim(first, trim).await
    }

    /// Deletes entries atomically, and returns how many existed. They stay pending in groups.
    pub async fn delete(&self, ids: impl IntoIterator<Item = StreamId>) -> Result<u64> {
        Ok(self.run(StreamCommand::Delete { ids: ids.into_iter().collect() }).await?)
    }

    /// Sets the id that the next entry must exceed, and optionally two other counters of the [`StreamInfo`].
    pub async fn set_last_id(
        &self,
        last_id: StreamId,
        entries_added: Option<u64>,
        max_deleted_id: Option<StreamId>,
    ) -> Result<(), Failure> {
        self.run(StreamCommand::SetLastId { last_id, entries_added, max_deleted_id }).await
    }

    /// Returns a handle to the consumer group `name`, which need not exist yet.
    pub fn group(&self, name: impl Into<Vec<u8>>) -> ConsumerGroup<V> {
        ConsumerGroup { stream: self.clone(), name: bytes(name) }
    }

    /// Returns the consumer groups, by name.
    pub async fn groups(&self) -> Result<Vec<GroupInfo>, Failure> {
        self.run(StreamCommand::Groups).await
    }

    /// Streams everything that [`restore`](Self::restore) needs to recreate the stream, in the order of [`StreamItem`]. On a
    /// cluster, it reads one snapshot.
    pub fn dump(&self) -> BoxStream<'static, StreamItem> {
        let entity = self.entity.clone();
        stream::lazy_pages((DumpCursor::default(), Paging::FIRST), move |(cursor, mut paging)| {
            let entity = entity.clone();
            Box::pin(async move {
                let query = Command::Stream(StreamCommand::Dump(cursor));
                let page =
                    paging.read(&entity, query, |page: &DumpPage| page.next.is_none()).await?;
                Ok((page.items.into_iter().map(Ok), page.next.map(|cursor| (cursor, paging))))
            })
        })
    }

    /// Writes the next items of a [dump](Self::dump) atomically, and creates the stream if necessary. It is safe to repeat.
    /// Batches of up to 10,000 items and 4 MiB are within all limits.
    pub async fn restore(&self, items: Vec<StreamItem>) -> Result<(), Failure> {
        self.run(StreamCommand::Restore { items }).await
    }

    async fn finish_trim(&self, first: Removed, trim: Trim) -> Result<u64> {
        let next_step = |removed: u64| {
            let limit = trim.limit.map(|limit| limit.saturating_sub(removed));
            StreamCommand::Trim(Trim { limit, ..trim })
        };
        self.finish_removal(first, next_step).await
    }

    /// Runs the steps of a removal after the first, and returns the total. `next_step` is given the total so far.
    async fn finish_removal(
        &self,
        first: Removed,
        next_step: impl Fn(u64) -> StreamCommand,
    ) -> Result<u64> {
        let Removed { mut entries, mut has_more } = first;
        while has_more {
            let entity = self.entity.without_command();
            let step = entity.run(Command::Stream(next_step(entries))).await;
            let step: Removed = step.map_err(|failure| DbaError::Ring {
                operation: "removing stream entries",
                reason: format!("stopped after {entries} entries: {failure}"),
                outcome: Outcome::Unknown,
                is_retryable: false,
            })?;
            (entries, has_more) = (entries + step.entries, step.has_more);
        }
        Ok(entries)
    }

    fn run<A: Value>(&self, command: StreamCommand) -> impl Future<Output = Result<A, Failure>> {
        self.entity.run(Command::Stream(command))
    }
}

fn range(ids: RangeInclusive<StreamId>, order: Order, limit: u64) -> StreamCommand {
    let (start, end) = ids.into_inner();
    StreamCommand::Range { start, end, is_reversed: order == Order::Descending, limit }
}

fn typed<V: TryFrom<Vec<u8>, Error: Display>>(
    entries: Vec<StreamEntry>,
) -> Result<Vec<StreamEntry<V>>> {
    let convert =
        |Bytes(bytes)| V::try_from(bytes).map_err(|error| DbaError::decode("stream entry", error));
    let pair = |(field, value)| -> Result<(V, V)> { Ok((convert(field)?, convert(value)?)) };
    let entry = |StreamEntry { id, fields }: StreamEntry| -> Result<StreamEntry<V>> {
        Ok(StreamEntry { id, fields: fields.into_iter().map(pair).collect::<Result<_>>()? })
    };
    entries.into_iter().map(entry).collect()
}
