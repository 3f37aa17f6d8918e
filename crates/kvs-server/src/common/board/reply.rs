//! The replies of board commands, as trees that are written as JSON or RESP. So all front ends use the same fields.

use std::fmt::Display;

use kvs::board::{BoardInfo, Column, Entry, Number, PeriodInfo, Submitted};
use serde::{Serialize, Serializer};

use super::Score;

/// A reply, or a part of one.
pub(crate) enum Tree {
    Null,
    Flag(bool),
    Count(u64),
    Percent(f64),
    /// A column of a score.
    Number(Number),
    /// Text, or binary data. In JSON, binary data is an array of bytes.
    Bytes(Vec<u8>),
    List(Vec<Tree>),
    Map(Vec<(&'static str, Tree)>),
}

impl Tree {
    /// Turns the columns of all scores into strings, which no JSON library rounds.
    #[cfg(feature = "server")]
    pub(crate) fn quote_scores(&mut self) {
        match self {
            Self::Number(number) => *self = text(*number),
            Self::List(items) => items.iter_mut().for_each(Self::quote_scores),
            Self::Map(fields) => fields.iter_mut().for_each(|(_, value)| value.quote_scores()),
            _ => {}
        }
    }
}

impl Serialize for Tree {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => serializer.serialize_none(),
            Self::Flag(flag) => flag.serialize(serializer),
            Self::Count(count) => count.serialize(serializer),
            Self::Number(Number::Int(integer)) => integer.serialize(serializer),
            Self::Number(Number::Float(float)) | Self::Percent(float) => {
                float.serialize(serializer)
            }
            Self::Bytes(bytes) => match str::from_utf8(bytes) {
                Ok(text) => text.serialize(serializer),
                Err(_) => bytes.serialize(serializer),
            },
            Self::List(items) => items.serialize(serializer),
            Self::Map(fields) => {
                serializer.collect_map(fields.iter().map(|(name, value)| (name, value)))
            }
        }
    }
}

/// Describes a board: its rules, its readable periods, and the feed of its closings.
pub(crate) fn info(BoardInfo { rules, periods, closings, .. }: BoardInfo) -> Tree {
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
pub(crate) fn period(period: &PeriodInfo) -> Tree {
    Tree::Map(vec![
        ("id", text(period.id)),
        ("members", Tree::Count(period.members)),
        ("starts_ms", Tree::Count(period.starts_ms)),
        ("ends_ms", count(period.ends_ms)),
        ("closed", Tree::Flag(period.is_closed)),
    ])
}

/// Describes the result of a submit in the selected period, followed by the results in the other periods.
pub(crate) fn submitted(result: &Submitted<Score>) -> Tree {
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
#[cfg(feature = "server")]
pub(crate) fn page(page: kvs::board::Page<String, Score>, next: Option<u64>) -> Tree {
    Tree::Map(vec![
        ("period", period(&page.period)),
        ("columns", list(&page.columns, text)),
        ("total", Tree::Count(page.total)),
        ("next", count(next)),
        ("entries", list(page.entries, entry)),
    ])
}

/// Describes an entry.
pub(crate) fn entry(entry: Entry<String, Score>) -> Tree {
    Tree::Map(vec![
        ("rank", Tree::Count(entry.rank)),
        ("member", Tree::Bytes(entry.member.into_bytes())),
        ("score", score(entry.score)),
        ("data", if entry.data.is_empty() { Tree::Null } else { Tree::Bytes(entry.data) }),
        ("list_rank", Tree::Count(entry.list_rank)),
        ("top_percent", Tree::Percent(entry.top_percent)),
    ])
}

/// Describes each of `items`.
pub(crate) fn list<T>(items: impl IntoIterator<Item = T>, describe: impl Fn(T) -> Tree) -> Tree {
    Tree::List(items.into_iter().map(describe).collect())
}

fn score(score: Score) -> Tree {
    list(score, Tree::Number)
}

fn text(text: impl Display) -> Tree {
    Tree::Bytes(text.to_string().into_bytes())
}

fn count(count: Option<u64>) -> Tree {
    count.map_or(Tree::Null, Tree::Count)
}
