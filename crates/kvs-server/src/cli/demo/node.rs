//! The demos that start a node, and run until a signal stops them.

use std::future::pending;

use kvs_demo::{Matches, Replay};
use kvs_frontend::error::Result;
use kvs_terminal::Output;
use serde_json::json;

use crate::cli::args::DemoArgs;
use crate::cli::target::Target;
use crate::serve::{self, Addresses, FILTER_QUIET, Listen, ServeOptions};

const UNOPTIMIZED: &str = "
This build is not optimized, so don't measure or deploy it. The README shows how to install an optimized one.";

/// Loads the matches into a node in this process, and serves them.
pub(super) async fn serve(
    args: DemoArgs,
    file: Matches,
    target: Target,
    out: &mut Output,
) -> Result {
    let options = ServeOptions::for_demo(args.http_addr, args.resp_addr)?;
    let store = target.store.for_demo("server-");
    serve::run_with(options, store, FILTER_QUIET, async |kvs, Addresses { http, resp, .. }| {
        super::load_and_report(kvs, &file, &args.query, out).await?;
        let text = format!(
            "\nThe server is ready. Press Ctrl-C to stop it.\n  web console  http://{http}/\n  Redis port   {resp}"
        );
        out.line(text, &json!({ "type": "serving", "http": http, "resp": resp }))?;
        if cfg!(debug_assertions) && !out.is_json() {
            out.plain(UNOPTIMIZED)?;
        }
        out.flush()?;
        pending().await
    })
    .await
}

/// Replays a season over and over, on a node in this process or on the cluster in `--connect`.
pub(super) async fn live(
    args: DemoArgs,
    file: Matches,
    target: Target,
    out: &mut Output,
) -> Result {
    let replay = Replay::of(&args.query, args.pace.map(|pace| pace.0), file)?;
    if !target.connect.is_empty() {
        let kvs = target.open().await?;
        return replay.repeat(&kvs, "/demo on the HTTP port of any node", out).await;
    }
    let options = ServeOptions::for_demo(args.http_addr, Some(Listen::ANY_PORT))?;
    let store = target.store.for_demo("live-");
    serve::run_with(options, store, FILTER_QUIET, async |kvs, addresses| {
        replay.repeat(kvs, &format!("http://{}/demo", addresses.http), out).await
    })
    .await
}
