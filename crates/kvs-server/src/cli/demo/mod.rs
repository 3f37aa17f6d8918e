//! `kvs demo`: the demo of `kvs-demo`, on any store or server and with any file of matches.
//!
//! - [`file`]: parses and validates a file of matches.
//! - `index`: builds `matches`, a full-text index of all matches.

mod file;
#[cfg(feature = "search")]
mod index;

use std::path::Path;

use kvs_demo::Matches;
use kvs_frontend::error::Result;
use kvs_terminal::Output;

use crate::cli::args::DemoArgs;
use crate::cli::input;
use crate::cli::target::Target;
#[cfg(feature = "server")]
use crate::serve;

/// Reads the matches in `file`, or the built-in ones.
pub(crate) fn matches(file: Option<&Path>) -> Result<Matches> {
    match file {
        Some(path) => {
            file::read(&input::bytes(path, file::BYTES_MAX)?, &path.display().to_string())
        }
        None => Matches::built_in(),
    }
}

/// Loads the matches and prints the example queries.
pub(crate) async fn run(args: DemoArgs, target: Target, out: &mut Output) -> Result {
    let file = matches(args.file.as_deref())?;
    #[cfg(feature = "server")]
    if args.live {
        return live(args, file, target, out).await;
    }
    let kvs = target.for_demo().open_or_create().await?;
    let loaded = kvs_demo::load(kvs.entities(), &file, out.is_json()).await?;
    #[cfg(feature = "search")]
    index::index(&kvs, &file, loaded.new_matches() > 0, out.is_json()).await?;
    kvs_demo::report(&loaded, &args.query, kvs.entities(), out).await
}

/// Replays a season over and over, on a node in this process or on the cluster in `--connect`.
#[cfg(feature = "server")]
async fn live(args: DemoArgs, file: Matches, target: Target, out: &mut Output) -> Result {
    let replay = kvs_demo::Replay::of(&args.query, args.pace.map(|pace| pace.0), file)?;
    if !target.connect.is_empty() {
        let kvs = target.open().await?;
        return replay.repeat(&kvs, "/demo on the HTTP port of any node", out).await;
    }
    let options = serve::ServeOptions::for_demo(args.http_addr)?;
    let store = target.store.for_demo("live-");
    serve::run_with(options, store, serve::FILTER_QUIET, async |kvs, addresses| {
        replay.repeat(kvs, &format!("http://{}/demo", addresses.http), out).await
    })
    .await
}
