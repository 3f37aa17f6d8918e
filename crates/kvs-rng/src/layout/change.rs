//! One layout made of another.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::plan::plan;
use super::{Collection, Layout, LayoutError, MEMBERS_MAX, Member, Quorum, Saver, Stage};
use crate::hash::Bucket;
use crate::identity::NodeId;

/// One step from a layout to the next.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// A new node.
    Join(Member),
    /// What is new about a member: its name, address, zone or weight. A member that had the address
    /// before has moved as well, and gets the one that has become free until it says where it is.
    Update(Member),
    /// A member goes.
    Leave(NodeId),
    /// Another quorum. Whether a weak one is wanted is for the one to ask who proposes it
    /// ([`Quorum::check`]); here its numbers only have to make sense.
    SetQuorum(Quorum),
    /// A new node takes the place of a member that has lost its disk, and so is gone for good: it holds
    /// what that one held, at its address, in its zone and with its weight. No other copy moves.
    Replace {
        /// Who is gone.
        old: NodeId,
        /// Who comes.
        member: Member,
    },
    /// Buckets are a [stage](Stage) further on their way, or back from joint to copying. The leader of the layout says
    /// so.
    MoveOn {
        /// The version that it was found out for.
        of: u64,
        /// The buckets, and their next stages.
        steps: Vec<(Bucket, Stage)>,
    },
    /// Buckets that are being copied stay where they are, and who was to leave stays, too. What has arrived stays
    /// where it is, or goes back if it can't stay beside the rest. A node that has nothing yet is taken out.
    Cancel,
    /// What was deleted counts as never written. The leader of the layout says so.
    Collect {
        /// The version that it was found out for.
        of: u64,
        /// What is collected.
        collection: Collection,
    },
    /// All replicas have removed what was collected.
    Removed {
        /// The version with which that began.
        of: u64,
    },
    /// A member is gone for good, with all that it held: it counts for nothing from now on, and what it had is copied
    /// from the others.
    Remove {
        /// Who is gone.
        node: NodeId,
        /// Whether that may be, although others don't have all that it held.
        accepts_loss: bool,
    },
    /// The ring takes no writes until it is saved.
    Stop(Saver),
    /// The one who saves the ring is still at it. The leader takes note, and nothing changes.
    Keep {
        /// Its id.
        saver: u64,
    },
    /// The ring takes writes again.
    Resume {
        /// The id of the one who has stopped them.
        saver: u64,
    },
    /// Nothing but the version is new: what was made of the one before can't be agreed any more.
    Renew {
        /// The version before.
        of: u64,
    },
}

impl Layout {
    /// The next version of the layout, with `change` made at once: for a ring without data. Its table keeps every copy
    /// where it is but those that must move; see the [module](super). Where there is data,
    /// [`apply_in_stages`](Self::apply_in_stages).
    ///
    /// Deterministic: the same layout and change give the same bytes. Refused if the change makes no
    /// sense on this layout. Computes for milliseconds with 100 nodes and 1024 buckets, and for seconds
    /// when a cluster near its limits changes as a whole.
    pub fn apply(&self, change: &Change) -> Result<Self, LayoutError> {
        let mut next = self.clone();
        next.version += 1;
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
            Change::SetQuorum(quorum) => {
                quorum.check(true)?;
                next.quorum = *quorum;
            }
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
        let is_new = next.members != self.members || next.quorum != self.quorum;
        if !is_new || next.shape() != self.shape() {
            if self.moving.is_some() {
                return Err(if is_new { LayoutError::Moving } else { LayoutError::Unchanged });
            }
            next.table = plan(&next.members, next.copies(), next.virtual_nodes, &self.table);
            // Of a change that was cancelled the members may be there, and the table not.
            if !is_new && next.table == self.table {
                return Err(LayoutError::Unchanged);
            }
            next.stamp_changes(self);
        }
        Ok(next)
    }

    /// All that the table depends on: a new name or address must not move data.
    fn shape(&self) -> (usize, Vec<(NodeId, &str, u32)>) {
        let members = self.members.values();
        (self.copies(), members.map(|m| (m.id, m.zone.as_str(), m.weight)).collect())
    }
}

/// Whether `member` can be one of `members`.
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

/// Whether `member` can take the place of `old`: what decides where data is must be the same.
fn check_replacement(old: &Member, member: &Member) -> Result<(), LayoutError> {
    let differs = |what, expected: &dyn ToString, given: &dyn ToString| {
        let (expected, given) = (expected.to_string(), given.to_string());
        if expected == given {
            return Ok(());
        }
        Err(LayoutError::OtherPlace { id: member.id, old: old.id, what, expected, given })
    };
    differs("address", &old.address, &member.address)?;
    differs("zone", &format!("{:?}", old.zone), &format!("{:?}", member.zone))?;
    differs("weight", &old.weight, &member.weight)
}
