//! Detects the records that an untyped table leaves out of an index, because an indexed field is inside a list.
//!
//! Indexing them would subject records that such a table accepts to the limits and the uniqueness of the index.

use kvs::{Columns, JsonRecord, Table, TableInfo};
use serde_json::{Map, Value};

/// The number of records that are read to explain an empty result.
const SAMPLE_RECORDS: usize = 8;

/// Returns a warning if an index leaves out the record with this JSON.
pub fn for_record(info: &TableInfo, columns: &Columns, json: &str) -> Option<String> {
    let fields = info.indexes.iter().flat_map(|index| &index.fields);
    warning(&at_risk(columns, fields), json)
}

/// Returns a warning if the index on `fields` leaves out one of the table's first records.
pub async fn for_query(
    table: &Table<Value, JsonRecord>,
    columns: &Columns,
    fields: &[String],
) -> Option<String> {
    let fields = at_risk(columns, fields.iter());
    if fields.is_empty() {
        return None;
    }
    let (rows, _) = table.all().limit(SAMPLE_RECORDS).page().await.ok()?;
    rows.iter().find_map(|row| warning(&fields, &row.record.text))
}

/// Returns the nested fields, if the table is untyped.
fn at_risk<'a>(columns: &Columns, fields: impl Iterator<Item = &'a String>) -> Vec<&'a String> {
    fields.filter(|field| !columns.is_typed && field.contains('.')).collect()
}

fn warning(fields: &[&String], json: &str) -> Option<String> {
    if fields.is_empty() || !json.contains('[') {
        return None;
    }
    let record: Map<String, Value> = serde_json::from_str(json).ok()?;
    fields.iter().find(|field| is_inside_list(&record, field)).map(|field| message(field))
}

/// Returns whether `path` leads through a list with items.
pub(crate) fn is_inside_list(record: &Map<String, Value>, path: &str) -> bool {
    let nested = path.split_once('.').filter(|_| !record.contains_key(path));
    nested.is_some_and(|(first, rest)| match record.get(first) {
        Some(Value::Array(items)) => !items.is_empty(),
        Some(Value::Object(inner)) => is_inside_list(inner, rest),
        _ => false,
    })
}

pub(crate) fn message(field: &str) -> String {
    format!(
        "an untyped table doesn't index records in which {field} is inside a list; create a new table with a \
         column type, and load the records into it"
    )
}
