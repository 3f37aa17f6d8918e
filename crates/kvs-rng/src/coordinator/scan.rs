//! Quorum scans.

use std::sync::Arc;

use futures_util::FutureExt;
use kvs_core::entity::capability::Usage;
use kvs_core::limits::{self, PAGE_BYTES_MAX, PAGE_ROWS_MAX};
use kvs_core::scan::is_empty;
use kvs_core::{CallOptions, Order, Page, Range, ResumeToken, Scan};
use tokio::time::Instant;

use super::error::{Failure, RingError};
use super::fan_out::gather;
use super::merge::{self, Merged};
use super::message::ScanRequest;
use super::read::{KeyVersions, needed_to_read};
use super::{Coordinator, LAYOUT_TRIES};
use crate::bytes::Bytes;
use crate::layout::Layout;
use crate::version::Resolver;

/// The byte limit per replica request: one page, plus version metadata.
const SCAN_BYTES: u32 = (PAGE_BYTES_MAX + PAGE_BYTES_MAX / 4) as u32;
/// The minimum number of rows in the first round. It doubles each round, so that runs of tombstones are skipped
/// quickly.
const SCAN_ROWS_MIN: usize = 64;
/// The maximum number of rounds per page, which covers about 90,000 rows.
const ROUNDS_MAX: usize = 16;

impl Coordinator {
    /// Returns one page of a partition's rows, merged from R replicas and resolved by `resolver`. Deleted and expired
    /// rows are skipped.
    ///
    /// A page that skipped many tombstones may be short or empty and still have a next one. Each round sees one
    /// consistent state of each replica, and a page usually takes one round.
    pub async fn scan(
        &self,
        partition: &[u8],
        scan: &Scan,
        resolver: &dyn Resolver,
        options: &CallOptions,
    ) -> Result<Page, RingError> {
        limits::check_partition(partition)?;
        let mut range = scan.remaining().map_err(|error| match error {
            kvs_core::DbaError::Limit(error) => RingError::Limit(error),
            other => RingError::Request(other),
        })?;
        if is_empty(&range) {
            return Ok(Page::default());
        }
        let order = scan.ordering();
        let until = self.until("scan", options)?;
        let _permit = self.inner.in_flight.scan(until).await?;
        let mut page = PageBuilder { page: Page::default(), order, rows_max: scan.page_rows() };
        let mut resume = None;
        for round in 0..ROUNDS_MAX {
            // Without a deadline, each round gets its own timeout, so that a page with many rounds makes progress.
            let until =
                if options.deadline.is_some() { until } else { self.until("scan", options)? };
            let rows = page.rows_max.saturating_sub(page.page.len());
            let rows = rows.max(SCAN_ROWS_MIN << round).min(PAGE_ROWS_MAX);
            let request = Request { partition, range: &range, order, rows };
            let round = self.round(request, options, until);
            let merged = self.inner.meters.scan.measure(round).await?;
            let now_ms = self.inner.env.clock.now_ms();
            for (key, versions) in in_order(&merged.rows, order) {
                let resolved = resolver.resolve(key, versions.siblings(), now_ms);
                let Some(value) = resolved.value() else { continue };
                if page.is_full() {
                    return Ok(page.with_next());
                }
                page.page.push(key.clustering(), value);
            }
            let Some(frontier) = merged.frontier else { return Ok(page.page) };
            range = merge::behind(range, frontier.clustering(), order);
            if is_empty(&range) {
                return Ok(page.page);
            }
            resume = Some(ResumeToken::new(order, frontier.clustering()));
        }
        page.page.resume = resume;
        Ok(page.page)
    }

    /// Reads a range from R replicas, and merges the part that all responses cover.
    async fn round(
        &self,
        request: Request<'_>,
        options: &CallOptions,
        until: Instant,
    ) -> Result<Merged, RingError> {
        let mut tries = 0;
        loop {
            let layout = self.layout_for("scan")?;
            layout
                .admit(request.partition, Usage::Read, options.restore)
                .map_err(RingError::Request)?;
            match self.round_under(layout, &request, options, until).await {
                Err(RingError::LayoutChanged { from, .. }) if tries < LAYOUT_TRIES => {
                    tries += 1;
                    self.fetch_layout(from).await;
                }
                done => return done,
            }
        }
    }

    async fn round_under(
        &self,
        layout: Arc<Layout>,
        request: &Request<'_>,
        options: &CallOptions,
        until: Instant,
    ) -> Result<Merged, RingError> {
        let bucket = layout.bucket_of(request.partition);
        let order = request.order;
        let nodes = self.preferred(layout.replicas(bucket));
        let needed = needed_to_read(&layout, bucket, options.consistency);
        let message = Arc::new(ScanRequest {
            layout: layout.records_since(bucket),
            partition: Bytes(request.partition.to_vec()),
            range: request.range.clone(),
            descending: order == Order::Descending,
            rows: u32::try_from(request.rows).unwrap_or(u32::MAX),
            bytes: SCAN_BYTES,
        });
        let gathered =
            gather("scan", layout.records_since(bucket), &nodes, needed, until, |node| {
                let (this, layout, message) = (self.clone(), layout.clone(), message.clone());
                async move {
                    let (items, more) = this.scan_at(node, &layout, &message, until).await?;
                    merge::check(&items, more, &message.partition.0, &message.range, order)?;
                    Ok::<_, Failure>((items, more))
                }
                .boxed()
            });
        let mut merged = merge::merge(gathered.await?.answers, order);
        if merge::is_stale(&merged.rows, &merged.answers) {
            let answers = std::mem::take(&mut merged.answers);
            self.repair_keys(bucket, layout.records_since(bucket), answers);
        }
        Ok(merged)
    }
}

/// The request of one round.
#[derive(Clone, Copy)]
struct Request<'a> {
    partition: &'a [u8],
    range: &'a Range,
    order: Order,
    rows: usize,
}

/// A page under construction.
struct PageBuilder {
    page: Page,
    order: Order,
    rows_max: usize,
}

impl PageBuilder {
    fn is_full(&self) -> bool {
        self.page.len() >= self.rows_max || self.page.bytes() >= PAGE_BYTES_MAX
    }

    /// Returns the page with a resume token.
    fn with_next(mut self) -> Page {
        self.page.resume = self.page.last().map(|row| ResumeToken::new(self.order, row.clustering));
        self.page
    }
}

fn in_order<'a>(
    rows: &'a KeyVersions,
    order: Order,
) -> Box<dyn Iterator<Item = (&'a kvs_core::Key, &'a crate::version::Versions)> + Send + 'a> {
    match order {
        Order::Ascending => Box::new(rows.iter()),
        Order::Descending => Box::new(rows.iter().rev()),
    }
}
