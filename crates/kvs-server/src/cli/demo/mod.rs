//! `kvs demo`: the demo of `kvs-demo`, on any store or server and with any file of matches.
//!
//! - [`file`]: parses and validates a file of matches.
//! - `index`: builds `matches`, a full-text index of all matches.
//! - `node`: `--serve` and `--live`, which start a node.

mod file;
#[cfg(feature = "search")]
mod index;
#[cfg(feature = "server")]
mod node;

use std::path::Path;

use kvs::Kvs;
use kvs_demo::{Matches, Query};
use kvs_frontend::error::Result;
use kvs_terminal::Output;

use crate::cli::args::DemoArgs;
use crate::cli::input;
use crate::cli::target::Target;

/// Reads the matches in `file`, or the built-in ones.
pub(crate) fn matches(file: Option<&Path>) -> Result<Matches> {
    match file {
        Some(path) => {
            file::read(&input::bytes(path, file::BYTES_MAX)?, &path.display().to_string())
        }
        None => Matches::built_in(),
    }
}

/// Runs the demo that `args` select.
pub(crate) async fn run(args: DemoArgs, target: Target, out: &mut Output) -> Result {
    let file = matches(args.file.as_deref())?;
    #[cfg(feature = "server")]
    if args.live {
        return node::live(args, file, target, out).await;
    } else if args.serve {
        return node::serve(args, file, target, out).await;
    }
    let kvs = target.for_demo().open_or_create().await?;
    load_and_report(&kvs, &file, &args.query, out).await
}

/// Loads the matches and prints the example queries.
async fn load_and_report(kvs: &Kvs, file: &Matches, query: &Query, out: &mut Output) -> Result {
    let loaded = kvs.sync_once(kvs_demo::load(kvs.entities(), file, out.is_json())).await?;
    #[cfg(feature = "search")]
    index::index(kvs, file, loaded.new_matches() > 0, out.is_json()).await?;
    kvs_demo::report(&loaded, query, kvs.entities(), out).await
}
