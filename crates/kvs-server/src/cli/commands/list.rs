//! `kvs ls`: what there is.

use futures_util::TryStreamExt;
use serde_json::json;

use crate::cli::target::Place;
use crate::common::error::Result;
use crate::common::output::Output;

pub(crate) async fn run(prefix: &str, place: &Place, out: &mut Output) -> Result {
    let mut names = place.open().await?.names(prefix);
    while let Some(found) = names.try_next().await? {
        let (name, kind) = (String::from_utf8_lossy(&found.name), found.kind);
        out.line(format!("{kind}\t{name}"), &json!({ "name": name, "type": kind }))?;
    }
    Ok(())
}
