//! Layout changes and the rebalancing of the bucket.

use kvs_rng::identity::NodeId;
use kvs_rng::layout::{Change, Layout, LayoutError, Stage};
use kvs_rng::replica::Agreement;

use super::setting::KEY;
use super::{Setting, Step, World};

impl World {
    /// Commits the layout that `next` derives from the newest one. Returns whether that succeeded.
    pub(super) fn agree_on(
        &mut self,
        next: impl FnOnce(&Layout) -> Result<Layout, LayoutError>,
    ) -> bool {
        let Some(Ok(next)) = self.layouts.last().map(|newest| next(newest)) else { return false };
        self.layouts.push(next.into());
        true
    }

    pub(super) fn rebalance_steps(&self, setting: &Setting, steps: &mut Vec<Step>) {
        let Some(newest) = self.layouts.last() else { return };
        if self.left.changed < setting.changes.len() {
            steps.push(Step::Change);
        }
        if newest.progress().is_some() {
            let reports = self.nodes.values().filter(|node| node.layout == *newest);
            let reports = reports.map(|node| (node.id, node.progress(&setting.rules))).collect();
            let next = newest.next_steps(&reports, |_| self.left.silences > 0, false);
            steps.extend(next.iter().map(|(_, stage)| Step::Move(*stage)));
        }
    }

    pub(super) fn node_steps(&self, setting: &Setting, steps: &mut Vec<Step>) {
        for node in self.nodes.values() {
            if self.layouts.last().is_some_and(|newest| node.layout != *newest) {
                steps.push(Step::Enter(node.id));
            }
            if node.is_receiving(&setting.rules) {
                let since = setting.rules.since(&node.layout);
                let old = node.layout.replica_sets(KEY).0.nodes.iter();
                let others = old.filter(|from| {
                    **from != node.id && self.agreement(setting, **from, since) == Agreement::Same
                });
                steps.extend(others.map(|from| Step::Receive(node.id, *from)));
            }
            let may_crash = setting.faulty.is_none_or(|faulty| faulty == node.id);
            if self.left.crashes > 0 && may_crash {
                steps.push(Step::Crash(node.id));
            }
        }
    }

    /// Starts the next ring change, if it is allowed.
    pub(super) fn begin_change(&mut self, setting: &Setting) {
        let has_begun = match setting.changes.get(self.left.changed) {
            Some(Change::Remove { node, .. }) => self.remove(*node),
            Some(Change::Cancel) => self.agree_on(|newest| newest.apply(&Change::Cancel)),
            Some(change) => self.agree_on(|newest| newest.apply_in_stages(change)),
            None => false,
        };
        self.left.changed += usize::from(has_begun);
    }

    /// Removes a dead node, unless that would lose data.
    fn remove(&mut self, node: NodeId) -> bool {
        let is_alive = |other| self.nodes.contains_key(&other);
        if self.layouts.last().is_some_and(|newest| newest.is_lost_with(KEY, node, is_alive)) {
            return false;
        }
        let change = Change::Remove { node, accepts_loss: false };
        if !self.agree_on(|newest| newest.apply_in_stages(&change)) {
            return false;
        }
        self.nodes.remove(&node);
        self.abandon(node);
        true
    }

    /// Moves the bucket to another rebalance stage.
    pub(super) fn move_on(&mut self, stage: Stage) {
        self.left.silences -= u8::from(stage == Stage::Copying);
        let steps = vec![(KEY, stage)];
        self.agree_on(|newest| newest.apply(&Change::MoveOn { of: newest.version(), steps }));
    }
}
