//! `kvs sorted`: distinct values in order.

use futures_util::{StreamExt, TryStreamExt};
use kvs::{DbaError, Kvs, Order};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::types::codec::{Codec, to_text};
use kvs_frontend::types::sorted::SortedSet;
use kvs_terminal::Output;
use serde_json::json;

use crate::cli::args::SortedCommand;
use crate::cli::input;
use crate::cli::target::Target;

pub(crate) async fn run(command: SortedCommand, target: &Target, out: &mut Output) -> Result {
    match command {
        SortedCommand::Insert { id, value } => {
            let value = input::text(value)?;
            let inserted = set(target.open_or_create().await?, &id).insert(&value).await?;
            out.quiet(&json!({ "inserted": inserted }))
        }
        SortedCommand::Remove { id, value } => {
            let value = input::text(value)?;
            if !set(target.open().await?, &id).remove(&value).await? {
                return Err(Failure::not_found(format!("sorted set {id:?} has no such value")));
            }
            out.quiet(&json!({ "removed": true }))
        }
        SortedCommand::Flatten { id, limit, descending } => {
            let set = set(target.open().await?, &id);
            let order = if descending { Order::Descending } else { Order::Ascending };
            let values = set.list(None, order).await.map_err(reading(&id))?;
            let mut values = values.take(limit.unwrap_or(usize::MAX));
            while let Some(value) = values.try_next().await.map_err(reading(&id))? {
                out.line(to_text(value.clone()), &json!({ "value": value }))?;
            }
            Ok(())
        }
        SortedCommand::Len { id } => {
            let len = set(target.open().await?, &id).0.sorted().len().await?;
            out.line(len, &json!({ "len": len }))
        }
    }
}

fn set(kvs: Kvs, id: &str) -> SortedSet {
    SortedSet(Codec::new(kvs.entities(), id))
}

fn reading(id: &str) -> impl FnOnce(DbaError) -> Failure {
    Failure::reading("sorted set", id)
}
