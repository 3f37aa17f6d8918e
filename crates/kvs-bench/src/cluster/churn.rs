//! Millions of jobs through a nearly empty queue. Each job leaves tombstones, which must not slow down later jobs.

use std::ops::Range;

use futures_util::future::try_join_all;
use redis::aio::MultiplexedConnection;
use redis::{Value, cmd, pipe};

use super::kvs::Processes;
use super::pipeline::VALUE_BYTES;
use super::resp::connect_to;
use super::slices::Slices;
use crate::Result;
use crate::report::Report;

const DATABASE: u8 = 1;
const CLIENTS: u64 = 4;
/// A client adds this many jobs in one pipeline, and then takes as many.
const BATCH: u64 = 25;
/// The lowest acceptable ratio of the last tenth's rate to the first tenth's.
const GOAL: f64 = 0.8;
const QUEUE: &str = "queue";
const GROUP: &str = "workers";

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Queue {
    List,
    SortedSet,
    ConsumerGroup,
}

impl Queue {
    /// Returns its name in the report, and the command that returns its length.
    fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::List => ("list", "LLEN"),
            Self::SortedSet => ("sorted set", "ZCARD"),
            Self::ConsumerGroup => ("consumer group", "XLEN"),
        }
    }

    /// Adds the jobs `numbers`, one per command, and then finishes as many.
    async fn pass(self, numbers: Range<u64>, connection: &mut MultiplexedConnection) -> Result {
        let mut commands = pipe();
        for number in numbers.clone() {
            let job = format!("{number:.<VALUE_BYTES$}");
            match self {
                Self::List => commands.cmd("LPUSH").arg(QUEUE).arg(job),
                Self::SortedSet => commands.cmd("ZADD").arg(QUEUE).arg(number).arg(job),
                Self::ConsumerGroup => commands.cmd("XADD").arg(&[QUEUE, "*", "job", &job]),
            }
            .ignore();
        }
        let take = match self {
            Self::List => "RPOP",
            Self::SortedSet => "ZPOPMIN",
            Self::ConsumerGroup => {
                commands.cmd("XREADGROUP").arg(&["GROUP", GROUP, "worker", "COUNT"]).arg(BATCH);
                commands.arg(&["STREAMS", QUEUE, ">"]);
                let (streams,): (Vec<(String, Entries)>,) =
                    commands.query_async(connection).await?;
                let entries = streams.into_iter().flat_map(|(_, entries)| entries);
                let ids: Vec<_> = entries.map(|(id, _)| id).collect();
                let mut finish = pipe();
                finish.cmd("XACK").arg(&[QUEUE, GROUP]).arg(&ids).cmd("XDEL").arg(QUEUE).arg(&ids);
                return Ok(finish.exec_async(connection).await?);
            }
        };
        for _ in numbers {
            commands.cmd(take).arg(QUEUE).ignore();
        }
        Ok(commands.exec_async(connection).await?)
    }
}

/// The ids and fields of stream entries.
type Entries = Vec<(String, Value)>;

pub(super) async fn measure(queue: Queue, jobs: u64, report: &mut Report) -> Result {
    let nodes = Processes::single().await?;
    let node = nodes.first()?;
    let connect = || connect_to(node.addresses.resp, DATABASE);
    let mut connections = try_join_all((0..CLIENTS).map(|_| connect())).await?;
    if queue == Queue::ConsumerGroup {
        let create = ["CREATE", QUEUE, GROUP, "$", "MKSTREAM"];
        cmd("XGROUP").arg(&create).exec_async(&mut connect().await?).await?;
    }
    let slices = Slices::run(node, jobs, async |numbers| {
        let clients = connections.iter_mut().zip(0..).map(async |(connection, client)| {
            let starts = numbers.start + client * BATCH..numbers.end;
            for start in starts.step_by((CLIENTS * BATCH) as usize) {
                queue.pass(start..start + BATCH, connection).await?;
            }
            Result::Ok(())
        });
        try_join_all(clients).await.map(drop)
    });
    let (slices, (name, length)) = (slices.await?, queue.names());
    let left: u64 = cmd(length).arg(QUEUE).query_async(&mut connect().await?).await?;
    if left > 0 {
        return Err(format!("{left} jobs are left in the {name}").into());
    }
    slices.report(&format!("{jobs} jobs through a {name}"), GOAL, report)
}
