//! The changes to a sorted set.

use std::collections::BTreeSet;
use std::mem;
use std::ops::{Bound, Range};

use kvs_core::codec::Bytes;
use kvs_core::entity::lifecycle;
use kvs_core::entity::operation::OperationError;
use kvs_core::limits::at_most;
use kvs_core::{Batch, Op, Result};
use serde::{Deserialize, Serialize};

use super::read::{count, split_off};
use super::rows::{MemberRow, ordered};
use super::{MEMBERS_AT_ONCE_MAX, NotANumber, ScoredMember, ZSet};
use crate::commit;
use crate::member::{MemberId, split_head};

/// The number of members that one step of a range removal removes.
const STEP_MEMBERS: u64 = 10_000;
/// A set with more members is emptied by deleting it. Deleting scans the entity's rows, which would include the tombstones
/// of every earlier set of that name, so a queue that keeps emptying must not do it.
const DELETE_ABOVE: u64 = 1_000;
pub(super) const MEMBERS_AT_ONCE: &str = "number of members in one command";

/// Which changes an add or an increment may make, like the options of `ZADD`. The default allows all.
///
/// ```
/// use kvs_collections::zset::AddCondition;
///
/// // `ZADD … GT` keeps each member's highest score.
/// let keep_highest = AddCondition { may_lower: false, ..AddCondition::default() };
/// assert!(keep_highest.may_insert && keep_highest.may_raise);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddCondition {
    /// Whether a new member is added. `XX` clears it.
    pub may_insert: bool,
    /// Whether a score may rise. `NX` and `LT` clear it.
    pub may_raise: bool,
    /// Whether a score may fall. `NX` and `GT` clear it.
    pub may_lower: bool,
}

impl Default for AddCondition {
    fn default() -> Self {
        Self { may_insert: true, may_raise: true, may_lower: true }
    }
}

impl AddCondition {
    /// Adds new members and changes no score, like `NX`.
    pub const ONLY_NEW: Self = Self { may_insert: true, may_raise: false, may_lower: false };

    fn allows(self, old: Option<f64>, new: f64) -> bool {
        match old {
            None => self.may_insert,
            Some(old) => (self.may_raise || new < old) && (self.may_lower || new > old),
        }
    }
}

/// The result of adding members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Added {
    /// The number of new members.
    pub new: u64,
    /// The number of changes to the scores of existing members.
    pub updated: u64,
}

/// The result of one step of a range removal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovedRange {
    /// The number of members that this step removed.
    pub members: u64,
    /// The argument of [`RemoveRest`](super::ZSetCommand::RemoveRest), if the range has more members.
    pub rest: Option<(Bytes, Bytes)>,
}

/// A member that a command sets.
struct Update {
    id: MemberId,
    /// The member, unless that is the id.
    long_member: Option<Vec<u8>>,
    /// The stored score and the key of its entry.
    stored: Option<(f64, Vec<u8>)>,
    /// The score after the arguments so far.
    score: Option<f64>,
}

impl Update {
    fn member(&self) -> &[u8] {
        self.long_member.as_deref().unwrap_or(self.id.0.as_slice())
    }

    /// Returns whether both members are long, and only their labels can order them.
    fn is_tied_with(&self, other: &Self) -> bool {
        self.id.is_long()
            && other.id.is_long()
            && self.score == other.score
            && split_head(self.member()).0 == split_head(other.member()).0
    }
}

/// The changes of one command.
#[derive(Default)]
struct Writes {
    member_rows: Batch,
    /// The keys to insert into (`true`) or remove from (`false`) the ranking.
    entries: Vec<(Vec<u8>, bool)>,
}

impl ZSet<'_> {
    /// Adds members through the empty `batch`.
    pub(super) async fn add(
        self,
        mut members: Vec<ScoredMember>,
        condition: AddCondition,
        batch: Batch,
    ) -> Result<Added> {
        // The sort is stable, so a repeated member gets its scores in the given order.
        members.sort_by(|one, other| one.0.cmp(&other.0));
        self.read_ahead(members.iter().map(|(member, _)| member)).await;
        let mut updates = Vec::<Update>::with_capacity(members.len());
        let mut added = Added::default();
        for (Bytes(member), score) in members {
            let repeated = updates.pop_if(|last| last.member() == member.as_slice());
            let mut update = match repeated {
                Some(update) => update,
                None => self.update(member).await?,
            };
            if condition.allows(update.score, score) {
                match update.score.replace(score) {
                    None => added.new += 1,
                    Some(old) => added.updated += u64::from(old != score),
                }
            }
            updates.push(update);
        }
        self.put(updates, batch).await?;
        Ok(added)
    }

    /// Returns the new score, or `None` if `condition` rules it out.
    pub(super) async fn increment(
        self,
        member: Vec<u8>,
        by: f64,
        condition: AddCondition,
    ) -> Result<Option<f64>, OperationError> {
        let update = self.update(member).await?;
        let score = update.score.map_or(by, |old| old + by);
        if score.is_nan() && (condition.may_raise || condition.may_lower) {
            return Err(NotANumber.into());
        }
        if !condition.allows(update.score, score) {
            return Ok(None);
        }
        self.put(vec![Update { score: Some(score), ..update }], Batch::new()).await?;
        Ok(Some(score))
    }

    /// Returns how many of the members existed.
    pub(super) async fn remove(self, members: Vec<Bytes>) -> Result<u64> {
        self.read_ahead(members.iter()).await;
        let mut writes = Writes::default();
        for Bytes(member) in BTreeSet::from_iter(members) {
            if let Update { id, stored: Some((_, entry_key)), .. } = self.update(member).await? {
                self.delete(&mut writes, &id, entry_key);
            }
        }
        let removed = writes.entries.len() as u64;
        self.commit(writes).await?;
        Ok(removed)
    }

    pub(super) async fn pop(self, n: u64, is_reversed: bool) -> Result<Vec<ScoredMember>> {
        let ranks = split_off(&mut (0..self.len()), n, is_reversed);
        if n < self.len() {
            at_most(MEMBERS_AT_ONCE, count(&ranks), MEMBERS_AT_ONCE_MAX)?;
        }
        let members = self.members(ranks.clone(), is_reversed).await?;
        self.remove_ranks(ranks).await?;
        Ok(members)
    }

    /// Removes the first members of `ranks`. The rest is named by entries, which concurrent writes don't shift.
    pub(super) async fn remove_step(self, mut ranks: Range<u64>) -> Result<RemovedRange> {
        let limit = if ranks == (0..self.len()) { u64::MAX } else { STEP_MEMBERS };
        let step = split_off(&mut ranks, limit, false);
        let mut removed = RemovedRange { members: step.end - step.start, rest: None };
        if !ranks.is_empty() {
            let first = self.entry_at(ranks.start).await?.key;
            removed.rest = Some((Bytes(first), Bytes(self.entry_at(ranks.end - 1).await?.key)));
        }
        self.remove_ranks(step).await?;
        Ok(removed)
    }

    pub(super) async fn remove_rest(self, (first, last): (Bytes, Bytes)) -> Result<RemovedRange> {
        let entries = (Bound::Included(first.0), Bound::Included(last.0));
        let ranks = self.ranking.ranks_of(entries).await?;
        self.remove_step(ranks).await
    }

    async fn remove_ranks(self, ranks: Range<u64>) -> Result<()> {
        if ranks == (0..self.len()) && self.len() > DELETE_ABOVE {
            return lifecycle::delete(self.rows).await;
        }
        let mut writes = Writes::default();
        for entry in self.entries(ranks, false).await? {
            self.delete(&mut writes, &entry.id(), entry.key);
        }
        self.commit(writes).await
    }

    fn delete(&self, writes: &mut Writes, id: &MemberId, entry_key: Vec<u8>) {
        writes.member_rows.push(Op::Delete { clustering: self.row_key(id) });
        writes.entries.push((entry_key, false));
    }

    /// Reads a member, and returns the update that leaves it unchanged.
    async fn update(&self, member: Vec<u8>) -> Result<Update> {
        let (id, long_member) = MemberId::take(member);
        let stored = self.row(&id).await?.map(|row| (row.score, id.entry_key(&row)));
        Ok(Update { id, long_member, score: stored.as_ref().map(|(score, _)| *score), stored })
    }

    /// Commits the updates that change a score. They must be ordered by member.
    async fn put(self, mut updates: Vec<Update>, batch: Batch) -> Result<()> {
        updates.retain(|it| it.score != it.stored.as_ref().map(|(score, _)| *score));
        updates.sort_by_key(|it| it.score.map(ordered));
        let mut writes = Writes { member_rows: batch, entries: Vec::new() };
        for update in &mut updates {
            writes.entries.extend(update.stored.take().map(|(_, entry_key)| (entry_key, false)));
        }
        for ties in updates.chunk_by(Update::is_tied_with) {
            let Some(first) = ties.first() else { continue };
            let Some(score) = first.score else { continue };
            let mut labels = Vec::new().into_iter();
            if first.id.is_long() {
                let members: Vec<&[u8]> = ties.iter().map(Update::member).collect();
                labels = Box::pin(self.labels(score, &members)).await?.into_iter();
            }
            for update in ties {
                let (label, tail) =
                    (labels.next().unwrap_or_default(), split_head(update.member()).1);
                let row = MemberRow { score, label, tail: tail.to_vec() };
                writes.entries.push((update.id.entry_key(&row), true));
                let (clustering, value) = (self.row_key(&update.id), row.encode());
                writes.member_rows.push(Op::Put { clustering, value });
            }
        }
        self.commit(writes).await
    }

    /// Writes the changes. The header is written only if the length has changed.
    async fn commit(self, Writes { member_rows: mut batch, mut entries }: Writes) -> Result<()> {
        let Self { rows, mut header, mut ranking } = self;
        if entries.is_empty() {
            return Ok(());
        }
        // The ranking buffers its changes fastest in order.
        entries.sort_unstable();
        for (key, is_inserted) in &entries {
            if *is_inserted { ranking.insert(key) } else { ranking.remove(key) }
        }
        // A removal must succeed on a nearly full disk, although it rewrites the header and the counts.
        if batch.makes_room() {
            batch = batch.making_room();
        }
        let len = ranking.finish(&mut batch).await?;
        if mem::replace(&mut header.len, len) != len {
            batch = header.add_to(batch)?;
        }
        commit::write(rows, batch).await
    }
}
