//! A scan of all records, bucket by bucket, for backups.

use std::sync::Arc;

use futures_util::FutureExt;
use kvs_core::entity::capability::Usage;
use kvs_core::{CallOptions, Key, Order, RecordPage, RecordPlace, RecordRow};
use tokio::time::Instant;

use super::error::{Failure, RingError};
use super::fan_out::gather;
use super::merge::{self, Merged};
use super::message::Flagged;
use super::read::needed_to_read;
use super::{Coordinator, LAYOUT_TRIES};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::replica::Item;
use crate::version::Resolver;

/// The row and byte limits of each replica's page.
const PAGE_ROWS: usize = 1_000;
const PAGE_BYTES: usize = 1 << 20;

/// The rows to fetch from a bucket.
#[derive(Clone)]
pub(super) enum Wanted {
    /// All rows after a key.
    Rows { after: Option<Key> },
    /// Up to `rows` keys whose partitions start with `prefix`, without values.
    Keys { prefix: Arc<[u8]>, after: Option<Key>, rows: usize },
}

impl Coordinator {
    /// Returns a page of all records starting at `place`, each resolved as a read would. An empty page may still have a
    /// next one.
    pub async fn records(
        &self,
        place: RecordPlace,
        resolver: &dyn Resolver,
        options: &CallOptions,
    ) -> Result<RecordPage, RingError> {
        let buckets = self.layout_for("full scan")?.hashing().buckets();
        if place.part >= buckets {
            return Ok(RecordPage::default());
        }
        let wanted = Wanted::Rows { after: place.after.clone() };
        let merged = self.bucket_rows(Bucket(place.part), &wanted, options).await?;
        let records = resolve(&merged, resolver, self.inner.env.clock.now_ms());
        let next = match merged.frontier {
            Some(after) => Some(RecordPlace { after: Some(after), ..place }),
            None => Some(place.part + 1)
                .filter(|part| *part < buckets)
                .map(|part| RecordPlace { part, after: None }),
        };
        Ok(RecordPage { records, next })
    }

    /// Merges the replicas' pages of one bucket. Each page says whether its replica has more rows. Returns the records,
    /// and the key to resume after.
    pub(crate) fn merge_records(
        pages: Vec<(NodeId, (Vec<Item>, bool))>,
        resolver: &dyn Resolver,
        now_ms: u64,
    ) -> (Vec<RecordRow>, Option<Key>) {
        let merged = merge::merge(pages, Order::Ascending);
        (resolve(&merged, resolver, now_ms), merged.frontier)
    }

    /// Reads a page of a bucket from a quorum of its replicas.
    pub(super) async fn bucket_rows(
        &self,
        bucket: Bucket,
        wanted: &Wanted,
        options: &CallOptions,
    ) -> Result<Merged, RingError> {
        let until = self.until("full scan", options)?;
        let _permit = self.inner.in_flight.scan(until).await?;
        let prefix: &[u8] = match wanted {
            Wanted::Rows { .. } => &[],
            Wanted::Keys { prefix, .. } => prefix,
        };
        let mut tries = 0;
        loop {
            let layout = self.layout_for("full scan")?;
            layout.admit(prefix, Usage::List, options.restore).map_err(RingError::Request)?;
            match self.bucket_rows_under(layout, bucket, wanted, options, until).await {
                Err(RingError::LayoutChanged { from, .. }) if tries < LAYOUT_TRIES => {
                    tries += 1;
                    self.fetch_layout(from).await;
                }
                merged => return merged,
            }
        }
    }

    async fn bucket_rows_under(
        &self,
        layout: Arc<Layout>,
        bucket: Bucket,
        wanted: &Wanted,
        options: &CallOptions,
        until: Instant,
    ) -> Result<Merged, RingError> {
        let nodes = self.preferred(layout.replicas(bucket));
        let needed = needed_to_read(&layout, bucket, options.consistency);
        let since = layout.records_since(bucket);
        let gathered = gather("full scan", since, &nodes, needed, until, |node| {
            let (this, wanted) = (self.clone(), wanted.clone());
            // The old replicas cover whatever a new one still lacks.
            let may_lack = layout.is_joiner(bucket, node);
            async move { this.whole_page_at(node, bucket, since, &wanted, may_lack).await }.boxed()
        });
        Ok(merge::merge(gathered.await?.answers, Order::Ascending))
    }

    /// Reads a page of a bucket from `node`. Fails if the replica is incomplete, unless `may_lack` is set.
    async fn whole_page_at(
        &self,
        node: NodeId,
        bucket: Bucket,
        since: u64,
        wanted: &Wanted,
        may_lack: bool,
    ) -> Result<(Vec<Item>, bool), Failure> {
        let (held, is_whole) = if node == self.id() {
            let _stay = self.stay(bucket, since).await?;
            let (replica, is_whole) = (self.replica(), self.replica().is_whole(bucket));
            let page = match wanted {
                Wanted::Rows { after } => {
                    replica.page(bucket, after.as_ref(), PAGE_ROWS, PAGE_BYTES).await
                }
                Wanted::Keys { prefix, after, rows } => {
                    replica.keys(bucket, prefix, after.as_ref(), *rows).await
                }
            };
            (page?, is_whole)
        } else {
            let page = match wanted {
                Wanted::Rows { after } => {
                    let after = after.as_ref();
                    self.flagged_page_at(node, bucket, since, after, PAGE_ROWS, PAGE_BYTES).await
                }
                Wanted::Keys { prefix, after, rows } => {
                    self.flagged_keys_at(node, bucket, since, prefix, after.as_ref(), *rows).await
                }
            };
            let Flagged { held, is_whole } = page?;
            (held, is_whole)
        };
        if !is_whole && !may_lack {
            return Err(Failure::NotSent(
                "the replica may have lost writes and is recovering".to_owned(),
            ));
        }
        let (items, more) = held;
        let (Wanted::Rows { after } | Wanted::Keys { after, .. }) = wanted;
        if more && items.last().map(|item| &item.key) <= after.as_ref() {
            return Err(Failure::Lost(
                "the replica reported more rows but returned none".to_owned(),
            ));
        }
        Ok((items, more))
    }
}

/// The records that a read would return for these rows.
fn resolve(merged: &Merged, resolver: &dyn Resolver, now_ms: u64) -> Vec<RecordRow> {
    let records = merged.rows.iter().filter_map(|(key, versions)| {
        let resolved = resolver.resolve(key, versions.siblings(), now_ms);
        let expires_at_ms = resolved.expires_at_ms();
        Some(RecordRow { key: key.clone(), value: resolved.into_value()?, expires_at_ms })
    });
    records.collect()
}
