//! `kvs dump promote`: makes a standby accept writes.

use std::time::Duration;

use indicatif::ProgressBar;
use kvs::archive::shipping::{Fence, Promotion, Until};
use kvs::client::Connection;
use kvs_frontend::error::Result;
use kvs_frontend::message::note;
use kvs_frontend::status::shipping::StandbyPhase;
use kvs_terminal::{Output, progress};
use serde::Serialize;
use tokio::time::sleep;

use super::backup_status;
use super::restore::precise;
use super::ring::ClusterName;
use crate::cli::args::point_in_time::UntilArg;
use crate::cli::args::promote::PromoteArgs;
use crate::cli::target::Target;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The JSON output. `promotion.cluster` is the old primary.
#[derive(Serialize)]
struct Report<'a> {
    #[serde(flatten)]
    promotion: &'a Promotion,
    /// The promoted cluster.
    successor: &'a str,
}

pub(super) async fn run(args: PromoteArgs, target: &Target, out: &mut Output) -> Result {
    let is_json = out.is_json();
    let until = args.until.map(UntilArg::resolve);
    let mut options = match until {
        Some(Until::Latest) => vec!["LATEST".to_owned()],
        Some(Until::Time(ms)) => vec!["UNTIL".to_owned(), ms.to_string()],
        None => Vec::from_iter(args.force.then(|| "FORCE".to_owned())),
    };
    options.extend(args.chain.into_iter().flat_map(|it| ["CHAIN".to_owned(), it.to_string()]));
    options.extend(args.rehearsal.then(|| "REHEARSAL".to_owned()));
    let server = target.connect.open_one().await?;
    let cluster = ClusterName::ask(&server).await;
    if args.force
        && let Some(standby) = backup_status::read(&server).await?.standby
        && let Some((fork, chain)) = standby.fork.zip(standby.chain)
    {
        note(&format!("WARNING: {fork}. --force keeps the data of chain {chain}"), is_json);
    }
    let spinner = progress::spinner(is_json, "promoting");
    let promotion = promote(&server, &options, &spinner, is_json).await?;
    drop(spinner);

    let time = (promotion.time_ms > 0)
        .then(|| format!(", with the data as of {}", precise(promotion.time_ms)));
    let source = promotion.cluster.as_ref().map(|id| format!(" was a standby of cluster {id}"));
    let mut lines = vec![
        format!("promoted: the cluster accepts writes{}", time.unwrap_or_default()),
        format!("{cluster}{}", source.as_deref().unwrap_or(" was a standby")),
    ];
    lines.extend(backup_status::old_records(promotion.records_ms, Some(promotion.time_ms)));
    out.line(lines.join("\n"), &Report { promotion: &promotion, successor: &cluster.id })?;
    out.flush()?;
    if let Some(warning) = warning(&promotion, until) {
        note(&format!("WARNING: {warning}"), is_json);
    }
    let advice = match promotion.fence {
        Fence::Skipped if args.rehearsal => {
            "this is a rehearsal, so the primary keeps accepting writes. They no longer reach this cluster"
        }
        fence => fence_note(fence),
    };
    note(advice, is_json);
    Ok(())
}

/// Starts a promotion with the `options` of `RING.PROMOTE`, unless one has begun, and waits for its result.
pub(super) async fn promote(
    server: &Connection,
    options: &[String],
    spinner: &ProgressBar,
    is_json: bool,
) -> Result<Promotion> {
    spinner.set_message("promoting");
    loop {
        if let Some(json) = server.promote(options).await? {
            return Ok(serde_json::from_str(&json).map_err(|error| server.strange(true, &error))?);
        }
        wait(server, spinner, is_json).await.inspect_err(|_| {
            spinner.finish_and_clear();
            note("the promotion continues; run this command again to wait for it", is_json);
        })?;
    }
}

/// Says whether the old primary will refuse writes, and what to do about it.
pub(super) fn fence_note(fence: Fence) -> &'static str {
    match fence {
        Fence::Recorded => {
            "if the old primary can reach the backup's location, it has had time to stop, and refuses reads and writes. Otherwise keep the old primary from taking writes: they no longer reach this cluster"
        }
        Fence::Unconfirmed => {
            "WARNING: the promotion is recorded, but the old primary was not seen to stop, and may still accept writes. Check it with `kvs dump status`. Until it has stopped, you must keep the old primary from taking writes: stop its nodes, or cut its clients off"
        }
        Fence::Pending => {
            "the old primary will NOT refuse writes yet, because the backup's location is unreachable or read-only; this cluster keeps trying to record the promotion there for a day. You must keep the old primary from taking writes: stop its nodes, or cut its clients off"
        }
        Fence::Skipped => {
            "the old primary will NOT refuse writes. You must keep the old primary from taking writes: stop its nodes, or cut its clients off. Its writes no longer reach this cluster"
        }
        Fence::Taken => {
            "WARNING: another standby has already replaced the old primary, so two clusters may be accepting writes. Keep the clients away from one of them; `kvs dump list` names the other"
        }
    }
}

/// Waits until the promotion is complete or refused. It polls the status, because each `RING.PROMOTE` is audited.
async fn wait(server: &Connection, spinner: &ProgressBar, is_json: bool) -> Result {
    let mut shown = None;
    while let Some(standby) = backup_status::read(server).await?.standby
        && matches!(standby.phase, StandbyPhase::Promoting | StandbyPhase::Loading)
    {
        if let Some(ms) = standby.time_ms {
            spinner.set_message(format!("promoting, at {}", precise(ms)));
        }
        if let Some(error) = standby.error.filter(|error| shown.as_ref() != Some(error)) {
            let text = format!(
                "the standby is retrying: {error}. To promote it with the data that it has, use --force"
            );
            spinner.suspend(|| note(&text, is_json));
            shown = Some(error);
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Says how the data differs from what the operator expects, if it does.
fn warning(promotion: &Promotion, until: Option<Until>) -> Option<&'static str> {
    if promotion.time_ms == 0 {
        Some(
            "THE DATA IS INCOMPLETE. The promotion was forced before a base was loaded, so any key may be missing. Restore a backup with `kvs dump load`",
        )
    } else if !promotion.is_consistent {
        Some(
            "THE DATA IS INCONSISTENT. The promotion was forced while the standby had a part of a restore, a flush or a transaction, or while only some buckets had reached that time. Once the backup is reachable, restore it with `kvs dump load --until`",
        )
    } else if matches!(until, Some(Until::Time(ms)) if ms != promotion.time_ms) {
        Some(
            "that is not the time in --until. The standby had passed it, or another promotion had begun",
        )
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unexpected_data_gets_a_warning() {
        let warn = |time_ms, is_consistent, until| {
            let (cluster, fence) = (None, Fence::Recorded);
            warning(&Promotion { time_ms, records_ms: None, is_consistent, cluster, fence }, until)
        };
        assert_eq!(warn(5, true, Some(Until::Time(5))), None);
        assert!(warn(6, true, Some(Until::Time(5))).unwrap().contains("not the time"));
        assert!(warn(5, false, None).unwrap().contains("INCONSISTENT"));
        assert!(warn(0, false, None).unwrap().contains("INCOMPLETE"));
    }
}
