//! `kvs dump`: backup and restore of the whole store as one zip file.

use std::path::Path;

use indicatif::HumanCount;
use kvs::archive::Progress;
use serde_json::json;

use crate::cli::args::DumpCommand;
use crate::cli::progress::{self, Unit};
use crate::cli::target::Target;
use crate::common::error::{Failure, Result};
use crate::common::output::Output;
use crate::common::signals::Signals;

pub(crate) async fn run(command: DumpCommand, target: &Target, out: &mut Output) -> Result {
    match command {
        DumpCommand::Save { path, .. } | DumpCommand::Load { path } if path == Path::new("-") => {
            let usage = "dump needs a file, not stdin or stdout: an archive is verified in full before it is loaded";
            Err(Failure::Usage(usage.to_owned()))
        }
        DumpCommand::Save { path, online } => {
            let kvs = target.open().await?;
            let bar = progress::bar(out.is_json(), "saving", Unit::Rows, None);
            let progress = |progress: Progress| bar.set_position(progress.rows);
            let rows = if online {
                kvs.save_online(&path, progress).await?
            } else {
                let mut signals = Signals::new()?;
                let stop = async {
                    signals.next().await;
                };
                kvs.save_until(&path, progress, stop).await?
            };
            drop(bar);
            out.line(format_args!("saved {} rows", HumanCount(rows)), &json!({ "rows": rows }))
        }
        DumpCommand::Load { path } => {
            // Verify first, so that an invalid file does not leave an empty store behind.
            kvs::archive::check(&path).await?;
            let kvs = target.open_or_create().await?;
            let bar = progress::bar(out.is_json(), "loading", Unit::Rows, Some(0));
            let rows = kvs.load(&path, move |progress| {
                bar.set_length(progress.total.unwrap_or(progress.rows));
                bar.set_position(progress.rows);
            });
            let rows = rows.await?;
            out.line(format_args!("loaded {} rows", HumanCount(rows)), &json!({ "rows": rows }))
        }
    }
}
