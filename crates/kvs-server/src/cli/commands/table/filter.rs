//! What `kvs table query` asks for, as in `team=Arsenal` and `rating=80..90`, and the index that serves it.

use std::ops::Bound;

use kvs::TableInfo;
use serde_json::{Deserializer, Value};

use crate::common::error::{Failure, Result};
use crate::common::json;

/// What no value begins with that isn't in quotation marks: the signs of other query languages.
const SIGNS: [char; 5] = ['=', '<', '>', '[', '{'];

/// What a field has to be.
#[derive(Debug, PartialEq)]
pub(super) struct Condition {
    pub(super) field: String,
    pub(super) is: Is,
}

#[derive(Debug, PartialEq)]
pub(super) enum Is {
    Equal(Value),
    Within(Bound<Value>, Bound<Value>),
}

impl Condition {
    /// Reads a condition, and its values as `read` does, unless they are in quotation marks.
    ///
    /// # Errors
    /// [`Failure::Usage`] with how conditions are written.
    pub(super) fn read(text: &str, read: fn(&str) -> Value) -> Result<Self> {
        let condition = || {
            let (field, value) = text.split_once('=')?;
            let field = field.trim();
            if field.is_empty() || field.ends_with(['<', '>', '!']) {
                return None;
            }
            let value_of =
                |word: &str| if word.starts_with('"') { typed(word) } else { read(word) };
            let bound = |word: &str| match word {
                "" => Bound::Unbounded,
                word => Bound::Included(value_of(word)),
            };
            let (start, rest) = word(value)?;
            let is = match rest.strip_prefix("..").map(word) {
                None if rest.is_empty() => Is::Equal(value_of(start)),
                Some(Some((end, ""))) if !end.starts_with('.') => {
                    Is::Within(bound(start), bound(end))
                }
                _ => return None,
            };
            Some(Self { field: field.to_owned(), is })
        };
        condition().ok_or_else(|| {
            Failure::Usage(format!(
                "{text:?} is no condition, as team=Arsenal, rating=80..90, rating=80.. and rating=..90 are; a text \
                 with such signs needs quotation marks, as in 'team=\"=A\"'"
            ))
        })
    }
}

/// The fields of an index that serves these conditions, which has to be the one on the fields `by` if there are any.
///
/// # Errors
/// [`Failure::Refused`] with what to do if there is none, or if it doesn't have all records yet.
pub(super) fn serving<'a>(
    table: &str,
    info: &'a TableInfo,
    conditions: &[Condition],
    by: Option<&[String]>,
) -> Result<&'a [String]> {
    let mut indexes = info.indexes.iter().filter(|index| {
        by.is_none_or(|by| by == index.fields.as_slice()) && serves(&index.fields, conditions)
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
                "the index on {fields} of table {table:?} is still being built; if nobody builds it, `kvs table index \
                 {table} {fields}{unique}` goes on with it"
            )
        }
        None => {
            let indexes: Vec<_> = info.indexes.iter().map(|index| index.fields.join(",")).collect();
            let indexes = if indexes.is_empty() { "none".to_owned() } else { indexes.join("; ") };
            let advice = advice(table, &info.key, conditions, by);
            format!("no index serves this: {advice}; indexes of the table: {indexes}")
        }
    }))
}

/// Whether an index on these fields gives what the conditions ask for.
fn serves(fields: &[String], conditions: &[Condition]) -> bool {
    let (ranges, equal) = parted(conditions);
    ranges.len() <= 1
        && fields.split_at_checked(equal.len()).is_some_and(|(first, rest)| {
            first.iter().all(|field| equal.iter().any(|it| it.field == *field))
                && ranges.iter().all(|it| rest.first() == Some(&it.field))
        })
}

/// The conditions with a range, and the others.
fn parted(conditions: &[Condition]) -> (Vec<&Condition>, Vec<&Condition>) {
    conditions.iter().partition(|it| matches!(it.is, Is::Within(..)))
}

/// What to do about conditions that no index of a table with this key serves.
fn advice(table: &str, key: &[String], conditions: &[Condition], by: Option<&[String]>) -> String {
    let (ranges, equal) = parted(conditions);
    let mut fields: Vec<String> = Vec::new();
    for Condition { field, .. } in equal.into_iter().chain(ranges.iter().copied()) {
        if !fields.contains(field) {
            fields.push(field.clone());
        }
    }
    let is_key = fields.len() == key.len() && key.iter().all(|field| fields.contains(field));
    if is_key && ranges.is_empty() && !fields.is_empty() {
        return format!("`kvs table get {table}` prints the record with a key");
    }
    if !serves(&fields, conditions) {
        return "a field can have one condition, and one field a range".to_owned();
    }
    match by {
        Some(by) if !serves(by, conditions) => {
            "the one to go by has to begin with the fields that are equal to something, and go on with the one that \
             has a range"
                .to_owned()
        }
        by => format!("`kvs table index {table} {}` adds one", by.unwrap_or(&fields).join(",")),
    }
}

/// The word that a text begins with, up to two points or the second quotation mark, and what follows it.
fn word(text: &str) -> Option<(&str, &str)> {
    let text = text.trim();
    let end = if text.starts_with('"') {
        let mut texts = Deserializer::from_str(text).into_iter::<String>();
        texts.next()?.ok()?;
        texts.byte_offset()
    } else {
        text.find("..").unwrap_or(text.len())
    };
    text.split_at_checked(end).filter(|(word, _)| !word.starts_with(SIGNS))
}

/// A value as it is typed: `7`, `true` and `"7"` as in JSON, anything else a text.
pub(super) fn typed(text: &str) -> Value {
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
    fn conditions_are_read_as_they_are_typed() {
        let from = |value| Bound::Included(value);
        for (text, field, is) in [
            ("team=Arsenal", "team", Is::Equal(json!("Arsenal"))),
            ("rating = 7", "rating", Is::Equal(json!(7))),
            ("id=18446744073709551616", "id", Is::Equal(json!("18446744073709551616"))),
            ("team=", "team", Is::Equal(json!(""))),
            ("team=\"=A..\"", "team", Is::Equal(json!("=A.."))),
            ("rating=80..90.5", "rating", Is::Within(from(json!(80)), from(json!(90.5)))),
            ("rating=80..", "rating", Is::Within(from(json!(80)), Bound::Unbounded)),
            ("rating=..-1", "rating", Is::Within(Bound::Unbounded, from(json!(-1)))),
            ("x=\"7\"..\"<\"", "x", Is::Within(from(json!("7")), from(json!("<")))),
        ] {
            let expected = Condition { field: field.to_owned(), is };
            assert_eq!(Condition::read(text, typed).unwrap(), expected, "{text}");
        }
        let quoted = Condition::read("x=\"7\"", as_text).unwrap();
        assert_eq!(quoted.is, Is::Equal(json!("7")));
    }

    #[test]
    fn other_languages_are_refused() {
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
            let refused = Condition::read(text, typed).unwrap_err().to_string();
            assert!(refused.contains("is no condition, as team=Arsenal"), "{text}: {refused}");
        }
    }

    fn index(fields: &[&str], is_unique: bool, is_ready: bool) -> Value {
        json!({ "fields": fields, "is_unique": is_unique, "is_ready": is_ready })
    }

    #[test]
    fn an_index_serves_or_the_error_says_what_does() {
        let info = |indexes: Value| -> TableInfo {
            let info = json!({ "versions": {}, "key": ["id"], "indexes": indexes });
            serde_json::from_value(info).unwrap()
        };
        let some = info(json!([
            index(&["team"], false, false),
            index(&["team", "rating"], false, true),
            index(&["name"], true, false),
        ]));
        let serving = |info: &TableInfo, conditions: &[&str], by: Option<&str>| {
            let conditions = conditions.iter().map(|text| Condition::read(text, typed).unwrap());
            let conditions: Vec<_> = conditions.collect();
            let by = by.map(|by| vec![by.to_owned()]);
            let found = super::serving("t", info, &conditions, by.as_deref());
            found.map_or_else(|error| error.to_string(), |fields| fields.join(","))
        };
        let none = "no index serves this: ";
        let there = "; indexes of the table: team; team,rating; name";
        for (conditions, by, expected) in [
            (&["team=A"][..], None, "team,rating".to_owned()),
            (&["rating=80..", "team=A"], None, "team,rating".to_owned()),
            (
                &["team=A"],
                Some("team"),
                "the index on team of table \"t\" is still being built; if nobody builds it, `kvs table index t \
                 team` goes on with it"
                    .to_owned(),
            ),
            (
                &["name=Ann"],
                None,
                "the index on name of table \"t\" is still being built; if nobody builds it, `kvs table index t \
                 name --unique` goes on with it"
                    .to_owned(),
            ),
            (&["rating=80.."], None, format!("{none}`kvs table index t rating` adds one{there}")),
            (&[], Some("rating"), format!("{none}`kvs table index t rating` adds one{there}")),
            (&["id=7"], None, format!("{none}`kvs table get t` prints the record with a key{there}")),
            (&["id=7.."], None, format!("{none}`kvs table index t id` adds one{there}")),
            (
                &["rating=80..", "rating=..90"],
                None,
                format!("{none}a field can have one condition, and one field a range{there}"),
            ),
            (
                &["team=A"],
                Some("rating"),
                format!(
                    "{none}the one to go by has to begin with the fields that are equal to something, and go on with \
                     the one that has a range{there}"
                ),
            ),
        ] {
            assert_eq!(serving(&some, conditions, by), expected, "{conditions:?}");
        }
        let refused = serving(&info(json!([])), &["team=A"], None);
        assert!(refused.ends_with("adds one; indexes of the table: none"), "{refused}");
    }
}
