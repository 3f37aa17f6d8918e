//! Arguments of `kvs schema`.

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum SchemaCommand {
    /// Count the stored records by schema version
    ///
    /// An embedded store counts plain records and the records in tables. A server counts only those in tables. An
    /// application with a newer schema version can still read older records, and can migrate those in a table.
    Status,
}
