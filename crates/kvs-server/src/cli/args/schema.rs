//! Arguments of `kvs schema`.

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum SchemaCommand {
    /// Prints how many records there are of each schema version, also in tables
    ///
    /// On a server of tables only. A program that knows a later version reads the older ones all the same, and
    /// can rewrite those of a table.
    Status,
}
