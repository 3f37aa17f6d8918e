//! Every read sees each earlier acknowledged write, or something newer.

use std::collections::BTreeSet;

use kvs_core::Key;

use super::{Order, Violation};
use crate::assigned_versions::Mint;
use crate::history::{Action, Id, Operation, Outcome};

const CHECK: &str = "acknowledged writes are read";

pub(super) fn check(operations: &[Operation], order: &Order) -> Vec<Violation> {
    let mut violations = lost(CHECK, operations, order, |id| id.is_some());
    for (key, id, write) in acknowledged(operations) {
        let versions = order.written(key, id, write);
        // A coordinator that missed a sibling re-versions the write under the same timestamp.
        let coordinator = |version: &Mint| (version.rank.0, version.rank.1.node);
        let coordinators: BTreeSet<_> = versions.iter().map(coordinator).collect();
        if versions.is_empty() {
            violations.push(Violation::new(
                CHECK,
                Some(key),
                format!("never assigned a version: {write}"),
            ));
        }
        if id.is_some() && coordinators.len() > 1 {
            violations.push(Violation::new(
                CHECK,
                Some(key),
                format!("versioned by two coordinators: {write}"),
            ));
        }
    }
    violations
}

/// Returns all acknowledged row writes.
fn acknowledged(operations: &[Operation]) -> impl Iterator<Item = (&Key, Option<Id>, &Operation)> {
    let done = operations.iter().filter(|operation| operation.outcome == Outcome::Done);
    done.flat_map(|operation| {
        let writes = match &operation.action {
            Action::Write(writes) => Some(writes),
            Action::Read => None,
        };
        writes.into_iter().flatten().map(move |(key, id)| (key, *id, operation))
    })
}

/// Returns the reads that missed an acknowledged write selected by `is_selected`.
pub(super) fn lost(
    check: &'static str,
    operations: &[Operation],
    order: &Order,
    is_selected: impl Fn(Option<Id>) -> bool,
) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (key, id, write) in acknowledged(operations).filter(|(_, id, _)| is_selected(*id)) {
        let (Some(written_by), versions) = (write.end, order.written(key, id, write)) else {
            continue;
        };
        for read in operations.iter().filter(|read| read.start > written_by) {
            let Outcome::Found(found) = &read.outcome else { continue };
            let Some(found) = found.get(key) else { continue };
            if *found != id && !order.allows(key, *found, &versions, read) {
                let what = format!("\n    acknowledged: {write}\n    read later:   {read}");
                violations.push(Violation::new(check, Some(key), what));
                break;
            }
        }
    }
    violations
}
