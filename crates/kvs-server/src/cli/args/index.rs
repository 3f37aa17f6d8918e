//! Arguments of `kvs index` and `kvs search`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum IndexCommand {
    /// Makes an index by these fields of its documents; nothing changes if it is there
    ///
    /// A field team.name is the member name of the object team.
    Create {
        /// The index
        name: String,
        /// Fields of words, as in home_team,away_team; report:english also finds other forms of words
        #[arg(long, value_name = "FIELDS", value_delimiter = ',')]
        text: Vec<String>,
        /// Fields that are found as a whole
        #[arg(long, value_name = "FIELDS", value_delimiter = ',')]
        keyword: Vec<String>,
        /// Fields of whole numbers
        #[arg(long, value_name = "FIELDS", value_delimiter = ',')]
        integer: Vec<String>,
        /// Fields of numbers with or without a fraction
        #[arg(long, value_name = "FIELDS", value_delimiter = ',')]
        number: Vec<String>,
        /// A table whose records are the documents: what is put there is found from then on
        #[arg(long)]
        table: Option<String>,
    },
    /// Indexes the documents of a file, each in place of the one with its key, and prints how many
    Put {
        /// The index
        name: String,
        /// JSON objects, in an array or one behind the other, or CSV; - for the standard input
        path: PathBuf,
        /// The fields that make a document's key, as in date,home_team
        #[arg(long, value_name = "FIELDS", value_delimiter = ',', required = true)]
        key: Vec<String>,
        /// Removes all other documents in the same step; refused if somebody changes the index meanwhile
        #[arg(long)]
        replace: bool,
    },
    /// Prints the names of all indexes
    List,
    /// Prints how many documents an index has, and its fields
    Status {
        /// The index
        name: String,
    },
    /// Compares all that is stored of an index, and the copy of it, with what was written
    ///
    /// A copy that differs is fetched again. If what is stored differs, the command fails and names it.
    Verify {
        /// The index
        name: String,
    },
    /// Removes an index with all its documents
    Drop {
        /// The index
        name: String,
    },
}

/// What to look for.
#[derive(Debug, Args)]
pub(crate) struct SearchArgs {
    /// The index
    pub(crate) name: String,
    /// What to look for
    #[arg(allow_hyphen_values = true)]
    pub(crate) query: String,
    /// Prints no more than this many
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub(crate) limit: usize,
    /// Leaves out the first N
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) offset: usize,
    /// Sorts by this field of keywords or numbers, the lowest first
    #[arg(long, value_name = "FIELD")]
    pub(crate) sort: Option<String>,
    /// The highest first
    #[arg(long, requires = "sort")]
    pub(crate) descending: bool,
    /// Prints how many of all matching documents have each keyword of these fields
    #[arg(long, value_name = "FIELDS", value_delimiter = ',')]
    pub(crate) count: Vec<String>,
    /// Prints where in the fields of text the words are
    #[arg(long)]
    pub(crate) highlight: bool,
}
