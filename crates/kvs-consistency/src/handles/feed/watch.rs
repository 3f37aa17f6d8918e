//! [`Feed::watch`](super::Feed::watch): reads the newer entries, waits for a commit, and repeats.

use kvs_core::{BoxStream, Consistency, Value, stream};
use kvs_feed::{Eid, Entry, FeedCommand, FeedEntry};

use crate::executor::Entity;
use crate::registry::{Command, Failure};

/// The maximum number of entries per read.
pub(super) const PAGE: u32 = 1_000;

/// Streams the entries after `after`, including future ones.
pub(super) fn watch<T: Value>(entity: Entity, after: Eid) -> BoxStream<'static, Entry<T>> {
    let entity = linearizable(entity);
    stream::lazy_pages((after, entity.waiter()), move |(after, mut waiter)| {
        let entity = entity.clone();
        Box::pin(async move {
            loop {
                let entries = match waiter.read(newer(entity.clone(), after)).await {
                    Ok(entries) => entries,
                    Err(failure) if failure.is_retryable() => {
                        waiter.backoff.wait().await;
                        continue;
                    }
                    Err(failure) => return Err(failure.into()),
                };
                if let Some(last) = entries.last() {
                    waiter.backoff.reset();
                    let next = (last.eid, waiter);
                    return Ok((entries.into_iter().map(FeedEntry::decode), Some(next)));
                }
                waiter.changed().await;
            }
        })
    })
}

/// Makes all reads linearizable. A stale read could miss the commit that woke a stream, or predate a deletion of the feed.
pub(super) fn linearizable(entity: Entity) -> Entity {
    let options = entity.uncached().consistency(Consistency::Linearizable);
    entity.with(options)
}

async fn newer(entity: Entity, eid: Eid) -> Result<Vec<FeedEntry>, Failure> {
    entity.run(Command::Feed(FeedCommand::Newer { eid, limit: PAGE })).await
}
