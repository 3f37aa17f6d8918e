//! Layout changes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::plan::plan;
use super::{Collection, Layout, LayoutError, MEMBERS_MAX, Member, Quorum, Saver, Stage};
use crate::hash::Bucket;
use crate::identity::NodeId;

/// A transition from one layout to the next.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Adds a node.
    Join(Member),
    /// Updates a member's name, address, zone or weight. If another member had the new address, it must have moved too,
    /// so it gets the freed address until it announces its own.
    Update(Member),
    /// Removes a member gracefully.
    Leave(NodeId),
    /// Sets a fixed quorum. Weak quorums are accepted here, so the proposer must call [`Quorum::check`] to reject them.
    SetQuorum(Quorum),
    /// Replaces a member that has lost its disk. The new node has the same buckets, zone and weight, and the same
    /// address or the same name. No other replicas move.
    Replace {
        /// The lost member.
        old: NodeId,
        /// The new node.
        member: Member,
    },
    /// Advances buckets by one [stage](Stage), or reverts them from joint to copying. Proposed by the layout's leader.
    MoveOn {
        /// The layout version that the steps were computed for.
        of: u64,
        /// The buckets, and their next stages.
        steps: Vec<(Bucket, Stage)>,
    },
    /// Cancels a rebalance. Buckets that are being copied stay on their old replicas, and leaving members stay too.
    /// Buckets that have moved remain, or move back if they are incompatible with the rest. A joining node without
    /// buckets is removed.
    Cancel,
    /// Starts a garbage collection, after which the covered tombstones count as never written. Proposed by the layout's
    /// leader.
    Collect {
        /// The layout version that the collection was computed for.
        of: u64,
        /// The tombstones to purge.
        collection: Collection,
    },
    /// Ends a garbage collection, once all replicas have purged its rows.
    Removed {
        /// The layout version in which the collection began.
        of: u64,
    },
    /// Removes a permanently lost member. It stops counting towards quorums, and its buckets are rebuilt from the other
    /// replicas.
    Remove {
        /// The lost member.
        node: NodeId,
        /// Whether to proceed even if some of its data exists nowhere else.
        accepts_loss: bool,
    },
    /// Blocks writes for a backup.
    Stop(Saver),
    /// A keep-alive from the backup. The leader records it, and the layout is unchanged.
    Keep {
        /// The backup's id.
        saver: u64,
    },
    /// Resumes writes after a backup.
    Resume {
        /// The id of the backup that blocked them.
        saver: u64,
    },
    /// Only increments the version, so that proposals based on the previous one can no longer commit.
    Renew {
        /// The previous version.
        of: u64,
    },
    /// Makes the quorum [follow the members](Quorum::for_members), starting with the current ones.
    AutomaticQuorum,
    /// Applies the members' own settings: makes the quorum automatic, or fixes it as it is.
    DecideQuorum {
        /// The layout version whose members have these settings.
        of: u64,
        /// Whether none of them is configured with a quorum.
        is_automatic: bool,
    },
}

impl Layout {
    /// Returns the next layout with `change` applied immediately, which suits a ring without data. As few replicas as
    /// possible move; see the [module](super). For a ring with data, use [`apply_in_stages`](Self::apply_in_stages).
    ///
    /// The result is deterministic. Fails if the change is invalid for this layout. Takes milliseconds for 100 nodes
    /// and 1024 buckets, and seconds for a complete reshuffle of a cluster near its limits.
    pub fn apply(&self, change: &Change) -> Result<Self, LayoutError> {
        let mut next = self.clone();
        next.version += 1;
        (next.quorum, next.quorum_rule) = self.quorum_after(change);
        match change {
            Change::Join(member) => {
                if let Some(known) = self.members.get(&member.id) {
                    let (id, address) = (known.id, known.address);
                    return Err(LayoutError::AlreadyMember { id, address });
                }
                if self.members.len() >= MEMBERS_MAX {
                    return Err(LayoutError::TooManyMembers);
                }
                check_member(&self.members, member)?;
                next.members.insert(member.id, member.clone());
            }
            Change::Update(member) => {
                let known = next.members.remove(&member.id);
                let known = known.ok_or(LayoutError::UnknownNode { id: member.id })?;
                let mut others = next.members.values_mut();
                if let Some(moved) = others.find(|other| other.address == member.address) {
                    moved.address = known.address;
                }
                check_member(&next.members, member)?;
                next.members.insert(member.id, member.clone());
            }
            Change::Leave(id) if self.leaving().any(|leaving| leaving == *id) => {
                return Err(LayoutError::Leaving { id: *id });
            }
            Change::Leave(id) | Change::Remove { node: id, .. } => {
                next.members.remove(id).ok_or(LayoutError::UnknownNode { id: *id })?;
                if next.members.is_empty() {
                    return Err(LayoutError::LastNode { id: *id });
                }
            }
            Change::SetQuorum(quorum) => quorum.check(true)?,
            Change::DecideQuorum { of, .. } if *of != self.version => {
                return Err(LayoutError::Outdated { of: *of });
            }
            Change::AutomaticQuorum | Change::DecideQuorum { .. } => {}
            Change::Replace { old, member } => {
                let replaced =
                    next.members.remove(old).ok_or(LayoutError::UnknownNode { id: *old })?;
                check_replacement(&replaced, member)?;
                if let Some(known) = next.members.get(&member.id) {
                    let (id, address) = (known.id, known.address);
                    return Err(LayoutError::AlreadyMember { id, address });
                }
                check_member(&next.members, member)?;
                next.members.insert(member.id, member.clone());
                next.table = self.table.replaced(*old, member.id);
                if let Some(moving) = &mut next.moving {
                    moving.replace(*old, member.id, &next.table);
                }
                next.stamp_changes(self);
                return Ok(next);
            }
            Change::MoveOn { of, steps } => return self.moved_on(*of, steps),
            Change::Cancel => return self.cancelled(),
            Change::Collect { of, collection } => return self.collecting(*of, collection),
            Change::Removed { of } => return self.removed(*of),
            Change::Stop(saver) => return self.stopping(saver),
            Change::Keep { .. } => return Err(LayoutError::NotSaving),
            Change::Resume { saver } => return self.resuming(*saver),
            Change::Renew { of } if *of == self.version => return Ok(next),
            Change::Renew { of } => return Err(LayoutError::Outdated { of: *of }),
        }
        next.is_forming &= next.members.len() < usize::from(next.quorum.w);
        let is_new = next.members != self.members
            || (next.quorum, next.quorum_rule) != (self.quorum, self.quorum_rule);
        if !is_new || next.shape() != self.shape() {
            if self.moving.is_some() {
                return Err(if is_new { LayoutError::Moving } else { LayoutError::Unchanged });
            }
            next.table = plan(&next.members, next.copies(), next.virtual_nodes, &self.table);
            // After a cancelled rebalance, the members may already match while the table doesn't.
            if !is_new && next.table == self.table {
                return Err(LayoutError::Unchanged);
            }
            next.stamp_changes(self);
        }
        Ok(next)
    }

    /// Returns the planner's inputs. They exclude names and addresses, which must not move data.
    fn shape(&self) -> (usize, Vec<(NodeId, &str, u32)>) {
        let members = self.members.values();
        (self.copies(), members.map(|m| (m.id, m.zone.as_str(), m.weight)).collect())
    }
}

/// Checks that `member` is valid and that its address is free among `members`.
pub(super) fn check_member(
    members: &BTreeMap<NodeId, Member>,
    member: &Member,
) -> Result<(), LayoutError> {
    member.check()?;
    let (id, address) = (member.id, member.address);
    match members.values().find(|other| other.address == address && other.id != id) {
        Some(other) => Err(LayoutError::AddressTaken { id, address, holder: other.id }),
        None => Ok(()),
    }
}

/// Checks that `member` can [replace](Change::Replace) `old`.
fn check_replacement(old: &Member, member: &Member) -> Result<(), LayoutError> {
    let differs = |what, expected: &dyn ToString, given: &dyn ToString| {
        let (expected, given) = (expected.to_string(), given.to_string());
        if expected == given {
            return Ok(());
        }
        Err(LayoutError::OtherPlace { id: member.id, old: old.id, what, expected, given })
    };
    if old.name != member.name {
        differs("address", &old.address, &member.address)?;
    }
    differs("zone", &format!("{:?}", old.zone), &format!("{:?}", member.zone))?;
    differs("weight", &old.weight, &member.weight)
}
