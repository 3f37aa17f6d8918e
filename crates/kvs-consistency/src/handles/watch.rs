//! The entries of a feed as they come.
//!
//! In an embedded store each write wakes those who wait for it. Elsewhere the feed's owner is asked again and again:
//! soon after there was something new, and then less and less often.

use std::time::Duration;

use kvs_core::entity::Changed;
use kvs_core::{BoxStream, Consistency, Value, stream};
use kvs_feed::{Eid, Entry, FeedCommand, FeedEntry};
use tokio::time::sleep;

use crate::executor::Entity;
use crate::registry::{Command, Failure};

/// How many entries are read at a time.
const PAGE: u32 = 256;
/// The first pause before the owner is asked again.
const PAUSE_MIN: Duration = Duration::from_millis(20);
/// The longest one.
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// The entries newer than `after`, and then those that come.
pub(super) fn watch<T: Value>(entity: Entity, after: Eid) -> BoxStream<'static, Entry<T>> {
    let mut options = entity.options().clone();
    // An older answer could be one from before the feed was removed and begun anew.
    options.consistency = Consistency::Linearizable;
    let entity = entity.with(options);
    let changed = entity.rows().and_then(|rows| Some(rows.changes()?.of(entity.name())));
    let first = (after, Waiting { changed, pause: PAUSE_MIN });
    stream::lazy_pages(first, move |(after, mut waiting)| {
        let entity = entity.clone();
        Box::pin(async move {
            loop {
                let entries = match newer(&entity, after).await {
                    Ok(entries) => entries,
                    Err(failure) if failure.is_retryable() => {
                        waiting.pause().await;
                        continue;
                    }
                    Err(failure) => return Err(failure.into()),
                };
                if let Some(last) = entries.last() {
                    let next = (last.eid, Waiting { pause: PAUSE_MIN, ..waiting });
                    return Ok((entries.into_iter().map(FeedEntry::decode), Some(next)));
                }
                waiting.for_more().await;
            }
        })
    })
}

async fn newer(entity: &Entity, eid: Eid) -> Result<Vec<FeedEntry>, Failure> {
    match entity.run(Command::Feed(FeedCommand::Newer { eid, limit: PAGE })).await {
        // One entry at a time is known to every release.
        Err(failure) if failure.is_unknown_command() => {
            let next: Option<FeedEntry> =
                entity.run(Command::Feed(FeedCommand::Prev { eid })).await?;
            Ok(next.into_iter().collect())
        }
        entries => entries,
    }
}

struct Waiting {
    /// Where the store tells of changes.
    changed: Option<Changed>,
    pause: Duration,
}

impl Waiting {
    /// Waits until there may be more.
    async fn for_more(&mut self) {
        match &mut self.changed {
            Some(changed) => changed.next().await,
            None => self.pause().await,
        }
    }

    async fn pause(&mut self) {
        sleep(self.pause).await;
        self.pause = (2 * self.pause).min(PAUSE_MAX);
    }
}
