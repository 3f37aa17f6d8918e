//! Restores an archive, or a part of it.
//!
//! 1. The archive is verified in full, which also yields the [`Plan`].
//! 2. A replacing restore blocks a cluster's writes (`lock.rs`), and deletes the selected keys (`clear.rs`). Any other restore
//!    drops the search indexes whose keys get other data (`index_keys.rs`).
//! 3. The selected rows are loaded (`passes.rs`, `remnants.rs`), and the search indexes that they outdate are emptied. Then writes
//!    resume.
//! 4. The users are loaded or kept (`users.rs`). They come last, because they may lock out the client that is restoring.
//! 5. The emptied indexes are rebuilt. If that fails, the next search does it.

use std::path::Path;
use std::sync::Arc;

use kvs_consistency::internal::StoredReplies;
use kvs_core::entity::changelog;
use kvs_core::{BoxStream, Database, Dba, DbaError, Key, RowKind, StoredRow};
use kvs_macros::boxed;
use parking_lot::Mutex;
use serde::Serialize;

use super::live_rows::live;
use super::plan::Plan;
use super::read::ArchiveReader;
use super::remnants::{self, RemnantKeys};
use super::replies::load_embedded;
use super::selection::{RestoreOptions, Selection};
use super::users::{LoadUsers, RestoredUsers};
use super::{ArchiveError, Progress, orphans, passes};
use crate::error::{Error, Result};
use crate::kvs::{Kvs, Mode};

type Pages = BoxStream<'static, Vec<StoredRow>>;

const REPLIES_REFUSED: &str = "idempotency keys were not restored, because that needs an administrator. \
    Don't retry writes from before the restore";
const REPLIES_MISSING: &str = "the archive has no idempotency keys, so those of the restored keys were deleted. \
    Don't retry writes from before the backup";

/// What a restore did. [`Kvs::restore_with_report`] has an example.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct RestoreReport {
    /// The number of rows that were loaded.
    pub rows: u64,
    /// What became of the archive's users, or `None` if it has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub users: Option<RestoredUsers>,
    /// The names of the archive's keys that were left out because their rows are malformed, as one line of text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unreadable: Option<String>,
    /// See [`Summary::records_ms`](super::Summary::records_ms).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub records_ms: Option<u64>,
    /// A warning if the idempotency keys could not be restored, so that a retry may be dropped or count twice.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_warning: Option<&'static str>,
}

/// The input of step 3.
struct Passes {
    selected: Vec<Pages>,
    /// A second read of the archive, for its remnants. It is `None` for a user who isn't an administrator.
    for_remnants: Option<Pages>,
}

/// The result of step 3.
struct Loaded {
    rows: u64,
    /// The search indexes that were emptied.
    #[cfg(feature = "search")]
    emptied: Vec<(Database, Vec<String>)>,
}

impl Kvs {
    /// Restores the archive `path` into the store, on top of the existing data, and returns the number of rows.
    ///
    /// A loaded record replaces the record with the same key, and a loaded entity replaces the whole entity with the
    /// same name. Everything else stays. Data that has expired since the backup is skipped, and the chunks of files in
    /// replaced directories are deleted at the end. A store that has users keeps them.
    ///
    /// The archive is verified in full before the first row is written. If a write fails after that, load the archive
    /// again. Don't run commands on the affected entities during the load.
    ///
    /// Search indexes that follow a table or hashes are rebuilt, so that they agree with the loaded data.
    ///
    /// Each key returns to the database that it was saved from, with its idempotency keys.
    pub async fn load(
        &self,
        path: impl AsRef<Path>,
        progress: impl FnMut(Progress) + Send + 'static,
    ) -> Result<u64> {
        self.restore(path, &RestoreOptions::default(), progress).await
    }

    /// Like [`load`](Self::load), but can restore a part of the archive, and can replace the existing data.
    ///
    /// A [name](RestoreOptions::name) or [prefix](RestoreOptions::prefix) applies to the [database](Self::database) of this
    /// handle. A directory is restored with its files, and the search index `x` has the name `search/x`. A replacing restore of
    /// another cluster's whole archive also [replaces the users](RestoreOptions::replace_users).
    ///
    /// With [`replace`](RestoreOptions::replace), the selected keys are deleted first. A cluster then refuses all other writes
    /// until the restore has finished, and reads of the selected keys.
    /// An embedded store doesn't block other tasks, so stop their writes first.
    ///
    /// ```
    /// # use kvs::Kvs;
    /// use kvs::archive::RestoreOptions;
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let temp = tempfile::tempdir().unwrap();
    /// # let path = temp.path().join("backup.zip");
    /// let kvs = Kvs::memory();
    /// kvs.increment("goals/saka", 58).await?;
    /// kvs.save(&path, |_| {}).await?;
    /// for name in ["goals/saka", "goals/rice", "visitors"] {
    ///     kvs.increment(name, 1).await?;
    /// }
    ///
    /// kvs.restore(&path, &RestoreOptions::default().prefix("goals/").replace(true), |_| {}).await?;
    /// assert_eq!(kvs.register::<i64>("goals/saka").get().await?, Some(58));
    /// assert_eq!(kvs.register::<i64>("goals/rice").get().await?, None);
    /// assert_eq!(kvs.register::<i64>("visitors").get().await?, Some(1));
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`ArchiveError::NotFound`] if the name or prefix selects nothing in the archive. [`ArchiveError::Interrupted`] if a
    /// replacing restore fails after it has begun. A cluster then stays read-only, as it does if the future is dropped or the
    /// process exits, until a replacing restore finishes or you call [`abort_restore`](Self::abort_restore).
    pub async fn restore(
        &self,
        path: impl AsRef<Path>,
        options: &RestoreOptions,
        progress: impl FnMut(Progress) + Send + 'static,
    ) -> Result<u64> {
        Ok(self.restore_with_report(path, options, progress).await?.rows)
    }

    /// Like [`restore`](Self::restore), but also reports what became of the users.
    ///
    /// ```
    /// # use kvs::Kvs;
    /// use kvs::archive::{RestoreOptions, RestoredUsers};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let temp = tempfile::tempdir().unwrap();
    /// # let (kvs, path) = (Kvs::memory(), temp.path().join("backup.zip"));
    /// # kvs.register::<u8>(kvs::internal::USERS).set(&1).await?;
    /// kvs.save(&path, |_| {}).await?;
    /// let options = RestoreOptions::default().replace(true);
    /// let report = kvs.restore_with_report(&path, &options, |_| {}).await?;
    /// assert_eq!(report.users, Some(RestoredUsers::Kept));
    /// assert_eq!(report.retry_warning, None);
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Same as [`restore`](Self::restore).
    pub async fn restore_with_report(
        &self,
        path: impl AsRef<Path>,
        options: &RestoreOptions,
        progress: impl FnMut(Progress) + Send + 'static,
    ) -> Result<RestoreReport> {
        let path = path.as_ref();
        let selection =
            Selection { database: self.selected_database(), keys: options.keys.clone() };
        let plan = Plan::new(selection, self.env.clock.clone());
        let (archive, mut plan) = ArchiveReader::open(path, plan).await?;
        let store = self.database(Database::ZERO);
        if plan.selection.is_partial() && plan.databases.is_empty() {
            let (path, what) = (path.to_owned(), plan.selection.to_string());
            return Err(ArchiveError::NotFound { path, what }.into());
        }
        let cluster_id = store.preflight(path, &plan, options.replace).await?;
        let load_users = LoadUsers::of(options, archive.cluster_id == cluster_id);
        #[cfg(feature = "search")]
        if !options.replace {
            store.drop_displaced_indexes(path, &plan).await?;
        }

        let replies = Box::pin(StoredReplies::of(store.entities())).await?;
        let for_remnants = replies.is_some().then(|| archive.clone().pages(|_| {}));
        let retry_warning = match replies {
            None => Some(REPLIES_REFUSED),
            Some(_) => (!archive.has_replies).then_some(REPLIES_MISSING),
        };
        let records_ms = archive.records_ms;
        // An embedded store announces no closings during a load, and neither does a cluster that refuses writes.
        let pauses_closings = options.replace || matches!(self.mode, Mode::Embedded { .. });
        let passes = match plan.has_closings && !pauses_closings {
            true => passes::boards_last(archive, progress),
            false => vec![archive.pages(progress)],
        };
        let selected = Vec::from_iter(passes.into_iter().map(|pages| plan.select(pages)));
        let passes = Passes { selected, for_remnants };
        let loaded = match options.replace {
            true => store.replace_with(path, &plan, passes).await?,
            false => store.load_selected(&plan, passes, false).await?,
        };
        // A node does this itself for a client, and before it finishes a replacing restore.
        #[cfg(feature = "cluster")]
        if plan.has_redis_settings && !options.replace {
            crate::internal::states::apply_stored(&store).await.map_err(halfway)?;
        }
        let mut report = RestoreReport {
            rows: loaded.rows,
            users: None,
            unreadable: plan.unreadable(),
            records_ms,
            retry_warning,
        };
        if let Some(list) = plan.users {
            let users = store.load_users(list, load_users).await.map_err(halfway)?;
            report.rows += u64::from(users != RestoredUsers::Kept);
            report.users = Some(users);
        }
        #[cfg(feature = "search")]
        for (database, indexes) in loaded.emptied {
            store.database(database).build_indexes(indexes).await;
        }
        Ok(report)
    }

    /// Makes a cluster writable again after an interrupted [replacing restore](Self::restore), and keeps the incomplete data.
    /// Returns `false` if there is no such restore.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// assert!(!kvs::Kvs::memory().abort_restore().await?);
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Fails if the restore is still running.
    #[boxed]
    pub async fn abort_restore(&self) -> Result<bool> {
        match &self.mode {
            Mode::Embedded { .. } => Ok(false),
            #[cfg(any(feature = "cluster", feature = "client"))]
            _ => Ok(!self.send(super::protocol::Request::Abort).await?.is_empty()),
        }
    }

    /// Deletes the selected keys, and loads those of the archive.
    #[boxed]
    async fn replace_with(&self, path: &Path, plan: &Plan, passes: Passes) -> Result<Loaded> {
        let interrupted = |is_read_only| {
            move |error| {
                let (path, source) = (path.to_owned(), Box::new(error));
                Error::from(ArchiveError::Interrupted { path, is_read_only, source })
            }
        };
        match &self.mode {
            Mode::Embedded { store, entities } => {
                let replaced = async {
                    self.clear_embedded(store, entities, &plan.selection).await?;
                    self.load_selected(plan, passes, true).await
                };
                Box::pin(replaced).await.map_err(interrupted(false))
            }
            #[cfg(any(feature = "cluster", feature = "client"))]
            _ => {
                let lock = super::lock::RestoreLock::acquire(self, &plan.selection).await?;
                let replaced = async {
                    let writer = self.restoring(lock.id);
                    writer.clear_cluster(&lock, &plan.selection).await?;
                    // Other settings could point Redis clients at a database that the archive doesn't use.
                    if !plan.selection.is_partial() && !plan.has_redis_settings {
                        writer.reset_redis_settings().await?;
                    }
                    let loaded = writer.load_selected(plan, passes, true).await?;
                    lock.finish().await?;
                    Ok::<_, Error>(loaded)
                };
                let replaced = Box::pin(replaced).await;
                lock.close().await;
                replaced.map_err(interrupted(true))
            }
        }
    }

    /// Loads the selected rows, and empties the search indexes that they outdate.
    #[cfg_attr(
        not(feature = "search"),
        expect(unused_variables, reason = "only search indexes need the plan")
    )]
    #[boxed]
    async fn load_selected(&self, plan: &Plan, passes: Passes, is_cleared: bool) -> Result<Loaded> {
        let (mut rows, remnants) = (0, Arc::<Mutex<RemnantKeys>>::default());
        for pages in passes.selected {
            let pages = live(pages, self.env.clock.clone(), remnants.clone());
            rows += Box::pin(self.load_rows(pages, is_cleared)).await?;
        }
        if let Some(pages) = passes.for_remnants {
            let (entities, keys) =
                (self.entities().all_databases(), std::mem::take(&mut *remnants.lock()));
            Box::pin(remnants::load(&entities, keys, pages)).await.map_err(halfway)?;
        }
        Ok(Loaded {
            rows,
            #[cfg(feature = "search")]
            emptied: Box::pin(self.reset_outdated_indexes(plan)).await?,
        })
    }

    #[cfg(feature = "search")]
    async fn reset_outdated_indexes(&self, plan: &Plan) -> Result<Vec<(Database, Vec<String>)>> {
        let mut emptied = Vec::new();
        for database in plan.databases.iter().copied() {
            let is_restored =
                |name: &str| plan.selection.has_entity(&database.qualify(name.as_bytes()));
            emptied.push((database, self.database(database).reset_indexes(is_restored).await?));
        }
        Ok(emptied)
    }

    /// Writes the live rows of an archive, and returns their number. The handle must be in database 0, which takes stored names.
    #[cfg_attr(
        not(any(feature = "cluster", feature = "client")),
        expect(unused_variables, reason = "an embedded store always clears a name that it loads")
    )]
    async fn load_rows(&self, pages: Pages, is_cleared: bool) -> Result<u64> {
        let (pages, marker_counts) = orphans::with_orphans(pages, self.entities().clone());
        let loaded = match &self.mode {
            Mode::Embedded { store, entities } => {
                let _loading = entities.loading().await;
                // Loaded hashes bypass the change log. Delete its subscriptions, both the existing and the loaded ones,
                // so that the indexes of hashes are rebuilt.
                let (rows, followers) = (store.rows(RowKind::Entity), changelog::name(0));
                let followers = Key::new(&*followers, changelog::FOLLOWERS);
                rows.delete(&followers).await?;
                let loaded = load_embedded(store, pages).await?;
                rows.delete(&followers).await?;
                loaded
            }
            #[cfg(any(feature = "cluster", feature = "client"))]
            _ => {
                let replies = StoredReplies::of(self.entities()).await?;
                self.load_into_cluster(pages, replies, is_cleared).await.map_err(halfway)?
            }
        };
        let marker_counts = std::mem::take(&mut *marker_counts.lock());
        for directory in marker_counts.keys() {
            // If this fails, the next cleanup deletes the chunks.
            let _ = self.files(directory.as_slice()).cleanup().await;
        }
        Ok(loaded - marker_counts.values().sum::<u64>())
    }
}

fn halfway(source: DbaError) -> DbaError {
    match source {
        DbaError::Standby => source,
        _ => DbaError::Halfway { operation: "load", source: Box::new(source) },
    }
}
