//! `FLUSHALL` and `FLUSHDB` on a cluster: delete all entities, bucket by bucket.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs_consistency::internal::{StoredReplies, discard};
use kvs_consistency::{Command, Entities, Failure};
use kvs_core::entity::{EntityName, Place};
use kvs_core::{CallOptions, Database, DbaError, Iterate, Key, Outcome, delete_all};
use kvs_macros::boxed;
use tokio::time::{Instant, sleep};

use crate::cluster::Node;
use crate::error::{Error, Result};
use crate::internal::{ERASURES, USERS, flushing, states};
use crate::kvs::Kvs;

/// The servers' own entities, which a flush leaves alone.
const SPARED: [&[u8]; 4] =
    [USERS, ERASURES, crate::internal::BACKUP_STATE, crate::internal::RedisSettings::NAME];
/// The number of concurrent bucket flushes, and of concurrent chunk deletions.
const AT_ONCE: usize = 64;
/// The number of chunks per deletion.
const CHUNKS: usize = 64;
/// The number of names per listing request.
const NAMES: u32 = 1_024;
/// How long a bucket is retried, which outlasts a failover, and the pause between attempts.
const RETRY_MAX: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(100);

/// The databases that a flush covers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    All,
    DatabaseZero,
}

#[doc(hidden)]
impl Kvs {
    /// Removes all entities, full-text indexes and files, with one log entry per bucket. Records and users stay.
    /// Returns `false`, having changed nothing, unless this is a cluster node.
    ///
    /// # Errors
    /// [`DbaError::Halfway`] if some entities may be removed. Repeating the call removes the rest.
    #[boxed]
    pub async fn flush_buckets(&self, options: &CallOptions) -> Result<bool> {
        self.mark_flush(None, options).await?;
        flushing(self, Box::pin(self.flush(Extent::All, options))).await
    }

    /// Tells a continuous backup that a flush of `database`, or of all databases, begins. An operator can then find the time before it.
    #[boxed]
    pub async fn mark_flush(
        &self,
        database: Option<Database>,
        options: &CallOptions,
    ) -> Result<()> {
        let Some(node) = self.node() else { return Ok(()) };
        if options.restore.is_none() {
            node.entities().check_writable()?;
            self.check_no_import(database)?;
        }
        Ok(crate::shipped_records::mark_flush(node.logs(), database, options).await?)
    }

    /// Like [`flush_buckets`](Self::flush_buckets), but removes only what is certain to belong to database 0. The caller must
    /// delete the remaining keys: those in the buckets of the other databases, or all keys if the store has files.
    ///
    /// # Errors
    /// See [`flush_buckets`](Self::flush_buckets).
    #[boxed]
    pub async fn flush_unshared_buckets(&self, options: &CallOptions) -> Result<()> {
        self.flush(Extent::DatabaseZero, options).await.map(drop)
    }

    /// Fails if a flush would delete the keys of a live import, or its state in database 0.
    fn check_no_import(&self, flushed: Option<Database>) -> Result<(), DbaError> {
        let is_affected = |database| flushed.is_none_or(|it| it.is_zero() || it == database);
        if !states::following(self).into_iter().any(is_affected) {
            return Ok(());
        }
        Err(DbaError::Ring {
            operation: "flush",
            reason: "an import is unfinished; let it finish, or run `kvs import --finish`"
                .to_owned(),
            outcome: Outcome::NotApplied,
            is_retryable: false,
        })
    }

    pub(crate) async fn flush(&self, extent: Extent, options: &CallOptions) -> Result<bool> {
        let Some(node) = self.node() else {
            return Ok(false);
        };
        let has_begun = AtomicBool::new(false);
        // Removing an index also removes its copies on the nodes.
        #[cfg(feature = "search")]
        for database in
            Database::all().take(if extent == Extent::All { Database::COUNT } else { 1 })
        {
            let kvs = self.database(database);
            for index in kvs.indexes().await? {
                has_begun.store(true, Ordering::Relaxed);
                kvs.remove_index(&index).await?;
            }
        }
        match self.remove_all(node, extent, options, &has_begun).await {
            Err(Error::Dba(error)) if has_begun.load(Ordering::Relaxed) => {
                Err(DbaError::Halfway { operation: "flush", source: Box::new(error) }.into())
            }
            removed => removed.map(|()| true),
        }
    }

    async fn remove_all(
        &self,
        node: &Node,
        extent: Extent,
        options: &CallOptions,
        has_begun: &AtomicBool,
    ) -> Result<()> {
        // An upload registers itself in its directory before it writes a chunk, and commits only if that registration
        // still exists. So once all directories are gone, no file uses a chunk that was listed before.
        let mut chunks: Vec<Key> = node.ring().keys(crate::chunks::PREFIX).try_collect().await?;
        chunks.retain(|key| crate::chunks::name(key).is_some());
        let store = &*node.entities();
        let mut shared = Vec::new();
        if extent == Extent::DatabaseZero {
            // A chunk doesn't say which database its file is in.
            if !chunks.is_empty() {
                return Ok(());
            }
            shared.extend(
                Database::all().skip(1).map(|it| store.cluster().part_of(&it.qualify(b""))),
            );
        }
        let used = stream::try_unfold(0, move |from| async move {
            let next = store.cluster().part(from).await?;
            Ok::<_, Error>(next.map(|(bucket, name)| ((bucket, name), bucket.saturating_add(1))))
        });
        let flushed = used.try_for_each_concurrent(AT_ONCE, |(bucket, name)| {
            let is_shared = shared.contains(&Some(bucket));
            async move {
                if is_shared {
                    return Ok(());
                }
                has_begun.store(true, Ordering::Relaxed);
                for spared in SPARED {
                    if store.cluster().part_of(spared) == Some(bucket)
                        && self.has_entity(spared).await?
                    {
                        return self.remove_all_but_spared(bucket, options).await;
                    }
                }
                Ok(self.flush_bucket(name, options).await?)
            }
        });
        flushed.await?;
        let deleted = stream::iter(chunks).chunks(CHUNKS).map(Ok);
        let deleted = deleted.try_for_each_concurrent(AT_ONCE, |keys| async move {
            delete_all(&*self.records, stream::iter(keys).map(Ok).boxed()).await.map(drop)
        });
        Ok(deleted.await?)
    }

    async fn has_entity(&self, name: &[u8]) -> Result<bool, DbaError> {
        let until = Instant::now() + RETRY_MAX;
        loop {
            match self.entities().all_databases().type_of(name).await {
                Err(error) if error.is_retryable() && Instant::now() < until => sleep(PAUSE).await,
                kind => return Ok(kind?.is_some()),
            }
        }
    }

    /// Empties a bucket key by key, except for [`SPARED`].
    async fn remove_all_but_spared(&self, bucket: u32, options: &CallOptions) -> Result<()> {
        if options.restore.is_some()
            && let Some(replies) = StoredReplies::of(self.entities()).await?
        {
            replies.clear_bucket(bucket).await?;
        }
        let (entities, mut next) = (self.entities().all_databases(), Some(Place::part(bucket)));
        while let Some(place) = next.filter(|place| place.part == bucket) {
            let page = entities.names_from(b"", place, NAMES).await?;
            if page.part != bucket {
                break;
            }
            let names = stream::iter(page.names).map(Ok);
            let removed = names.try_for_each_concurrent(AT_ONCE, |found| async move {
                if SPARED.contains(&found.name.as_slice()) {
                    return Ok(());
                }
                let (database, name) = Database::split(&found.name);
                if found.kind == kvs_sort::board::TYPE {
                    discard(self.database(database).entities(), name, options).await?;
                    return Ok(());
                }
                let entity = EntityName { name: name.to_vec(), kind: found.kind };
                self.database(database).remove_with_contents(entity, options).await
            });
            removed.await?;
            next = page.next;
        }
        Ok(())
    }

    /// Flushes the bucket that `name` is in.
    async fn flush_bucket(&self, name: Vec<u8>, options: &CallOptions) -> Result<(), DbaError> {
        let (name, until) = (name.into(), Instant::now() + RETRY_MAX);
        loop {
            let answer = self.entities().all_databases().run(&name, Command::Flush, options).await;
            let flushed = answer.map_err(Failure::from).and_then(|answer| answer.take::<()>());
            match flushed.map_err(DbaError::from) {
                Err(error) if error.is_retryable() && Instant::now() < until => sleep(PAUSE).await,
                flushed => return flushed,
            }
        }
    }
}
