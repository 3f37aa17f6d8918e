//! [`Columns`]: the columns of a CSV export.

use std::collections::HashMap;

use super::cell;
use super::description::{Description, MARKER};
use super::row::{self, Row};

/// The maximum number of columns, and the longest name of one in bytes.
const COLUMNS_MAX: usize = 2_000;
const NAME_BYTES_MAX: usize = 1_024;

/// The columns that a first pass over the rows found.
///
/// A field may fit none of them: it is beyond the limits, or was written after that pass. Such fields go into the last
/// column, the description's, as a JSON object.
#[derive(Default)]
pub(super) struct Columns {
    columns: Vec<Column>,
    positions: HashMap<String, usize>,
}

#[derive(Default)]
struct Column {
    name: String,
    has_other_than_strings: bool,
    has_strings_like_json: bool,
}

impl Column {
    /// Only a column with strings such as `"7"` is declared as text, to keep the description short.
    fn is_text(&self) -> bool {
        self.has_strings_like_json && !self.has_other_than_strings
    }
}

impl Columns {
    /// Adds the columns that `row` needs.
    pub(super) fn add(&mut self, row: &Row) {
        let mut next = 0;
        for (name, value) in &row.0 {
            let known = self.positions.get(name).copied();
            let Some(position) = known.or_else(|| self.insert(name, next, row)) else { continue };
            next = position + 1;
            let Some(column) = self.columns.get_mut(position) else { continue };
            match row::string(value) {
                Some(text) => column.has_strings_like_json |= cell::json(&text).is_some(),
                None => column.has_other_than_strings = true,
            }
        }
    }

    /// Inserts a column at or after `from`, so that the fields of `row` keep their order and sorted fields stay sorted.
    fn insert(&mut self, name: &str, from: usize, row: &Row) -> Option<usize> {
        if self.columns.len() == COLUMNS_MAX || name.len() > NAME_BYTES_MAX {
            return None;
        }
        let goes_first = |it: &&Column| it.name.as_str() < name && row.get(&it.name).is_none();
        let position = from + self.columns.iter().skip(from).take_while(goes_first).count();
        self.columns.insert(position, Column { name: name.to_owned(), ..Column::default() });
        self.positions.values_mut().filter(|it| **it >= position).for_each(|it| *it += 1);
        self.positions.insert(name.to_owned(), position);
        Some(position)
    }

    /// Returns the header line.
    pub(super) fn header(&self, description: Option<Description>) -> String {
        let description = description.map(|mut description| {
            let text = self.columns.iter().filter(|column| column.is_text());
            description.text = text.map(|column| column.name.clone()).collect();
            format!("{MARKER} {}", serde_json::to_string(&description).unwrap_or_default()).into()
        });
        let names = self.columns.iter().map(|column| cell::escape(&column.name, true));
        let mut line = String::new();
        cell::write_line(&mut line, names.chain(description));
        line
    }

    /// Returns a cell for each column, and the fields that fit none.
    pub(super) fn cells(&self, row: Row) -> (Vec<String>, Row) {
        let (mut cells, mut rest) = (vec![String::new(); self.columns.len()], Row::default());
        for (name, value) in row.0 {
            let position = self.positions.get(&name).copied().unwrap_or(usize::MAX);
            let column =
                self.columns.get(position).map(Column::is_text).zip(cells.get_mut(position));
            match (column, row::string(&value)) {
                (Some((is_text, cell)), Some(text)) => *cell = cell::escape(&text, is_text).into(),
                // A string that doesn't decode has an unpaired surrogate, which only JSON can hold.
                (Some((false, cell)), None) if !value.get().starts_with('"') => {
                    *cell = value.get().into()
                }
                _ => rest.0.push((name, value)),
            }
        }
        (cells, rest)
    }
}
