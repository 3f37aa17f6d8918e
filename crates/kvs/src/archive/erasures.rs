//! Keeps a restore from reviving erased members.
//!
//! Both the store and the archive have a log of erasures. The entries that only the store has came after the backup, so they are
//! applied to the restored keys. The entries that only the archive has are added to the store, for restores of still older archives.
//! The replay of a continuous backup also has the log from the end of that backup, under the name [`LATER_ERASURES`].

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs_consistency::internal::{ERASURES, Erasure, PendingErasures};
use kvs_core::entity::{EntityName, header};
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::{CallOptions, Database, DbaError, Outcome, RowKind, Snapshot, Store, StoredRow};
use kvs_macros::boxed;

use super::live_rows::is_header;
use super::plan::Plan;
use super::read::ArchiveReader;
use crate::error::{Error, Result};
use crate::kvs::Kvs;

/// The empty key of database 11, which no client can name. Only archives have it.
pub(super) const LATER_ERASURES: &[u8] = b"\xFF\xFFkvsdb\x0B";

/// The clustering keys of a log's rows, and their values in envelopes.
pub(super) type LogRows = BTreeMap<Vec<u8>, Vec<u8>>;

/// How the logs of a store and of an archive differ.
struct Difference {
    /// The erasures that came after the backup.
    pending: PendingErasures,
    /// The erasures that the store's log lacks.
    unknown: Vec<Erasure>,
}

impl Kvs {
    /// Applies the erasures that are newer than `archive` to the keys that `plan` has loaded from it. `is_closed` says
    /// that no other client can use those keys.
    #[boxed]
    pub(super) async fn repeat_erasures(
        &self,
        archive: ArchiveReader,
        plan: &Plan,
        is_closed: bool,
    ) -> Result<()> {
        let Difference { pending, unknown } = self.compare_logs(plan).await?;
        for (database, keys) in affected_keys(archive, plan, &pending).await? {
            pending.apply(&self.entities().database(database), keys, is_closed).await?;
        }
        Ok(Erasure::record(self.entities(), &unknown, &CallOptions::default()).await?)
    }

    /// Returns whether a key that `plan` selects may have a member that was erased after the backup.
    #[cfg(any(feature = "cluster", feature = "client"))]
    #[boxed]
    pub(super) async fn may_revive(&self, archive: ArchiveReader, plan: &Plan) -> Result<bool> {
        let pending = self.compare_logs(plan).await?.pending;
        Ok(!affected_keys(archive, plan, &pending).await?.is_empty())
    }

    /// If database 0 has moved, logs the erasures of its target for database 0 too. A full restore can take the move back.
    #[cfg(any(feature = "cluster", feature = "client"))]
    #[boxed]
    pub(super) async fn log_moved_erasures(&self) -> Result<()> {
        use crate::internal::RedisSettings;

        let settings = self.entities().all_databases().register(RedisSettings::NAME);
        let target = RedisSettings::decode(settings.get().await?.as_ref())?.database;
        if target.is_zero() {
            return Ok(());
        }
        let mut moved = Erasure::all(self.entities()).await?;
        moved.retain(|erasure| erasure.database == target);
        moved.iter_mut().for_each(|erasure| erasure.database = Database::ZERO);
        Ok(Erasure::record(self.entities(), &moved, &CallOptions::default()).await?)
    }

    #[boxed]
    async fn compare_logs(&self, plan: &Plan) -> Result<Difference> {
        let (mut archived, mut stored) =
            (read_log(&plan.erasures).await?, Erasure::all(self.entities()).await?);
        let ids = |log: &[Erasure]| BTreeSet::from_iter(log.iter().map(|erasure| erasure.id));
        let (archived_ids, stored_ids) = (ids(&archived), ids(&stored));
        let mut later = read_log(&plan.later_erasures).await?;
        later.retain(|it| !archived_ids.contains(&it.id) && !stored_ids.contains(&it.id));
        archived.retain(|erasure| !stored_ids.contains(&erasure.id));
        stored.retain(|erasure| !archived_ids.contains(&erasure.id));
        stored.extend_from_slice(&later);
        archived.append(&mut later);
        Ok(Difference { pending: PendingErasures::new(stored), unknown: archived })
    }
}

/// Describes a failure of [`Kvs::repeat_erasures`] on a key that is open.
pub(super) fn unfinished(error: Error) -> Error {
    Error::from(DbaError::Ring {
        operation: "load",
        reason: format!(
            "the key is restored, but may have members that were erased during the restore; repeat it. The cause: {error}"
        ),
        outcome: Outcome::Unknown,
        is_retryable: false,
    })
}

/// Decodes a log from its rows.
#[boxed]
pub(super) async fn read_log(rows: &LogRows) -> kvs_core::Result<Vec<Erasure>> {
    if rows.is_empty() {
        return Ok(Vec::new());
    }
    let store = Store::memory();
    let rows = Vec::from_iter(rows.iter().map(|(clustering, value)| StoredRow {
        key: stored_key::encode(RowKind::Entity, ERASURES, clustering),
        value: value.clone(),
    }));
    store.load(stream::iter([Ok(rows)]).boxed()).await?;
    Erasure::all(Kvs::new(store).entities()).await
}

/// Lists the restored keys that may have erased members.
async fn affected_keys(
    archive: ArchiveReader,
    plan: &Plan,
    pending: &PendingErasures,
) -> Result<BTreeMap<Database, Vec<EntityName>>> {
    if pending.is_empty() {
        return Ok(BTreeMap::new());
    }
    let (mut keys, mut pages) = (BTreeMap::<_, Vec<_>>::new(), archive.pages(|_| {}));
    while let Some(page) = pages.try_next().await? {
        for row in page.iter().filter(|row| is_header(&row.key)) {
            // A restore leaves out the keys that it can't read.
            if let Ok((RowKind::Entity, key)) = stored_key::decode(&row.key)
                && plan.selection.has_entity(key.partition())
                && let Ok(kind) =
                    Envelope::decode(&row.value).and_then(|it| header::kind(it.payload))
            {
                let (database, name) = Database::split(key.partition());
                let found = EntityName { name: name.to_vec(), kind };
                if pending.may_affect(database, &found) {
                    keys.entry(database).or_default().push(found);
                }
            }
        }
    }
    Ok(keys)
}
