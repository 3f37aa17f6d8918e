//! The schemas of the replies that other crates build as JSON values.

#![expect(dead_code, reason = "these types only describe JSON")]

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::marker::PhantomData;

use kvs_frontend::status::ring_status::RingStatus;
use serde::Serialize;
use serde_json::Value;
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

/// A JSON value that has the schema of `S`. The route test compares the two, field by field.
#[derive(Serialize)]
#[serde(transparent, bound = "")]
pub(super) struct Shaped<S>(Value, #[serde(skip)] PhantomData<S>);

impl<S> From<Value> for Shaped<S> {
    fn from(body: Value) -> Self {
        Self(body, PhantomData)
    }
}

impl<S: ToSchema> PartialSchema for Shaped<S> {
    fn schema() -> RefOr<Schema> {
        S::schema()
    }
}

impl<S: ToSchema> ToSchema for Shaped<S> {
    fn name() -> Cow<'static, str> {
        S::name()
    }

    fn schemas(schemas: &mut Vec<(String, RefOr<Schema>)>) {
        S::schemas(schemas);
    }
}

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
