//! Checks for leaderboards: every rank equals that of a sort, every submit counts once, and every period closes once.
//!
//! A search for a linearization would be too slow for a whole board, so the workload makes the order unnecessary. Each
//! [`Submit`] adds a different power of two to its member's score. A score is then the set of the submits that were applied. A
//! lost submit leaves its bit unset, and one that counts twice carries over into another bit.
//!
//! ```
//! use kvs_check::board::{History, Period, Receipt, Submit};
//! use kvs_check::history::{Operation, Outcome};
//!
//! let attempt = |invoked, outcome| Operation {
//!     client: 1,
//!     invoked,
//!     returned: Some(invoked + 1),
//!     command: Submit { member: 7, bit: 0 },
//!     outcome,
//! };
//! let retried = |score| {
//!     let receipt = Receipt { rank: None, scores: vec![(Period::ALL_TIME, score)] };
//!     let submits = vec![attempt(0, Outcome::Unknown), attempt(2, Outcome::Ok(receipt))];
//!     History { submits, ..History::default() }
//! };
//! assert!(retried(1).violations().is_empty());
//! assert!(!retried(2).violations().is_empty());
//! ```

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Operation, Outcome};

/// A request to add `1 << bit` to a member's score. Equal submits are attempts with the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Submit {
    /// The member. Among equal scores, the lower number ranks first.
    pub member: usize,
    /// The submit's bit, below 64.
    pub bit: u32,
}

/// One period of a board.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Period {
    /// The kind of period, such as `month`.
    pub kind: &'static str,
    /// A number that is greater for each later period of that kind.
    pub number: u64,
}

impl Period {
    /// The period that never closes, which every board has.
    pub const ALL_TIME: Self = Self { kind: "all", number: 0 };
}

/// The reply to a [`Submit`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receipt {
    /// The member's new rank, if the reply has one. It is only compared between attempts.
    pub rank: Option<u64>,
    /// The member's new score in each period that the submit counted for.
    pub scores: Vec<(Period, u64)>,
}

/// A member's standing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The rank that the board reported. The highest score has rank 1.
    pub rank: u64,
    /// The member.
    pub member: usize,
    /// The score.
    pub score: u64,
}

/// A snapshot of all entries of one period.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Read {
    /// The invocation time.
    pub invoked: u64,
    /// The response time.
    pub returned: u64,
    /// The period.
    pub period: Period,
    /// The entries, in any order.
    pub entries: Vec<Entry>,
}

/// The state of an idle board that has published all its closings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Audit {
    /// One read of each period that has entries.
    pub reads: Vec<Read>,
    /// The closed periods.
    pub closed: BTreeSet<Period>,
    /// The periods in the board's feed of closings.
    pub closings: Vec<Period>,
}

/// Everything that clients did to one board.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// All attempts of all submits.
    pub submits: Vec<Operation<Submit, Receipt>>,
    /// The reads that succeeded.
    pub reads: Vec<Read>,
    /// The audits that succeeded.
    pub audits: Vec<Audit>,
}

/// What is known about a submit that may have been applied.
struct Applied<'a> {
    /// The invocation time of its first attempt that wasn't refused.
    invoked: u64,
    /// The earliest reply, with its time.
    reply: Option<(u64, &'a Receipt)>,
}

impl Applied<'_> {
    /// Returns whether the submit counts for `period`, if its reply is known.
    fn counts_for(&self, period: Period) -> Option<bool> {
        self.reply.map(|(_, receipt)| receipt.scores.iter().any(|(other, _)| *other == period))
    }

    fn has_returned_before(&self, time: u64) -> bool {
        self.reply.is_some_and(|(returned, _)| returned < time)
    }
}

type Submits<'a> = BTreeMap<Submit, Applied<'a>>;

impl History {
    /// Describes each violation. The list is empty for a correct board.
    pub fn violations(&self) -> Vec<String> {
        let mut violations = Vec::new();
        let submits = self.merge_attempts(&mut violations);
        violations.extend(check_receipts(&submits));
        violations.extend(check_period_order(&submits));
        for read in self.reads.iter().chain(self.audits.iter().flat_map(|audit| &audit.reads)) {
            violations.extend(check_ranks(read));
            violations.extend(check_scores(&submits, read));
        }
        violations.extend(self.audits.iter().flat_map(check_audit));
        violations
    }

    /// Combines the attempts of each submit, whose replies must be equal.
    fn merge_attempts(&self, violations: &mut Vec<String>) -> Submits<'_> {
        let mut submits = Submits::new();
        for attempt in self.submits.iter().filter(|it| it.outcome != Outcome::NotApplied) {
            let Operation { invoked, returned, command, .. } = *attempt;
            let applied = submits.entry(command).or_insert(Applied { invoked, reply: None });
            applied.invoked = applied.invoked.min(invoked);
            let Some(receipt) = attempt.answer() else { continue };
            let returned = returned.unwrap_or(u64::MAX);
            let (first_returned, first) = applied.reply.get_or_insert((returned, receipt));
            *first_returned = returned.min(*first_returned);
            if *first != receipt {
                violations.push(format!("{command:?} got two replies: {first:?} and {receipt:?}"));
            }
        }
        submits
    }
}

/// The scores in a reply are reads of one member that must include the submit itself.
fn check_receipts(submits: &Submits<'_>) -> Vec<String> {
    let mut violations = Vec::new();
    for (submit, &Applied { invoked, reply }) in submits {
        let Some((returned, receipt)) = reply else { continue };
        for &(period, score) in &receipt.scores {
            if score & (1 << submit.bit) == 0 {
                violations.push(format!("{submit:?} is missing from its own reply {receipt:?}"));
            }
            let entries = vec![Entry { rank: 0, member: submit.member, score }];
            let read = Read { invoked, returned, period, entries };
            violations.extend(check_member(submits, &read, submit.member));
        }
    }
    violations
}

/// A submit never counts for an earlier period than one that was acknowledged before it started.
fn check_period_order(submits: &Submits<'_>) -> Vec<String> {
    let periods = submits.iter().flat_map(|(submit, applied)| {
        let scores = applied.reply.iter().flat_map(|(_, receipt)| &receipt.scores);
        scores.map(move |(period, _)| (submit, applied, *period))
    });
    let periods: Vec<_> = periods.collect();
    let went_back = periods.iter().filter_map(|(submit, applied, period)| {
        let (earlier, _, later) = periods.iter().find(|(_, earlier, other)| {
            other.kind == period.kind
                && other.number > period.number
                && earlier.has_returned_before(applied.invoked)
        })?;
        Some(format!("{submit:?} counted for {period:?} after {earlier:?} counted for {later:?}"))
    });
    went_back.collect()
}

fn check_ranks(read: &Read) -> Option<String> {
    let mut sorted = read.entries.clone();
    sorted.sort_by_key(|entry| (Reverse(entry.score), entry.member));
    let members: BTreeSet<_> = sorted.iter().map(|entry| entry.member).collect();
    let is_sorted = sorted.iter().zip(1..).all(|(entry, rank)| entry.rank == rank);
    (!is_sorted || members.len() < sorted.len())
        .then(|| format!("the ranks differ from those of a sort: {read:?}"))
}

fn check_scores(submits: &Submits<'_>, read: &Read) -> Vec<String> {
    let members = submits.keys().map(|submit| submit.member);
    let members: BTreeSet<_> = members.chain(read.entries.iter().map(|it| it.member)).collect();
    members.into_iter().filter_map(|member| check_member(submits, read, member)).collect()
}

/// A score has the bits of all submits that were acknowledged before the read, and of no others than those that had started by
/// its end.
fn check_member(submits: &Submits<'_>, read: &Read, member: usize) -> Option<String> {
    let (mut required, mut allowed) = (0_u64, 0_u64);
    for (submit, applied) in submits.iter().filter(|(submit, _)| submit.member == member) {
        if applied.invoked < read.returned && applied.counts_for(read.period) != Some(false) {
            allowed |= 1 << submit.bit;
            required |= u64::from(applied.has_returned_before(read.invoked)) << submit.bit;
        }
    }
    let score = read.entries.iter().find(|it| it.member == member).map_or(0, |it| it.score);
    let (missing, extra) = (required & !score, score & !allowed);
    (missing != 0 || extra != 0).then(|| {
        format!("member {member} lacks the bits {missing:#b} and has the extra bits {extra:#b}: {read:?}")
    })
}

/// Each closed period is in the feed once, and the periods of each kind partition the all-time scores.
fn check_audit(Audit { reads, closed, closings }: &Audit) -> Vec<String> {
    let mut violations = Vec::new();
    let mut published = closings.clone();
    published.sort();
    if !published.iter().eq(closed) {
        violations
            .push(format!("the closed periods are {closed:?}, but the feed has {closings:?}"));
    }
    // For each kind, the union of each member's bits.
    let mut totals = BTreeMap::<&str, BTreeMap<usize, u64>>::new();
    for Read { period, entries, .. } in reads {
        for Entry { member, score, .. } in entries {
            let total = totals.entry(period.kind).or_default().entry(*member).or_default();
            if *total & score != 0 {
                violations.push(format!("a submit of member {member} counts again in {period:?}"));
            }
            *total |= score;
        }
    }
    if totals.values().any(|total| Some(total) != totals.get(Period::ALL_TIME.kind)) {
        violations.push(format!("the periods don't add up to the all-time scores: {totals:?}"));
    }
    violations
}
