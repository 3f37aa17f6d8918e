//! After the faults have stopped, each batch is visible completely or not at all.

use super::{Order, Violation};
use crate::history::{Action, Operation, Outcome};

const CHECK: &str = "batches are atomic";

/// Includes batches with an unknown outcome: if one row is read, so is every other row or a newer value. The exception is a
/// batch whose coordinator lost its disk, because read repair may have copied only some rows before.
pub(super) fn check(operations: &[Operation], order: &Order) -> Vec<Violation> {
    let last: Vec<_> = operations.iter().filter(|read| read.round.is_some()).collect();
    let last_round = last.iter().filter_map(|read| read.round).max();
    let mut violations = Vec::new();
    for batch in operations {
        let Action::Write(writes) = &batch.action else { continue };
        if writes.len() < 2 {
            continue;
        }
        let shows = |read: &&&Operation| match &read.outcome {
            Outcome::Found(found) => {
                writes.iter().any(|(key, id)| id.is_some() && found.get(key) == Some(id))
            }
            _ => false,
        };
        let Some(shown) = last.iter().find(shows) else { continue };
        for (key, id) in writes {
            let versions = match id {
                Some(_) => order.written(key, *id, batch),
                // A delete has no id to identify it by.
                None => continue,
            };
            if batch.outcome != Outcome::Done && versions.iter().any(|it| it.is_orphaned) {
                continue;
            }
            // An unacknowledged batch may still be on one replica, and only the last round reads all of them.
            let must_show = |read: &&&Operation| {
                read.start >= shown.start
                    && (batch.outcome == Outcome::Done || read.round == last_round)
            };
            let half = last.iter().filter(must_show).find(|read| {
                let Outcome::Found(found) = &read.outcome else { return false };
                let Some(found) = found.get(key) else { return false };
                found != id && (versions.is_empty() || !order.allows(key, *found, &versions, read))
            });
            if let Some(half) = half {
                let what = format!(
                    "\n    batch:       {batch}\n    shown by:    {shown}\n    but not by:  {half}"
                );
                violations.push(Violation::new(CHECK, Some(key), what));
            }
        }
    }
    violations
}
