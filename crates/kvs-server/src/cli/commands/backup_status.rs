//! `kvs dump status`: the state of scheduled backups, of a continuous backup, and of a standby.

use std::time::Duration;

use indicatif::{HumanBytes, HumanCount};
use jiff::SignedDuration;
use kvs::client::Connection;
use kvs_frontend::error::Result;
use kvs_frontend::status::backups::{BackupStatus, FailedBackup};
use kvs_frontend::status::shipping::{ContinuousBackup, StandbyPhase, StandbyStatus};
use kvs_terminal::Output;
use kvs_transfer::location::name::timestamp;

use super::restore::{precise, records_note};
use crate::cli::target::Target;

/// Labels and texts. A line without a text is not printed.
type Lines = Vec<(&'static str, Option<String>)>;

pub(super) async fn run(target: &Target, out: &mut Output) -> Result {
    let mut status = read(&target.connect.open_one().await?).await?;
    if out.is_json() {
        return out.json(&status);
    }
    let lines = match (status.standby.take(), status.continuous.take()) {
        (Some(it), _) => {
            let schedule = schedule(&status).map(|text| format!("after promotion, {text}"));
            [standby(it), vec![("schedule:", schedule)]].concat()
        }
        (None, Some(it)) => [scheduled(status), continuous(it)].concat(),
        (None, None) => scheduled(status),
    };
    for (label, text) in lines {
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

fn schedule(status: &BackupStatus) -> Option<String> {
    let schedule = status.schedule.as_ref()?;
    let keep = schedule.keep.map(|keep| format!(", keeping {keep}")).unwrap_or_default();
    Some(format!("every {} to {}{keep}", duration(schedule.every_ms), schedule.to))
}

fn scheduled(status: BackupStatus) -> Lines {
    let schedule = schedule(&status);
    let good = status.last_good.map(|good| {
        let (time, size) = (timestamp(good.started_ms), HumanBytes(good.size));
        format!(
            "{time} on {}: {} ({size}, {} rows)",
            good.node,
            good.location,
            HumanCount(good.rows)
        )
    });
    let running =
        status.running.map(|it| format!("since {} on {}", timestamp(it.started_ms), it.node));
    let describe =
        |it: FailedBackup| format!("{} on {}: {}", timestamp(it.at_ms), it.node, it.error);
    let retention = status.retention_failure.map(|it| format!("failed at {}", describe(it)));
    let failures =
        (status.failures > 0).then(|| format!("{} since the last good backup", status.failures));
    vec![
        ("schedule:", schedule.or(Some("none on this node; see --backup-to".to_owned()))),
        ("last good:", good.or(Some("never".to_owned()))),
        ("running:", running),
        ("next:", status.next_ms.map(|ms| timestamp(ms).to_string())),
        ("last failure:", status.last_failure.map(describe)),
        ("failures:", failures),
        ("retention:", retention),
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
        ("restorable:", Some(span)),
        ("records:", backup.records_ms.map(records_note)),
        ("last gap:", backup.gap.map(|gap| format!("{}: {}", timestamp(gap.at_ms), gap.reason))),
        ("error:", backup.error),
    ]
}

fn standby(status: StandbyStatus) -> Lines {
    let phase = match status.phase {
        StandbyPhase::Waiting => "waiting",
        StandbyPhase::Loading => "loading a base",
        StandbyPhase::Following => "following",
        StandbyPhase::Promoting => "promoting",
    };
    let node = status.node.map(|node| format!(", on {node}")).unwrap_or_default();
    let time = status.time_ms.map(|ms| format!("{}, {} behind", precise(ms), lag(status.lag_ms)));
    vec![
        ("standby:", Some(format!("{phase}{node}"))),
        ("primary:", status.cluster),
        ("data as of:", time),
        ("delay:", (status.delay_ms > 0).then(|| duration(status.delay_ms))),
        ("records:", status.records_ms.map(records_note)),
        ("error:", status.error),
    ]
}

/// Formats a lag, rounded up to the second.
fn lag(ms: u64) -> String {
    duration(ms.div_ceil(1_000).saturating_mul(1_000))
}

fn duration(ms: u64) -> String {
    let duration = SignedDuration::try_from(Duration::from_millis(ms));
    format!("{:#}", duration.unwrap_or(SignedDuration::MAX))
}
