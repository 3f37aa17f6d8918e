//! Daily boards close while one node is killed. The nodes read the time of day through `libfaketime`.

use std::env::consts::ARCH;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use kvs::env::Env;
use tokio::time::sleep;

use super::member;
use crate::Result;
use crate::cluster::kvs::Processes;
use crate::cluster::node::Program;
use crate::cluster::pipeline::Load;
use crate::cluster::process;
use crate::cluster::resp::connect_to;
use crate::measure::now;
use crate::report::Report;

const DAY_S: u64 = 86_400;
/// The time for the nodes to agree on their new clocks before midnight.
const LEAD_S: u64 = 10;
const WAIT_MAX: Duration = Duration::from_secs(300);

pub(super) async fn measure(boards: u64, keys: u64, report: &mut Report) -> Result {
    let library = PathBuf::from(format!("/usr/lib/{ARCH}-linux-gnu/faketime/libfaketimeMT.so.1"));
    if !library.exists() {
        return Err("the part `closings` needs the package `faketime`".into());
    }
    let directory = tempfile::tempdir()?;
    let (clock, midnight_s) = (directory.path().join("clock"), (now_s() / DAY_S + 2) * DAY_S);
    set_clock(&clock, midnight_s - DAY_S / 2)?;
    let mut variables = vec![("LD_PRELOAD", library), ("FAKETIME_TIMESTAMP_FILE", clock.clone())];
    variables.extend(
        ["FAKETIME_CACHE_DURATION", "FAKETIME_DONT_FAKE_MONOTONIC", "NO_FAKE_STAT"]
            .map(|it| (it, "1".into())),
    );
    variables.push(("FAKETIME_FORCE_MONOTONIC_FIX", "0".into()));
    let program = Program { variables, ..Program::at(process::kvs()?) };
    let mut nodes = Processes::start_program(&program, 3, &[]).await?;
    let declare = "BOARD.DECLARE {key} COLUMNS points:i64:high PERIODS day";
    Load { depth: 1, ..Load::new(nodes.addresses(), declare) }.send(0..boards, |n| n).await?;
    Load { depth: 64, ..Load::new(nodes.addresses(), "SET {key} 1") }
        .send(boards..boards + keys, |n| n)
        .await?;

    set_clock(&clock, midnight_s - LEAD_S)?;
    sleep(Duration::from_secs(LEAD_S)).await;
    nodes.kill(0);
    let (midnight, mut redis) = (now(), connect_to(nodes.address()?, 0).await?);
    let mut lengths = async |first: u64| {
        let mut pipeline = redis::pipe();
        for n in (first..boards).take(100) {
            pipeline.cmd("FEED.LEN").arg(member(n) + "/closings");
        }
        pipeline.query_async::<Vec<u64>>(&mut redis).await
    };
    for first in (0..boards).step_by(100) {
        while !lengths(first).await.is_ok_and(|lengths| !lengths.contains(&0)) {
            if midnight.elapsed() > WAIT_MAX {
                return Err("some boards have not closed".into());
            }
            sleep(Duration::from_millis(100)).await;
        }
    }
    report.add(
        &format!("closing {boards} boards among {keys} keys"),
        "s",
        None,
        midnight.elapsed().as_secs_f64(),
        None,
    );
    for first in (0..boards).step_by(100) {
        if lengths(first).await?.iter().any(|length| *length != 1) {
            return Err("a board has closed twice".into());
        }
    }
    Ok(())
}

fn now_s() -> u64 {
    Env::system().clock.now_ms() / 1_000
}

/// Moves the nodes' clocks forward to this Unix time.
fn set_clock(file: &Path, time_s: u64) -> Result {
    let draft = file.with_extension("new");
    fs::write(&draft, format!("+{}\n", time_s - now_s()))?;
    Ok(fs::rename(draft, file)?)
}
