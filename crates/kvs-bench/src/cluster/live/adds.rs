//! The rate of adds on one node, without retention and with it.

use std::path::Path;

use redis::cmd;

use super::connect;
use crate::Result;
use crate::cluster::kvs::Processes;
use crate::cluster::pipeline::{self, KEY, VALUE};
use crate::cluster::slices::Slices;
use crate::measure::Speed;
use crate::report::Report;

/// The number of alternating rounds per server.
const ROUNDS: u64 = 10;
const ADDS_PER_ROUND: u64 = 100_000;
const FEEDS: u64 = 1_000;
const ENTRIES_MAX: u64 = 1_000;

/// Reports the rate of plain adds, relative to the `baseline` binary if there is one.
pub(super) async fn plain(baseline: Option<&Path>, report: &mut Report) -> Result {
    let mut sides = vec![(Processes::single().await?, Speed::default())];
    if let Some(program) = baseline {
        sides.push((Processes::start_program(program, 1, &[]).await?, Speed::default()));
    }
    for _ in 0..ROUNDS {
        for (node, speed) in &mut sides {
            let (address, add) = (node.address()?, ["FEED.ADD", KEY, VALUE]);
            speed.join(pipeline::send(address, &add, 0..ADDS_PER_ROUND, |n| n % FEEDS).await?.0);
        }
    }
    let mut rates = sides.iter().map(|(_, speed)| speed.per_second());
    let ours = rates.next().unwrap_or_default();
    let theirs = rates.next().map(|rate| ("baseline".to_owned(), rate));
    report.add("FEED.ADD, pipelined", "operations/s", theirs, ours, baseline.map(|_| 0.9));
    Ok(())
}

/// Reports the rate and the disk space of a capped feed, at the end of `adds` adds and near their start.
pub(super) async fn capped(adds: u64, report: &mut Report) -> Result {
    let nodes = Processes::single().await?;
    let node = nodes.first()?;
    let mut connection = connect(node.addresses.resp).await?;
    let (feed, mut retain) = (pipeline::key_text(0), cmd("FEED.RETAIN"));
    retain.arg(&feed).arg("MAXLEN").arg(ENTRIES_MAX).exec_async(&mut connection).await?;
    let slices = Slices::run(node, adds, async |numbers| {
        let add = ["FEED.ADD", KEY, VALUE];
        pipeline::send(node.addresses.resp, &add, numbers, |_| 0).await.map(drop)
    });
    let slices = slices.await?;
    let len: u64 = cmd("FEED.LEN").arg(&feed).query_async(&mut connection).await?;
    if len != ENTRIES_MAX {
        return Err(format!("the capped feed has {len} entries").into());
    }
    slices.report(&format!("feed capped at {ENTRIES_MAX}, {adds} adds"), 1.0, report)
}
