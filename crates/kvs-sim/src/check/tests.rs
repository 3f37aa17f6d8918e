//! Tests that each check finds its own violations and no others.

use std::collections::BTreeMap;

use kvs_check::history::Outcome as Told;
use kvs_check::model::counter;
use kvs_core::Key;
use kvs_rng::identity::NodeId;
use kvs_rng::version::{Dot, Sibling, Timestamp, Versions};

use super::*;
use crate::assigned_versions::Mint;
use crate::backup::{Backup, Copied};
use crate::entities::{Answer, Call, Command, Try};
use crate::history::{Action, Event, Id, Operation, Outcome};

type Rows = BTreeMap<Key, Option<Id>>;

fn rows(rows: &[(&str, u64)]) -> Rows {
    rows.iter().map(|(key, id)| (Key::from(*key), (*id > 0).then_some(Id(*id)))).collect()
}

fn operation(start: Event, end: Event, action: Action, outcome: Outcome) -> Operation {
    Operation {
        node: 0,
        client: 1,
        action,
        start,
        start_ms: start,
        end: Some(end),
        outcome,
        round: None,
        ended: start..=end,
        error: None,
    }
}

/// Creates a write of ids to keys. Id 0 is a delete.
fn write(start: Event, end: Event, written: &[(&str, u64)], outcome: Outcome) -> Operation {
    operation(start, end, Action::Write(rows(written)), outcome)
}

/// Creates a final read that found these ids. Id 0 means absent.
fn read(start: Event, end: Event, found: &[(&str, u64)]) -> Operation {
    let read = operation(start, end, Action::Read, Outcome::Found(rows(found)));
    Operation { round: Some(1), ..read }
}

/// Builds an order from (event, timestamp, id, key) tuples. Id 0 is a delete.
fn order(versions: &[(Event, u64, u64, &str)]) -> Order {
    order_with_expiry(versions, |_| None)
}

/// Like `order`, with an expiry time for some ids.
fn order_with_expiry(
    versions: &[(Event, u64, u64, &str)],
    ends_ms: impl Fn(u64) -> Option<u64>,
) -> Order {
    let mut by_key: BTreeMap<Key, Vec<Mint>> = BTreeMap::new();
    for (at, timestamp, id, key) in versions {
        let dot = Dot::new(NodeId::from_bytes([1; 16]), *at);
        let (ends_ms, id) = (ends_ms(*id), (*id > 0).then_some(Id(*id)));
        let version = Mint { at: *at, rank: (*timestamp, dot), id, ends_ms, is_orphaned: false };
        by_key.entry(Key::from(*key)).or_default().push(version);
    }
    Order::new(by_key)
}

#[derive(Debug, PartialEq, Eq)]
struct Found {
    acknowledged: usize,
    deleted: usize,
    expired: usize,
    answered: usize,
    refused: usize,
    batches: usize,
}

const NONE: Found =
    Found { acknowledged: 0, deleted: 0, expired: 0, answered: 0, refused: 0, batches: 0 };

fn check(operations: &[Operation], order: &Order) -> Found {
    Found {
        acknowledged: acknowledged::check(operations, order).len(),
        deleted: deleted::check(operations, order).len(),
        expired: expired::check(operations, order).len(),
        answered: available::check(operations).len(),
        refused: refused::check(operations, order).len(),
        batches: batches::check(operations, order).len(),
    }
}

use Outcome::{Done, NotApplied, Unknown};

#[test]
fn allowed_histories_pass() {
    // Sequential writes: overwritten, deleted, written again.
    let versions = order(&[(1, 10, 1, "a"), (11, 20, 2, "a"), (21, 30, 0, "a"), (31, 40, 3, "a")]);
    let history = [
        write(0, 2, &[("a", 1)], Done),
        read(3, 4, &[("a", 1)]),
        write(10, 12, &[("a", 2)], Done),
        read(13, 14, &[("a", 2)]),
        write(20, 22, &[("a", 0)], Done),
        read(23, 24, &[("a", 0)]),
        write(30, 32, &[("a", 3)], Unknown),
        read(33, 34, &[("a", 0)]),
        read(35, 36, &[("a", 3)]),
    ];
    assert_eq!(check(&history, &versions), NONE);

    // Of two concurrent writes, the one with the higher timestamp may be read after either.
    let versions = order(&[(1, 20, 1, "a"), (2, 10, 2, "a")]);
    let history =
        [write(0, 5, &[("a", 1)], Done), write(0, 6, &[("a", 2)], Done), read(7, 8, &[("a", 1)])];
    assert_eq!(check(&history, &versions), NONE);

    // A read concurrent with a write may miss it.
    let history = [write(0, 5, &[("b", 1)], Done), read(4, 8, &[("b", 0)])];
    assert_eq!(check(&history, &order(&[(1, 20, 1, "b")])), NONE);
}

#[test]
fn a_lost_write_is_found() {
    let lost = Found { acknowledged: 1, ..NONE };
    let versions = order(&[(1, 10, 1, "a"), (11, 20, 2, "a")]);
    let writes = [write(0, 2, &[("a", 1)], Done), write(10, 12, &[("a", 2)], Done)];
    let with = |read| [writes.clone().to_vec(), vec![read]].concat();
    assert_eq!(check(&with(read(13, 14, &[("a", 1)])), &versions), lost);
    assert_eq!(check(&with(read(3, 14, &[("a", 1)])), &versions), NONE);
    // Reading nothing loses both writes.
    let both = Found { acknowledged: 2, ..NONE };
    assert_eq!(check(&with(read(13, 14, &[("a", 0)])), &versions), both);
    // So does reading a value that was never written.
    assert_eq!(check(&with(read(13, 14, &[("a", 9)])), &versions), both);
}

#[test]
fn a_wrong_clock_excuses_only_what_it_explains() {
    // The second write has the lower timestamp: the first may win.
    let versions = order(&[(1, 20, 1, "a"), (11, 10, 2, "a")]);
    let writes = [write(0, 2, &[("a", 1)], Done), write(10, 12, &[("a", 2)], Done)];
    let with = |read| [writes.clone().to_vec(), vec![read]].concat();
    assert_eq!(check(&with(read(13, 14, &[("a", 1)])), &versions), NONE);
    let found = check(&with(read(13, 14, &[("a", 0)])), &versions);
    assert_eq!(found, Found { acknowledged: 2, ..NONE });
}

#[test]
fn a_write_versioned_never_or_twice_is_found() {
    let history = [write(0, 5, &[("a", 1)], Done)];
    let wrong = Found { acknowledged: 1, ..NONE };
    assert_eq!(check(&history, &order(&[])), wrong);
    assert_eq!(check(&history, &order(&[(1, 1, 1, "a"), (2, 2, 1, "a")])), wrong);
}

#[test]
fn a_deleted_key_that_returns_is_found() {
    let versions = order(&[(1, 10, 1, "a"), (11, 20, 0, "a")]);
    let history = [
        write(0, 2, &[("a", 1)], Done),
        write(10, 12, &[("a", 0)], Done),
        read(13, 14, &[("a", 1)]),
    ];
    assert_eq!(check(&history, &versions), Found { deleted: 1, ..NONE });
    // Either of two concurrent deletes may be the acknowledged one.
    let versions = order(&[(11, 20, 0, "a"), (12, 5, 0, "a"), (1, 10, 1, "a")]);
    assert_eq!(check(&history, &versions), NONE);
}

/// In this test the clock equals the event number.
#[test]
fn late_and_early_expiry_are_found() {
    let versions = [(1, 10, 1, "a"), (5, 20, 2, "a")];
    let versions = order_with_expiry(&versions, |id| (id == 2).then_some(20));
    let writes = [write(0, 2, &[("a", 1)], Done), write(4, 6, &[("a", 2)], Done)];
    let with = |read| [writes.clone().to_vec(), vec![read]].concat();
    for (from, to, found, expected) in [
        (10, 15, 2, NONE),
        (10, 25, 2, NONE),
        (10, 25, 0, NONE),
        (20, 25, 0, NONE),
        (20, 25, 2, Found { expired: 1, ..NONE }),
        (10, 15, 0, Found { acknowledged: 2, ..NONE }),
        (20, 25, 1, Found { acknowledged: 1, ..NONE }),
    ] {
        let read = read(from, to, &[("a", found)]);
        assert_eq!(check(&with(read), &versions), expected, "{found} from {from} to {to}");
    }
}

#[test]
fn a_write_during_a_backup_is_found() {
    let found = |operations: &[Operation], calls: &[Call]| {
        backups::check(&[Backup::of(10..20)], operations, calls).len()
    };
    let at = |start, end, outcome| write(start, end, &[("a", 1)], outcome);
    assert_eq!(found(&[at(5, 15, Done), at(15, 25, Done), at(12, 15, NotApplied)], &[]), 0);
    assert_eq!(found(&[at(12, 15, Done)], &[]), 1);

    let call = |command, start, end| {
        let outcome = Told::Ok(Answer::Counter(1));
        let (end, error) = (Some(end), None);
        let tries = vec![Try { node: 0, client: 1, start, start_ms: start, end, outcome, error }];
        Call { entity: "counter", command: Command::Counter(command), id: None, round: None, tries }
    };
    let add = counter::Command::Add { by: 1 };
    assert_eq!(found(&[], &[call(add, 5, 15), call(counter::Command::Get, 12, 15)]), 0);
    assert_eq!(found(&[], &[call(add, 12, 15)]), 1);
}

#[test]
fn a_copy_that_differs_is_found() {
    let saved = Answer::Counter(7);
    for (found, expected) in [(Some(7), 0), (Some(6), 1), (None, 1)] {
        let mut backup = Backup::of(0..1);
        let found = found.map(Answer::Counter);
        backup.copies.push(Copied { node: 0, entity: "counter", saved: saved.clone(), found });
        assert_eq!(backups::check(&[backup], &[], &[]).len(), expected);
    }
}

#[test]
fn a_key_that_cant_be_read_in_the_end_is_found() {
    let failed = Operation { outcome: NotApplied, ..read(1, 2, &[]) };
    let earlier = Operation { round: None, ..failed.clone() };
    assert_eq!(check(&[earlier, failed], &order(&[])), Found { answered: 1, ..NONE });
}

#[test]
fn a_refused_write_that_shows_is_found() {
    let history = [write(0, 2, &[("a", 1)], NotApplied), read(3, 4, &[("a", 1)])];
    assert_eq!(check(&history, &order(&[])), Found { refused: 1, ..NONE });
    assert_eq!(check(&history, &order(&[(1, 1, 1, "a")])), Found { refused: 2, ..NONE });
    let history = [write(0, 2, &[("a", 1)], NotApplied), read(3, 4, &[("a", 0)])];
    assert_eq!(check(&history, &order(&[])), NONE);
    // The original stays visible although its copy was refused.
    let history = [write(0, 2, &[("copy", 1)], NotApplied), read(3, 4, &[("a", 1)])];
    assert_eq!(check(&history, &order(&[(1, 1, 1, "a")])), NONE);
}

#[test]
fn half_a_batch_is_found() {
    let versions = order(&[(1, 10, 1, "a"), (2, 10, 2, "b")]);
    for outcome in [Done, Unknown] {
        let batch = write(0, 3, &[("a", 1), ("b", 2)], outcome.clone());
        let whole = [batch.clone(), read(4, 5, &[("a", 1)]), read(6, 7, &[("b", 2)])];
        assert_eq!(check(&whole, &versions), NONE);
        let half = [batch.clone(), read(4, 5, &[("a", 1)]), read(6, 7, &[("b", 0)])];
        let acknowledged = usize::from(outcome == Done);
        assert_eq!(check(&half, &versions), Found { batches: 1, acknowledged, ..NONE });
    }
    // The only complete copy of an unacknowledged batch may be lost.
    let orphaned = |key| {
        let orphan = |version: &Mint| Mint { is_orphaned: true, ..*version };
        (Key::from(key), versions.of(&Key::from(key)).iter().map(orphan).collect())
    };
    let orphaned = Order::new(["a", "b"].map(orphaned).into());
    for (outcome, batches) in [(Done, 1), (Unknown, 0)] {
        let batch = write(0, 3, &[("a", 1), ("b", 2)], outcome);
        let half = [batch, read(4, 5, &[("a", 1)]), read(6, 7, &[("b", 0)])];
        assert_eq!(check(&half, &orphaned).batches, batches);
    }
    // A row that was overwritten since is acceptable.
    let batch = write(0, 3, &[("a", 1), ("b", 2)], Unknown);
    let newer = write(4, 6, &[("b", 3)], Done);
    let versions = order(&[(1, 10, 1, "a"), (2, 10, 2, "b"), (5, 20, 3, "b")]);
    let history = [batch, newer, read(7, 8, &[("a", 1)]), read(9, 10, &[("b", 3)])];
    assert_eq!(check(&history, &versions), NONE);
}

#[test]
fn replicas_that_differ_are_found() {
    let versions = |counter| {
        let dot = Dot::new(NodeId::from_bytes([1; 16]), counter);
        let mut versions = Versions::default();
        versions.write(Sibling::new(dot, Timestamp::from_ms(5), "v"), None).unwrap();
        versions
    };
    let found = |held: [Versions; 2]| {
        let held = held.into_iter().enumerate().collect();
        converged::check(&Replicas { held: [(Key::from("a"), held)].into() }).len()
    };
    assert_eq!(found([versions(1), versions(1)]), 0);
    assert_eq!(found([versions(1), versions(2)]), 1);
    assert_eq!(found([versions(1), Versions::default()]), 1);
}
