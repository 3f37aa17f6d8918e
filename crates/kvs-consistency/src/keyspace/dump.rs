//! Dump and restore of entities of any type.

use futures_util::TryStreamExt;
use kvs_core::codec::Bytes;
use kvs_core::entity::header;
use kvs_core::internal::replies;
use kvs_core::internal::staging::Staged;
use kvs_core::{BoxStream, DbaError, Outcome, Result, stream};
use kvs_macros::boxed;

use super::reply_loader::ReplyLoader;
use crate::command::dump::FIRST_ROW;
use crate::executor::{Entity, Executor, Paging};
use crate::protocol::{EntityRows, WholeCommand};
use crate::registry::{Command, DataType, Row};

/// The buffered rows are written when they reach either limit.
const BYTES_AT_ONCE: usize = 4 << 20;
const ROWS_AT_ONCE: usize = 5_000;

impl Executor {
    /// Streams all rows of the entity `name` from one snapshot, in pages of at most 1,000 rows or about 4 MiB. The
    /// first row is the header. The stream is empty if the entity doesn't exist.
    ///
    /// ```
    /// use std::sync::Arc;
    /// use futures_util::TryStreamExt;
    /// use kvs_consistency::Executor;
    /// use kvs_core::entity::LocalEntities;
    /// use kvs_core::env::Env;
    /// use kvs_core::{RowKind, Store};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let rows = Arc::new(Store::memory().rows(RowKind::Entity));
    /// let entities = Executor::local(Arc::new(LocalEntities::new(rows)), Env::system());
    /// entities.feed::<String>("posts/ada").add(&"first post".to_owned()).await?;
    ///
    /// let mut copy = entities.load("posts/bob");
    /// let pages: Vec<_> = entities.rows_of("posts/ada").try_collect().await?;
    /// for (clustering, value) in pages.into_iter().flatten() {
    ///     copy.add(clustering, value).await?;
    /// }
    /// copy.finish().await?;
    /// assert_eq!(entities.feed::<String>("posts/bob").len().await?, 1);
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    pub fn rows_of(&self, name: impl Into<Vec<u8>>) -> BoxStream<'static, Vec<Row>> {
        let entity = self.entity(name);
        stream::pages((Paging::FIRST, None), move |(mut paging, after)| {
            let entity = entity.clone();
            Box::pin(async move {
                let query = Command::Whole(WholeCommand::Read { after });
                let page = paging.read(&entity, query, |page: &EntityRows| !page.more).await?;
                let last = page.rows.last().map(|(clustering, _)| clustering.clone());
                let next = last.filter(|_| page.more).map(|last| (paging, Some(last)));
                let rows = page.rows.into_iter().map(|(clustering, value)| (clustering.0, value.0));
                let rows: Vec<Row> = rows.collect();
                Ok((if rows.is_empty() { Vec::new() } else { vec![rows] }, next))
            })
        })
    }

    /// Starts restoring rows from [`rows_of`](Self::rows_of) as the entity `name`, replacing any existing entity.
    pub fn load(&self, name: impl Into<Vec<u8>>) -> EntityLoader {
        let (entity, rows) = (self.entity(name), Vec::new());
        EntityLoader {
            entity,
            header: None,
            rows,
            bytes: 0,
            load: None,
            is_complete: false,
            replies: None,
        }
    }

    /// Replaces the entity `name` with the [rows of](Self::rows_of) one of Redis' types. Readers see the old
    /// value until the new one is complete.
    #[doc(hidden)]
    #[boxed]
    pub async fn replace_rows(&self, name: Vec<u8>, pages: BoxStream<'_, Vec<Row>>) -> Result<()> {
        let mut build = self.build(name).await?;
        if build.copy(pages).await? { build.swap(self, None).await } else { Ok(()) }
    }

    /// Like [`load`](Self::load) for many entities, each with all its rows. Small ones are written in batches, and each
    /// replaces its predecessor atomically.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use futures_util::TryStreamExt;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let entities = Executor::local(Arc::new(store), Env::system());
    /// entities.hash::<u32>("template").put("goals", &0).await?;
    /// let rows = entities.rows_of("template").try_concat().await?;
    /// entities.load_all(vec![(b"ada".to_vec(), rows.clone()), (b"bob".to_vec(), rows)]).await?;
    /// assert_eq!(entities.hash::<u32>("bob").get("goals").await?, Some(0));
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Any of the entities may have been written. It is safe to load all of them again.
    #[boxed]
    pub async fn load_all(&self, entities: Vec<(Vec<u8>, Vec<Row>)>) -> Result<()> {
        let (small, mut rest): (Vec<_>, Vec<_>) = entities.into_iter().partition(|(_, rows)| {
            let bytes: usize =
                rows.iter().map(|(clustering, value)| clustering.len() + value.len()).sum();
            (1..=ROWS_AT_ONCE).contains(&rows.len()) && bytes <= BYTES_AT_ONCE
        });
        let commands = small.iter().map(|(name, rows)| {
            let rows =
                rows.iter().cloned().map(|(clustering, value)| (Bytes(clustering), Bytes(value)));
            (name.as_slice().into(), Command::Whole(WholeCommand::Replace { rows: rows.collect() }))
        });
        let replies = self.run_all::<bool>(commands.collect());
        let written: Vec<bool> = replies.try_collect().await?;
        rest.extend(
            small
                .into_iter()
                .zip(written)
                .filter_map(|(entity, is_written)| (!is_written).then_some(entity)),
        );
        for (name, rows) in rest {
            let mut loader = self.load(name);
            for (clustering, value) in rows {
                loader.add(clustering, value).await?;
            }
            loader.finish().await?;
        }
        Ok(())
    }
}

/// Restores an entity from its rows.
///
/// A small entity is written atomically. A large one has the type `loading` and refuses other commands until the load
/// is [finished](Self::finish). To recover from an interrupted load, load the entity again or remove it. If two loads
/// overlap, the later one wins and the earlier one fails.
#[must_use = "the entity exists only after `finish`"]
pub struct EntityLoader {
    entity: Entity,
    header: Option<Bytes>,
    rows: Vec<(Bytes, Bytes)>,
    bytes: usize,
    /// The id of this load, once it has begun.
    load: Option<u64>,
    /// Whether the header held the whole entity, so that any further row is garbage.
    is_complete: bool,
    /// `None` if stored replies are skipped.
    replies: Option<Box<ReplyLoader>>,
}

impl EntityLoader {
    pub(super) fn with_replies(self, replies: Option<ReplyLoader>) -> Self {
        Self { replies: replies.map(Box::new), ..self }
    }

    /// Adds a row. The header must come first. Leftover rows without a header and stored replies are skipped.
    #[boxed]
    pub async fn add(&mut self, clustering: Vec<u8>, value: Vec<u8>) -> Result<()> {
        if *clustering == header::CLUSTERING {
            let layout = header::kind(&value).ok().and_then(|kind| DataType::layout_of(&kind));
            self.is_complete = layout.is_some_and(|it| it.is_header_only(&value));
            self.header = Some(Bytes(value));
            return Ok(());
        }
        if let Some(loader) = &mut self.replies
            && replies::is_row(&clustering)
        {
            return loader.add(clustering, value).await;
        }
        if self.header.is_none()
            || self.is_complete
            || clustering.first().is_none_or(|first| *first < FIRST_ROW)
            || Staged::is_key(&clustering)
        {
            return Ok(());
        }
        let bytes = clustering.len() + value.len();
        if !self.rows.is_empty()
            && (self.bytes + bytes > BYTES_AT_ONCE || self.rows.len() >= ROWS_AT_ONCE)
        {
            self.write_part().await?;
        }
        self.bytes += bytes;
        self.rows.push((Bytes(clustering), Bytes(value)));
        Ok(())
    }

    /// Writes the remaining rows and the header, which makes the entity visible.
    #[boxed]
    pub async fn finish(mut self) -> Result<()> {
        self.write_replies().await?;
        let Some(header) = self.header.take() else { return Ok(()) };
        let header = (Bytes(header::CLUSTERING.to_vec()), header);
        if self.bytes + header.1.0.len() > BYTES_AT_ONCE && !self.rows.is_empty() {
            self.write_part().await?;
        }
        self.rows.push(header);
        // Usually the name is free.
        if self.load.is_none() && self.put(self.rows.clone()).await? {
            return Ok(());
        }
        self.write_part().await
    }

    /// Must precede the other writes. Deleting the old replies later would delete the ids that make those writes safe to retry.
    async fn write_replies(&mut self) -> Result<()> {
        match &mut self.replies {
            Some(loader) => loader.flush().await,
            None => Ok(()),
        }
    }

    /// Writes the buffered rows. The first call deletes the existing entity.
    async fn write_part(&mut self) -> Result<()> {
        self.write_replies().await?;
        let load = match self.load {
            Some(load) => load,
            None => self.begin().await?,
        };
        (self.load, self.bytes) = (Some(load), 0);
        let rows = std::mem::take(&mut self.rows);
        let is_added = self.entity.run(Command::Whole(WholeCommand::Add { load, rows })).await?;
        if is_added { Ok(()) } else { Err(self.overtaken()) }
    }

    /// Deletes the existing entity and returns the id of this load.
    async fn begin(&self) -> Result<u64> {
        let mut load = None;
        loop {
            match self.entity.run(Command::Whole(WholeCommand::Begin { load })).await? {
                Some((id, true)) => load = Some(id),
                Some((id, false)) => return Ok(id),
                None => return Err(self.overtaken()),
            }
        }
    }

    fn overtaken(&self) -> DbaError {
        let name = self.entity.name().escape_ascii();
        DbaError::Ring {
            operation: "loading an entity",
            reason: format!("another load has taken {name} over, or the entity was removed"),
            outcome: Outcome::NotApplied,
            is_retryable: false,
        }
    }

    /// Writes the entire entity in one command. Returns `false` if the name is in use.
    async fn put(&self, rows: Vec<(Bytes, Bytes)>) -> Result<bool> {
        Ok(self.entity.run(Command::Whole(WholeCommand::Put { rows })).await?)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kvs_core::entity::LocalEntities;
    use kvs_core::env::Env;
    use kvs_core::{CallOptions, RowKind, Store};

    use super::*;

    fn local() -> Executor {
        let rows = Arc::new(Store::memory().rows(RowKind::Entity));
        Executor::local(Arc::new(LocalEntities::new(rows)), Env::system())
    }

    async fn rows(entities: &Executor, name: &str) -> Vec<Row> {
        entities.rows_of(name).try_concat().await.unwrap()
    }

    /// Starts a load with more rows than fit in one command.
    async fn load_large(entities: &Executor, header: &[u8]) -> Result<EntityLoader> {
        let mut load = entities.load("copy");
        load.add(Vec::new(), header.to_vec()).await?;
        for n in 0..=ROWS_AT_ONCE {
            load.add([&[0x10], &n.to_be_bytes()[..]].concat(), Vec::new()).await?;
        }
        Ok(load)
    }

    #[tokio::test]
    async fn a_new_load_replaces_an_interrupted_one() {
        let entities = local();
        entities.sorted::<String>("small").insert(&"one".to_owned()).await.unwrap();
        let small = rows(&entities, "small").await;
        drop(load_large(&entities, &small[0].1).await.unwrap());
        let mut copy = entities.load("copy");
        for (clustering, value) in small.clone() {
            copy.add(clustering, value).await.unwrap();
        }
        copy.finish().await.unwrap();
        assert_eq!(rows(&entities, "copy").await, small);
    }

    #[tokio::test]
    async fn load_all_replaces_entities_of_any_size() {
        let entities = local();
        for (name, fields) in [("new", 0..1_u32), ("small", 1..3), ("large", 1..1_100)] {
            entities.hash(name).put_all(fields.map(|n| (n.to_string(), n))).await.unwrap();
        }
        let (new, names) = (rows(&entities, "new").await, ["free", "small", "large"]);
        entities.load_all(names.map(|name| (name.into(), new.clone())).into()).await.unwrap();
        for name in names {
            assert_eq!(rows(&entities, name).await, new, "{name}");
        }
    }

    #[tokio::test]
    async fn the_later_of_two_loads_wins() {
        let entities = local();
        let header = header::encode("custom", &()).unwrap();
        let first = load_large(&entities, &header).await.unwrap();
        let second = load_large(&entities, &header).await.unwrap();
        let error = first.finish().await.unwrap_err();
        assert!(error.to_string().contains("another load has taken copy over"), "{error}");
        second.finish().await.unwrap();
        assert_eq!(rows(&entities, "copy").await.len(), ROWS_AT_ONCE + 2);

        // A removal also supersedes a load.
        let third = load_large(&entities, &header).await.unwrap();
        assert!(entities.remove("copy", &CallOptions::default()).await.unwrap());
        third.finish().await.unwrap_err();
        assert_eq!(rows(&entities, "copy").await, []);
    }
}
