//! `kvs dump status`: the state of scheduled backups, of a continuous backup, and of a standby.

use std::time::Duration;

use indicatif::{HumanBytes, HumanCount};
use jiff::SignedDuration;
use kvs::client::Connection;
use kvs_frontend::error::Result;
use kvs_frontend::status::backups::{BackupNotice, BackupStatus, FailedBackup, GoodBackup};
use kvs_frontend::status::shipping::{
    ContinuousBackup, StandbyPhase, StandbyStatus, WritesStopped,
};
use kvs_terminal::Output;
use kvs_transfer::location::name::timestamp;

use super::restore::precise;
use super::ring::ClusterName;
use crate::cli::target::Target;

/// Plain records are shipped a little after the other data. Their time is shown only if they are further behind than this.
pub(super) const RECORDS_LAG_MS: u64 = 10_000;

/// Labels and texts. A line without a text is not printed.
type Lines = Vec<(&'static str, Option<String>)>;

pub(super) async fn run(target: &Target, out: &mut Output) -> Result {
    let server = target.connect.open_one().await?;
    let mut status = read(&server).await?;
    if out.is_json() {
        return out.json(&status);
    }
    let head = [
        ("cluster:", ClusterName::ask(&server).await.label()),
        ("writes:", status.writes_stopped.as_ref().map(describe_stop)),
    ];
    let lines = match (status.standby.take(), status.continuous.take()) {
        (Some(it), _) => {
            let schedule = schedule(&status).map(|text| format!("after promotion, {text}"));
            [standby(it), vec![("schedule:", schedule)]].concat()
        }
        (None, Some(it)) => [scheduled(status), continuous(it)].concat(),
        (None, None) => scheduled(status),
    };
    for (label, text) in head.into_iter().chain(lines) {
        if let Some(text) = text {
            out.plain(format_args!("{label:<14}{text}"))?;
        }
    }
    Ok(())
}

pub(super) async fn read(server: &Connection) -> Result<BackupStatus> {
    let json = server.backup_status().await?;
    Ok(serde_json::from_str(&json).map_err(|error| server.strange(false, &error))?)
}

/// Says why a primary refuses writes, and what to do.
pub(super) fn describe_stop(stop: &WritesStopped) -> String {
    let (time, successor) = (timestamp(stop.at_ms), &stop.successor);
    match stop.is_promoted {
        true => {
            format!("stopped at {time}; cluster {successor} has replaced this one, so use that")
        }
        false => format!(
            "stopped at {time} for a switch to cluster {successor}; `kvs dump switch` finishes it, and `kvs dump resume` cancels it"
        ),
    }
}

pub(super) fn describe_good(good: &GoodBackup) -> String {
    let (time, size, rows) =
        (timestamp(good.started_ms), HumanBytes(good.size), HumanCount(good.rows));
    format!("{time} on {}: {} ({size}, {rows} rows)", good.node, good.location)
}

fn schedule(status: &BackupStatus) -> Option<String> {
    let schedule = status.schedule.as_ref()?;
    let keep = schedule.keep.map(|keep| format!(", keeping {keep}")).unwrap_or_default();
    Some(format!("every {} to {}{keep}", duration(schedule.every_ms), schedule.to))
}

fn scheduled(status: BackupStatus) -> Lines {
    let schedule = schedule(&status);
    let good = status.last_good.as_ref().map(describe_good);
    let running =
        status.running.map(|it| format!("since {} on {}", timestamp(it.started_ms), it.node));
    let describe =
        |it: FailedBackup| format!("{} on {}: {}", timestamp(it.at_ms), it.node, it.error);
    let retention = status.retention_failure.map(|it| format!("failed at {}", describe(it)));
    let failures =
        (status.failures > 0).then(|| format!("{} since the last good backup", status.failures));
    let notice = |it: BackupNotice| format!("{}: {}", timestamp(it.at_ms), it.message);
    vec![
        ("schedule:", schedule.or(Some("none on this node; see --backup-to".to_owned()))),
        ("last good:", good.or(Some("never".to_owned()))),
        ("running:", running),
        ("requested:", status.requested_ms.map(|ms| timestamp(ms).to_string())),
        ("next:", status.next_ms.map(|ms| timestamp(ms).to_string())),
        ("last failure:", status.last_failure.map(describe)),
        ("failures:", failures),
        ("retention:", retention),
        ("skipped:", status.skipped.map(notice)),
        ("pinned:", status.pinned.map(notice)),
        ("evicted:", status.evicted.map(notice)),
    ]
}

fn continuous(backup: ContinuousBackup) -> Lines {
    let state = match (backup.node, backup.until_ms) {
        (Some(node), Some(_)) => format!("{} behind, shipped by {node}", lag(backup.lag_ms)),
        _ => "waiting to store a segment".to_owned(),
    };
    let span = match backup.from_ms.zip(backup.until_ms) {
        Some((from_ms, until_ms)) => format!("{} to {}", precise(from_ms), precise(until_ms)),
        None => "waiting for a base; `kvs dump list` shows any earlier spans".to_owned(),
    };
    vec![
        ("continuous:", Some(state)),
        ("chain:", backup.chain.map(|chain| chain.to_string())),
        ("restorable:", Some(span)),
        ("last base:", backup.base_ms.map(precise)),
        ("records:", old_records(backup.records_ms, backup.until_ms)),
        ("last gap:", backup.gap.map(|gap| format!("{}: {}", timestamp(gap.at_ms), gap.reason))),
        ("fork:", backup.fork),
        ("error:", backup.error),
    ]
}

pub(super) fn phase_name(phase: StandbyPhase) -> &'static str {
    match phase {
        StandbyPhase::Waiting => "waiting",
        StandbyPhase::Loading => "loading a base",
        StandbyPhase::Following => "following",
        StandbyPhase::Promoting => "promoting",
    }
}

fn standby(status: StandbyStatus) -> Lines {
    let phase = phase_name(status.phase);
    let position = status.position_error.map(|error| {
        format!("not recorded, so the primary's retention doesn't wait for this standby: {error}")
    });
    let node = status.node.map(|node| format!(", on {node}")).unwrap_or_default();
    let time = status.time_ms.map(|ms| format!("{}, {} behind", precise(ms), lag(status.lag_ms)));
    vec![
        ("standby:", Some(format!("{phase}{node}"))),
        ("primary:", status.cluster),
        ("chain:", status.chain.map(|chain| chain.to_string())),
        ("data as of:", time),
        ("delay:", (status.delay_ms > 0).then(|| duration(status.delay_ms))),
        ("records:", old_records(status.records_ms, status.time_ms)),
        ("fork:", status.fork),
        ("position:", position),
        ("error:", status.error),
    ]
}

/// Gives the time of the plain records if it is well before `time_ms`, the time of the other data.
pub(super) fn old_records(records_ms: Option<u64>, time_ms: Option<u64>) -> Option<String> {
    let (records_ms, time_ms) = records_ms.zip(time_ms)?;
    let is_old = time_ms.saturating_sub(records_ms) > RECORDS_LAG_MS;
    is_old.then(|| format!("plain records are older, as of {}", precise(records_ms)))
}

/// Formats a lag, rounded up to the second.
pub(super) fn lag(ms: u64) -> String {
    duration(ms.div_ceil(1_000).saturating_mul(1_000))
}

fn duration(ms: u64) -> String {
    let duration = SignedDuration::try_from(Duration::from_millis(ms));
    format!("{:#}", duration.unwrap_or(SignedDuration::MAX))
}
