//! Keeps a promotion at an earlier time from reviving the members that the primary has erased since.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::TryStreamExt;
use kvs_consistency::internal::{ERASURES, Erasure, PendingErasures, remaining_names};
use kvs_consistency::{Board, Executor};
use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::entity::EntityName;
use kvs_core::{CallOptions, Database};
use kvs_macros::boxed;
use kvs_rng::log::shipping::Applied;
use kvs_sort::board::{BoardError, TYPE};

use super::follower::Follower;
use crate::archive::erasures::{LogRows, read_log};
use crate::archive::shipping::error::{Result, ShippingError};
use crate::archive::shipping::format::BaseId;
use crate::archive::shipping::intents::{Step, steps_in};
use crate::archive::shipping::later_erasures::apply;

impl Follower<'_> {
    /// Applies the erasures that the backup of `base` has after `reached`. They are logged last, so this can be repeated.
    #[boxed]
    pub(super) async fn repeat_erasures(&self, base: &BaseId, reached: Applied) -> Result<()> {
        let entities = self.task.kvs.restoring(self.writer.id).entities().all_databases();
        let (mut rows, mut pages) = (LogRows::new(), entities.rows_of(ERASURES.to_vec()));
        while let Some(page) = pages.try_next().await? {
            page.iter().for_each(|(clustering, value)| apply(&mut rows, clustering, Some(value)));
        }
        let known = BTreeSet::from_iter(read_log(&rows).await?.iter().map(|erasure| erasure.id));
        let position = (base.after.at(reached.segment), reached.time_ms);
        let problem = self.repository.advance_log(position, self.writer.hashing, &mut rows).await?;
        if let Some(problem) = problem {
            tracing::warn!(
                problem,
                "repeat the erasures of members since the promotion's time, because the later backup can't be read"
            );
        }
        let mut later = read_log(&rows).await?;
        later.retain(|erasure| !known.contains(&erasure.id));
        if later.is_empty() {
            return Ok(());
        }

        let (pending, locked) = (PendingErasures::new(later.clone()), self.locked_names().await?);
        let (mut keys, mut names) = (BTreeMap::<_, Vec<_>>::new(), remaining_names(&entities, b""));
        while let Some(EntityName { name, kind }) = names.try_next().await? {
            let (database, name) = Database::split(&name);
            let found = EntityName { name: name.to_vec(), kind };
            if !pending.may_affect(database, &found) {
                continue;
            }
            if is_locked(&entities.database(database), &found, &locked).await.map_err(of_board)? {
                let key = found.name.escape_ascii();
                tracing::warn!(%database, %key, "repeat the erasures of members since the promotion's time on this key, because an unfinished transaction holds it");
            } else {
                keys.entry(database).or_default().push(found);
            }
        }
        for (database, keys) in keys {
            pending.apply(&entities.database(database), keys, true).await.map_err(of_board)?;
        }
        Ok(Erasure::record(&entities, &later, &CallOptions::default()).await?)
    }

    /// Returns the stored names that have an intent. The promoted ring may yet write its rows, which would undo a part of an erasure.
    async fn locked_names(&self) -> Result<BTreeSet<Vec<u8>>> {
        let mut names = BTreeSet::new();
        for writes in self.writer.open_transactions().await? {
            for (_, step) in steps_in(&writes)? {
                if let Step::Prepare(intent) = step {
                    names.extend(intent.entities.iter().map(|entity| entity.name.0.clone()));
                }
            }
        }
        Ok(names)
    }
}

/// Returns whether `key` is among the `locked` names, or is a board whose feed of closings is.
async fn is_locked(
    entities: &Executor,
    key: &EntityName,
    locked: &BTreeSet<Vec<u8>>,
) -> std::result::Result<bool, BoardError> {
    let has = |name: &[u8]| locked.contains(&entities.selected().qualify(name));
    if has(&key.name) || locked.is_empty() || key.kind != TYPE {
        return Ok(has(&key.name));
    }
    let board: Board<OrderedBytes> = entities.existing_board(&*key.name);
    let info = board.info().await?;
    Ok(info.is_some_and(|info| has(&info.rules.closings_feed(&key.name))))
}

fn of_board(error: BoardError) -> ShippingError {
    ShippingError::Store(error.into())
}
