//! A page of a timeline, against an `MGET` of as many keys as the timeline has feeds.

use redis::cmd;

use super::{connect, time};
use crate::Result;
use crate::cluster::kvs::Processes;
use crate::cluster::pipeline::mix;
use crate::cluster::reader::MESSAGE;
use crate::measure::percentile;
use crate::report::Report;

const TIMELINE: &str = "fan";
const FEEDS: u64 = 200;
const ENTRIES_PER_FEED: u64 = 30;
const PAGE: usize = 20;
const ROUNDS: usize = 300;

/// Reports the median latency of the first page.
pub(super) async fn measure(nodes: &Processes, report: &mut Report) -> Result {
    let mut node = connect(nodes.address()?).await?;
    let feed = |n: u64| format!("team/{n}");
    let (mut follow, mut get) = (cmd("TIMELINE.FOLLOW"), cmd("MGET"));
    follow.arg(TIMELINE);
    for n in 0..FEEDS {
        let key = format!("score/{n}");
        cmd("SET").arg(&key).arg(MESSAGE).exec_async(&mut node).await?;
        get.arg(key);
        follow.arg(feed(n));
    }
    follow.exec_async(&mut node).await?;
    for n in 0..FEEDS * ENTRIES_PER_FEED {
        cmd("FEED.ADD").arg(feed(mix(n) % FEEDS)).arg(MESSAGE).exec_async(&mut node).await?;
    }
    let mut page = cmd("TIMELINE.PAGE");
    page.arg(TIMELINE).arg("COUNT").arg(PAGE);

    let (mut pages, mut gets) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        pages.push(time(&page, &mut node).await?);
        gets.push(time(&get, &mut node).await?);
    }
    let what = format!("page of {PAGE} from {FEEDS} feeds, three nodes, p50");
    let reference = Some((format!("MGET of {FEEDS}"), percentile(&mut gets, 50)));
    report.add(&what, "µs", reference, percentile(&mut pages, 50), Some(3.0));
    Ok(())
}
