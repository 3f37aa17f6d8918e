//! A write that was reported as *not applied* is never visible.

use std::collections::BTreeMap;

use kvs_core::Key;

use super::{Order, Violation};
use crate::history::{Action, Id, Operation, Outcome};

const CHECK: &str = "refused writes are never visible";

pub(super) fn check(operations: &[Operation], order: &Order) -> Vec<Violation> {
    let mut violations = Vec::new();
    // Keyed by key too, because a restored copy has its original's id.
    let mut refused: BTreeMap<(&Key, Id), &Operation> = BTreeMap::new();
    for operation in operations.iter().filter(|it| it.outcome == Outcome::NotApplied) {
        let Action::Write(writes) = &operation.action else { continue };
        for (key, id) in writes {
            let Some(id) = *id else { continue };
            refused.insert((key, id), operation);
            if !order.written(key, Some(id), operation).is_empty() {
                let what = format!("\n    it was assigned a version: {operation}");
                violations.push(Violation::new(CHECK, Some(key), what));
            }
        }
    }
    for read in operations {
        let Outcome::Found(found) = &read.outcome else { continue };
        for (key, id) in found {
            if let Some(write) = id.and_then(|id| refused.get(&(key, id))) {
                let what = format!("\n    refused: {write}\n    read:    {read}");
                violations.push(Violation::new(CHECK, Some(key), what));
            }
        }
    }
    violations
}
