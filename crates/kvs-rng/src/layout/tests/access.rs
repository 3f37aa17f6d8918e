//! The states of databases.

use kvs_core::Database;
use kvs_core::entity::capability::Usage;
use kvs_core::internal::MOVE_JOB;

use super::*;

const ONE: Database = Database::new(1).unwrap();

fn set(layout: &Layout, next: DatabaseStates, job: Option<u64>) -> Result<Layout, LayoutError> {
    layout.with_states(&StateChange { expected: layout.states().clone(), next, job })
}

#[test]
fn the_states_keep_their_bytes() {
    let open = ring_of(1, 4, quorum("2,2,1"));
    let next = open.states().with(Database::ZERO, DatabaseState::Moved { to: ONE });
    let moved = set(&open, next, None).unwrap();
    assert!(moved.encode().ends_with(&[6, 1, 1, 0, 2, 1, 0]));
    assert_eq!(Layout::decode(&moved.encode()).unwrap(), moved);
}

#[test]
fn only_a_restore_uses_the_keys_that_it_loads() {
    let restore = Saver { id: 7, name: Saver::restore_name("kvs", true), absent: BTreeSet::new() };
    let blocked = ring_of(1, 4, quorum("2,2,1")).apply(&Change::Stop(restore)).unwrap();
    let next = blocked.states().with_loading(Some(Loading::Prefix(b"a/".to_vec())));
    assert!(set(&blocked, next.clone(), Some(6)).is_err());
    let loading = set(&blocked, next, Some(7)).unwrap();
    assert!(loading.encode().ends_with(b"\0\x01\x01\x02a/"));
    let finished = loading.apply(&Change::Resume { saver: 7 }).unwrap();
    for (name, usage, is_admitted) in [
        (b"a/1".to_vec(), Usage::Read, false),
        (b"a".to_vec(), Usage::Read, true),
        (b"a".to_vec(), Usage::List, false),
        (b"b".to_vec(), Usage::List, true),
        (b"b".to_vec(), Usage::Write, false),
        (ONE.qualify(b"a/1"), Usage::Read, true),
    ] {
        assert_eq!(loading.admit(&name, usage, None).is_ok(), is_admitted, "{name:?} {usage:?}");
        loading.admit(&name, usage, Some(7)).unwrap();
        finished.admit(&name, usage, None).unwrap();
    }
}

#[test]
fn a_migration_interrupts_a_restore_and_closes_the_keys_that_it_may_have_loaded() {
    let restore =
        |id| Saver { id, name: Saver::restore_name("kvs", true), absent: BTreeSet::new() };
    let running = ring_of(1, 4, quorum("1,1,1")).apply(&Change::Stop(restore(7))).unwrap();
    let prefix = running.states().with_loading(Some(Loading::Prefix(b"a/".to_vec())));
    for (old, are_others_open) in [
        (set(&running, prefix, Some(7)).unwrap().with_format(Format(5)), true),
        (running.with_format(Format(4)), false),
    ] {
        let migrated = Layout::decode(&old.migrated().unwrap().encode()).unwrap();
        assert!(migrated.saver().unwrap().is_interrupted());
        assert!(migrated.admit(b"a/1", Usage::Write, Some(7)).is_err());
        assert!(migrated.admit(b"a/1", Usage::Read, None).is_err());
        assert_eq!(migrated.admit(b"b", Usage::Read, None).is_ok(), are_others_open);

        let repeated = migrated.apply(&Change::Stop(restore(8))).unwrap();
        let finished = repeated.apply(&Change::Resume { saver: 8 }).unwrap();
        finished.admit(b"a/1", Usage::Read, None).unwrap();
    }
}

#[test]
fn a_move_that_is_over_changes_neither_keys_nor_states() {
    let open = ring_of(1, 4, quorum("2,2,1"));
    let next = open.states().with(Database::ZERO, DatabaseState::Moving { to: ONE });
    let change = StateChange { expected: open.states().clone(), next, job: None };
    let moving = open.with_states(&change).unwrap();
    assert!(moving.encode().ends_with(&[1, 1, 0, 3, 1, 0]));
    moving.admit(b"", Usage::Write, Some(MOVE_JOB)).unwrap();
    let next = moving.states().with(Database::ZERO, DatabaseState::Open);
    let reopened = set(&moving, next, None).unwrap();
    assert!(reopened.admit(b"", Usage::Write, Some(MOVE_JOB)).is_err());
    assert!(reopened.with_states(&change).is_err());
}

#[test]
fn a_client_is_sent_to_the_target_only_after_the_move() {
    let open = ring_of(1, 4, quorum("1,1,1"));
    let usage = Usage::Command { uses_value: true, uses_key: false, changes_redis_key: false };
    let refusal = |state| {
        let layout = set(&open, open.states().with(Database::ZERO, state), None).unwrap();
        layout.admit(b"wallet", usage, None).unwrap_err()
    };
    assert!(refusal(DatabaseState::Moving { to: ONE }).is_retryable());
    assert!(refusal(DatabaseState::Moved { to: ONE }).to_string().contains("use --db 1"));
}
