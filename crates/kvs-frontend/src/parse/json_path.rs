//! Finds and sets the fields of a record by path, as the indexes of tables do. Values stay text, so that no number is rounded.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_json::value::RawValue;

/// The values at a path.
#[derive(Default)]
pub struct Matches<'a> {
    /// The values, in the record's order.
    pub values: Vec<&'a RawValue>,
    /// Whether the path leads through a list. Otherwise there is at most one value.
    pub is_in_list: bool,
}

/// Returns the values at `path`, which is a member's name or, if there is no such member, a dotted sequence of names.
///
/// ```
/// let found = kvs_frontend::parse::json_path::find(r#"{"team":{"id":7}}"#, "team.id")?;
/// assert_eq!(found.values[0].get(), "7");
/// # Ok::<(), serde_json::Error>(())
/// ```
pub fn find<'a>(record: &'a str, path: &str) -> serde_json::Result<Matches<'a>> {
    let mut matches = Matches::default();
    gather(record.trim_start(), path, &mut matches)?;
    Ok(matches)
}

/// Recurses once per level of `json`. A table refuses a record of more than 127 levels.
fn gather<'a>(json: &'a str, path: &str, matches: &mut Matches<'a>) -> serde_json::Result<()> {
    if json.starts_with('[') {
        matches.is_in_list = true;
        for item in serde_json::from_str::<Vec<&'a RawValue>>(json)? {
            gather(item.get(), path, matches)?;
        }
    } else if json.starts_with('{') {
        let members: BTreeMap<String, &'a RawValue> = serde_json::from_str(json)?;
        if let Some(&value) = members.get(path) {
            matches.values.push(value);
        } else if let Some((first, rest)) = path.split_once('.')
            && let Some(&inner) = members.get(first)
        {
            gather(inner.get(), rest, matches)?;
        }
    }
    Ok(())
}

/// The position of one field in a record, whether or not the record has that field.
pub struct Slot<'a> {
    record: &'a str,
    /// The part of `record` that is the field's value, or else the innermost object on its path.
    found: &'a str,
    /// The part of the path that the record lacks.
    missing: Option<&'a str>,
}

/// Returns the slot for `path`, which means the same as in [`find`]. Returns `None` if the path leads through anything but objects.
///
/// ```
/// let slot = kvs_frontend::parse::json_path::slot(r#"{"id":7}"#, "won.spa")?.unwrap();
/// assert_eq!(slot.value(), None);
/// assert_eq!(slot.fill("1"), r#"{"id":7,"won":{"spa":1}}"#);
/// # Ok::<(), serde_json::Error>(())
/// ```
pub fn slot<'a>(record: &'a str, mut path: &'a str) -> serde_json::Result<Option<Slot<'a>>> {
    let mut object = record.trim();
    while object.starts_with('{') {
        let members: BTreeMap<String, &RawValue> = serde_json::from_str(object)?;
        if let Some(&value) = members.get(path) {
            return Ok(Some(Slot { record, found: value.get(), missing: None }));
        }
        match path.split_once('.').and_then(|(first, rest)| Some((*members.get(first)?, rest))) {
            Some((inner, rest)) => (object, path) = (inner.get(), rest),
            None => return Ok(Some(Slot { record, found: object, missing: Some(path) })),
        }
    }
    Ok(None)
}

impl Slot<'_> {
    /// Returns the JSON of the field, if the record has it.
    pub fn value(&self) -> Option<&str> {
        self.missing.is_none().then_some(self.found)
    }

    /// Returns the record with `json` in this slot, and with the objects that its path needs. All other text stays as it is.
    pub fn fill(&self, json: &str) -> String {
        let (before, rest) =
            self.record.split_at(self.found.as_ptr().addr() - self.record.as_ptr().addr());
        let (found, after) = rest.split_at(self.found.len());
        let Some(path) = self.missing else { return [before, json, after].concat() };
        let members = found.strip_suffix('}').unwrap_or(found).trim_end();
        let comma = if members == "{" { "" } else { "," };
        let names = Vec::from_iter(path.split('.').map(|name| Value::from(name).to_string()));
        let braces = "}".repeat(names.len());
        [before, members, comma, &names.join(":{"), ":", json, &braces, after].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filled_slot_is_found_and_nothing_else_changes() {
        for (record, path, expected) in [
            (" { } ", "a", Some(r#" {"a":9} "#)),
            (r#"{"é": 1 , "a": 1.50}"#, "é", Some(r#"{"é": 9 , "a": 1.50}"#)),
            (r#"{"a":{},"z":1}"#, "a.b.c", Some(r#"{"a":{"b":{"c":9}},"z":1}"#)),
            (r#"{"a":{"b":1},"a.b":1}"#, "a.b", Some(r#"{"a":{"b":1},"a.b":9}"#)),
            (r#"{"a":1,"a":1}"#, "a", Some(r#"{"a":1,"a":9}"#)),
            (r#"{"a":{}}"#, "\"", Some(r#"{"a":{},"\"":9}"#)),
            (r#"{"a":[{"b":1}]}"#, "a.b", None),
            (r#"{"a":null}"#, "a.b", None),
        ] {
            let filled = slot(record, path).unwrap().map(|slot| slot.fill("9"));
            assert_eq!(filled.as_deref(), expected, "{path} in {record}");
            if let Some(filled) = filled {
                assert_eq!(find(&filled, path).unwrap().values[0].get(), "9");
            }
        }
    }
}
