//! One busy writer, with and without event streams that each follow another member's neighbourhood.
//!
//! The readers share the cores with the server, so they leave a round's events in their sockets and count them afterwards.

use std::time::Duration;

use super::{Settings, create, one_client, start_node, submit};
use crate::Result;
use crate::cluster::pipeline::{Load, key_text, mix};
use crate::cluster::reader::{BOARD, Reader, subscribe};
use crate::measure::{Speed, now};
use crate::report::Report;

/// The number of rounds per side.
const ROUNDS: usize = 3;
/// The duration of a round. Its events must fit in a socket's buffer.
const ROUND: Duration = Duration::from_secs(8);
/// The untimed writing before a round, during which the node starts or stops refreshing the views.
const WARM_UP: Duration = Duration::from_secs(1);
/// The number of submits in a pipeline.
const DEPTH: usize = 16;
/// The number of submits between two reads of the clock.
const STEP: u64 = 200 * DEPTH as u64;

pub(super) async fn measure(settings: &Settings, report: &mut Report) -> Result {
    kvs::env::raise_open_files_max();
    let count = settings.readers;
    let members = settings.reader_members.max(u64::from(count));
    let node = start_node(&settings.options).await?;
    create(&node, BOARD, "", members).await?;
    let (http, request) = (node.first()?.addresses.http, submit(BOARD));
    let load = Load { depth: DEPTH, ..one_client(&node, &request) };
    let mut writer = Writer { load, members, next: 0 };

    let (mut alone, mut followed) = (Speed::default(), Speed::default());
    let (mut events, mut took) = (0, Duration::ZERO);
    for _ in 0..ROUNDS {
        writer.run(WARM_UP).await?;
        alone.join(writer.run(ROUND).await?);

        let mut readers = subscribe(count, |n| Reader::around(http, key_text(n.into()))).await?;
        let mut drain = || readers.iter_mut().map(Reader::drain).sum::<Result<usize>>();
        writer.run(WARM_UP).await?;
        let start = now();
        drain()?;
        followed.join(writer.run(ROUND).await?);
        took += start.elapsed();
        events += drain()?;
    }
    if events == 0 {
        return Err("the readers received no events".into());
    }
    let what = format!("one writer among {members} members, with {count} readers");
    report.compare(&what, ("no readers", alone), followed, None);
    let interval_ms = 1e3 * took.as_secs_f64() * f64::from(count) / events as f64;
    report.add("mean time between a reader's events", "ms", None, interval_ms, None);
    Ok(())
}

/// Submits for random members.
struct Writer<'a> {
    load: Load<'a>,
    members: u64,
    /// The number of the next request.
    next: u64,
}

impl Writer<'_> {
    async fn run(&mut self, time: Duration) -> Result<Speed> {
        let (mut speed, start) = (Speed::default(), now());
        while start.elapsed() < time {
            let numbers = self.next..self.next + STEP;
            speed.join(self.load.send(numbers, |n| mix(n) % self.members).await?.speed);
            self.next += STEP;
        }
        Ok(speed)
    }
}
