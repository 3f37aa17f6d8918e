//! Replication of a write.

use std::collections::BTreeSet;

use kvs_rng::identity::NodeId;
use kvs_rng::replica::Agreement;
use kvs_rng::version::Versions;

use super::known::KnownLayout;
use super::setting::KEY;
use super::{Setting, Step, World};

/// A write in progress.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PendingWrite {
    /// The coordinating replica, or `None` if it has crashed.
    coordinator: Option<NodeId>,
    /// The versions for the other replicas to store.
    versions: Versions,
    /// The layout under which the write is sent.
    layout: KnownLayout,
    /// The layout whose quorum the replicas in `have` must meet.
    counted: KnownLayout,
    have: BTreeSet<NodeId>,
    /// Replicas that have checked the layout version but not stored the write yet.
    agreed: BTreeSet<NodeId>,
    is_acknowledged: bool,
}

impl World {
    pub(super) fn writing_steps(&self, setting: &Setting, steps: &mut Vec<Step>) {
        if let Some(write) = setting.writes.get(self.written) {
            let can_coordinate = |node: &&super::node::Node| {
                node.is_complete() && write.minter.is_none_or(|coordinator| coordinator == node.id)
            };
            steps.extend(
                self.nodes.values().filter(can_coordinate).map(|node| Step::Write(node.id)),
            );
        }
        for (number, writing) in self.writes.iter().enumerate() {
            let since = setting.rules.since(&writing.layout);
            for to in writing.layout.replicas(KEY).iter().filter(|to| !writing.have.contains(to)) {
                let agrees = self.agreement(setting, *to, since) == Agreement::Same;
                match (setting.rules.fence, writing.agreed.contains(to)) {
                    (true, _) if agrees => steps.push(Step::Store(number, *to)),
                    (false, true) => steps.push(Step::Store(number, *to)),
                    (false, false) if agrees => steps.push(Step::Agree(number, *to)),
                    _ => {}
                }
            }
            let is_newer = |coordinator: NodeId| {
                let node = self.nodes.get(&coordinator);
                node.is_some_and(|it| it.is_replica() && setting.rules.since(&it.layout) > since)
            };
            if !writing.is_acknowledged && writing.coordinator.is_some_and(is_newer) {
                steps.push(Step::Renew(number));
            }
        }
    }

    /// Starts the next write at `id`.
    pub(super) fn write(&mut self, setting: &Setting, id: NodeId) {
        let write = setting.writes.get(self.written);
        let (Some(write), Some(node)) = (write, self.nodes.get_mut(&id)) else { return };
        self.written += 1;
        self.writes.push(PendingWrite {
            coordinator: Some(id),
            versions: node.assign_version(write.deletes),
            layout: node.layout.clone(),
            counted: node.layout.clone(),
            have: BTreeSet::from([id]),
            agreed: BTreeSet::new(),
            is_acknowledged: false,
        });
    }

    /// Lets `to` check a write's layout version, and store it later.
    pub(super) fn agree(&mut self, number: usize, to: NodeId) {
        if let Some(writing) = self.writes.get_mut(number) {
            writing.agreed.insert(to);
        }
    }

    /// Stores a write at `to`, and acknowledges it once a quorum has it.
    pub(super) fn store(&mut self, setting: &Setting, number: usize, to: NodeId) {
        let (Some(writing), Some(node)) = (self.writes.get_mut(number), self.nodes.get_mut(&to))
        else {
            return;
        };
        node.store(writing.versions.clone());
        writing.agreed.remove(&to);
        writing.have.insert(to);
        let has = |node: NodeId| writing.have.contains(&node);
        let is_enough = setting.rules.are_written(&writing.counted, has);
        let is_everywhere = writing.layout.replicas(KEY).iter().all(|node| has(*node));
        if is_enough && !writing.is_acknowledged && writing.coordinator.is_some() {
            writing.is_acknowledged = true;
            self.history.acknowledge(writing.versions.clone());
        }
        if is_everywhere {
            self.writes.remove(number);
        }
    }

    /// Restarts a write after a layout change: the coordinator resends its current versions and counts the quorum from
    /// scratch.
    pub(super) fn renew(&mut self, setting: &Setting, number: usize) {
        let Some(writing) = self.writes.get_mut(number) else { return };
        let Some(node) = writing.coordinator.and_then(|coordinator| self.nodes.get(&coordinator))
        else {
            return;
        };
        let versions = node.versions();
        if !versions.descends(&writing.versions) {
            // The write's outcome stays unknown.
            writing.coordinator = None;
            return;
        }
        writing.versions = versions;
        writing.layout = node.layout.clone();
        if setting.rules.one_count {
            writing.counted = node.layout.clone();
            writing.have = BTreeSet::from([node.id]);
        }
    }

    /// Abandons the writes that `id` coordinates, so that they are never acknowledged.
    pub(super) fn abandon(&mut self, id: NodeId) {
        for writing in self.writes.iter_mut().filter(|writing| writing.coordinator == Some(id)) {
            writing.coordinator = None;
        }
    }
}
