//! Arguments of `kvs schema`.

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum SchemaCommand {
    /// Print the number of records of each schema version, including those in tables
    ///
    /// On a server, only tables are counted. An application with a newer schema version can still read older records,
    /// and can migrate those in a table.
    Status,
}
