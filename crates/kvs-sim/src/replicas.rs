//! The replicas' contents, read directly from the disks.

use std::collections::BTreeMap;

use kvs_core::{Key, RowKind};
use kvs_rng::version::Versions;

use crate::world::World;

/// The versions that each replica of each key holds.
#[derive(Clone, Debug, Default)]
pub struct Replicas {
    /// For each key, its replicas and their versions.
    pub held: BTreeMap<Key, BTreeMap<usize, Versions>>,
}

impl Replicas {
    /// Reads the current contents of the running nodes.
    pub fn of(world: &World) -> Self {
        let reports = world.reports();
        let Some(layout) =
            reports.values().map(|report| &report.layout).max_by_key(|it| it.version())
        else {
            return Self::default();
        };
        let mut held: BTreeMap<Key, BTreeMap<usize, Versions>> = BTreeMap::new();
        for key in world.keys() {
            let bucket = layout.bucket_of(key.partition());
            let mut stored = vec![RowKind::Replica as u8];
            stored.extend_from_slice(&bucket.0.to_be_bytes());
            kvs_core::format::stored_key::encode_into(
                &mut stored,
                RowKind::Plain,
                key.partition(),
                key.clustering(),
            );
            for (node, report) in &reports {
                if !layout.replicas(bucket).contains(&report.status.node) {
                    continue;
                }
                let Some(machine) = world.machines.get(*node) else { continue };
                let rows = machine.disk.rows(&stored);
                let row = rows.iter().find(|(found, _)| *found == stored);
                let versions = row.and_then(|(_, value)| Versions::decode(value).ok());
                // Some replicas may already have dropped garbage-collected versions.
                let is_needed = |versions: &Versions| {
                    layout.collection().is_none_or(|it| !it.covers(bucket, versions))
                };
                let versions = versions.filter(is_needed).unwrap_or_default();
                held.entry(key.clone()).or_default().insert(*node, versions);
            }
        }
        Self { held }
    }

    /// Returns the keys on which replicas disagree, with their versions.
    pub fn differences(&self) -> Vec<(&Key, &BTreeMap<usize, Versions>)> {
        let differ = |held: &BTreeMap<usize, Versions>| {
            let mut all = held.values();
            let first = all.next();
            all.any(|versions| Some(versions) != first)
        };
        self.held.iter().filter(|(_, held)| differ(held)).collect()
    }
}
