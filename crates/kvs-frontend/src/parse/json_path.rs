//! Finds the fields of a record by path, as the indexes of tables do. Values stay text, so that no number is rounded.

use std::collections::BTreeMap;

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
