//! The rate of adds to a capped feed.

use redis::cmd;

use super::connect;
use crate::Result;
use crate::cluster::kvs::Processes;
use crate::cluster::pipeline::{self, Load};
use crate::cluster::slices::Slices;
use crate::report::Report;

const ENTRIES_MAX: u64 = 1_000;

/// Reports the rate and the disk space of a capped feed, at the end of `adds` adds and near their start.
pub(super) async fn capped(adds: u64, report: &mut Report) -> Result {
    let nodes = Processes::single().await?;
    let node = nodes.first()?;
    let mut connection = connect(node.addresses.resp).await?;
    let (feed, mut retain) = (pipeline::key_text(0), cmd("FEED.RETAIN"));
    retain.arg(&feed).arg("MAXLEN").arg(ENTRIES_MAX).exec_async(&mut connection).await?;
    let slices = Slices::run(node, adds, async |numbers| {
        Load::new(nodes.addresses(), "FEED.ADD {key} {value}").send(numbers, |_| 0).await.map(drop)
    });
    let slices = slices.await?;
    let len: u64 = cmd("FEED.LEN").arg(&feed).query_async(&mut connection).await?;
    if len != ENTRIES_MAX {
        return Err(format!("the capped feed has {len} entries").into());
    }
    slices.report(&format!("feed capped at {ENTRIES_MAX}, {adds} adds"), 1.0, report)
}
