//! Nothing is written during a backup, and a restore yields what was saved.

use std::ops::Range;

use kvs_check::history::Outcome as Told;
use kvs_check::model::register;

use super::Violation;
use crate::backup::Backup;
use crate::entities::{Answer, Call};
use crate::history::{Action, Event, Operation, Outcome};

/// The other checks verify that a backup includes all earlier writes, because it reads like any client.
pub(super) fn check(
    backups: &[Backup],
    operations: &[Operation],
    calls: &[Call],
) -> Vec<Violation> {
    let mut violations = Vec::new();
    for Backup { still, copies, .. } in backups {
        let writes =
            operations.iter().filter(|it| is_write(it) && is_within(it.start, it.end, still));
        let commands = calls.iter().filter(|call| has_written(call, still));
        let written = writes.map(ToString::to_string).chain(commands.map(ToString::to_string));
        violations.extend(
            written.map(|what| Violation::new("nothing is written during a backup", None, what)),
        );
        for copy in copies.iter().filter(|copy| copy.found.as_ref() != Some(&copy.saved)) {
            let what = format!("{copy:?}");
            violations.push(Violation::new("a restore matches its backup", None, what));
        }
    }
    violations
}

fn is_write(operation: &Operation) -> bool {
    matches!(operation.action, Action::Write(_)) && operation.outcome == Outcome::Done
}

fn is_within(start: Event, end: Option<Event>, still: &Range<Event>) -> bool {
    start >= still.start && end.is_some_and(|end| end < still.end)
}

/// Returns whether a command started and made a change within `still`.
fn has_written(call: &Call, still: &Range<Event>) -> bool {
    let (Told::Ok(answer), end) = call.outcome() else { return false };
    let is_no_op = matches!(answer, Answer::Register(register::Answer::Done(false)));
    let begun = call.tries.first().is_some_and(|first| is_within(first.start, end, still));
    begun && call.command.is_change() && !is_no_op
}
