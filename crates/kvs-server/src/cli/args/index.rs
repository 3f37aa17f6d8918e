//! Arguments of `kvs index` and `kvs search`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use kvs_frontend::types::search_request::weight;

use super::columns::ReadArgs;

#[derive(Debug, Subcommand)]
pub(crate) enum IndexCommand {
    /// Create an index on the given document fields
    ///
    /// Does nothing if the index exists with the same fields, and fails if its fields differ. Use dots for nested
    /// fields, e.g. team.name.
    Create {
        /// Index name
        name: String,
        /// Full-text fields, e.g. home_team,away_team; add a language for stemming, e.g. report:english
        #[arg(long, value_name = "FIELDS", value_delimiter = ',')]
        text: Vec<String>,
        /// Fields that match only on their exact value
        #[arg(long, value_name = "FIELDS", value_delimiter = ',')]
        keyword: Vec<String>,
        /// Integer fields
        #[arg(long, value_name = "FIELDS", value_delimiter = ',')]
        integer: Vec<String>,
        /// Floating-point fields
        #[arg(long, value_name = "FIELDS", value_delimiter = ',')]
        number: Vec<String>,
        /// Index the records of this table, and keep the index up to date as they change
        #[arg(long)]
        table: Option<String>,
    },
    /// Index the documents in a file, replacing those with the same key, and print the count
    Put {
        /// Index name
        name: String,
        /// File of JSON objects (an array or a sequence) or CSV, or - for stdin
        path: PathBuf,
        /// Fields that form a document's key, e.g. date,home_team
        #[arg(long, value_name = "FIELDS", value_delimiter = ',', required = true)]
        key: Vec<String>,
        /// Atomically replace the contents of the index; fails if another client changes the index concurrently
        #[arg(long)]
        replace: bool,
        #[command(flatten)]
        read: ReadArgs,
    },
    /// List all indexes
    List,
    /// Print the document count and the fields of an index
    Status {
        /// Index name
        name: String,
    },
    /// Verify the checksums of an index and of its local copy
    ///
    /// Damaged files of the local copy are fetched again, and the output counts them. If the stored index is
    /// damaged, the command fails and names the damaged part.
    Verify {
        /// Index name
        name: String,
    },
    /// Rebuild an index from an earlier release with the current text analysis
    ///
    /// Searches and writes continue during the rebuild. Does nothing if the index is up to date.
    Rebuild {
        /// Index name
        name: String,
    },
    /// Delete an index and all its documents
    Drop {
        /// Index name
        name: String,
    },
}

/// A search query and its options.
#[derive(Debug, Args)]
pub(crate) struct SearchArgs {
    /// Index name
    pub(crate) name: String,
    /// Search query
    #[arg(allow_hyphen_values = true)]
    pub(crate) query: String,
    /// Treat the query as text from a search box: no syntax, the last word is a prefix, typos are tolerated
    #[arg(long)]
    pub(crate) text: bool,
    /// With --text: weights of text fields, e.g. title:3,plot:0.5. Other fields have weight 1, and 0 excludes a field
    #[arg(long, value_name = "FIELD:WEIGHT", value_delimiter = ',', value_parser = weight, requires = "text")]
    pub(crate) weight: Vec<(String, f32)>,
    /// With --text: order equally good matches by this numeric field, greatest first
    #[arg(long, value_name = "FIELD", requires = "text")]
    pub(crate) tie_break: Option<String>,
    /// Keep only the documents that also match this query, e.g. year:>=2000
    #[arg(long, value_name = "QUERY", allow_hyphen_values = true)]
    pub(crate) filter: Option<String>,
    /// On a cluster, wait until all earlier writes are searchable
    #[arg(long)]
    pub(crate) fresh: bool,
    /// Print at most N documents
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub(crate) limit: usize,
    /// Skip the first N documents
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) offset: usize,
    /// Sort by this keyword or numeric field, in ascending order
    #[arg(long, value_name = "FIELD")]
    pub(crate) sort: Option<String>,
    /// Sort in descending order
    #[arg(long, requires = "sort")]
    pub(crate) descending: bool,
    /// Print facet counts for these keyword fields, over all matching documents
    #[arg(long, value_name = "FIELDS", value_delimiter = ',')]
    pub(crate) count: Vec<String>,
    /// Print snippets of the text fields with the matched words marked
    #[arg(long)]
    pub(crate) highlight: bool,
}
