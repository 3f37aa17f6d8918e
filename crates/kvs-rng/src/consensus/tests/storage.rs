//! Storage of the log, the vote and the state.

use openraft::storage::RaftLogStorage;
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::vote::RaftLeaderId;
use openraft::{EntryPayload, RaftLogReader, StorageError};

use super::super::config::{Entry, LeaderId, LogId, Membership, StoredMembership, Types, Vote};
use super::super::machine::State;
use super::*;

impl From<u64> for RaftId {
    fn from(n: u64) -> Self {
        Self(NodeId::from_bytes(u128::from(n).to_be_bytes()))
    }
}

struct InMemory;

impl StoreBuilder<Types, LogStore, Machine> for InMemory {
    async fn build(&self) -> Result<((), LogStore, Machine), StorageError<Types>> {
        let store = Store::memory();
        let machine = Machine::open(&Disk::new(&store), Published::default()).await.unwrap();
        Ok(((), LogStore::new(&Disk::new(&store)), machine))
    }
}

/// Time is paused because some tests sleep.
#[tokio::test(start_paused = true)]
async fn the_suite_of_openraft_passes() {
    Suite::test_all(InMemory).await.unwrap();
}

fn log_id(term: u64, index: u64) -> LogId {
    LogId { leader_id: LeaderId::new(term, RaftId::from(1)), index }
}

fn entries(indexes: impl IntoIterator<Item = u64>) -> Vec<Entry> {
    let entry = |index| Entry { log_id: log_id(1, index), payload: EntryPayload::Blank };
    indexes.into_iter().map(entry).collect()
}

#[tokio::test]
async fn state_survives_reopening() {
    let store = Store::memory();
    let mut log = LogStore::new(&Disk::new(&store));
    // More than one page.
    log.add(entries(0..1000)).await.unwrap();
    log.save_vote(&Vote::new(3, RaftId::from(2))).await.unwrap();
    log.truncate_after(Some(log_id(1, 899))).await.unwrap();
    log.purge(log_id(1, 299)).await.unwrap();

    let mut log = LogStore::new(&Disk::new(&store));
    assert_eq!(log.vote().await.unwrap(), Some(Vote::new(3, RaftId::from(2))));
    let state = log.state().await.unwrap();
    assert_eq!(state.last_purged_log_id, Some(log_id(1, 299)));
    assert_eq!(state.last_log_id, Some(log_id(1, 899)));
    assert_eq!(log.try_get_log_entries(..).await.unwrap(), entries(300..900));
    assert_eq!(log.try_get_log_entries(895..).await.unwrap(), entries(895..900));
}

#[tokio::test]
async fn a_log_that_was_purged_before_its_snapshot_was_stored_is_refused() {
    let disk = Disk::new(&Store::memory());
    let (mut log, machine) =
        (LogStore::new(&disk), Machine::open(&disk, Published::default()).await.unwrap());
    machine.check_log(&log).await.unwrap();
    log.purge(log_id(1, 5)).await.unwrap();
    let error = machine.check_log(&log).await.unwrap_err();
    assert!(error.to_string().ends_with("replace this node"), "{error}");
}

#[tokio::test]
async fn damage_is_noticed() {
    let store = Store::memory();
    let mut log = LogStore::new(&Disk::new(&store));
    log.add(entries(0..3)).await.unwrap();
    let raw = store.raw();
    let key = |index: u8| [5, 0, 0, 0, 0, 0, 0, 0, 0, index];
    let value = raw.get(key(1).to_vec()).await.unwrap().unwrap();
    for bad in
        [vec![], vec![9], [value.as_slice(), &[0]].concat(), value[..value.len() - 1].to_vec()]
    {
        let mut writes = kvs_core::engine::WriteSet::default();
        writes.stored(&key(1), Some(&bad));
        raw.write(writes).await.unwrap();
        assert!(log.try_get_log_entries(0..3).await.is_err(), "{bad:?}");
    }
    let mut writes = kvs_core::engine::WriteSet::default();
    writes.stored(&key(2), Some(&value));
    raw.write(writes).await.unwrap();
    assert!(log.try_get_log_entries(2..3).await.is_err(), "an entry at the wrong place");
}

/// The stored bytes of format version 1.
#[test]
fn the_format_stays() {
    fn hex(value: &impl serde::Serialize) -> String {
        let bytes = format::encode("value", value).unwrap();
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }
    let node = RaftId(id(0xaa));
    let nodes = BTreeMap::from([(node, Peer { address: address(7) })]);
    let membership = Membership::new(vec![BTreeSet::from([node])], nodes).unwrap();
    let log_id = LogId { leader_id: LeaderId::new(300, node), index: 5 };
    let entry = |payload| Entry { log_id, payload };
    let state = State {
        applied: Some(log_id),
        membership: StoredMembership::new(Some(log_id), membership.clone()),
        layout: None,
    };
    let (a, i) = (format!("10{}", "aa".repeat(16)), "05");
    let m = format!("0101{a}01{a}000a000007d836");
    let blank = hex(&entry(EntryPayload::Blank));
    let member = hex(&entry(EntryPayload::Membership(membership)));
    assert_eq!(hex(&Vote::new(300, node)), format!("01ac02{a}00"));
    assert_eq!(blank, format!("01ac02{a}{i}00"));
    assert_eq!(member, format!("01ac02{a}{i}02{m}"));
    assert_eq!(hex(&state), format!("0101ac02{a}{i}01ac02{a}{i}{m}00"));
}
