//! `kvs ls`: lists entities and their types.

use futures_util::TryStreamExt;
use kvs_frontend::error::Result;
use kvs_terminal::Output;
use serde_json::json;

use crate::cli::target::Target;

pub(crate) async fn run(prefix: &str, target: &Target, out: &mut Output) -> Result {
    let mut names = target.open().await?.names(prefix);
    while let Some(found) = names.try_next().await? {
        let (name, kind) = (String::from_utf8_lossy(&found.name), found.kind);
        out.line(format!("{kind}\t{name}"), &json!({ "name": name, "type": kind }))?;
    }
    Ok(())
}
