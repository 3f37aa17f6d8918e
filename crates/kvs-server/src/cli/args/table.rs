//! Arguments of `kvs table`.

use std::convert::Infallible;
use std::path::PathBuf;
use std::str::FromStr;

use clap::Subcommand;

use super::columns::{ReadArgs, TypeArgs};

/// A comma-separated list of field names, such as `team,rating`.
#[derive(Clone, Debug)]
pub(crate) struct FieldNames(pub(crate) Vec<String>);

impl FromStr for FieldNames {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Ok(Self(text.split(',').map(|name| name.trim().to_owned()).collect()))
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum TableCommand {
    /// Create a table, or add the given indexes to an existing one
    ///
    /// An index on team,rating finds a team's records ordered by rating. Use dots for nested fields, e.g. team.name.
    Create {
        /// Table name
        name: String,
        /// Fields that form a record's key, e.g. date,home_team
        #[arg(long, value_name = "FIELDS")]
        key: Option<FieldNames>,
        /// Create an index on these fields, e.g. team,rating; repeatable
        #[arg(long, value_name = "FIELDS")]
        index: Vec<FieldNames>,
        /// Create a unique index on these fields; repeatable
        #[arg(long, value_name = "FIELDS")]
        unique: Vec<FieldNames>,
        #[command(flatten)]
        types: TypeArgs,
    },
    /// Import the records in a file, replacing those with the same key, and print the count
    ///
    /// The whole file is validated before anything is written. Each column gets one type, which is inferred from all
    /// its values, printed, and remembered for later files and for queries. Empty cells are omitted.
    Put {
        /// Table name
        name: String,
        /// File of JSON objects (an array or a sequence) or CSV, or - for stdin
        path: PathBuf,
        /// Fields that form a record's key [default: the key fields from `table create`]
        #[arg(long, value_name = "FIELDS")]
        key: Option<FieldNames>,
        #[command(flatten)]
        read: ReadArgs,
    },
    /// Print the record with this key
    Get {
        /// Table name
        name: String,
        /// A number or a string; for a composite key, one argument per field
        #[arg(required = true, allow_negative_numbers = true)]
        key: Vec<String>,
    },
    /// Delete the record with this key
    Delete {
        /// Table name
        name: String,
        /// A number or a string; for a composite key, one argument per field
        #[arg(required = true, allow_negative_numbers = true)]
        key: Vec<String>,
    },
    /// Print the records that match the conditions, using an index
    ///
    /// `team=Arsenal` tests equality, `rating=80..90` is the range from 80 to 90, and `rating=80..` is 80 or more.
    /// Without conditions, all records are printed in key order.
    ///
    /// The query needs an index that starts with the equality fields, followed by the range field.
    ///
    /// Numbers and dates can be written as in the imported files. Quote a string that contains `..` or starts with an
    /// operator, as in `'team="=A"'`.
    Query {
        /// Table name
        name: String,
        /// Conditions, e.g. team=Arsenal rating=80..90
        conditions: Vec<String>,
        /// Index to use, e.g. team,rating; it omits records that lack one of its fields [default: the first suitable
        /// index]
        #[arg(long, value_name = "FIELDS")]
        by: Option<FieldNames>,
        /// Print in descending order
        #[arg(long)]
        descending: bool,
        /// Print at most N records
        #[arg(long, value_name = "N")]
        limit: Option<usize>,
    },
    /// Add an index to a table without blocking reads and writes, or drop one
    Index {
        /// Table name
        name: String,
        /// Fields to index, e.g. team,rating
        fields: FieldNames,
        /// Make the index unique
        #[arg(long, conflicts_with = "drop")]
        unique: bool,
        /// Drop the index instead of adding it
        #[arg(long)]
        drop: bool,
    },
    /// Print a table's indexes, its column types and its record count per schema version
    Status {
        /// Table name
        name: String,
    },
    /// Check that the indexes are consistent with the records
    Verify {
        /// Table name
        name: String,
    },
    /// Delete a table and all its records
    Drop {
        /// Table name
        name: String,
    },
}
