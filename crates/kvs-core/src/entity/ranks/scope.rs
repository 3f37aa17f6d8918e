//! Rank queries that include a running command's uncommitted writes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;

use super::changes::{Changes, Merged};
use super::{Part, Ranks, Scanned};
use crate::batch::Batch;
use crate::dba::get_row;
use crate::entity::{self, Scope};
use crate::error::{DbaError, Result};
use crate::scan::Order;

/// A scope's changes to the rankings that it has queried, by prefix. Each written row is compared with the committed
/// one only once, however many queries follow.
#[derive(Default)]
pub(in crate::entity) struct RankedWrites(BTreeMap<Vec<u8>, Tracked>);

struct Tracked {
    changes: Arc<Changes>,
    /// The written keys that `changes` doesn't reflect yet.
    unchecked: BTreeSet<Vec<u8>>,
}

impl RankedWrites {
    /// Records a write to the scope.
    pub(in crate::entity) fn note(&mut self, writes: &Batch) {
        for (prefix, tracked) in &mut self.0 {
            let keys = writes.ops().iter().filter_map(|op| op.clustering().strip_prefix(&**prefix));
            tracked.unchecked.extend(keys.map(<[u8]>::to_vec));
        }
    }
}

impl Scope {
    fn committed(&self) -> Result<&dyn Ranks> {
        let none = || DbaError::decode("ranks", "the store has no rank counts");
        entity::ranks(&**self.rows()).ok_or_else(none)
    }

    /// Prepares a query that may have to read rows. A prefetch ends here.
    fn for_query<'a>(&self, part: Part<'a>) -> Result<Part<'a>> {
        if self.is_prefetch() {
            return Err(DbaError::Unsupported { operation: "a rank query", on: "in a prefetch" });
        }
        Ok(Part { in_turn: part.in_turn || self.holds_lock(), ..part })
    }

    /// Returns the committed ranks, if the command has written nothing that could change them.
    fn unchanged(&self) -> Option<&dyn Ranks> {
        let is_empty = self.written().is_empty();
        entity::ranks(&**self.rows()).filter(|_| is_empty)
    }

    /// Returns whether the command has written rows with a custom sort key.
    fn has_custom_sorted_writes(&self, part: Part<'_>) -> bool {
        part.by.is_some() && !self.written().under(part.prefix).is_empty()
    }

    /// Returns the keys that the command has inserted or removed, or `None` if it has written nothing.
    async fn changes_to(&self, part: Part<'_>) -> Result<Option<Arc<Changes>>> {
        if self.written().is_empty() {
            return Ok(None);
        }
        let unchecked = {
            let mut ranked = self.ranked_writes();
            let tracked = ranked.0.entry(part.prefix.to_vec()).or_insert_with(|| Tracked {
                changes: Arc::default(),
                unchecked: self.written().under(part.prefix),
            });
            tracked.unchecked.clone()
        };
        for key in unchecked {
            let row = [part.prefix, &key].concat();
            let was_present =
                get_row(&**self.rows(), part.name, &row, part.options).await?.is_some();
            let mut ranked = self.ranked_writes();
            let Some(tracked) = ranked.0.get_mut(part.prefix) else { break };
            let is_present = self.written().get(&row).map(|value| value.is_some());
            let changes = Arc::make_mut(&mut tracked.changes);
            changes.set(&key, was_present, is_present.unwrap_or(was_present));
            tracked.unchecked.remove(&key);
        }
        Ok(self.ranked_writes().0.get(part.prefix).map(|tracked| tracked.changes.clone()))
    }
}

#[async_trait]
impl Ranks for Scope {
    async fn rank(&self, part: Part<'_>, key: &[u8], is_there: bool) -> Result<u64> {
        if self.is_prefetch() {
            self.committed()?.prefetch_rank(part, key, is_there).await?;
            // The command continues to the rows of its other members.
            return Ok(0);
        }
        let part = self.for_query(part)?;
        if self.has_custom_sorted_writes(part) {
            return Scanned(self).rank(part, key, is_there).await;
        }
        let base = self.committed()?;
        match self.changes_to(part).await? {
            Some(changes) => Merged { base, changes: &changes }.rank(part, key, is_there).await,
            None => base.rank(part, key, is_there).await,
        }
    }

    async fn select(&self, part: Part<'_>, position: u64) -> Result<Option<Vec<u8>>> {
        let part = self.for_query(part)?;
        if self.has_custom_sorted_writes(part) {
            return Scanned(self).select(part, position).await;
        }
        let base = self.committed()?;
        match self.changes_to(part).await? {
            Some(changes) => Merged { base, changes: &changes }.select(part, position).await,
            None => base.select(part, position).await,
        }
    }

    fn try_rank(&self, part: Part<'_>, key: &[u8], is_there: bool) -> Option<u64> {
        self.unchanged()?.try_rank(part, key, is_there)
    }

    fn try_select(&self, part: Part<'_>, position: u64) -> Option<Vec<u8>> {
        self.unchanged()?.try_select(part, position)
    }

    async fn beyond(
        &self,
        part: Part<'_>,
        key: &[u8],
        order: Order,
        n: usize,
    ) -> Result<Vec<Vec<u8>>> {
        let part = self.for_query(part)?;
        if self.has_custom_sorted_writes(part) {
            return Scanned(self).beyond(part, key, order, n).await;
        }
        let base = self.committed()?;
        match self.changes_to(part).await? {
            Some(changes) => Merged { base, changes: &changes }.beyond(part, key, order, n).await,
            None => base.beyond(part, key, order, n).await,
        }
    }
}
