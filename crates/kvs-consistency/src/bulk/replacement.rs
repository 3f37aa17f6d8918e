//! Replaces all entries of a ranking in one step.
//!
//! The caller sorts the entries twice, by rank and by member. So the owner receives the rows in key order and with their stored
//! counts, and writes them without reading anything.

use std::time::Duration;

use async_trait::async_trait;
use futures_util::{Stream, TryStreamExt};
use kvs_core::codec::Bytes;
use kvs_core::entity::expiry::Expiry;
use kvs_core::internal::binary;
use kvs_core::internal::{RankedRows, SortedRanking};
use kvs_core::{DbaError, Outcome, Result};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::baseline::Baseline;
use super::retry::OutageRetry;
use super::{Build, Sorter};
use crate::executor::{Entity, Executor};
use crate::registry::{Command, Failure};

/// How often the swap may find that its watch was lost, although the entries are the same.
const LOST_WATCHES_MAX: usize = 20;

/// How a data type stores a ranking with entries of the type `T`, and reports errors as `E`.
#[async_trait]
pub(crate) trait RankedType<T, E>: Send {
    fn name(&self) -> &'static str;

    /// Returns the prefix of the ranking within the claimed range, and the maximum number of entries.
    fn ranking(&self) -> (&'static [u8], u64);

    /// Returns the rows of an entry, or `None` if [`complete`](Self::complete) will add it.
    async fn rows(&mut self, entry: T) -> Result<Option<RankedRows>, Failure>;

    /// Completes a build that has the rows of `len` entries, and returns the final number.
    async fn complete(&mut self, build: &mut Build, len: u64) -> Result<u64, Failure>;

    /// Returns the command that links in the rows, if they replace only a part of the entity.
    fn link(&self, _len: u64) -> Option<Command> {
        None
    }

    /// Stops the [link](Self::link) from checking for concurrent writes, if it does that itself.
    fn force(&mut self) {}

    fn error(&self, failure: Failure) -> E;
}

/// The new entries of a sorted set, of a leaderboard or of a board's period. Readers see the old entries until
/// [`finish`](Self::finish) swaps in all new ones at once. Writers don't wait.
///
/// The entries may come in any order, and each member only once. They are sorted in the temporary directory, so memory doesn't
/// limit their number. A replacement that fails or is dropped changes nothing. It fails if another one of the same key starts
/// later, or if it gets no entry for two minutes.
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
/// # tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = kvs_consistency::Executor::local(Arc::new(store), Env::system());
/// let teams = kvs.leaderboard::<u64>("fantasy");
/// teams.set(&7, 99.0).await?;
///
/// let mut rescored = teams.replacement().await?;
/// for team in 1..=3 {
///     let score = rescored.during(async { 10.0 * team as f64 }).await?;
///     rescored.add((team, score)).await?;
/// }
/// assert_eq!(teams.len().await?, 1);
/// assert_eq!(rescored.finish().await?, 3);
/// assert_eq!(teams.score(&7).await?, None);
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[must_use = "nothing changes before `finish`"]
pub struct Replacement<T, E = DbaError> {
    data_type: Box<dyn RankedType<T, E>>,
    entity: Entity,
    /// `None` if the replacement discards concurrent writes, or if its link checks for them.
    baseline: Option<Baseline>,
    rows: RankingRows,
}

/// The part of a replacement that doesn't depend on the types of its entries.
struct RankingRows {
    build: Build,
    by_rank: Sorter,
    added: u64,
    progress: Box<dyn Fn(u64) + Send + Sync>,
}

impl<T, E> Replacement<T, E> {
    /// Starts a [forced](Self::force) replacement whose `build` has claimed its range.
    pub(crate) fn new(
        entity: Entity,
        build: Build,
        data_type: impl RankedType<T, E> + 'static,
    ) -> Self {
        let rows =
            RankingRows { build, by_rank: Sorter::default(), added: 0, progress: Box::new(drop) };
        Self { data_type: Box::new(data_type), baseline: None, entity, rows }
    }

    /// Makes later writes to the key fail the replacement.
    pub(crate) async fn guarded(mut self) -> Result<Self> {
        // A board numbers its submissions in its header, and its other periods may be much larger than the replaced one.
        let is_header_only = self.data_type.link(0).is_some();
        let read = Baseline::read(&self.entity, is_header_only, &mut self.rows.build);
        self.baseline = Some(Box::pin(read).await?);
        Ok(self)
    }

    /// Lets [`finish`](Self::finish) discard what others have written to the ranking since this replacement started.
    pub fn force(mut self) -> Self {
        self.data_type.force();
        Self { baseline: None, ..self }
    }

    /// Makes [`finish`](Self::finish) report the number of entries that it has written so far.
    pub fn on_progress(mut self, report: impl Fn(u64) + Send + Sync + 'static) -> Self {
        self.rows.progress = Box::new(report);
        self
    }

    /// Awaits `work` that adds no entries, and keeps the replacement from being abandoned.
    /// Needs the runtime's timers. See [`Replacement`] for an example.
    pub async fn during<R>(&mut self, work: impl Future<Output = R>) -> Result<R> {
        let mut work = std::pin::pin!(work);
        loop {
            match timeout(Duration::from_secs(10), &mut work).await {
                Ok(done) => return Ok(done),
                Err(_elapsed) => Box::pin(self.rows.build.renew()).await?,
            }
        }
    }

    /// Adds an entry.
    ///
    /// # Errors
    /// Fails for a member or score that the type refuses, and if the replacement was aborted.
    pub async fn add(&mut self, entry: T) -> Result<(), E> {
        let added = match self.data_type.rows(entry).await {
            Ok(rows) => self.rows.add(rows).await.map_err(Failure::from),
            Err(failure) => Err(failure),
        };
        added.map_err(|failure| self.data_type.error(failure))
    }

    /// Adds the entries of a stream, up to its first error.
    pub async fn add_all<F: From<E>>(
        &mut self,
        entries: impl Stream<Item = Result<T, F>>,
    ) -> Result<(), F> {
        let mut entries = std::pin::pin!(entries);
        while let Some(entry) = entries.try_next().await? {
            self.add(entry).await?;
        }
        Ok(())
    }

    /// Writes the entries, swaps them in, and returns their number. The key keeps its TTL.
    ///
    /// # Errors
    /// Fails if a member was added twice. Without [`force`](Self::force), it also fails with a [conflict](DbaError::is_conflict) if
    /// the key was written since the start. For a board's closed period, only a new revision counts.
    pub async fn finish(self) -> Result<u64, E> {
        let Self { mut data_type, entity, baseline, rows } = self;
        let finished = async {
            let (build, len) = rows.write(&mut *data_type).await?;
            let swap =
                Swap { entity, build, baseline, kind: data_type.name(), link: data_type.link(len) };
            swap.run().await.map(|()| len)
        };
        Box::pin(finished).await.map_err(|failure| data_type.error(failure))
    }

    /// Like [`finish`](Self::finish), but leaves the swap to the caller.
    #[doc(hidden)]
    pub async fn into_build(mut self) -> Result<(Build, u64)> {
        Ok(self.rows.write(&mut *self.data_type).await?)
    }
}

/// The last step of a replacement.
struct Swap {
    entity: Entity,
    build: Build,
    baseline: Option<Baseline>,
    /// The name of the data type, and its [link](RankedType::link).
    kind: &'static str,
    link: Option<Command>,
}

impl Swap {
    /// Commits the swap, unless the entity was written.
    async fn run(mut self) -> Result<(), Failure> {
        let (mut retry, mut lost_watches) = (OutageRetry::new(), 0);
        loop {
            match self.attempt().await {
                Ok(()) => break,
                Err(Failure::Dba(error))
                    if error.is_conflict() && lost_watches < LOST_WATCHES_MAX =>
                {
                    lost_watches += 1;
                    if let Some(baseline) = &mut self.baseline {
                        baseline.renew(&self.entity, &mut self.build).await?;
                    }
                }
                Err(Failure::Dba(error))
                    if error.outcome() == Outcome::NotApplied && retry.pause(&error).await => {}
                Err(failure) => return Err(failure),
            }
        }
        self.build.committed();
        Ok(())
    }

    async fn attempt(&self) -> Result<(), Failure> {
        let (entity, name) = (&self.entity, self.entity.name());
        let unchanged = self.baseline.as_ref().map(|it| it.unchanged.clone()).unwrap_or_default();
        let transaction = entity
            .executor()
            .transaction_if([name.to_vec()], &unchanged, entity.without_command().options())
            .await?;
        check_type(&transaction, name, self.kind).await?;
        match &self.link {
            Some(link) => {
                self.build.keep(&transaction).await?;
                entity.within(&transaction).run::<()>(link.clone()).await?;
            }
            None => self.build.swap_in(&transaction, Some(Expiry::Kept)).await?,
        }
        Ok(transaction.commit().await?)
    }
}

async fn check_type(executor: &Executor, name: &[u8], expected: &'static str) -> Result<()> {
    match executor.type_of(name).await?.filter(|found| found != expected) {
        Some(found) => {
            Err(DbaError::WrongType { name: name.escape_ascii().to_string(), found, expected })
        }
        None => Ok(()),
    }
}

impl RankingRows {
    async fn add(&mut self, rows: Option<RankedRows>) -> Result<()> {
        if let Some(RankedRows { sort_key, member_key, value }) = rows {
            self.added += 1;
            self.by_rank.add(sort_key, encode(&(Bytes(member_key), Bytes(value)))?).await?;
        }
        self.build.renew().await
    }

    async fn write<T, E>(
        self,
        data_type: &mut dyn RankedType<T, E>,
    ) -> Result<(Build, u64), Failure> {
        let (prefix, limit) = data_type.ranking();
        let len = self.added.min(limit);
        let mut build = Box::pin(self.write_first(len, prefix)).await?;
        let len = data_type.complete(&mut build, len).await?;
        Ok((build, len))
    }

    /// Writes the ranking of the first `len` entries, and then their members.
    async fn write_first(self, len: u64, prefix: &[u8]) -> Result<Build> {
        let Self { mut build, by_rank, progress, .. } = self;
        let (mut ranking, mut written) = (SortedRanking::new(prefix.to_vec(), len), 0);
        let (mut by_rank, mut by_member) = (by_rank.finish().await?, Sorter::default());
        while let Some(page) = by_rank.next_page().await? {
            for (sort_key, row) in page {
                let (Bytes(member_key), value): (_, Bytes) = decode_one(&sort_key, &row)?;
                // A member beyond the limit is only checked for duplicates.
                by_member.add(member_key, encode(&(written < len).then_some(value))?).await?;
                if written < len {
                    build.add(&ranking.push(sort_key), Vec::new()).await?;
                    written += 1;
                }
            }
            build.renew().await?;
            progress(written / 2);
        }
        drop(by_rank);
        for (key, value) in ranking.finish()? {
            build.add(&key, value).await?;
        }
        let mut by_member = by_member.finish().await?;
        while let Some(page) = by_member.next_page().await? {
            for (member_key, value) in page {
                if let Some(Bytes(value)) = decode_one(&member_key, &value)? {
                    build.add(&member_key, value).await?;
                    written += 1;
                }
            }
            build.renew().await?;
            progress(written / 2);
        }
        build.flush().await.map(|()| build)
    }
}

pub(crate) fn encode(value: &impl serde::Serialize) -> Result<Vec<u8>> {
    binary::append(value, Vec::with_capacity(64)).map_err(|error| DbaError::encode("entry", error))
}

/// Decodes the [sorted](Sorter) value of a `key` that ends with a member, and fails if the key had several.
pub(crate) fn decode_one<V: DeserializeOwned>(key: &[u8], values: &[u8]) -> Result<V> {
    match binary::take(values) {
        Ok((value, [])) => Ok(value),
        _ => {
            let key = key.rsplit(|byte| byte.is_ascii_control()).find(|part| !part.is_empty());
            let end = String::from_utf8_lossy(key.unwrap_or_default());
            Err(DbaError::encode(
                "the new ranking",
                format!("a member occurs twice, near {end:.100}; nothing was changed"),
            ))
        }
    }
}
