//! The demo on its built-in matches and on fjall. It compiles much faster than the `kvs` binary, so `cargo xtask demo`
//! runs it whenever it can.

use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser};
use kvs_demo::{Matches, Query};
use kvs_frontend::error::{Failure, Result};
use kvs_terminal::store::StoreArgs;
use kvs_terminal::{Output, exit, usage};

/// Load football matches into feeds and leaderboards, and show a league table.
#[derive(Parser)]
#[command(
    name = "kvs-demo",
    after_help = "`cargo xtask demo` also takes the other flags of `kvs demo`, such as --file PATH, --live and \
                  --connect HOST:PORT. It then builds the kvs binary, which takes longer."
)]
struct Cli {
    #[command(flatten)]
    query: Query,

    #[command(flatten)]
    store: StoreArgs,

    /// Print results and errors as JSON, one value per line
    #[arg(long)]
    json: bool,
}

fn main() -> ExitCode {
    let matches = usage::ignore_empty_env(Cli::command()).try_get_matches();
    let cli = match matches.and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => cli,
        Err(usage) => return exit::report_usage(&usage),
    };
    let json = cli.json;
    run(cli).map_or_else(|failure| exit::report(&failure, json), |()| ExitCode::SUCCESS)
}

fn run(Cli { query, store, json }: Cli) -> Result {
    let runtime = tokio::runtime::Runtime::new()
        .map_err(|source| Failure::input("cannot start the async runtime", source))?;
    let (file, mut out) = (Matches::built_in()?, Output::new(json));
    runtime.block_on(async {
        let kvs = store.for_demo("").open_or_create().await?;
        let loaded = kvs.sync_once(kvs_demo::load(kvs.entities(), &file, json)).await?;
        kvs_demo::report(&loaded, &query, kvs.entities(), &mut out).await
    })?;
    out.finish()
}
