//! The table, however it is stored.

use kvs_core::Order::Ascending;
use kvs_core::{Batch, DbaError, Result};

use super::lines::Lines;
use super::state::Table;
use crate::skip_list::SkipList;

/// How many lines a change moves from nodes to rows.
const MOVED: usize = 500;

/// The lines of a table in order. What a reader gets is `None` if a writer came in between; it has to begin again
/// with the present state.
pub(super) enum Order<'a> {
    Nodes(SkipList<'a>),
    Lines {
        lines: Lines<'a>,
        has_nodes: bool,
    },
    /// Lines that are made of the scores.
    Scores {
        lines: Lines<'a>,
        has_nodes: bool,
    },
    /// The nodes count; those up to `moved` are rows, too.
    Moving {
        nodes: SkipList<'a>,
        lines: Lines<'a>,
        moved: Vec<u8>,
    },
}

impl<'a> Order<'a> {
    /// Moves the next lines, if there are any to move, of a table of `len` lines.
    pub(super) async fn move_on(self, len: u64) -> Result<Self> {
        let Self::Moving { mut nodes, mut lines, moved } = self else { return Ok(self) };
        let next = nodes.beyond(&moved, Ascending, MOVED).await?;
        let next = next.ok_or_else(|| contradiction("its nodes contradict each other"))?;
        next.iter().for_each(|key| lines.insert(key));
        Ok(match next.into_iter().nth(MOVED - 1) {
            Some(moved) => Self::Moving { nodes, lines, moved },
            None => Self::Lines { lines: lines.of(len), has_nodes: len > 0 },
        })
    }

    /// Adds the line of a member that has none.
    pub(super) async fn insert(&mut self, key: &[u8]) -> Result<()> {
        match self {
            Self::Nodes(nodes) => agree(nodes.insert(key).await?)?,
            Self::Lines { lines, .. } | Self::Scores { lines, .. } => lines.insert(key),
            Self::Moving { nodes, lines, moved } => {
                agree(nodes.insert(key).await?)?;
                if *key <= **moved {
                    lines.insert(key);
                }
            }
        }
        Ok(())
    }

    /// Removes the line of a member.
    pub(super) async fn remove(&mut self, key: &[u8]) -> Result<()> {
        match self {
            Self::Nodes(nodes) => agree(nodes.remove(key).await?)?,
            Self::Lines { lines, .. } | Self::Scores { lines, .. } => lines.remove(key),
            Self::Moving { nodes, lines, moved } => {
                agree(nodes.remove(key).await?)?;
                if *key <= **moved {
                    lines.remove(key);
                }
            }
        }
        Ok(())
    }

    /// The writes that make the changes, and what is known of the table after them.
    pub(super) async fn finish(self) -> Result<(Batch, Table)> {
        Ok(match self {
            Self::Nodes(nodes) => {
                let (writes, shape) = nodes.finish()?;
                (writes, Table::Nodes(shape))
            }
            Self::Lines { lines, has_nodes } => {
                let (writes, len) = lines.finish().await?;
                (writes, Table::Lines { len, has_nodes })
            }
            Self::Scores { lines, has_nodes } => {
                let (writes, len) = lines.finish().await?;
                (writes, Table::Scores { len, has_nodes })
            }
            Self::Moving { nodes, mut lines, moved } => {
                let (mut writes, shape) = nodes.finish()?;
                writes.extend(lines.take());
                (writes, Table::Moving(shape, moved))
            }
        })
    }

    /// How many lines lie before that of a member.
    pub(super) async fn rank(&mut self, key: &[u8]) -> Result<Option<u64>> {
        match self {
            Self::Nodes(nodes) | Self::Moving { nodes, .. } => nodes.rank(key).await,
            Self::Lines { lines, .. } | Self::Scores { lines, .. } => {
                lines.rank(key).await.map(Some)
            }
        }
    }

    /// The key of the line with so many before it.
    pub(super) async fn select(&mut self, position: u64) -> Result<Option<Vec<u8>>> {
        match self {
            Self::Nodes(nodes) | Self::Moving { nodes, .. } => nodes.select(position).await,
            Self::Lines { lines, .. } | Self::Scores { lines, .. } => lines.select(position).await,
        }
    }

    /// The keys of up to `n` lines beyond a key, whether that is a line or not; the empty key is the start of the
    /// table.
    pub(super) async fn beyond(
        &mut self,
        key: &[u8],
        order: kvs_core::Order,
        n: usize,
    ) -> Result<Option<Vec<Vec<u8>>>> {
        match self {
            Self::Nodes(nodes) | Self::Moving { nodes, .. } => nodes.beyond(key, order, n).await,
            Self::Lines { lines, .. } | Self::Scores { lines, .. } => {
                lines.beyond(key, order, n).await.map(Some)
            }
        }
    }
}

/// A member's line is in the table if, and only if, the member has that score; so changing it never
/// meets an unchanged table.
fn agree(changed: bool) -> Result<()> {
    if changed {
        Ok(())
    } else {
        Err(contradiction("its scores and its table contradict each other"))
    }
}

fn contradiction(detail: &str) -> DbaError {
    DbaError::decode("leaderboard", detail)
}
