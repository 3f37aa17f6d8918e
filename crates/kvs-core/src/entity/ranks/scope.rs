//! Rank queries that include a running command's uncommitted writes.

use async_trait::async_trait;

use super::{Part, Ranks, Scanned};
use crate::entity::{self, Scope};
use crate::error::{DbaError, Result};
use crate::key::Key;
use crate::scan::Order;

impl Scope {
    fn committed(&self) -> Result<&dyn Ranks> {
        let none = || DbaError::decode("ranks", "the store has no rank counts");
        entity::ranks(&**self.rows()).ok_or_else(none)
    }

    /// Returns whether the command has written rows with a custom sort key.
    fn has_custom_sorted_writes(&self, part: Part<'_>) -> bool {
        part.by.is_some() && !self.written().under(part.prefix).is_empty()
    }

    /// Returns the keys that the command has inserted (`true`) or removed (`false`), in order.
    async fn changed(&self, part: Part<'_>) -> Result<Vec<(Vec<u8>, bool)>> {
        let written = self.written().under(part.prefix);
        let mut changed = Vec::with_capacity(written.len());
        for (key, is_put) in written {
            let row = Key::new(part.name, [part.prefix, &key].concat());
            let was_there = self.rows().get_with(&row, part.options).await?.is_some();
            if was_there != is_put {
                changed.push((key, is_put));
            }
        }
        Ok(changed)
    }
}

#[async_trait]
impl Ranks for Scope {
    async fn rank(&self, part: Part<'_>, key: &[u8], is_there: bool) -> Result<u64> {
        let part = Part { in_turn: true, ..part };
        if self.has_custom_sorted_writes(part) {
            return Scanned(self).rank(part, key, is_there).await;
        }
        let changed = self.changed(part).await?;
        let is_there = is_there && changed.iter().all(|(other, _)| other != key);
        let mut rank = self.committed()?.rank(part, key, is_there).await?;
        for (_, is_put) in changed.iter().take_while(|(other, _)| **other < *key) {
            rank = if *is_put { rank.saturating_add(1) } else { rank.saturating_sub(1) };
        }
        Ok(rank)
    }

    async fn select(&self, part: Part<'_>, position: u64) -> Result<Option<Vec<u8>>> {
        let part = Part { in_turn: true, ..part };
        if self.has_custom_sorted_writes(part) {
            return Scanned(self).select(part, position).await;
        }
        let committed = self.committed()?;
        // The corresponding rank among the committed rows.
        let mut position = position;
        for (key, is_put) in self.changed(part).await? {
            let before = committed.rank(part, &key, !is_put).await?;
            match (before.cmp(&position), is_put) {
                (std::cmp::Ordering::Greater, _) => break,
                (std::cmp::Ordering::Equal, true) => return Ok(Some(key)),
                (std::cmp::Ordering::Less, true) => position = position.saturating_sub(1),
                (_, false) => position = position.saturating_add(1),
            }
        }
        committed.select(part, position).await
    }

    async fn beyond(
        &self,
        part: Part<'_>,
        key: &[u8],
        order: Order,
        n: usize,
    ) -> Result<Vec<Vec<u8>>> {
        let part = Part { in_turn: true, ..part };
        if self.written().under(part.prefix).is_empty() {
            return self.committed()?.beyond(part, key, order, n).await;
        }
        Scanned(self).beyond(part, key, order, n).await
    }
}
