//! The queries of a set.

use kvs_core::codec::Bytes;
use kvs_core::limits::at_most;
use kvs_core::{Order, Result};

use super::{SAMPLE_MEMBERS_MAX, Set};
use crate::member::MemberId;
use crate::reply::Strings;
use crate::sample;

impl Set<'_> {
    pub(super) async fn contains(&self, members: &[Bytes]) -> Result<Vec<bool>> {
        self.read_ahead(members.iter()).await;
        let mut found = Vec::with_capacity(members.len());
        for Bytes(member) in members {
            found.push(self.slot(&MemberId::of(member)).await?.is_some());
        }
        Ok(found)
    }

    /// Returns all members. Fails without reading if there are too many for a reply.
    pub(super) async fn members(&self) -> Result<Vec<Bytes>> {
        let (mut reply, mut slots) = (Strings::expecting(self.len())?, 0..self.len());
        while !slots.is_empty() {
            for id in self.slots.read(self.rows, &mut slots, Order::Ascending).await? {
                reply.add(self.member(MemberId(id)).await?)?;
            }
        }
        Ok(reply.items)
    }

    /// Returns the members in the slots below the cursor `from`, and the next cursor.
    ///
    /// A scan runs from the last slot to the first. Members only move to lower slots, so none can slip behind the cursor.
    pub(super) async fn scan(&self, from: u64, limit: usize) -> Result<(Vec<Bytes>, Option<u64>)> {
        let end = if from == 0 { self.len() } else { from.min(self.len()) };
        let (mut reply, mut slots) = (Strings::default(), end.saturating_sub(limit as u64)..end);
        'full: while !slots.is_empty() {
            for id in self.slots.read(self.rows, &mut slots, Order::Descending).await? {
                let member = self.member(MemberId(id)).await?;
                if !reply.has_capacity_for(&member) {
                    break 'full;
                }
                reply.add(member)?;
            }
        }
        let next = end - reply.items.len() as u64;
        reply.items.reverse();
        Ok((reply.items, (next > 0).then_some(next)))
    }

    /// Returns random members, each with the same probability.
    pub(super) async fn sample(&self, count: u64, is_distinct: bool) -> Result<Vec<Bytes>> {
        if self.len() == 0 || (is_distinct && count >= self.len()) {
            return self.members().await;
        }
        let mut reply = Strings::default();
        for slot in self.draw(count, is_distinct)? {
            reply.add(self.member(self.id_at(slot).await?).await?)?;
        }
        Ok(reply.items)
    }

    /// Returns random slots; see [`sample::indexes`].
    pub(super) fn draw(&self, count: u64, is_distinct: bool) -> Result<Vec<u64>> {
        let wanted = usize::try_from(count).unwrap_or(usize::MAX);
        at_most("number of random members", wanted, SAMPLE_MEMBERS_MAX)?;
        Ok(sample::indexes(self.rows, self.len(), count, is_distinct))
    }
}
