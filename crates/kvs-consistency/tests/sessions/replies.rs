//! Replies on a cluster: snapshot consistency, size limits and errors.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_check::history::{Operation, Outcome};
use kvs_check::model::feed::{self, Answer, Command};
use kvs_check::{Limits, linearizable};
use kvs_consistency::{Entities, Feed};
use kvs_core::codec::Bytes;
use kvs_core::limits::VALUE_BYTES_MAX;
use kvs_core::{CallOptions, CommandId, DbaError};
use kvs_feed::{Eid, Entry};
use tokio::time::{Instant, sleep};

use crate::sessions::FEED;
use crate::sessions::cluster::Cluster;

/// The number of initial entries. They may be removed, and a stream reaches them last.
const OLD: u64 = 300;
/// A page size that fits all entries.
const PAGE: usize = 1_000;

#[tokio::test(start_paused = true)]
async fn pages_and_streams_are_snapshots_despite_removals() {
    let cluster = Cluster::new(5).await;
    let (history, began) = (Arc::new(Mutex::new(Vec::new())), Instant::now());
    for step in 0..OLD {
        let feed = cluster.entities(0).feed(FEED);
        let operation = timed(0, began, add(&feed, format!("old-{step}"))).await;
        history.lock().unwrap().push(operation);
    }
    let clients: Vec<_> = (0..5)
        .map(|client| {
            let (cluster, history) = (cluster.clone(), history.clone());
            kvs_core::env::spawn(async move {
                for step in 0..100 {
                    let operation = call(&cluster, format!("{client}-{step}"));
                    let operation = timed(client, began, operation).await;
                    history.lock().unwrap().push(operation);
                    sleep(Duration::from_millis(cluster.env.random.next_u64() % 5)).await;
                }
            })
        })
        .collect();
    for client in clients {
        client.await.unwrap();
    }
    let history = history.lock().unwrap().clone();
    let verdict = linearizable(feed::Feed::default(), &history, Limits::default());
    assert!(verdict.holds(), "{verdict:?}");
}

/// Adds, removes, or reads all entries, through any node.
async fn call(cluster: &Cluster, name: String) -> (Command, Answer) {
    let draw = cluster.env.random.next_u64();
    let feed = cluster.entities(usize::try_from(draw % 5).unwrap()).feed::<String>(FEED);
    match draw / 5 % 5 {
        0 | 1 => {
            let eid = 1 + draw / 25 % OLD;
            (Command::Remove { eid }, Answer::Done(feed.remove(Eid(eid)).await.unwrap()))
        }
        2 => {
            let entry = |entry: Entry<String>| (entry.eid.0, entry.value.as_str().into());
            let page = match draw / 25 % 2 {
                0 => feed.page(None, PAGE).await.unwrap(),
                // A stream of several pages is also a snapshot.
                _ => feed.all(None).try_collect().await.unwrap(),
            };
            let command = Command::All { from: None, limit: Some(PAGE as u64) };
            (command, Answer::Entries(page.into_iter().map(entry).collect()))
        }
        _ => add(&feed, name).await,
    }
}

async fn add(feed: &Feed<String>, value: String) -> (Command, Answer) {
    let eid = feed.add(&value).await.unwrap();
    (Command::Add { value: value.as_str().into() }, Answer::Number(eid.0))
}

/// Records a call with its start and end times.
async fn timed(
    client: u64,
    began: Instant,
    call: impl Future<Output = (Command, Answer)>,
) -> Operation<Command, Answer> {
    let now = || u64::try_from(began.elapsed().as_micros()).unwrap();
    let invoked = now();
    let (command, answer) = call.await;
    Operation { client, invoked, returned: Some(now()), command, outcome: Outcome::Ok(answer) }
}

#[tokio::test(start_paused = true)]
async fn the_largest_entries_go_through_any_node() {
    let cluster = Cluster::new(3).await;
    // Together with its keys and the header, the first entry reaches the size limit.
    let sizes = [VALUE_BYTES_MAX - 128, 14 << 20, 4 << 20];
    for (n, size) in sizes.into_iter().enumerate() {
        let feed = cluster.entities(n).feed::<Bytes>(FEED);
        assert_eq!(feed.add(&Bytes(vec![7; size])).await.unwrap(), Eid(n as u64 + 1));
    }
    for n in 0..3 {
        let feed = cluster.entities(n).feed::<Bytes>(FEED);
        let read = feed.all(None).map_ok(|entry| entry.value.0.len());
        let read: Vec<_> = read.try_collect().await.unwrap();
        assert!(read.iter().eq(sizes.iter().rev()), "{read:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn invalid_commands_are_refused_and_the_entity_stays_usable() {
    let cluster = Cluster::new(3).await;
    let id = CallOptions::default().command(CommandId::new(&cluster.env));
    for n in 0..3 {
        let entities = cluster.entities(n);
        let feed = || entities.feed::<String>(FEED);
        // Send the same command through each node, then a different one with the same id.
        assert_eq!(feed().with(id.clone()).add(&"once".to_owned()).await.unwrap(), Eid(1));
        let error = feed().with(id.clone()).add(&"other".to_owned()).await.unwrap_err();
        assert!(matches!(error, DbaError::CommandReused { .. }), "{error}");

        // A feed has no such command.
        let unknown = entities.execute(&Arc::from(FEED.as_bytes()), vec![1, 1, 99], &id).await;
        let error = unknown.unwrap().read::<u64>().unwrap_err();
        assert!(error.to_string().contains("command can't be decoded"), "{error}");

        let error = feed().add(&"x".repeat(VALUE_BYTES_MAX)).await.unwrap_err();
        assert!(matches!(error, DbaError::Limit(_)), "{error}");
        assert_eq!(feed().len().await.unwrap(), 1);
    }
}
