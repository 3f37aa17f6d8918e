//! Detects a range of numbers or dates on a column of strings, which compares them alphabetically, and an integer beyond
//! 64 bits that a query can't compare exactly.

use kvs::{ColumnType, Columns, JsonRecord, Table};
use kvs_frontend::parse::date;
use kvs_frontend::parse::json;
use serde_json::{Map, Value};

use super::query::{Words, is_iso_like, long_integer, unquoted};
use super::{REBUILD, visit};

/// The number of records that show how a column spells its dates.
const SAMPLE_RECORDS: usize = 8;

impl Words {
    /// Returns a warning if the query may not mean what its author thinks. The query uses the index with `fields`, or the key
    /// if there are none.
    pub async fn range_warning(
        &self,
        table: &Table<Value, JsonRecord>,
        columns: &Columns,
        fields: &[String],
    ) -> Option<String> {
        if let Some(warning) = self.long_integer_warning(table, columns, fields).await {
            return Some(warning);
        }
        let name = match (fields, columns.key.as_slice()) {
            ([], [key]) => Some(key),
            ([], _) => None,
            _ => Some(fields.get(self.equal.len())?),
        };
        let kind = name.and_then(|name| columns.types.get(name)).map(|column| column.kind);
        if kind.is_some_and(|kind| kind != ColumnType::String) {
            return None;
        }
        let any_bound =
            |test: fn(&str) -> bool| self.from.iter().chain(&self.to).any(|word| test(word));
        let (has_local_date, has_year, has_literal) = (
            any_bound(|word| date::is_local(&unquoted(word))),
            any_bound(|word| is_iso_like(&unquoted(word))),
            any_bound(|word| {
                json::is_too_long(word)
                    || matches!(json::read(word), Ok(Value::Number(_) | Value::Bool(_)))
            }),
        );
        let shown = name.map_or("the key", String::as_str);
        let warning = format!("{shown} holds strings, so the range is alphabetical");
        if has_local_date || (has_year && holds_local_dates(table, fields, name).await) {
            return Some(
                warning + "; to compare dates, load the data into a new table with a date column",
            );
        }
        (has_literal && kind.is_some()).then_some(warning)
    }

    /// Warns about an integer beyond 64 bits if the index is outdated, or if the integer bounds a range that has strings.
    async fn long_integer_warning(
        &self,
        table: &Table<Value, JsonRecord>,
        columns: &Columns,
        fields: &[String],
    ) -> Option<String> {
        let is_long = |at: usize, word: &str| long_integer(columns, fields.get(at), word).is_some();
        let bounds = [self.from.as_deref(), self.to.as_deref()];
        let long_bounds = bounds.map(|word| word.map(|word| is_long(self.equal.len(), word)));
        let has_long_bound = long_bounds.contains(&Some(true));
        if !has_long_bound && !self.equal.iter().enumerate().any(|(at, word)| is_long(at, word)) {
            return None;
        }
        // If the table can't be read, the query itself reports that.
        if table.outdated_indexes().await.ok()?.iter().any(|index| index == fields) {
            return Some(format!(
                "the index on {} rounds integers beyond 64 bits, so records may be missing or out of order; {REBUILD}",
                fields.join(",")
            ));
        }
        if !has_long_bound || long_bounds.contains(&Some(false)) {
            return None;
        }
        let [from, to] = bounds.map(|word| word.map(|word| Value::from(word).to_string()));
        let strings = Self { equal: self.equal.clone(), from, to };
        let strings = strings.apply(table.find(fields), columns, fields, json::value).ok()?;
        let name = fields.get(self.equal.len())?;
        let has_strings = !strings.limit(1).await.ok()?.is_empty();
        has_strings
            .then(|| format!("{name} holds strings too, and for those the range is alphabetical"))
    }
}

/// Returns whether the first records of an index have dates such as `02/2006` in the field `name`, or else in their keys.
async fn holds_local_dates(
    table: &Table<Value, JsonRecord>,
    fields: &[String],
    name: Option<&String>,
) -> bool {
    let is_local = |value: &Value| value.as_str().is_some_and(date::is_local);
    // If the table can't be read, the query itself reports that.
    let rows = table.find(fields).limit(SAMPLE_RECORDS).await.unwrap_or_default();
    rows.iter().any(|row| {
        let Some(name) = name else { return is_local(&row.key) };
        let mut record: Map<String, Value> =
            serde_json::from_str(&row.record.text).unwrap_or_default();
        let mut is_found = false;
        visit(&mut record, name, &mut |value| is_found |= is_local(value));
        is_found
    })
}
