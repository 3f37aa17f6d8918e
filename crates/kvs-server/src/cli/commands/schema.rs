//! `kvs schema`: the versions of their types that stored records have.

use comfy_table::CellAlignment::{Left, Right};
use futures_util::TryStreamExt;
use kvs::{JsonRecord, Table};
use serde_json::{Value, json};

use crate::cli::args::SchemaCommand;
use crate::cli::target::Place;
use crate::common::error::Result;
use crate::common::output::Output;

pub(crate) async fn run(command: SchemaCommand, place: &Place, out: &mut Output) -> Result {
    let SchemaCommand::Status = command;
    let kvs = place.open().await?;
    let mut counts = Vec::new();
    if place.connect.is_empty() {
        let versions = kvs.record_versions("").await?;
        counts.extend(versions.into_iter().map(|(version, count)| (None, version, count)));
    }
    let mut names = kvs.names("");
    while let Some(found) = names.try_next().await? {
        if found.kind == Table::<Value, JsonRecord>::TYPE {
            let table: Table<Value, JsonRecord> = kvs.entities().existing_table(&*found.name);
            let name = String::from_utf8_lossy(&found.name).into_owned();
            let versions = table.versions().await?.into_iter();
            counts.extend(versions.map(|(it, count)| (Some(name.clone()), Some(it), count)));
        }
    }
    if out.is_json() {
        return counts.iter().try_for_each(|(table, version, count)| {
            out.json(&json!({ "table": table, "version": version, "records": count }))
        });
    }
    let rows = counts.into_iter().map(|(table, version, count)| {
        let of = table.map_or_else(|| "records".to_owned(), |name| format!("table {name}"));
        let version = version.map_or_else(|| "untold".to_owned(), |version| version.to_string());
        [of, version, count.to_string()]
    });
    out.columns(Some(["of", "version", "records"]), [Left, Right, Right], rows)
}
