//! One interface to all representations of a ranking.

use kvs_core::Order::Ascending;
use kvs_core::entity::Ranking as Entries;
use kvs_core::{Batch, DbaError, Result};

use super::state::Representation;
use crate::skip_list::SkipList;

/// The number of entries that each write migrates from the skip list to index rows.
const MIGRATED_PER_WRITE: usize = 500;

/// The entries of a leaderboard in rank order. A read returns `None` if a concurrent write interfered; the caller
/// retries with the current state.
pub(super) enum Ranking<'a> {
    SkipList(SkipList<'a>),
    IndexRows {
        entries: Entries<'a>,
        has_nodes: bool,
    },
    /// Entries that are derived from the scores.
    Derived {
        entries: Entries<'a>,
        has_nodes: bool,
    },
    /// The skip list is authoritative. Entries up to `migrated` also have index rows.
    Migrating {
        nodes: SkipList<'a>,
        entries: Entries<'a>,
        migrated: Vec<u8>,
        /// Whether the index rows have stored counts, which earlier releases don't keep during a migration.
        is_counted: bool,
    },
}

impl<'a> Ranking<'a> {
    /// Migrates the next entries, if a migration is in progress.
    pub(super) async fn migrate_step(self) -> Result<Self> {
        let Self::Migrating { mut nodes, mut entries, migrated, is_counted } = self else {
            return Ok(self);
        };
        let next = nodes.beyond(&migrated, Ascending, MIGRATED_PER_WRITE).await?;
        let next = next.ok_or_else(|| corrupt("the skip list is inconsistent"))?;
        next.iter().for_each(|key| entries.insert(key));
        Ok(match next.into_iter().nth(MIGRATED_PER_WRITE - 1) {
            Some(migrated) => Self::Migrating { nodes, entries, migrated, is_counted },
            None => Self::IndexRows { has_nodes: !entries.is_empty(), entries },
        })
    }

    /// Inserts the entry of a member that has none.
    pub(super) async fn insert(&mut self, key: &[u8]) -> Result<()> {
        match self {
            Self::SkipList(nodes) => expect_changed(nodes.insert(key).await?)?,
            Self::IndexRows { entries, .. } | Self::Derived { entries, .. } => entries.insert(key),
            Self::Migrating { nodes, entries, migrated, .. } => {
                expect_changed(nodes.insert(key).await?)?;
                if *key <= **migrated {
                    entries.insert(key);
                }
            }
        }
        Ok(())
    }

    /// Removes a member's entry.
    pub(super) async fn remove(&mut self, key: &[u8]) -> Result<()> {
        match self {
            Self::SkipList(nodes) => expect_changed(nodes.remove(key).await?)?,
            Self::IndexRows { entries, .. } | Self::Derived { entries, .. } => entries.remove(key),
            Self::Migrating { nodes, entries, migrated, .. } => {
                expect_changed(nodes.remove(key).await?)?;
                if *key <= **migrated {
                    entries.remove(key);
                }
            }
        }
        Ok(())
    }

    /// Returns the buffered writes and the resulting representation.
    pub(super) async fn finish(self) -> Result<(Batch, Representation)> {
        let mut writes = Batch::new();
        let representation = match self {
            Self::SkipList(nodes) => {
                let (writes, shape) = nodes.finish()?;
                return Ok((writes, Representation::SkipList(shape)));
            }
            Self::IndexRows { entries, has_nodes } => {
                Representation::IndexRows { len: entries.finish(&mut writes).await?, has_nodes }
            }
            Self::Derived { entries, has_nodes } => {
                Representation::Derived { len: entries.len(), has_nodes }
            }
            Self::Migrating { nodes, entries, migrated, is_counted } => {
                let (node_writes, shape) = nodes.finish()?;
                writes.extend(node_writes);
                let len = entries.finish(&mut writes).await?;
                match is_counted {
                    true => Representation::MigratingCounted(shape, migrated, len),
                    false => Representation::Migrating(shape, migrated),
                }
            }
        };
        Ok((writes, representation))
    }

    /// Returns the number of entries before the one with this sort key.
    pub(super) async fn rank(&mut self, key: &[u8]) -> Result<Option<u64>> {
        match self {
            Self::SkipList(nodes) | Self::Migrating { nodes, .. } => nodes.rank(key).await,
            Self::IndexRows { entries, .. } | Self::Derived { entries, .. } => {
                entries.rank(key).await.map(Some)
            }
        }
    }

    /// Returns the sort key of the entry at `position`.
    pub(super) async fn select(&mut self, position: u64) -> Result<Option<Vec<u8>>> {
        match self {
            Self::SkipList(nodes) | Self::Migrating { nodes, .. } => nodes.select(position).await,
            Self::IndexRows { entries, .. } | Self::Derived { entries, .. } => {
                entries.select(position).await
            }
        }
    }

    /// Returns up to `n` sort keys that follow `key` in `order`. `key` doesn't have to exist, and the empty key is the
    /// top of the leaderboard.
    pub(super) async fn beyond(
        &mut self,
        key: &[u8],
        order: kvs_core::Order,
        n: usize,
    ) -> Result<Option<Vec<Vec<u8>>>> {
        match self {
            Self::SkipList(nodes) | Self::Migrating { nodes, .. } => {
                nodes.beyond(key, order, n).await
            }
            Self::IndexRows { entries, .. } | Self::Derived { entries, .. } => {
                entries.beyond(key, order, n).await.map(Some)
            }
        }
    }
}

/// Fails unless the skip list changed. It has an entry exactly if the member has that score, so an insertion or removal
/// is never a no-op.
fn expect_changed(changed: bool) -> Result<()> {
    if changed { Ok(()) } else { Err(corrupt("the ranking doesn't match the scores")) }
}

pub(super) fn corrupt(detail: &str) -> DbaError {
    DbaError::decode("leaderboard", detail)
}
