//! The replies of board commands.

use kvs::board::{BoardInfo, Column, Entry, PeriodInfo, Submitted};
use serde_json::Value;

use super::Score;
use crate::types::tree::{Tree, count, list, text};

/// Describes a board: its rules, its readable periods, and the feed of its closings.
pub fn info(BoardInfo { rules, periods, closings, .. }: BoardInfo) -> Tree {
    let column = |column: &Column| {
        Tree::Map(vec![
            ("name", text(&column.name)),
            ("type", text(column.kind)),
            ("order", text(column.order)),
        ])
    };
    let rules = Tree::Map(vec![
        ("columns", list(&rules.columns, column)),
        ("ties", text(rules.ties)),
        ("periods", list(&rules.periods, text)),
        ("zone", text(&rules.zone)),
        ("keep", Tree::Count(rules.keep.into())),
        ("limit", count(rules.limit)),
    ]);
    Tree::Map(vec![
        ("rules", rules),
        ("periods", list(&periods, period)),
        ("closings", Tree::Bytes(closings)),
    ])
}

/// Describes a period.
pub fn period(period: &PeriodInfo) -> Tree {
    Tree::Map(vec![
        ("id", text(period.id)),
        ("members", Tree::Count(period.members)),
        ("starts_ms", Tree::Count(period.starts_ms)),
        ("ends_ms", count(period.ends_ms)),
        ("closed", Tree::Flag(period.is_closed)),
    ])
}

/// Describes the result of a rewind.
pub fn rewound(reopened: &[PeriodInfo]) -> Tree {
    Tree::Map(vec![("reopened", list(reopened, period))])
}

/// Describes the result of a submit in the selected period, followed by the results in the other periods.
pub fn submitted(result: &Submitted<Score>) -> Tree {
    let fields = |result: &Submitted<Score>| {
        vec![
            ("changed", Tree::Flag(result.is_changed)),
            ("score", result.score.clone().map_or(Tree::Null, score)),
            ("rank_before", count(result.rank_before)),
            ("rank", count(result.rank)),
            ("period", period(&result.period)),
        ]
    };
    let mut all = fields(result);
    all.push(("other_periods", list(&result.other_periods, |other| Tree::Map(fields(other)))));
    Tree::Map(all)
}

/// Describes a page. `next` is the position at which the next page starts.
pub fn page(page: kvs::board::Page<Value, Score>, next: Option<u64>) -> Tree {
    Tree::Map(vec![
        ("period", period(&page.period)),
        ("columns", list(&page.columns, text)),
        ("total", Tree::Count(page.total)),
        ("next", count(next)),
        ("entries", list(page.entries, entry)),
    ])
}

/// Describes an entry.
pub fn entry(entry: Entry<Value, Score>) -> Tree {
    Tree::Map(vec![
        ("rank", Tree::Count(entry.rank)),
        ("member", Tree::Json(entry.member)),
        ("score", score(entry.score)),
        ("data", if entry.data.is_empty() { Tree::Null } else { Tree::Bytes(entry.data) }),
        ("list_rank", Tree::Count(entry.list_rank)),
        ("top_percent", Tree::Percent(entry.top_percent)),
    ])
}

fn score(score: Score) -> Tree {
    list(score, Tree::Number)
}
