//! Detects the records that an outdated index of an untyped table lacks, because an indexed field is inside a list. Queries then
//! read the whole table.

use kvs::{Columns, JsonRecord, Table, TableInfo};
use serde_json::{Map, Value};

use super::REBUILD;

/// The number of records that are read to explain an empty result.
const SAMPLE_RECORDS: usize = 8;

/// Returns a warning if an index leaves out the record with this JSON.
pub async fn for_record(
    table: &Table<Value, JsonRecord>,
    info: &TableInfo,
    columns: &Columns,
    json: &str,
) -> Option<String> {
    let fields = at_risk(columns, info.indexes.iter().flat_map(|index| &index.fields));
    warning(&fields, json)?;
    let outdated = table.outdated_indexes().await.ok()?;
    warning(&at_risk(columns, outdated.iter().flatten()), json)
}

/// Returns a warning if the index on `fields` leaves out one of the table's first records.
pub async fn for_query(
    table: &Table<Value, JsonRecord>,
    columns: &Columns,
    fields: &[String],
) -> Option<String> {
    let (index, fields) = (fields, at_risk(columns, fields.iter()));
    if fields.is_empty() || !table.outdated_indexes().await.ok()?.iter().any(|it| it == index) {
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
fn is_inside_list(record: &Map<String, Value>, path: &str) -> bool {
    let nested = path.split_once('.').filter(|_| !record.contains_key(path));
    nested.is_some_and(|(first, rest)| match record.get(first) {
        Some(Value::Array(items)) => !items.is_empty(),
        Some(Value::Object(inner)) => is_inside_list(inner, rest),
        _ => false,
    })
}

fn message(field: &str) -> String {
    format!(
        "an outdated index can't cover {field} inside a list, so its queries are slow, and fail in a large table; {REBUILD}"
    )
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kvs::entities::{Command, Entities};
    use kvs::internal::TableCommand;
    use kvs::{CallOptions, Indexes, Kvs};

    use super::*;
    use crate::columns::query::Words;

    #[tokio::test]
    async fn an_outdated_index_warns_until_it_is_added_again() {
        let (kvs, indexes) = (Kvs::memory(), Indexes::new().on(["teams.id"]));
        let declare = Command::Table(TableCommand::DeclareOutdated { indexes: indexes.clone() });
        kvs.entities().run(&Arc::from(*b"t"), declare, &CallOptions::default()).await.unwrap();
        let (columns, fields) = (Columns::default(), ["teams.id".to_owned()]);
        let record = JsonRecord { version: 1, text: r#"{"teams":[{"id":1}]}"#.to_owned() };
        let long = Words { equal: vec![u128::MAX.to_string()], ..Words::default() };
        for is_outdated in [true, false] {
            let table = kvs.table::<Value, JsonRecord>("t", &indexes).await.unwrap();
            table.put(&Value::from(1), &record).await.unwrap();
            let warnings = [
                for_record(&table, &table.info().await.unwrap(), &columns, &record.text).await,
                for_query(&table, &columns, &fields).await,
                long.range_warning(&table, &columns, &fields).await,
            ];
            assert_eq!(warnings.map(|it| it.is_some()), [is_outdated; 3]);
            assert_eq!(table.find(&fields).equal(1).await.unwrap().len(), 1);
            table.drop_index(&fields).await.unwrap();
        }
    }
}
