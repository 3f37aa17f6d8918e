//! One node: its versions of the record and its view of the layout.

use std::collections::{BTreeMap, BTreeSet};

use kvs_rng::identity::NodeId;
use kvs_rng::layout::{Arrivals, Stage};
use kvs_rng::version::{Dot, Sibling, Timestamp, Versions};

use super::Rules;
use super::known::KnownLayout;
use super::setting::KEY;

/// One node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Node {
    pub(super) id: NodeId,
    /// The layout in use.
    pub(super) layout: KnownLayout,
    /// The persisted layout, which is used after a crash.
    on_disk: KnownLayout,
    /// The record's stored versions.
    row: Versions,
    /// The number of writes that this node has assigned a version to.
    pub(super) write_count: u64,
    /// Whether the node must still stream the bucket from the old replicas.
    is_joining: bool,
    /// The replicas streamed from so far, each with whether its data was complete.
    read: BTreeMap<NodeId, bool>,
    /// The bucket's layout version at the time that streaming completed.
    received: Option<u64>,
}

impl Node {
    pub(super) fn new(id: NodeId, layout: KnownLayout) -> Self {
        Self {
            id,
            on_disk: layout.clone(),
            layout,
            row: Versions::default(),
            write_count: 0,
            is_joining: false,
            read: BTreeMap::new(),
            received: None,
        }
    }

    /// Returns whether the node is a replica according to its own layout.
    pub(super) fn is_replica(&self) -> bool {
        self.layout.replicas(KEY).contains(&self.id)
    }

    /// Returns whether the node has every write that it ever acknowledged.
    pub(super) fn is_complete(&self) -> bool {
        self.is_replica() && !self.is_joining
    }

    /// Returns the record's versions, or none if they are garbage collected.
    pub(super) fn versions(&self) -> Versions {
        let is_collected = self.layout.collection().is_some_and(|it| it.covers(KEY, &self.row));
        if is_collected { Versions::default() } else { self.row.clone() }
    }

    /// Replaces the stored versions.
    pub(super) fn set_versions(&mut self, versions: Versions) {
        self.row = versions;
    }

    /// Merges versions from another node.
    pub(super) fn store(&mut self, versions: Versions) {
        let mut held = self.versions();
        held.join(versions);
        self.row = held;
    }

    /// Assigns a version to a new write that supersedes the stored ones.
    pub(super) fn assign_version(&mut self, deletes: bool) -> Versions {
        let mut held = self.versions();
        self.write_count += 1;
        let value = (!deletes).then(Vec::new);
        let dot = Dot::new(self.id, self.write_count);
        let write = Sibling { dot, timestamp: Timestamp::default(), expires_at_ms: None, value };
        if held.write(write, None).is_ok() {
            self.row = held.clone();
        }
        held
    }

    /// Switches to a newer layout.
    pub(super) fn enter(&mut self, rules: &Rules, next: &KnownLayout) {
        if rules.empty_joiners && next.brings(KEY, self.id, self.on_disk.version()) {
            self.row = Versions::default();
        }
        let read = (!self.is_joining).then_some(&*self.layout);
        self.is_joining = next.has_to_read(KEY, self.id, read);
        if rules.since(next) != rules.since(&self.layout) {
            self.read.clear();
        }
        self.layout = next.clone();
        if rules.entered_on_disk {
            self.on_disk = next.clone();
        }
        self.check_streamed();
    }

    /// Returns whether the node must still stream from old replicas in the current stage.
    pub(super) fn is_receiving(&self, rules: &Rules) -> bool {
        self.layout.receivers(KEY).contains(&self.id) && !self.has_received(rules)
    }

    fn has_received(&self, rules: &Rules) -> bool {
        match rules.last_reading {
            true => self.received == Some(self.layout.records_since(KEY)),
            false => self.received.is_some(),
        }
    }

    /// Streams an old replica's versions.
    pub(super) fn receive(&mut self, from: &Self) {
        self.store(from.versions());
        self.read.insert(from.id, from.is_complete());
        self.check_streamed();
    }

    fn check_streamed(&mut self) {
        let complete = self.read.values().filter(|is_complete| **is_complete).count();
        let read = (complete, self.read.len() - complete);
        let needed = self.layout.needed_to_receive(KEY, self.id, self.is_complete());
        if self.layout.receivers(KEY).contains(&self.id)
            && self.layout.is_copied(KEY, self.id, needed, read)
        {
            self.received = Some(self.layout.records_since(KEY));
            self.read.clear();
            self.is_joining &= self.layout.stage(KEY) != Stage::Joint;
        }
    }

    /// Returns the migration progress that the node reports to the layout leader.
    pub(super) fn progress(&self, rules: &Rules) -> Arrivals {
        let bucket = BTreeSet::from([KEY]);
        let read = if self.has_received(rules) { bucket.clone() } else { BTreeSet::new() };
        // The entity log is assumed to be ready.
        Arrivals { layout: self.layout.version(), read, owned: bucket, unused: BTreeSet::new() }
    }

    /// Crashes and restarts from the persisted state.
    pub(super) fn crash(&mut self) {
        self.layout = self.on_disk.clone();
        self.is_joining = self.layout.has_to_read(KEY, self.id, None);
        self.read.clear();
        self.received = None;
        self.check_streamed();
    }
}
