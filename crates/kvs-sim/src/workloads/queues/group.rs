//! A queue in a stream with a consumer group. Consumers abandon some jobs, and claim each other's pending ones.

use async_trait::async_trait;
use kvs_collections::stream::{ClaimOptions, StreamEntry, StreamId};
use kvs_consistency::{ConsumerGroup, Failure, XStream};

use super::jobs::Delivery;
use super::{Client, Queue};

/// The maximum number of jobs that one call reads.
const READ_MAX: u64 = 3;
/// The maximum number of jobs that one call claims.
const CLAIMED_MAX: u64 = 100;

#[derive(Debug, Default)]
pub(crate) struct GroupQueue;

fn stream(client: &Client) -> XStream<String> {
    client.entities.stream(GroupQueue::KEY).with(client.context.options())
}

fn group(client: &Client) -> ConsumerGroup<String> {
    stream(client).group("workers")
}

fn consumer(client: &Client) -> String {
    format!("node {}", client.context.node)
}

/// Records the deliveries, and usually acknowledges them.
async fn process(
    client: &Client,
    entries: Vec<StreamEntry<String>>,
    by: Delivery,
    invoked: u64,
) -> Result<(), Failure> {
    let ids: Vec<_> = entries.iter().map(|entry| entry.id).collect();
    let jobs: Vec<_> = entries.into_iter().flat_map(|it| it.fields).map(|(_, job)| job).collect();
    for job in &jobs {
        client.jobs.lock().deliver(client.database, job, by, invoked);
    }
    if ids.is_empty() || client.context.draw.chance(20) {
        return Ok(());
    }
    group(client).acknowledge(ids).await?;
    for job in &jobs {
        client.jobs.lock().finish(job, client.context.world.history.event());
    }
    Ok(())
}

#[async_trait]
impl Queue for GroupQueue {
    const KEY: &'static str = "jobs/stream";

    async fn push(client: &Client, job: String) -> Result<(), Failure> {
        stream(client).add([("job".to_owned(), job)]).await?;
        Ok(())
    }

    async fn is_empty(client: &Client) -> Result<bool, Failure> {
        match group(client).has_unread().await {
            // The group doesn't exist yet.
            Err(Failure::Refused(_)) => {
                group(client).create(Some(StreamId::MIN)).await.map(|()| false)
            }
            has_unread => Ok(!has_unread?),
        }
    }

    async fn take(client: &Client) -> Result<(), Failure> {
        let world = &client.context.world;
        let (by, invoked) = (Delivery::Call(world.next_id()), world.history.event());
        let entries = group(client).read(consumer(client), READ_MAX).await?;
        process(client, entries, by, invoked).await
    }

    async fn recover(client: &Client) -> Result<bool, Failure> {
        let (invoked, options) = (client.context.world.history.event(), ClaimOptions::default());
        let group = group(client);
        let claimed =
            group.auto_claim(consumer(client), StreamId::MIN, CLAIMED_MAX, options).await?;
        process(client, claimed.entries, Delivery::Claimed, invoked).await?;
        Ok(group.pending_summary().await?.len == 0)
    }
}
