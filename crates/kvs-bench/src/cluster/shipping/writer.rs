//! A steady stream of writes, and a check of which acknowledged ones a cluster lacks.
//!
//! Each write has a key of its own and is never repeated, so a later write can't hide the loss of an earlier one.

use std::cell::Cell;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use futures_util::future::{join_all, try_join, try_join_all};
use redis::cmd;
use tokio::time::{MissedTickBehavior, interval};

use crate::Result;
use crate::cluster::pipeline::{VALUE_BYTES, key_text, scattered};
use crate::cluster::resp::connect_to;
use crate::measure::{now, retry};

/// Up to 5,000 writes a second, because six nodes share the cores.
const TICK: Duration = Duration::from_millis(20);
const WRITES_PER_TICK: u64 = 100;
/// The number of reads in a pipeline, and how long a failed pipeline is retried.
const READS: usize = 500;
const READ_MAX: Duration = Duration::from_secs(30);

/// What a write stores. The stream alternates between the kinds.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Kind {
    /// A Redis string, which is an entity.
    Entity,
    Record,
}

impl Kind {
    pub(super) const ALL: [Self; 2] = [Self::Entity, Self::Record];

    fn of(number: u64) -> Self {
        if number.is_multiple_of(2) { Self::Entity } else { Self::Record }
    }

    pub(super) fn plural(self) -> &'static str {
        match self {
            Self::Entity => "entities",
            Self::Record => "records",
        }
    }

    /// Returns the commands that write and read it.
    fn commands(self) -> (&'static str, &'static str) {
        match self {
            Self::Entity => ("SET", "GET"),
            Self::Record => ("RING.PUT", "RING.GET"),
        }
    }
}

/// The number of each acknowledged write, with the time of its reply.
pub(super) struct Acknowledged(Vec<(u64, Instant)>);

impl Acknowledged {
    /// Returns the times of the writes of one kind, in order. Fails if there are none.
    pub(super) fn times(&self, kind: Kind) -> Result<Vec<Instant>> {
        let mut times = Vec::from_iter(self.of(kind)?.into_iter().map(|(_, time)| time));
        times.sort_unstable();
        Ok(times)
    }

    /// Reads all writes of one kind from a cluster, and returns the times of those that it lacks. Fails if it has none of them,
    /// because the age of the oldest would then only show how long the stream has run.
    pub(super) async fn missing(&self, kind: Kind, cluster: SocketAddr) -> Result<Vec<Instant>> {
        let (mut connection, mut missing) = (connect_to(cluster, 0).await?, Vec::new());
        let all = self.of(kind)?;
        for writes in all.chunks(READS) {
            let mut reads = redis::pipe();
            for (number, _) in writes {
                reads.cmd(kind.commands().1).arg(key(*number));
            }
            let found: Vec<Option<String>> =
                retry(READ_MAX, TICK, async || Ok(reads.query_async(&mut connection).await?))
                    .await?;
            for ((number, time), found) in writes.iter().zip(found) {
                if found != Some(value(*number)) {
                    missing.push(*time);
                }
            }
        }
        if missing.len() == all.len() {
            return Err(format!("the standby has none of the {}", kind.plural()).into());
        }
        Ok(missing)
    }

    fn of(&self, kind: Kind) -> Result<Vec<(u64, Instant)>> {
        let writes = Vec::from_iter(self.0.iter().copied().filter(|it| Kind::of(it.0) == kind));
        if writes.is_empty() {
            return Err(format!("no writes of {} were acknowledged", kind.plural()).into());
        }
        Ok(writes)
    }
}

/// Writes until `event` is over. After a tick with a failed write, the stream moves to the next of `clusters`.
pub(super) async fn during<T>(
    clusters: &[SocketAddr],
    event: impl Future<Output = Result<T>>,
) -> Result<(Acknowledged, T)> {
    let is_over = Cell::new(false);
    let event = async {
        let outcome = event.await;
        is_over.set(true);
        outcome
    };
    try_join(write(clusters, &is_over), event).await
}

async fn write(clusters: &[SocketAddr], is_over: &Cell<bool>) -> Result<Acknowledged> {
    let mut connections = try_join_all(clusters.iter().map(|it| connect_to(*it, 0))).await?;
    let (mut ticks, mut first, mut acknowledged) = (interval(TICK), 0, Vec::new());
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while !is_over.get() {
        let connection = connections.first().ok_or("no cluster to write to")?;
        // A pipeline has one result, which wouldn't tell which of its writes have succeeded.
        let writes = (first..first + WRITES_PER_TICK).map(|number| {
            let (mut connection, mut command) =
                (connection.clone(), cmd(Kind::of(number).commands().0));
            command.arg(key(number)).arg(value(number));
            async move { command.exec_async(&mut connection).await.ok().map(|()| (number, now())) }
        });
        let replies = join_all(writes).await;
        if replies.contains(&None) {
            connections.rotate_left(1);
        }
        acknowledged.extend(replies.into_iter().flatten());
        first += WRITES_PER_TICK;
        ticks.tick().await;
    }
    Ok(Acknowledged(acknowledged))
}

fn key(number: u64) -> String {
    key_text(scattered(number))
}

fn value(number: u64) -> String {
    format!("{number:0VALUE_BYTES$}")
}
