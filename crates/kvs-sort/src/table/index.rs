//! Index declarations.

use std::fmt;

use kvs_core::limits::CLUSTERING_BYTES_MAX;
use serde::{Deserialize, Serialize};

use super::term::Problem;
use crate::generation::PREFIX_BYTES_MAX;

/// The maximum number of indexes of a table.
pub const INDEXES_MAX: usize = 16;
/// The maximum number of fields in an index or a declared key.
pub const INDEX_FIELDS_MAX: usize = 8;
/// The maximum length of a field name, in bytes.
pub(super) const FIELD_BYTES_MAX: usize = 256;
/// The maximum number of rows that the lists of one record add to one index. A [typed](super::Columns::is_typed) table refuses
/// a record with more values. An untyped table accepts it, and reads it in every query on that index.
pub const INDEX_ROWS_MAX: usize = 256;

/// The size of the row kind and the index number in an index row's key.
const INDEX_PREFIX_BYTES: usize = 1 + size_of::<u32>();

/// The maximum size of a record's terms in one index plus its key, in bytes. A number takes 11 bytes, and a string its
/// length plus 3.
pub const TERM_AND_KEY_BYTES_MAX: usize =
    CLUSTERING_BYTES_MAX - PREFIX_BYTES_MAX - INDEX_PREFIX_BYTES;

/// The indexes of a table, declared by field names.
///
/// A field is a member of the record's JSON object; `team.name` is the member `name` of the nested object `team`. A
/// composite index sorts by its first field, then by its second. A record is in an index if it has all of the index's
/// fields and none of them is `null`. A field may be a list or lie inside a list of objects; a query then finds the record by
/// any item. An [outdated](super::TableCommand::OutdatedIndexes) index does that only in a typed table.
///
/// ```
/// use kvs_sort::table::Indexes;
///
/// let indexes = Indexes::new().on(["team", "rating"]).unique(["name"]);
/// assert_eq!(indexes.to_string(), "team,rating; name (unique)");
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Indexes {
    pub(super) key: Vec<String>,
    pub(super) indexes: Vec<IndexOn>,
}

/// The declaration of one index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct IndexOn {
    /// The names of the indexed fields.
    pub fields: Vec<String>,
    /// Whether the indexed values must be unique.
    pub is_unique: bool,
}

impl Indexes {
    /// Returns an empty declaration.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds an index on these fields.
    #[must_use]
    pub fn on(self, fields: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.with(fields, false)
    }

    /// Adds a unique index on these fields.
    #[must_use]
    pub fn unique(self, fields: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.with(fields, true)
    }

    /// Declares which fields form a record's key, for clients that put records without an explicit key, such as `kvs
    /// table put`.
    #[must_use]
    pub fn key(self, fields: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { key: fields.into_iter().map(Into::into).collect(), ..self }
    }

    fn with(
        mut self,
        fields: impl IntoIterator<Item = impl Into<String>>,
        is_unique: bool,
    ) -> Self {
        let fields = fields.into_iter().map(Into::into).collect();
        self.indexes.push(IndexOn { fields, is_unique });
        self
    }

    /// Returns whether there is an index on these comma-separated fields, such as `team,rating`.
    pub fn has(&self, fields: &str) -> bool {
        self.indexes.iter().any(|index| index.fields.join(",") == fields)
    }

    /// Returns the reason why the declaration is invalid, if it is.
    pub(super) fn problem(&self) -> Option<Problem> {
        let lists = self.indexes.iter().map(|index| &index.fields);
        let lists = lists.chain((!self.key.is_empty()).then_some(&self.key));
        for fields in lists {
            if fields.is_empty() || fields.len() > INDEX_FIELDS_MAX {
                let count = fields.len();
                return Some(format!("an index has 1 to {INDEX_FIELDS_MAX} fields, not {count}"));
            }
            if let Some(name) =
                fields.iter().find(|name| !(1..=FIELD_BYTES_MAX).contains(&name.len()))
            {
                let length = name.len();
                return Some(format!(
                    "the name of a field has 1 to {FIELD_BYTES_MAX} bytes, not {length}"
                ));
            }
        }
        None
    }
}

impl fmt::Display for Indexes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let indexes = self.indexes.iter().map(IndexOn::to_string).collect::<Vec<_>>();
        f.write_str(&indexes.join("; "))
    }
}

impl fmt::Display for IndexOn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.fields.join(","))?;
        if self.is_unique { f.write_str(" (unique)") } else { Ok(()) }
    }
}
