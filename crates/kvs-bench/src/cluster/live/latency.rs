//! The delay from an add to its event at a reader on another node.

use std::time::Duration;

use futures_util::future::try_join;
use tokio::time::sleep;

use super::{connect, time};
use crate::Result;
use crate::cluster::kvs::Processes;
use crate::cluster::reader::{MESSAGE, Reader};
use crate::measure::{now, percentile};
use crate::report::Report;

/// Each feed has a random owner.
const FEEDS: usize = 30;
const ADDS_PER_FEED: usize = 50;
/// The pause between adds, in which the nodes become idle.
const PAUSE: Duration = Duration::from_millis(5);

/// Reports the latencies of the event and of the add. Both count from the start of the add.
pub(super) async fn measure(nodes: &Processes, report: &mut Report) -> Result {
    let (mut adds, mut events) = (Vec::new(), Vec::new());
    let addresses = nodes.nodes().iter().map(|node| node.addresses).cycle();
    for (n, (writer, reader)) in addresses.clone().zip(addresses.skip(1)).take(FEEDS).enumerate() {
        let (feed, mut writer) = (format!("match/{n}"), connect(writer.resp).await?);
        let mut add = redis::cmd("FEED.ADD");
        // The first entry gives the feed's bucket an owner.
        add.arg(&feed).arg(MESSAGE).exec_async(&mut writer).await?;
        let mut reader = Reader::of_feed(reader.http, &feed).await?;
        for count in 1..=ADDS_PER_FEED {
            sleep(PAUSE).await;
            let start = now();
            let receiving = async { reader.receive(count).await.map(|()| start.elapsed()) };
            let (added, received) = try_join(time(&add, &mut writer), receiving).await?;
            adds.push(added);
            events.push(received);
        }
    }
    let reference = Some(("p50 of the add".to_owned(), percentile(&mut adds, 50)));
    for (percent, goal) in [(50, 3.0), (99, 10.0)] {
        let what = format!("add to event on another node, p{percent}");
        report.add(&what, "µs", reference.clone(), percentile(&mut events, percent), Some(goal));
    }
    Ok(())
}
