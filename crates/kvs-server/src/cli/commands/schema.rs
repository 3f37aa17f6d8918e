//! `kvs schema`: counts stored records by schema version.

use futures_util::TryStreamExt;
use kvs::{JsonRecord, Table};
use kvs_frontend::error::Result;
use kvs_terminal::Alignment::{Left, Right};
use kvs_terminal::Output;
use serde_json::{Value, json};

use crate::cli::args::SchemaCommand;
use crate::cli::target::Target;

pub(crate) async fn run(command: SchemaCommand, target: &Target, out: &mut Output) -> Result {
    let SchemaCommand::Status = command;
    let kvs = target.open().await?;
    let mut counts = Vec::new();
    if target.connect.is_empty() {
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
        let location = table.map_or_else(|| "records".to_owned(), |name| format!("table {name}"));
        let version = version.map_or_else(|| "unknown".to_owned(), |version| version.to_string());
        [location, version, count.to_string()]
    });
    out.columns(Some(["location", "version", "records"]), [Left, Right, Right], rows)
}
