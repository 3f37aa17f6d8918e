//! Histories of transactions that append to lists.

use kvs_check::appends::{Anomaly, Transaction, check};

use super::*;

/// Parses the appends `a1 b1` and the reads `a=12 b=`, whose values are digits.
fn done(invoked: u64, returned: u64, steps: &str) -> Transaction<char> {
    let (mut appends, mut reads) = (Vec::new(), Vec::new());
    for step in steps.split(' ') {
        let key = step.chars().next().unwrap();
        let mut values = step.chars().filter_map(|it| it.to_digit(10)).map(u64::from);
        match step.contains('=') {
            true => reads.push((key, values.collect())),
            false => appends.push((key, values.next().unwrap())),
        }
    }
    ok(0, invoked, returned, appends, reads)
}

fn concurrent(transactions: &[&str]) -> Vec<Transaction<char>> {
    transactions.iter().map(|steps| done(0, 9, steps)).collect()
}

#[test]
fn serial_histories_hold_in_any_order_of_concurrent_calls() {
    let mut serial = ["a= b= a1 b1", "a=1 c= a2 c2", "b=1 c=2", "a=12 b=1 b3", "c4"];
    for _ in 0..serial.len() {
        serial.rotate_left(1);
        assert_eq!(check(&concurrent(&serial)), Ok(()), "{serial:?}");
    }
}

#[test]
fn the_classic_anomalies_are_cycles() {
    for (name, history) in [
        ("a fractured read", &["a1 b1", "a=1 b="][..]),
        ("a lost update", &["a= a1", "a= a2"]),
        ("write skew", &["a= b1", "b= a2"]),
        ("a write cycle", &["a1 b1", "a2 b2", "a=12 b=21"]),
        ("circular information flow", &["b=2 a1", "a=1 b2"]),
        ("a long fork", &["a1", "b2", "a=1 b=", "a= b=2"]),
    ] {
        let found = check(&concurrent(history));
        assert!(matches!(found, Err(Anomaly::Cycle(_))), "{name}: {found:?}");
    }
}

#[test]
fn a_transaction_follows_those_that_have_returned() {
    assert_eq!(check(&[done(0, 5, "a1"), done(5, 9, "a=")]), Ok(()));
    let stale = [done(0, 4, "a1"), done(2, 4, "c="), done(5, 9, "a=")];
    assert_eq!(check(&stale), Err(Anomaly::Cycle(vec![0, 2])));
    // The plain reads of two keys see half of a transaction that is still running.
    assert!(check(&[done(0, 9, "a1 b1"), done(1, 2, "a=1"), done(3, 4, "b=")]).is_err());
}

#[test]
fn an_unknown_outcome_is_whole_or_absent() {
    let with =
        |reads| [unknown(0, 0, vec![('a', 1), ('b', 1)]), done(5, 6, "b="), done(7, 8, reads)];
    assert_eq!(check(&with("a= b=")).and(check(&with("a=1 b=1"))), Ok(()));
    assert!(check(&with("a=1 b=")).is_err());
}

#[test]
fn a_read_has_only_applied_values_in_one_order() {
    let wrong = Err(Anomaly::WrongValue { reader: 1, value: 1 });
    assert_eq!(check(&[not_applied(0, 0, 9, vec![('a', 1)]), done(0, 9, "a=1")]), wrong);
    assert_eq!(check(&concurrent(&["a1", "a=11"])), wrong);
    assert_eq!(check(&concurrent(&["a1", "a2", "a=1", "a=2"])), Err(Anomaly::TwoOrders(2, 3)));
}
