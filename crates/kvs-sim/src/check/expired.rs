//! A record is not read after it has expired.

use super::{Order, Violation};
use crate::assigned_versions::Mint;
use crate::history::{Operation, Outcome};

const CHECK: &str = "expired records are absent";

/// Uses the reading node's clock. The other checks verify that no older value appears instead.
pub(super) fn check(operations: &[Operation], order: &Order) -> Vec<Violation> {
    let mut violations = Vec::new();
    for read in operations {
        let Outcome::Found(found) = &read.outcome else { continue };
        let has_expired =
            |version: &Mint| version.ends_ms.is_some_and(|end| end <= *read.ended.start());
        for (key, id) in found.iter().filter(|(_, id)| id.is_some()) {
            let versions = order.written(key, *id, read);
            if !versions.is_empty() && versions.iter().all(has_expired) {
                let what =
                    format!("expired at {:?}: {read}", versions.first().and_then(|it| it.ends_ms));
                violations.push(Violation::new(CHECK, Some(key), what));
            }
        }
    }
    violations
}
