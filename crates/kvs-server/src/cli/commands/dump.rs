//! `kvs dump`: backup and restore of the whole store as one zip file.

use indicatif::HumanCount;
use serde_json::json;

use super::backups;
use crate::cli::args::DumpCommand;
use crate::cli::progress::{self, Unit};
use crate::cli::target::Target;
use crate::common::error::Result;
use crate::common::output::Output;

pub(crate) async fn run(command: DumpCommand, target: &Target, out: &mut Output) -> Result {
    match command {
        DumpCommand::Save(args) => backups::save(args, target, out).await,
        DumpCommand::List(args) => backups::list(args, out).await,
        #[cfg(feature = "server")]
        DumpCommand::Status => backups::status(target, out).await,
        DumpCommand::Load { archive } => {
            let local = archive.fetch().await?;
            // Verify first, so that an invalid file does not leave an empty store behind.
            kvs::archive::check(local.path()).await.map_err(|error| local.explain(error))?;
            let kvs = target.open_or_create().await?;
            let bar = progress::bar(out.is_json(), "loading", Unit::Rows, Some(0));
            let rows = kvs.load(local.path(), move |progress| {
                bar.set_length(progress.total.unwrap_or(progress.rows));
                bar.set_position(progress.rows);
            });
            let rows = rows.await.map_err(|error| local.explain(error))?;
            out.line(format_args!("loaded {} rows", HumanCount(rows)), &json!({ "rows": rows }))
        }
    }
}
