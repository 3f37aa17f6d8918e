//! The checks for leaderboards.

use kvs_check::board::{Audit, Entry, History, Period, Read, Receipt, Submit};

use crate::{not_applied, ok, unknown};

const ALL: Period = Period::ALL_TIME;

fn month(number: u64) -> Period {
    Period { kind: "month", number }
}

/// A read at time 20 of ranks, members and scores.
fn read(period: Period, entries: &[(u64, usize, u64)]) -> Read {
    let entries = entries.iter().map(|&(rank, member, score)| Entry { rank, member, score });
    Read { invoked: 20, returned: 21, period, entries: entries.collect() }
}

/// Member 0 submits in two months, with a retry. One submit of member 1 is applied without a reply, and one is refused.
fn correct() -> History {
    let submit = |member, bit| Submit { member, bit };
    let receipt = |all, number, score| Receipt {
        rank: Some(1),
        scores: vec![(ALL, all), (month(number), score)],
    };
    let submits = vec![
        ok(1, 0, 1, submit(0, 0), receipt(0b1, 1, 0b1)),
        unknown(2, 2, submit(1, 0)),
        ok(1, 3, 4, submit(0, 1), receipt(0b11, 2, 0b10)),
        ok(3, 5, 6, submit(0, 0), receipt(0b1, 1, 0b1)),
        not_applied(2, 7, 8, submit(1, 1)),
    ];
    let all = read(ALL, &[(1, 0, 0b11), (2, 1, 0b1)]);
    let months = [read(month(1), &[(1, 0, 0b1), (2, 1, 0b1)]), read(month(2), &[(1, 0, 0b10)])];
    let reads = [all.clone()].into_iter().chain(months).collect();
    let audit = Audit { reads, closed: [month(1)].into(), closings: vec![month(1)] };
    History { submits, reads: vec![all], audits: vec![audit] }
}

#[track_caller]
fn assert_detected(expected: &str, change: impl FnOnce(&mut History)) {
    let mut history = correct();
    change(&mut history);
    let violations = history.violations();
    assert!(violations.iter().any(|it| it.contains(expected)), "{violations:#?}");
}

#[test]
fn a_correct_history_passes() {
    assert_eq!(correct().violations(), [""; 0]);
}

#[test]
fn wrong_ranks_are_detected() {
    assert_detected("those of a sort", |it| it.reads[0].entries[1].rank = 3);
    // A tie in the wrong order.
    let tie = read(month(1), &[(2, 0, 0b1), (1, 1, 0b1)]);
    assert_detected("those of a sort", |it| it.reads.push(tie));
}

#[test]
fn submits_that_do_not_count_once_are_detected() {
    assert_detected("lacks the bits 0b1 ", |it| it.reads[0].entries[0].score = 0b10);
    assert_detected("lacks the bits 0b11 ", |it| it.reads[0].entries.clear());
    assert_detected("extra bits 0b100:", |it| it.reads[0].entries[0].score += 1);
    assert_detected("extra bits 0b10:", |it| it.reads[0].entries[1].score = 0b11);
    assert_detected("two replies", |it| it.submits[3].outcome = it.submits[2].outcome.clone());
}

#[test]
fn wrong_periods_are_detected() {
    assert_detected("the feed has", |it| it.audits[0].closings.push(month(1)));
    assert_detected("the feed has", |it| it.audits[0].closings.clear());
    assert_detected("don't add up", |it| it.audits[0].reads[1].entries.truncate(1));
    let again = Entry { rank: 2, member: 1, score: 0b1 };
    assert_detected("counts again", |it| it.audits[0].reads[2].entries.push(again));
    let late = Receipt { rank: None, scores: vec![(ALL, 0b111), (month(1), 0b101)] };
    let late = ok(1, 30, 31, Submit { member: 0, bit: 2 }, late);
    assert_detected("counted for", |it| it.submits.push(late));
}
