//! Damages each kind of file in a node's data directory in turn. The ring must never answer without an acknowledged write, and
//! the node must repair itself.

use super::files::Damage::{self, Flipped, Truncated};
use super::scenario::Scenario;

const ROCKSDB_ENTITIES: &str = "rocksdb/Entity.sst";
const FJALL_ENTITIES: &str = "fjall/keyspaces/2/tables/";

/// Without the lost writes, their buckets look as if they had never been used.
#[test]
fn a_node_that_lost_the_first_writes_of_a_bucket_waits_for_the_intact_copy() {
    Scenario::young("rocksdb").damage_stopped_node("rocksdb/.log", Flipped);
}

#[test]
fn a_sample_on_rocksdb() {
    let mut scenario = Scenario::used("rocksdb");
    scenario.damage_stopped_node("rocksdb/MANIFEST-", Truncated);
    scenario.damage_running_node(ROCKSDB_ENTITIES, Flipped);
}

#[test]
fn a_sample_on_fjall() {
    let mut scenario = Scenario::used("fjall");
    scenario.damage_stopped_node("fjall/.jnl", Truncated);
    scenario.damage_running_node(FJALL_ENTITIES, Flipped);
}

/// `TEST_DAMAGED_FILES` selects the kinds that contain one of its words.
fn damage_every_kind_of_file(backend: &'static str, table: &str) {
    let mut scenario = Scenario::used(backend);
    let (mut kinds, selected) =
        (scenario.kinds(), std::env::var("TEST_DAMAGED_FILES").unwrap_or_default());
    assert!(kinds.iter().any(|kind| kind == table), "{kinds:?}");
    kinds.retain(|kind| selected.split(' ').any(|word| kind.contains(word)));
    for kind in kinds {
        Damage::ALL.into_iter().for_each(|damage| scenario.damage_stopped_node(&kind, damage));
        if kind == table {
            scenario.damage_running_node(table, Truncated);
        }
    }
}

#[test]
#[ignore = "restarts a ring about a hundred times"]
fn every_kind_of_file_on_rocksdb() {
    damage_every_kind_of_file("rocksdb", ROCKSDB_ENTITIES);
}

#[test]
#[ignore = "restarts a ring about a hundred times"]
fn every_kind_of_file_on_fjall() {
    damage_every_kind_of_file("fjall", FJALL_ENTITIES);
}
