//! Quorum reads and read repair.

use std::collections::{BTreeMap, BTreeSet};

use kvs_rng::identity::NodeId;
use kvs_rng::replica::Agreement;
use kvs_rng::version::Versions;

use super::history::Before;
use super::known::KnownLayout;
use super::setting::KEY;
use super::{Setting, Step, World};

/// A read in progress.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PendingRead {
    /// The coordinator's layout.
    layout: KnownLayout,
    /// The writes acknowledged before the read started.
    before: Before,
    /// The replicas' replies.
    replies: BTreeMap<NodeId, Versions>,
}

/// A read's merged result, on its way to the stale replicas.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Repair {
    layout: KnownLayout,
    found: Versions,
    stale: BTreeSet<NodeId>,
}

impl World {
    /// Returns the replicas that would serve a coordinator with `layout`.
    fn answering(&self, layout: &KnownLayout) -> impl Iterator<Item = NodeId> {
        let since = layout.records_since(KEY);
        let mine = |node: &NodeId| self.nodes.get(node).map(|it| it.layout.records_since(KEY));
        let agrees = move |node: &NodeId| {
            mine(node).is_some_and(|mine| Agreement::of(mine, since) == Agreement::Same)
        };
        layout.replicas(KEY).iter().copied().filter(agrees)
    }

    pub(super) fn reading_steps(&self, setting: &Setting, steps: &mut Vec<Step>) {
        if let Some(reading) = &self.reading {
            let answering = self.answering(&reading.layout);
            let silent = answering.filter(|node| !reading.replies.contains_key(node));
            steps.extend(silent.map(Step::Answer));
        } else if self.left.reads > 0 && self.history.is_to_be_read() {
            for (version, layout) in self.layouts.iter().enumerate() {
                let answering = self.answering(layout);
                steps.extend(answering.map(|node| Step::Read(version, node)));
            }
        }
        for (number, repair) in self.repairs.iter().enumerate() {
            let since = setting.rules.since(&repair.layout);
            let takes = |to: &&NodeId| self.agreement(setting, **to, since) == Agreement::Same;
            let stale = repair.stale.iter().filter(takes);
            steps.extend(stale.map(|node| Step::Repair(number, *node)));
        }
    }

    /// Starts a read at a coordinator with layout `version`, and lets `first` reply.
    pub(super) fn read(&mut self, setting: &Setting, version: usize, first: NodeId) {
        let Some(layout) = self.layouts.get(version).cloned() else { return };
        self.left.reads -= 1;
        let before = self.history.before();
        self.reading = Some(PendingRead { layout, before, replies: BTreeMap::new() });
        self.answer(setting, first);
    }

    /// Delivers the reply of `from`, and completes the read once it has a quorum.
    pub(super) fn answer(&mut self, setting: &Setting, from: NodeId) {
        let (Some(mut reading), Some(node)) = (self.reading.take(), self.nodes.get(&from)) else {
            return;
        };
        reading.replies.insert(from, node.versions());
        if !setting.rules.are_read(&reading.layout, |node| reading.replies.contains_key(&node)) {
            self.reading = Some(reading);
            return;
        }
        let PendingRead { layout, before, replies } = reading;
        let mut found = Versions::default();
        for versions in replies.values() {
            found.join(versions.clone());
        }
        self.history.read(before, &found);
        let stale = replies.into_iter().filter(|(_, versions)| !versions.descends(&found));
        let stale: BTreeSet<_> = stale.map(|(node, _)| node).collect();
        if setting.repairs && !stale.is_empty() {
            self.repairs.push(Repair { layout, found, stale });
        }
    }

    /// Delivers a read repair to a stale replica.
    pub(super) fn repair(&mut self, number: usize, to: NodeId) {
        let (Some(repair), Some(node)) = (self.repairs.get_mut(number), self.nodes.get_mut(&to))
        else {
            return;
        };
        node.store(repair.found.clone());
        repair.stale.remove(&to);
        if repair.stale.is_empty() {
            self.repairs.remove(number);
        }
    }
}
