//! The JSON bodies that several resources return.

use serde::Serialize;
use utoipa::ToSchema;

/// The result of adding one item.
#[derive(Serialize, ToSchema)]
pub(super) struct AddedOne {
    /// Whether the item is new.
    pub(super) added: bool,
}

/// The result of adding several items.
#[derive(Serialize, ToSchema)]
pub(super) struct AddedCount {
    /// The number of new items.
    pub(super) added: u64,
}

/// The result of an upload.
#[derive(Serialize, ToSchema)]
pub(super) struct Uploaded {
    /// The size of the whole file, in bytes.
    pub(super) size: u64,
}
