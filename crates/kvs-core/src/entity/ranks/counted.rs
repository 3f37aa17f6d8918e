//! Answers rank queries from the in-memory indexes.

use std::sync::Mutex;

use async_trait::async_trait;

use super::counts::{Counts, lock};
use super::index::{FEW, Index, Needs, Rank, Selected, Unread, take};
use super::keys::Keys;
use super::scanned::{between, edge};
use super::{Part, Ranks};
use crate::error::Result;
use crate::scan::Order;

impl Counts {
    fn learn(&self, part: Part<'_>, index: &Mutex<Index>, block: &Unread, keys: Keys) {
        if !lock(index).learn(block, keys) {
            self.forget_one(part.name);
        }
    }
}

#[async_trait]
impl Ranks for Counts {
    async fn rank(&self, part: Part<'_>, key: &[u8], is_there: bool) -> Result<u64> {
        let index = self.index(part, Needs::Key(key)).await?;
        let rank = lock(&index).rank(key, is_there);
        match rank {
            Rank::Exact(before) => Ok(before),
            Rank::AtLeast(mut before, from) => {
                let count = |_: &[u8], _: &[u8]| {
                    before += 1;
                    true
                };
                let range = between(part, &from, Some(key));
                self.scanned().each(part, range, Order::Ascending, FEW, count).await?;
                Ok(before)
            }
            Rank::InBlock(block) => {
                let keys = self.read(part, &block).await?;
                let before = block.before + keys.before(key) as u64;
                self.learn(part, &index, &block, keys);
                Ok(before)
            }
        }
    }

    async fn select(&self, part: Part<'_>, position: u64) -> Result<Option<Vec<u8>>> {
        let index = self.index(part, Needs::Keys(position.saturating_add(1))).await?;
        let selected = lock(&index).select(position);
        let block = match selected {
            None => return Ok(None),
            Some(Selected::Key(key)) => return Ok(Some(key)),
            Some(Selected::In(block)) => block,
        };
        let keys = self.read(part, &block).await?;
        let within = usize::try_from(position.saturating_sub(block.before)).unwrap_or(usize::MAX);
        // If a concurrent writer removed keys, the last key is off by at most that many positions.
        let selected = keys.get(within).or_else(|| keys.from(0).next_back()).map(<[u8]>::to_vec);
        self.learn(part, &index, &block, keys);
        Ok(selected)
    }

    async fn beyond(
        &self,
        part: Part<'_>,
        key: &[u8],
        order: Order,
        n: usize,
    ) -> Result<Vec<Vec<u8>>> {
        let (mut found, mut edge) = (Vec::new(), edge(key, order));
        while found.len() < n {
            let index = self.index(part, Needs::Key(&edge)).await?;
            let (unread, until) = {
                let index = lock(&index);
                let unread = index.beyond(&edge, order, n, &mut found);
                (unread, index.until().map(<[u8]>::to_vec))
            };
            let end = match unread {
                Some(block) => {
                    let keys = self.read(part, &block).await?;
                    take(&keys, &edge, order, n, &mut found);
                    self.learn(part, &index, &block, keys);
                    if order == Order::Ascending { block.end } else { Some(block.start) }
                }
                None if order == Order::Ascending => until,
                None => None,
            };
            let Some(end) = end else { break };
            edge = end;
        }
        Ok(found)
    }
}
