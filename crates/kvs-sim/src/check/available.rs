//! After the faults have stopped, every node reads every key on the first attempt.

use super::Violation;
use crate::history::{Operation, Outcome};

pub(super) fn check(operations: &[Operation]) -> Vec<Violation> {
    let last = operations.iter().filter(|read| read.round.is_some());
    last.filter(|read| !matches!(read.outcome, Outcome::Found(_)))
        .map(|read| Violation::new("all keys are eventually readable", None, read.to_string()))
        .collect()
}
