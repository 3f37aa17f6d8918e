//! Moves a steady load to a standby: after all nodes of its primary are killed, and by a planned switch.

use std::time::{Duration, Instant};

use futures_util::future::try_join;
use tokio::time::sleep;

use super::writer::{self, Kind};
use super::{LOSS_GOAL_MS, Settings, millis, rings};
use crate::Result;
use crate::cluster::process::output_and_peak;
use crate::measure::now;
use crate::report::Report;

/// How long the load continues after a switch.
const AFTER_SWITCH: Duration = Duration::from_secs(3);
const PROMOTION_GOAL_MS: f64 = 10_000.0;
const PAUSE_GOAL_MS: f64 = 15_000.0;

pub(super) async fn measure_loss(settings: &Settings, report: &mut Report) -> Result {
    let backup = tempfile::tempdir()?;
    let (primary, standby) = rings::pair(settings, backup.path()).await?;
    let (from, to) = (primary.address()?, standby.address()?);

    // A round has just arrived. With a multiple of 3 seconds, the kill would follow another one and lose little.
    let wait = async {
        sleep(settings.time() + Duration::from_secs(2)).await;
        Result::Ok(())
    };
    let kill = async move {
        let ((), lag_ms) = rings::with_lag(&primary, wait).await?;
        let killed = now();
        primary.kill_all().map(|()| (killed, lag_ms))
    };
    let (writes, (killed, lag_ms)) = writer::during(&[from], kill).await?;

    let (mut promote, start) = (settings.dump("promote")?, now());
    promote.args(["--connect", &to.to_string()]);
    let first_write = async { rings::write(&standby, "promoted").await.map(|()| start.elapsed()) };
    let (_, took) = try_join(output_and_peak(&mut promote), first_write).await?;
    for kind in Kind::ALL {
        let oldest = writes.missing(kind, to).await?.into_iter().min().unwrap_or(killed);
        let what = format!("{} lost with the primary, age of the oldest", kind.plural());
        report.bounded(&what, "ms", LOSS_GOAL_MS, millis(killed.saturating_duration_since(oldest)));
    }
    report.bounded("longest lag of the backup before that", "ms", LOSS_GOAL_MS, lag_ms);
    report.bounded("promotion, until the first write", "ms", PROMOTION_GOAL_MS, millis(took));
    Ok(())
}

pub(super) async fn measure_switch(settings: &Settings, report: &mut Report) -> Result {
    let backup = tempfile::tempdir()?;
    let (primary, standby) = rings::pair(settings, backup.path()).await?;
    let (from, to) = (primary.address()?, standby.address()?);
    let mut command = settings.dump("switch")?;
    command.args(["--connect", &from.to_string(), "--to", &to.to_string()]);

    let switch = async {
        sleep(settings.time()).await;
        let start = now();
        output_and_peak(&mut command).await?;
        let took = start.elapsed();
        rings::write(&standby, "promoted").await?;
        sleep(AFTER_SWITCH).await;
        Result::Ok((start, took))
    };
    let (writes, (start, took)) = writer::during(&[from, to], switch).await?;

    let (mut lost, mut pause) = (0, Duration::ZERO);
    for kind in Kind::ALL {
        lost += writes.missing(kind, to).await?.len();
        let longest = longest_pause(&writes.times(kind)?, start, start + took);
        let longest = longest.ok_or_else(|| {
            format!("{} were not written on both sides of the switch", kind.plural())
        });
        pause = pause.max(longest?);
    }
    report.value("planned switch, acknowledged writes lost", "writes", lost as f64);
    report.bounded(
        "planned switch, longest pause of the writes",
        "ms",
        PAUSE_GOAL_MS,
        millis(pause),
    );
    report.value("planned switch, time of the command", "ms", millis(took));
    if lost > 0 {
        return Err(format!("the planned switch has lost {lost} acknowledged writes").into());
    }
    Ok(())
}

/// Returns the longest interval in the sorted `times`, from the last one before `start` on. Returns `None` unless they begin before
/// `start` and continue after `end`.
fn longest_pause(times: &[Instant], start: Instant, end: Instant) -> Option<Duration> {
    let times = times.get(times.iter().rposition(|time| *time < start)?..)?;
    let pauses = times.iter().zip(times.iter().skip(1)).map(|(one, next)| *next - *one);
    pauses.max().filter(|_| times.last().is_some_and(|last| *last > end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_counts_only_if_the_writes_resume() {
        let zero = now();
        let at = |seconds: u64| zero + Duration::from_secs(seconds);
        for (times, expected) in [
            (&[0_u64, 8, 9, 11, 15, 21][..], Some(6_u64)),
            (&[9, 22], Some(13)),
            (&[8, 9, 11], None),
            (&[11, 21], None),
        ] {
            let instants = Vec::from_iter(times.iter().copied().map(at));
            let found = longest_pause(&instants, at(10), at(20));
            assert_eq!(found, expected.map(Duration::from_secs), "{times:?}");
        }
    }
}
