//! The changes to a set.

use std::collections::{BTreeMap, BTreeSet};

use kvs_core::codec::Bytes;
use kvs_core::{Batch, Op, Result};

use super::{MEMBERS, Set, TAILS};
use crate::commit;
use crate::member::{MemberId, split_head};
use crate::reply::Strings;

/// Emptying a set of more members deletes only its header, and leaves its rows to the garbage collector.
pub(super) const DELETES_MAX: u64 = 1_000;

impl Set<'_> {
    /// Adds members through the empty `batch`, and returns the number of new ones.
    pub(super) async fn add(self, members: Vec<Bytes>, mut batch: Batch) -> Result<u64> {
        self.read_ahead(members.iter()).await;
        let mut added = BTreeSet::new();
        for Bytes(member) in members {
            let id = MemberId::of(&member);
            if added.contains(&id) || self.slot(&id).await?.is_some() {
                continue;
            }
            if id.is_long() {
                batch = batch.put(self.key(TAILS, &id), split_head(&member).1);
            }
            self.place(&mut batch, &id, self.len() + added.len() as u64);
            added.insert(id);
        }
        let count = added.len() as u64;
        let len = self.len() + count;
        self.commit(batch, len).await?;
        Ok(count)
    }

    /// Returns how many of the members existed.
    pub(super) async fn remove(self, members: Vec<Bytes>) -> Result<u64> {
        self.read_ahead(members.iter()).await;
        let mut removed = BTreeMap::new();
        for Bytes(member) in members {
            let id = MemberId::of(&member);
            removed.extend(self.slot(&id).await?.map(|slot| (slot, id)));
        }
        let count = removed.len() as u64;
        self.vacate(removed).await?;
        Ok(count)
    }

    /// Removes and returns random members.
    pub(super) async fn pop(self, count: u64) -> Result<Vec<Bytes>> {
        if count >= self.len() && self.len() > DELETES_MAX {
            let members = self.members().await?;
            self.commit(Batch::new(), 0).await?;
            return Ok(members);
        }
        let (mut reply, mut removed) = (Strings::default(), BTreeMap::new());
        for slot in self.draw(count.min(self.len()), true)? {
            let id = self.id_at(slot).await?;
            reply.add(self.member(id.clone()).await?)?;
            removed.insert(slot, id);
        }
        self.vacate(removed).await?;
        Ok(reply.items)
    }

    /// Removes the members in these slots, and fills the holes with the members of the last slots.
    async fn vacate(self, removed: BTreeMap<u64, MemberId>) -> Result<()> {
        let len = self.len().saturating_sub(removed.len() as u64);
        let mut batch = Batch::new().making_room();
        if len == 0 && self.len() > DELETES_MAX {
            return self.commit(batch, 0).await;
        }
        for id in removed.values() {
            batch = batch.delete(self.key(MEMBERS, id));
            if id.is_long() {
                batch = batch.delete(self.key(TAILS, id));
            }
        }
        let mut holes = removed.keys();
        for slot in len..self.len() {
            if !removed.contains_key(&slot)
                && let Some(hole) = holes.next()
            {
                self.place(&mut batch, &self.id_at(slot).await?, *hole);
            }
            batch = batch.delete(self.slots.key(slot));
        }
        self.commit(batch, len).await
    }

    fn place(&self, batch: &mut Batch, id: &MemberId, slot: u64) {
        batch.push(Op::Put { clustering: self.key(MEMBERS, id), value: slot.to_be_bytes().into() });
        batch.push(Op::Put { clustering: self.slots.key(slot), value: id.0.clone() });
    }

    /// Writes the changes that give the set the length `len`. An unchanged length means that there are none.
    async fn commit(mut self, batch: Batch, len: u64) -> Result<()> {
        if len == self.len() {
            return Ok(());
        }
        self.header.len = len;
        commit::write(self.rows, self.header.add_to(batch)?).await
    }
}
