//! On a leaderboard, every rank equals that of a sort, every id counts once, and every period closes once and on time.

use super::Violation;
use crate::boards::Boards;

pub(super) fn check(boards: &Boards) -> Vec<Violation> {
    let unreadable = boards.unreadable().into_iter();
    let mut violations: Vec<_> =
        unreadable.map(|what| Violation::new("boards are readable", None, what)).collect();
    let early = boards.early().into_iter().map(|period| format!("{period} has begun too early"));
    violations.extend(early.map(|what| Violation::new("periods close on time", None, what)));
    for (kind, history) in boards.histories() {
        let found = history.violations().into_iter().map(|what| format!("{}: {what}", kind.name()));
        violations.extend(found.map(|what| Violation::new("boards are correct", None, what)));
    }
    violations
}
