//! A snapshot is a point-in-time copy of all keys.
//!
//! Its instant is no earlier than the start of the newest write that it contains. So it must contain every write that was
//! acknowledged before that start, to whichever key. A write that was in flight may be in a snapshot and still be lost
//! later, so a snapshot is not part of the linearizable histories.

use kvs_check::Text;
use kvs_check::history::Outcome as Told;
use kvs_check::model::{feed, register};
use kvs_core::Key;

use super::acknowledged::lost;
use super::{Order, Violation};
use crate::backup::Saved;
use crate::entities::{Answer, Call, Command};
use crate::history::{Action, Event, Operation, Outcome};

const CHECK: &str = "a snapshot is one point in time";

pub(super) fn check(
    saved: &Saved,
    operations: &[Operation],
    calls: &[Call],
    order: &Order,
) -> Vec<Violation> {
    let (instant, end) = (earliest_instant(saved, operations, calls), saved.taken.end);
    if instant > end {
        let what = format!("it was taken during {:?}, and has a write from {instant}", saved.taken);
        return vec![Violation::new(CHECK, None, what)];
    }
    let read = Operation {
        node: saved.node,
        client: 0,
        action: Action::Read,
        start: instant,
        start_ms: saved.start_ms,
        end: Some(end),
        outcome: Outcome::Found(saved.records.clone()),
        round: None,
        ended: 0..=u64::MAX,
        error: None,
    };
    let writes = operations.iter().filter(|it| it.action != Action::Read).cloned();
    let mut violations = lost(CHECK, &Vec::from_iter(writes.chain([read])), order, |_| true);
    for (entity, found) in &saved.entities {
        let calls = calls.iter().filter(|call| call.entity == *entity && start(call) < end);
        if let Some(call) = missed(found, &Vec::from_iter(calls), instant) {
            let what = format!("at event {instant} or later it has {found:?}, despite {call}");
            violations.push(Violation::new(CHECK, Some(&Key::from(*entity)), what));
        }
    }
    violations
}

/// Returns the start of the newest write that the snapshot contains, or that of the snapshot if it is later.
fn earliest_instant(saved: &Saved, operations: &[Operation], calls: &[Call]) -> Event {
    let records = operations.iter().filter(|operation| {
        let Action::Write(rows) = &operation.action else { return false };
        rows.iter().any(|(key, id)| id.is_some() && saved.records.get(key) == Some(id))
    });
    let entities = calls.iter().filter(|call| {
        let found = saved.entities.iter().find(|(entity, _)| *entity == call.entity);
        found.zip(written(call)).is_some_and(|((_, found), value)| match found {
            Answer::Feed(feed::Answer::Entries(entries)) => entries.iter().any(|it| it.1 == *value),
            Answer::Register(register::Answer::Value(found)) => found.as_ref() == Some(value),
            _ => false,
        })
    });
    records.map(|it| it.start).chain(entities.map(start)).fold(saved.taken.start, Event::max)
}

/// Returns a call that was answered before `instant`, and whose effect `found` lacks.
fn missed<'a>(found: &Answer, calls: &[&'a Call], instant: Event) -> Option<&'a Call> {
    calls.iter().copied().find(|call| {
        let (Told::Ok(answer), Some(end)) = call.outcome() else { return false };
        if end >= instant {
            return false;
        }
        match (found, answer) {
            (Answer::Feed(feed::Answer::Entries(all)), Answer::Feed(feed::Answer::Number(eid))) => {
                written(call).is_some_and(|value| !all.contains(&(*eid, value.clone())))
            }
            (Answer::Counter(found), Answer::Counter(seen)) => found < seen,
            (
                Answer::Register(register::Answer::Value(found)),
                Answer::Register(register::Answer::Done(true)),
            ) => !calls.iter().any(|other| {
                let (outcome, end) = other.outcome();
                let may_follow =
                    outcome != Told::NotApplied && end.is_none_or(|it| it > start(call));
                may_follow && other.command.is_change() && written(other) == found.as_ref()
            }),
            _ => false,
        }
    })
}

/// Returns the unique value that a call writes, if any.
fn written(call: &Call) -> Option<&Text> {
    match &call.command {
        Command::Feed(feed::Command::Add { value })
        | Command::Register(
            register::Command::Set { value, .. } | register::Command::CompareAndSet { value, .. },
        ) => Some(value),
        _ => None,
    }
}

fn start(call: &Call) -> Event {
    call.tries.first().map_or(Event::MAX, |first| first.start)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entities::Try;

    fn call(entity: &'static str, start: Event, command: Command, answer: Answer) -> Call {
        let (end, outcome) = (Some(start + 1), Told::Ok(answer));
        let first = Try { node: 0, client: 0, start, start_ms: 0, end, outcome, error: None };
        Call { entity, command, id: None, round: None, tries: vec![first] }
    }

    /// A snapshot is taken during events 10 to 20. In that time a register is set, and then a feed gets its first entry.
    #[test]
    fn a_snapshot_with_a_write_has_all_earlier_ones() {
        let set = |start, value: &str| {
            let set = register::Command::Set { value: value.into(), when: register::When::Always };
            call("r", start, Command::Register(set), Answer::Register(register::Answer::Done(true)))
        };
        let add = Command::Feed(feed::Command::Add { value: "goal".into() });
        let add = call("f", 15, add, Answer::Feed(feed::Answer::Number(1)));
        let calls = [set(1, "old"), set(12, "new"), add, set(30, "late")];
        for (value, has_entry, is_correct) in [
            (Some("old"), false, true),
            (Some("new"), false, true),
            (Some("new"), true, true),
            (Some("old"), true, false),
            (Some("late"), true, false),
            (None, false, false),
        ] {
            let entries = Vec::from_iter(has_entry.then(|| (1, "goal".into())));
            let entities = vec![
                ("r", Answer::Register(register::Answer::Value(value.map(Text::from)))),
                ("f", Answer::Feed(feed::Answer::Entries(entries))),
            ];
            let saved = Saved { node: 0, start_ms: 0, taken: 10..20, records: [].into(), entities };
            let found = check(&saved, &[], &calls, &Order::default());
            assert_eq!(found.is_empty(), is_correct, "{value:?}, {has_entry}: {found:?}");
        }
    }
}
