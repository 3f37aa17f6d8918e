//! Parses the conditions of `kvs table query`, such as `team=Arsenal` and `rating=80..90`, and selects an index for
//! them.

use kvs::TableInfo;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::parse::json;
use serde_json::{Deserializer, Value};

/// Operators of other query languages. An unquoted value must not start with one of them.
const OPERATORS: [char; 5] = ['=', '<', '>', '[', '{'];

/// A condition on one field.
#[derive(Debug, PartialEq)]
pub(super) struct Condition {
    pub(super) field: String,
    pub(super) predicate: Predicate,
}

/// The words of a condition, with their quotation marks. What they mean depends on the type of the column.
#[derive(Debug, PartialEq)]
pub(super) enum Predicate {
    Equal(String),
    Range(Option<String>, Option<String>),
}

impl Condition {
    /// Parses a condition.
    ///
    /// # Errors
    /// Returns [`Failure::Usage`] explaining the syntax.
    pub(super) fn parse(text: &str) -> Result<Self> {
        let condition = || {
            let (field, value) = text.split_once('=')?;
            let field = field.trim();
            if field.is_empty() || field.ends_with(['<', '>', '!']) {
                return None;
            }
            let bound = |word: &str| (!word.is_empty()).then(|| word.to_owned());
            let (start, rest) = word(value)?;
            let predicate = match rest.strip_prefix("..").map(word) {
                None if rest.is_empty() => Predicate::Equal(start.to_owned()),
                Some(Some((end, ""))) if !end.starts_with('.') || may_precede_fraction(start) => {
                    Predicate::Range(bound(start), bound(end))
                }
                _ => return None,
            };
            Some(Self { field: field.to_owned(), predicate })
        };
        condition().ok_or_else(|| {
            Failure::Usage(format!(
                "{text:?} is not a valid condition; write team=Arsenal, rating=80..90, rating=80.. or rating=..90, and \
                 quote a string that contains operators, e.g. 'team=\"=A\"'"
            ))
        })
    }

    /// Returns whether one of the words is a JSON number or boolean.
    pub(super) fn has_literal(&self) -> bool {
        let is_literal = |word: &String| !as_json(word).is_string();
        match &self.predicate {
            Predicate::Equal(word) => is_literal(word),
            Predicate::Range(from, to) => from.iter().chain(to).any(is_literal),
        }
    }
}

/// Returns the fields of an index that can answer `conditions`. If `by` is given, only that index is considered.
///
/// # Errors
/// Returns [`Failure::Refused`] with advice if no index is suitable, or if the suitable one is still being built.
pub(super) fn select_index<'a>(
    table: &str,
    info: &'a TableInfo,
    conditions: &[Condition],
    by: Option<&[String]>,
) -> Result<&'a [String]> {
    let mut indexes = info.indexes.iter().filter(|index| {
        by.is_none_or(|by| by == index.fields.as_slice()) && is_suitable(&index.fields, conditions)
    });
    let first = indexes.next();
    let ready = first.into_iter().chain(indexes).find(|index| index.is_ready);
    if let Some(index) = ready {
        return Ok(&index.fields);
    }
    Err(Failure::Refused(match first {
        Some(index) => {
            let unique = if index.is_unique { " --unique" } else { "" };
            let fields = index.fields.join(",");
            format!(
                "the index on {fields} of table {table:?} is still being built; if the build was interrupted, resume it \
                 with `kvs table index {table} {fields}{unique}`"
            )
        }
        None => {
            let indexes: Vec<_> = info.indexes.iter().map(|index| index.fields.join(",")).collect();
            let indexes = if indexes.is_empty() { "none".to_owned() } else { indexes.join("; ") };
            let advice = advice(table, &info.key, conditions, by);
            format!("no index can answer this query: {advice}; existing indexes: {indexes}")
        }
    }))
}

/// Returns whether an index on `fields` can answer `conditions`.
fn is_suitable(fields: &[String], conditions: &[Condition]) -> bool {
    let (ranges, equal) = split_ranges(conditions);
    ranges.len() <= 1
        && fields.split_at_checked(equal.len()).is_some_and(|(first, rest)| {
            first.iter().all(|field| equal.iter().any(|it| it.field == *field))
                && ranges.iter().all(|it| rest.first() == Some(&it.field))
        })
}

/// Splits conditions into ranges and equalities.
fn split_ranges(conditions: &[Condition]) -> (Vec<&Condition>, Vec<&Condition>) {
    conditions.iter().partition(|it| matches!(it.predicate, Predicate::Range(..)))
}

/// Suggests a fix for conditions that no index can answer. `key` lists the table's key fields.
fn advice(table: &str, key: &[String], conditions: &[Condition], by: Option<&[String]>) -> String {
    let (ranges, equal) = split_ranges(conditions);
    let mut fields: Vec<String> = Vec::new();
    for Condition { field, .. } in equal.into_iter().chain(ranges.iter().copied()) {
        if !fields.contains(field) {
            fields.push(field.clone());
        }
    }
    let is_key = fields.len() == key.len() && key.iter().all(|field| fields.contains(field));
    if is_key && ranges.is_empty() && !fields.is_empty() {
        return format!("use `kvs table get {table}` to look up a key");
    }
    if !is_suitable(&fields, conditions) {
        return "use one condition per field, and at most one range".to_owned();
    }
    match by {
        Some(by) if !is_suitable(by, conditions) => {
            "the --by index must start with the equality fields, followed by the range field"
                .to_owned()
        }
        by => format!("`kvs table index {table} {}` creates one", by.unwrap_or(&fields).join(",")),
    }
}

/// Returns whether `start...312` can only mean a range up to `.312`, unlike `5...10`.
fn may_precede_fraction(start: &str) -> bool {
    start.parse::<f64>().map_or(start.is_empty(), |start| start < 1.0)
}

/// Splits off the first value of `text`: a quoted string, or everything before `..`.
fn word(text: &str) -> Option<(&str, &str)> {
    let text = text.trim();
    let end = if text.starts_with('"') {
        let mut texts = Deserializer::from_str(text).into_iter::<String>();
        texts.next()?.ok()?;
        texts.byte_offset()
    } else {
        text.find("..").unwrap_or(text.len())
    };
    text.split_at_checked(end).filter(|(word, _)| !word.starts_with(OPERATORS))
}

/// Parses `7`, `true` and `"7"` as JSON, and anything else as a string.
pub(super) fn as_json(text: &str) -> Value {
    match json::read(text) {
        Ok(value @ (Value::Number(_) | Value::Bool(_) | Value::String(_))) => value,
        _ => text.into(),
    }
}

pub(super) fn as_text(text: &str) -> Value {
    text.into()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn conditions_are_parsed() {
        let equal = |word: &str| Predicate::Equal(word.to_owned());
        let from = |word: &str| Some(word.to_owned());
        for (text, field, predicate) in [
            ("team=Arsenal", "team", equal("Arsenal")),
            ("Major Genre = 7", "Major Genre", equal("7")),
            ("team=", "team", equal("")),
            ("team=\"=A..\"", "team", equal("\"=A..\"")),
            ("rating=80..90.5", "rating", Predicate::Range(from("80"), from("90.5"))),
            ("rating=80..", "rating", Predicate::Range(from("80"), None)),
            ("rating=..-1", "rating", Predicate::Range(None, from("-1"))),
            ("avg=.25...312", "avg", Predicate::Range(from(".25"), from(".312"))),
            ("avg=...312", "avg", Predicate::Range(None, from(".312"))),
            ("x=\"7\"..\"<\"", "x", Predicate::Range(from("\"7\""), from("\"<\""))),
        ] {
            let expected = Condition { field: field.to_owned(), predicate };
            assert_eq!(Condition::parse(text).unwrap(), expected, "{text}");
        }
        assert_eq!(as_json("18446744073709551616"), "18446744073709551616");
    }

    #[test]
    fn foreign_syntax_is_rejected() {
        for text in [
            "rating",
            "=5",
            "rating=5..6..7",
            "rating=5...10",
            "rating=>5",
            "rating>=5",
            "rating!=5",
            "team==A",
            "rating=[1 TO 5]",
            "team=\"A\" FC",
        ] {
            let refused = Condition::parse(text).unwrap_err().to_string();
            assert!(
                refused.contains("is not a valid condition; write team=Arsenal"),
                "{text}: {refused}"
            );
        }
    }

    fn index(fields: &[&str], is_unique: bool, is_ready: bool) -> Value {
        json!({ "fields": fields, "is_unique": is_unique, "is_ready": is_ready })
    }

    #[test]
    fn an_index_is_selected_or_suggested() {
        let info = |indexes: Value| -> TableInfo {
            let info = json!({ "versions": {}, "key": ["id"], "indexes": indexes });
            serde_json::from_value(info).unwrap()
        };
        let some = info(json!([
            index(&["team"], false, false),
            index(&["team", "rating"], false, true),
            index(&["name"], true, false),
        ]));
        let select_index = |info: &TableInfo, conditions: &[&str], by: Option<&str>| {
            let conditions = conditions.iter().map(|text| Condition::parse(text).unwrap());
            let conditions: Vec<_> = conditions.collect();
            let by = by.map(|by| vec![by.to_owned()]);
            let found = super::select_index("t", info, &conditions, by.as_deref());
            found.map_or_else(|error| error.to_string(), |fields| fields.join(","))
        };
        let none = "no index can answer this query: ";
        let existing = "; existing indexes: team; team,rating; name";
        for (conditions, by, expected) in [
            (&["team=A"][..], None, "team,rating".to_owned()),
            (&["rating=80..", "team=A"], None, "team,rating".to_owned()),
            (
                &["team=A"],
                Some("team"),
                "the index on team of table \"t\" is still being built; if the build was interrupted, resume it with \
                 `kvs table index t team`"
                    .to_owned(),
            ),
            (
                &["name=Ann"],
                None,
                "the index on name of table \"t\" is still being built; if the build was interrupted, resume it with \
                 `kvs table index t name --unique`"
                    .to_owned(),
            ),
            (&["rating=80.."], None, format!("{none}`kvs table index t rating` creates one{existing}")),
            (&[], Some("rating"), format!("{none}`kvs table index t rating` creates one{existing}")),
            (&["id=7"], None, format!("{none}use `kvs table get t` to look up a key{existing}")),
            (&["id=7.."], None, format!("{none}`kvs table index t id` creates one{existing}")),
            (
                &["rating=80..", "rating=..90"],
                None,
                format!("{none}use one condition per field, and at most one range{existing}"),
            ),
            (
                &["team=A"],
                Some("rating"),
                format!(
                    "{none}the --by index must start with the equality fields, followed by the range field{existing}"
                ),
            ),
        ] {
            assert_eq!(select_index(&some, conditions, by), expected, "{conditions:?}");
        }
        let refused = select_index(&info(json!([])), &["team=A"], None);
        assert!(refused.ends_with("creates one; existing indexes: none"), "{refused}");
    }
}
