//! Indexes that follow a table or hashes, and so index their changes automatically.
//!
//! The table records a dirty key for each changed record. A search first indexes the dirty records, and then clears
//! their dirty keys. No other state is kept: after a crash between the two steps, the next search indexes the same
//! records again.
//!
//! Each batch of records is read at one [`Moment`], a position in the table's history, and the manifest stores the
//! position that the index has reached. Batches from earlier positions are rejected, so a stalled process can't
//! overwrite newer records with old ones.
//!
//! Hashes are followed the same way, but they are spread over buckets that share no change counter. So an indexer notes
//! the index's position before it reads the hashes, and commits its batch as the next position. If another indexer
//! committed first, it reads the hashes again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::blocking;

use crate::batch::Batch;
use crate::document::{Change, DOCUMENT_BYTES_MAX};
use crate::error::{Result, SearchError};
use crate::execute::expired;
use crate::follow_state::{FollowState, next_generation};
use crate::hashes::HashSchema;
use crate::results::Hit;
use crate::shared::{Shared, TRIES_MAX};
use crate::source::{Moment, News, Source};

impl Batch {
    /// Converts `news` into a batch for the index `name`.
    fn of(news: &News, name: &str, followed: &FollowState) -> Self {
        let changes = news.records.iter().map(|(key, record)| match record {
            Some(record) if record.is_empty() => Change::Skip { key: key.clone() },
            Some(record) if record.len() <= DOCUMENT_BYTES_MAX => {
                Change::Put { key: key.clone(), record: record.clone() }
            }
            Some(record) => {
                let (index, table, bytes) = (name, followed.table(), record.len());
                tracing::warn!(
                    index,
                    table,
                    key,
                    bytes,
                    "skipped a record that is too large to index"
                );
                Change::Skip { key: key.clone() }
            }
            None => Change::Delete { key: key.clone() },
        });
        Self { changes: changes.collect(), moment: Some(news.moment), token: None }
    }
}

impl Shared {
    /// Indexes the pending changes of the followed source, if any. With a commit interval, searches may lag: only one
    /// at a time catches up, and at most once per interval. A search that `is_fresh` never lags, except on a standby, which can't index.
    pub(crate) async fn follow(self: &Arc<Self>, is_fresh: bool) -> Result<()> {
        let Some(source) = self.source.as_ref().filter(|_| !self.is_standby()) else {
            return Ok(());
        };
        let arrived = self.env.clock.monotonic();
        let may_lag = !self.pause.is_zero() && !is_fresh;
        let mut followed = match self.following.try_lock() {
            Ok(followed) => followed,
            Err(_) if may_lag => return Ok(()),
            Err(_) => self.following.lock().await,
        };
        let now = self.env.clock.monotonic();
        // Fresh searches that waited for the lock together share the next catch-up.
        let is_recent = |started: Duration| match is_fresh {
            true => started > arrived,
            false => now.saturating_sub(started) < self.pause,
        };
        if followed.is_some_and(is_recent) {
            return Ok(());
        }
        let mut snapshot = self.load(0).await?;
        if is_fresh && snapshot.followed.is_some() {
            // A restore through another process may have emptied the index, which the source doesn't report.
            snapshot = self.latest().await?;
        }
        let Some(mut known) = snapshot.followed.clone() else { return Ok(()) };
        drop(snapshot);
        match self.catch_up(&**source, &mut known).await {
            Ok(()) => *followed = Some(now),
            Err(SearchError::NoIndex) => {
                // The index was dropped concurrently, and this search may have subscribed it again.
                known.end(&**source, &self.name).await?;
                return Err(SearchError::NoIndex);
            }
            // Indexing needs disk space, and searching must not.
            Err(error) if may_lag && error.is_retryable() && self.is_any_disk_full() => {
                tracing::debug!(%error, "a disk is full; searching an index that lags");
                *followed = Some(self.env.clock.monotonic());
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Returns the keys of those hits whose table records or hashes no longer exist.
    pub(crate) async fn deleted(
        &self,
        followed: Option<&FollowState>,
        hits: &[Hit<String>],
    ) -> Result<BTreeSet<String>> {
        let (Some(source), Some(followed), [_, ..]) = (&self.source, followed, hits) else {
            return Ok(BTreeSet::new());
        };
        let keys = hits.iter().map(|hit| hit.key.clone()).collect();
        Ok(source.deleted(followed.table(), keys).await?.into_iter().collect())
    }

    pub(crate) fn is_standby(&self) -> bool {
        self.remote.as_ref().is_some_and(|it| it.is_standby())
    }

    /// Returns whether this node or another one is full. An error can't tell, because other nodes report only its text.
    pub(crate) fn is_any_disk_full(&self) -> bool {
        self.local.is_disk_full() || self.remote.as_ref().is_some_and(|it| it.has_full_disk())
    }

    /// Indexes all changes since `known`.
    async fn catch_up(
        self: &Arc<Self>,
        source: &dyn Source,
        known: &mut FollowState,
    ) -> Result<()> {
        let mut tries = 0;
        loop {
            let news = match known.hashes() {
                None => self.news_of_table(source, known).await?,
                Some(schema) => self.news_of_hashes(source, &schema?, known.moment).await?,
            };
            let (more, is_obsolete) = (news.more, news.moment.number != known.moment.number);
            let has_news = !news.records.is_empty() || is_obsolete;
            if has_news {
                let batch = Batch::of(&news, &self.name, known);
                match self.change(vec![batch]).await {
                    Err(SearchError::Overtaken) if tries < TRIES_MAX => {
                        tries += 1;
                        // Another indexer has advanced past the cached snapshot.
                        self.changed.invalidate();
                        let Some(newer) = self.load(0).await?.followed.clone() else {
                            return Ok(());
                        };
                        *known = newer;
                        continue;
                    }
                    changed => changed?,
                }
                known.moment = news.moment;
            }
            match known.is_hashes() {
                // Acknowledge even if no hash was relevant, or the same dirty keys would be reported forever.
                true => source.seen_of_hashes(known.moment.number, news).await?,
                false if has_news => source.seen(&known.table, &self.name, news).await?,
                false => {}
            }
            if !more {
                return Ok(());
            }
        }
    }
}

impl Shared {
    /// Fetches a table's changes. If the table was recreated, subscribes again with a new generation, which makes the
    /// indexed documents obsolete.
    async fn news_of_table(&self, source: &dyn Source, known: &FollowState) -> Result<News> {
        let (table, index) = (&known.table, &self.name);
        if let Some(news) = source.news(table, index).await? {
            return Ok(news);
        }
        source.begin(table, index, known.moment.number.saturating_add(1)).await?;
        source.news(table, index).await?.ok_or(SearchError::Overtaken)
    }

    /// Fetches changed hashes as the batch after `known`. If the subscription is gone, as after a restore, subscribes
    /// again with a new generation, which makes the indexed documents obsolete.
    async fn news_of_hashes(
        self: &Arc<Self>,
        source: &dyn Source,
        schema: &HashSchema,
        known: Moment,
    ) -> Result<News> {
        let (mut number, changes) = (known.number, known.changes + 1);
        let mut news = source.news_of_hashes(schema, number).await?;
        if news.is_none() {
            number = next_generation(number, &self.env);
            // An index that skipped the initial scan must still find the hashes that it had before.
            let all = (known.changes > 0).then(|| schema.clone().finding_earlier());
            source.begin_hashes(all.as_ref().unwrap_or(schema), &self.name, number).await?;
            news = source.news_of_hashes(schema, number).await?;
        }
        let mut news = news.ok_or(SearchError::Overtaken)?;
        news.moment = Moment { number, changes };
        if !news.records.is_empty() {
            // Remove expired hashes in the same batch.
            let (snapshot, now_ms) = (self.load(0).await?, self.env.clock.confirmed_ms());
            let expired = blocking(move || expired(&snapshot, now_ms)).await?;
            news.records.splice(..0, expired.into_iter().map(|name| (name, None)));
        }
        Ok(news)
    }
}
