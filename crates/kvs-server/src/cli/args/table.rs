//! `kvs table`.

use std::convert::Infallible;
use std::path::PathBuf;
use std::str::FromStr;

use clap::Subcommand;

/// Names of fields, as in `team,rating`.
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
    /// Makes a table with these indexes; nothing changes if it is there and has them
    ///
    /// An index on team,rating finds the records of a team in the order of their rating. A field team.name is
    /// the member name of the object team.
    Create {
        /// The table
        name: String,
        /// The fields that make a record's key, as in date,home_team
        #[arg(long, value_name = "FIELDS")]
        key: Option<FieldNames>,
        /// An index on these fields, as in team,rating; may repeat
        #[arg(long, value_name = "FIELDS")]
        index: Vec<FieldNames>,
        /// The same for an index in which no two records are equal
        #[arg(long, value_name = "FIELDS")]
        unique: Vec<FieldNames>,
    },
    /// Puts the records of a file, each in place of the one with its key, and prints how many
    ///
    /// The file is checked before anything of it is put. In CSV a cell is a number if it looks like one, and a field
    /// is left out where its cell is empty.
    Put {
        /// The table
        name: String,
        /// JSON objects, in an array or one behind the other, or CSV; - for the standard input
        path: PathBuf,
        /// The fields that make a record's key [default: those of `table create`]
        #[arg(long, value_name = "FIELDS")]
        key: Option<FieldNames>,
    },
    /// Prints the record with this key
    Get {
        /// The table
        name: String,
        /// A number or text; of a key of several fields each of them
        #[arg(required = true, allow_negative_numbers = true)]
        key: Vec<String>,
    },
    /// Removes the record with this key
    Delete {
        /// The table
        name: String,
        /// A number or text; of a key of several fields each of them
        #[arg(required = true, allow_negative_numbers = true)]
        key: Vec<String>,
    },
    /// Prints the records whose fields are like this, by an index
    ///
    /// team=Arsenal is equal to Arsenal, rating=80..90 is from 80 up to 90, and rating=80.. at least 80. A text with
    /// two points in it, or that begins with a sign like =, has quotation marks: 'team="=A"'. There has
    /// to be an index that begins with the fields that are equal to something, and goes on with the one that has a
    /// range. Without conditions these are all records, in the order of their keys.
    Query {
        /// The table
        name: String,
        /// As in team=Arsenal, rating=80..90
        conditions: Vec<String>,
        /// The index to go by, as in team,rating; records that lack one of its fields are not in it [default: the
        /// first that serves]
        #[arg(long, value_name = "FIELDS")]
        by: Option<FieldNames>,
        /// From the highest down
        #[arg(long)]
        descending: bool,
        /// Prints no more than this many
        #[arg(long, value_name = "N")]
        limit: Option<usize>,
    },
    /// Adds an index to a table, while others read and write it
    Index {
        /// The table
        name: String,
        /// As in team,rating
        fields: FieldNames,
        /// Has no two records be equal in it
        #[arg(long, conflicts_with = "drop")]
        unique: bool,
        /// Drops the index instead
        #[arg(long)]
        drop: bool,
    },
    /// Prints how many records a table has of each schema version, and its indexes
    Status {
        /// The table
        name: String,
    },
    /// Looks whether the indexes are what the records say
    Verify {
        /// The table
        name: String,
    },
    /// Removes a table with all its records
    Drop {
        /// The table
        name: String,
    },
}
