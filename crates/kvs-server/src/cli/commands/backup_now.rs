//! `kvs dump now`: requests a scheduled backup, and waits for its result.

use std::time::Duration;

use indicatif::ProgressBar;
use kvs::client::Connection;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message::{note, one_line};
use kvs_frontend::status::backups::{FailedBackup, GoodBackup};
use kvs_terminal::{Output, progress};
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::backup_status::{self, describe_good};
use super::ring::ClusterName;
use crate::cli::args::promote::NowArgs;
use crate::cli::target::Target;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const SEE_STATUS: &str = "`kvs dump status` shows the result";

pub(super) async fn run(args: NowArgs, target: &Target, out: &mut Output) -> Result {
    let server = target.connect.open_one().await?;
    let cluster = ClusterName::ask(&server).await;
    let requested_ms = server.request_backup().await?;
    if args.no_wait {
        let text = format!("requested a backup of {cluster}; {SEE_STATUS}");
        return out.line(text, &json!({ "requested_ms": requested_ms }));
    }
    let spinner = progress::spinner(out.is_json(), "waiting for the backup to start");
    let waited =
        timeout(args.timeout.0, wait(&server, requested_ms, &spinner, out.is_json())).await;
    drop(spinner);
    let what = match waited {
        Ok(Ok(Ok(good))) => {
            return out.line(format!("backed up {cluster} at {}", describe_good(&good)), &good);
        }
        Ok(Ok(Err(failed))) => {
            format!("the backup of {cluster} failed on {}: {}", failed.node, failed.error)
        }
        Ok(Err(error)) => format!("{}. The backup continues; {SEE_STATUS}", one_line(&error)),
        Err(_elapsed) => {
            format!(
                "the backup of {cluster} is not done within --timeout, and continues; {SEE_STATUS}"
            )
        }
    };
    Err(Failure::Incomplete { what, source: None })
}

/// Returns the result of the request. Prints what retention has had to decide since then.
async fn wait(
    server: &Connection,
    requested_ms: u64,
    spinner: &ProgressBar,
    is_json: bool,
) -> Result<Result<GoodBackup, FailedBackup>> {
    loop {
        let status = backup_status::read(server).await?;
        if let Some(result) = status.result_of(requested_ms) {
            let notices = status.pinned.iter().chain(&status.evicted);
            for notice in notices.filter(|it| it.at_ms >= requested_ms) {
                spinner.suspend(|| note(&format!("warning: {}", notice.message), is_json));
            }
            return Ok(result.cloned().map_err(FailedBackup::clone));
        }
        if let Some(running) = status.running.filter(|it| it.started_ms >= requested_ms) {
            spinner.set_message(format!("backing up on {}", running.node));
        }
        sleep(POLL_INTERVAL).await;
    }
}
