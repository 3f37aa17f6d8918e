//! Restores an archive, or a part of it.
//!
//! 1. The archive is verified in full, which also yields the [`Plan`]. The store must be able to take it (`preflight.rs`).
//! 2. The selected keys are closed (`lock.rs` in a cluster; `gate.rs` and `restore_marker.rs` in an embedded store). A replacing
//!    restore deletes them (`clear.rs`). Any other restore drops the search indexes whose keys get other data (`index_keys.rs`).
//! 3. The selected rows are loaded (`remnants.rs`), later erasures are repeated (`erasures.rs`), and the search indexes that the
//!    rows outdate are emptied. Then the keys open.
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
#[cfg(any(feature = "cluster", feature = "client"))]
use super::lock::RestoreLock;
use super::plan::Plan;
use super::read::ArchiveReader;
use super::remnants::{self, RemnantKeys};
use super::replies::load_embedded;
use super::selection::{ExistingData, Keys, RestoreOptions, Selection};
use super::users::{LoadUsers, RestoredUsers};
use super::{ArchiveError, Progress, erasures, orphans, restore_marker};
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
    selected: Pages,
    /// A second read of the archive, for its remnants. It is `None` for a user who isn't an administrator.
    for_remnants: Option<Pages>,
    /// The archive, which is read again if erasures are newer.
    archive: ArchiveReader,
    /// Whether the selected keys are closed to other clients.
    is_closed: bool,
}

/// The result of step 3.
struct Loaded {
    rows: u64,
    /// The search indexes that were emptied.
    #[cfg(feature = "search")]
    emptied: Vec<(Database, Vec<String>)>,
}

impl Kvs {
    /// Restores the archive `path` into an empty store, and returns the number of rows.
    ///
    /// The archive is verified in full before the first row is written. Each key returns to the database that it was saved
    /// from, with its idempotency keys. Data that has expired since the backup is skipped. A store that has had users keeps its own.
    ///
    /// # Errors
    /// [`ArchiveError::NotEmpty`] if the store has data. [`restore`](Self::restore) has the options for that case, and describes the
    /// other errors.
    pub async fn load(
        &self,
        path: impl AsRef<Path>,
        progress: impl FnMut(Progress) + Send + 'static,
    ) -> Result<u64> {
        self.restore(path, &RestoreOptions::default(), progress).await
    }

    /// Like [`load`](Self::load), but can restore a part of the archive, and can [replace](RestoreOptions::replace) the existing
    /// data or [merge](RestoreOptions::merge) with it.
    ///
    /// A [name](RestoreOptions::name) or [prefix](RestoreOptions::prefix) applies to the [database](Self::database) of this
    /// handle. A directory is restored with its files, and the search index `x` has the name `search/x`. A loaded record or entity
    /// replaces the whole of the one with the same key. Search indexes that follow a table or hashes are rebuilt.
    ///
    /// Until the restore has finished, a cluster refuses all other writes, and reads of the selected keys. That needs an
    /// administrator. The exception is a name that selects one record or one entity without files, and isn't replaced,
    /// unless members may have been [erased](crate::Board::erase) from it since the backup.
    /// An embedded store refuses other tasks' reads and writes of the selected keys.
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
    /// [`ArchiveError::NotFound`] if the name or prefix selects nothing in the archive. [`ArchiveError::Interrupted`] if the
    /// restore fails after it has begun. A cluster then stays read-only, and an embedded store keeps the keys closed and
    /// [refuses to open](crate::Options::allow_incomplete), until you repeat the restore or call [`abort_restore`](Self::abort_restore).
    /// The same happens if the future is dropped or the process exits.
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
        let (archive, plan) = ArchiveReader::open(path, plan).await?;
        let store = self.bypassing_gate();
        if plan.selection.is_partial() && plan.databases.is_empty() {
            let (path, what) = (path.to_owned(), plan.selection.to_string());
            return Err(ArchiveError::NotFound { path, what }.into());
        }
        let existing = options.existing_data();
        store.preflight(path, &plan, existing).await?;

        let replies = Box::pin(StoredReplies::of(store.entities())).await?;
        let for_remnants = replies.is_some().then(|| archive.clone().pages(|_| {}));
        let retry_warning = match replies {
            None => Some(REPLIES_REFUSED),
            Some(_) => (!archive.has_replies).then_some(REPLIES_MISSING),
        };
        let records_ms = archive.records_ms;
        let selected = plan.select(archive.clone().pages(progress));
        let passes = Passes { selected, for_remnants, archive, is_closed: true };
        let loaded = store.close_and_load(path, &plan, passes, existing).await?;
        let mut report = RestoreReport {
            rows: loaded.rows,
            users: None,
            unreadable: plan.unreadable(),
            records_ms,
            retry_warning,
        };
        if let Some(list) = plan.users {
            let users = store.load_users(list, LoadUsers::of(options)).await.map_err(halfway)?;
            report.rows += u64::from(users != RestoredUsers::Kept);
            report.users = Some(users);
        }
        #[cfg(feature = "search")]
        for (database, indexes) in loaded.emptied {
            store.database(database).build_indexes(indexes).await;
        }
        Ok(report)
    }

    /// Opens the keys of an interrupted [restore](Self::restore) again, and keeps their incomplete data.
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
            Mode::Embedded { store, gate, .. } => {
                let _restoring = gate.lock()?;
                let all = Selection { database: Database::ZERO, keys: Keys::All };
                let was_interrupted = restore_marker::clear(store, &all).await?;
                gate.open(&all);
                Ok(was_interrupted)
            }
            #[cfg(any(feature = "cluster", feature = "client"))]
            _ => Ok(!self.send(super::protocol::Request::Abort).await?.is_empty()),
        }
    }

    /// Runs steps 2 and 3.
    #[boxed]
    async fn close_and_load(
        &self,
        path: &Path,
        plan: &Plan,
        passes: Passes,
        existing: ExistingData,
    ) -> Result<Loaded> {
        match &self.mode {
            Mode::Embedded { store, entities, gate } => {
                let _restoring = gate.lock()?;
                let mark = Box::pin(async {
                    // Other tasks may have written since the preflight.
                    if existing == ExistingData::Refuse && self.has_data().await? {
                        return Err(ArchiveError::NotEmpty { path: path.to_owned() }.into());
                    }
                    Ok::<_, Error>(restore_marker::set(store, &plan.selection).await?)
                });
                gate.close(&plan.selection, (store, entities), mark).await?;
                let restored = async {
                    let loaded = if existing == ExistingData::Delete {
                        self.clear_embedded(store, entities, &plan.selection).await?;
                        self.load_selected(plan, passes, true).await?
                    } else {
                        self.overwrite(path, plan, passes).await?
                    };
                    restore_marker::clear(store, &plan.selection).await?;
                    gate.open(&plan.selection);
                    Ok::<_, Error>(loaded)
                };
                Box::pin(restored).await.map_err(|error| interrupted(path, false, error))
            }
            #[cfg(any(feature = "cluster", feature = "client"))]
            _ => {
                if existing == ExistingData::Keep && plan.is_single_key() {
                    if !self.may_revive(passes.archive.clone(), plan).await? {
                        let passes = Passes { is_closed: false, ..passes };
                        return self.overwrite(path, plan, passes).await;
                    }
                    if passes.for_remnants.is_none() {
                        let problem = "the key may have members that were erased since the backup, and only an administrator \
                            can keep it closed until they are erased again";
                        let (path, problem) = (path.to_owned(), problem.to_owned());
                        return Err(ArchiveError::Refused { path, problem }.into());
                    }
                }
                let replaces = existing == ExistingData::Delete;
                let lock = RestoreLock::acquire(self, &plan.selection, replaces).await?;
                let loaded = self.load_locked(&lock, path, plan, passes, existing).await;
                lock.close().await;
                let loaded = loaded.map_err(|error| interrupted(path, true, error))?;
                loaded.ok_or_else(|| ArchiveError::NotEmpty { path: path.to_owned() }.into())
            }
        }
    }

    /// Loads the archive into a cluster, and opens the keys. Returns `None` if a cluster that must be empty has got data since the preflight.
    #[cfg(any(feature = "cluster", feature = "client"))]
    #[boxed]
    async fn load_locked(
        &self,
        lock: &RestoreLock,
        path: &Path,
        plan: &Plan,
        passes: Passes,
        existing: ExistingData,
    ) -> Result<Option<Loaded>> {
        let writer = self.restoring(lock.id);
        if !plan.selection.is_partial() {
            writer.log_moved_erasures().await?;
        }
        match existing {
            ExistingData::Refuse => {
                let records = crate::chunks::without(lock.keys(b""));
                if writer.has_data_among(records).await? {
                    // That data may be the incomplete work of another restore, which must stay closed.
                    if lock.follows_interruption {
                        return Err(ArchiveError::NotEmpty { path: path.to_owned() }.into());
                    }
                    lock.finish().await?;
                    return Ok(None);
                }
            }
            ExistingData::Keep => {
                for directory in writer.displaced_indexes(path, plan).await? {
                    lock.drop_index(directory).await?;
                }
            }
            ExistingData::Delete => {
                writer.clear_cluster(lock, &plan.selection).await?;
                // Other settings could point Redis clients at a database that the archive doesn't use.
                if !plan.selection.is_partial() && !plan.has_redis_settings {
                    writer.reset_redis_settings().await?;
                }
            }
        }
        let loaded = writer.load_selected(plan, passes, existing == ExistingData::Delete).await?;
        lock.finish().await?;
        Ok(Some(loaded))
    }

    /// Loads the selected rows on top of the existing data, with ordinary writes.
    #[boxed]
    async fn overwrite(&self, path: &Path, plan: &Plan, passes: Passes) -> Result<Loaded> {
        for directory in self.displaced_indexes(path, plan).await? {
            self.drop_index_directory(&directory).await?;
        }
        self.load_selected(plan, passes, false).await
    }

    #[cfg(not(feature = "search"))]
    async fn displaced_indexes(&self, _: &Path, _: &Plan) -> Result<Vec<Vec<u8>>> {
        Ok(Vec::new())
    }

    /// Loads the selected rows, repeats later erasures, and empties the search indexes that the rows outdate.
    #[boxed]
    async fn load_selected(&self, plan: &Plan, passes: Passes, is_cleared: bool) -> Result<Loaded> {
        let remnants = Arc::<Mutex<RemnantKeys>>::default();
        let pages = live(passes.selected, self.env.clock.clone(), remnants.clone());
        let rows = Box::pin(self.load_rows(pages, is_cleared, passes.is_closed)).await?;
        if let Some(pages) = passes.for_remnants {
            let (entities, keys) =
                (self.entities().all_databases(), std::mem::take(&mut *remnants.lock()));
            Box::pin(remnants::load(&entities, keys, pages)).await.map_err(halfway)?;
        }
        match self.repeat_erasures(passes.archive, plan, passes.is_closed).await {
            Err(error) if !passes.is_closed => return Err(erasures::unfinished(error)),
            repeated => repeated?,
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
    async fn load_rows(&self, pages: Pages, is_cleared: bool, is_closed: bool) -> Result<u64> {
        let (pages, marker_counts) = orphans::with_orphans(pages, self.entities().clone());
        let loaded = match &self.mode {
            Mode::Embedded { store, entities, .. } => {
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
                self.load_into_cluster(pages, replies, is_cleared, is_closed)
                    .await
                    .map_err(halfway)?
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

fn interrupted(path: &Path, is_read_only: bool, error: Error) -> Error {
    ArchiveError::Interrupted { path: path.to_owned(), is_read_only, source: Box::new(error) }
        .into()
}

fn halfway(source: DbaError) -> DbaError {
    match source {
        DbaError::Standby => source,
        _ => DbaError::Halfway { operation: "load", source: Box::new(source) },
    }
}
