//! The schemas of the replies that arrive here as JSON values. Handlers
//! attach them with [`Shaped`](crate::response::Shaped).

#![expect(dead_code, reason = "these types only describe JSON")]

use std::collections::BTreeMap;

use kvs_frontend::status::ring_status::RingStatus;
use utoipa::ToSchema;

/// One node's view of the ring, or null if the node has not joined one yet.
#[derive(ToSchema)]
pub(super) struct RingView(Option<RingStatus>);

/// A table's declaration and record counts.
#[derive(ToSchema)]
pub(super) struct TableInfo {
    /// The number of records per schema version.
    versions: BTreeMap<String, u64>,
    /// The fields that form a record's key, if declared.
    key: Vec<String>,
    indexes: Vec<TableIndex>,
    /// The types of the columns, if any has one.
    #[schema(nullable = false)]
    columns: Option<BTreeMap<String, String>>,
}

/// An index of a table.
#[derive(ToSchema)]
pub(super) struct TableIndex {
    fields: Vec<String>,
    is_unique: bool,
    /// Whether the index is completely built. Until then it can't be queried.
    is_ready: bool,
}
