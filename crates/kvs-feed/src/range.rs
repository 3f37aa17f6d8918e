//! Reading ranges of entries, by id and by time.

use std::ops::Bound;
use std::vec;

use kvs_core::codec::Bytes;
use kvs_core::entity::Rows;
use kvs_core::limits::VALUE_BYTES_MAX;
use kvs_core::{Order, Result, Scan, Value};
use serde::{Deserialize, Serialize};

use crate::entry::{self, Eid, entry_key};
use crate::feed::Feed;
use crate::item::{EntryStamp, FeedItem};
use crate::retention::View;
use crate::state::State;

/// The maximum number of rows that a [`Cursor`] reads at once.
const SCAN_ROWS_MAX: usize = 1_024;

/// Selects entries and their order. The default is all entries, newest first.
///
/// Entries without a time count as older than any time.
///
/// ```
/// use kvs_feed::FeedRange;
///
/// let first_half = FeedRange::default().since_ms(1_000).until_ms(2_701_000).oldest_first();
/// assert!(first_half.is_oldest_first);
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedRange {
    /// Only entries with a higher stamp.
    pub after: Option<EntryStamp>,
    /// Only entries with a lower stamp.
    pub before: Option<EntryStamp>,
    /// The id to start at, inclusive, in the direction of the read. The entry doesn't have to exist.
    pub from: Option<Eid>,
    /// Whether the oldest entry comes first.
    pub is_oldest_first: bool,
}

impl FeedRange {
    /// Selects the entries that were added at this time or later, in milliseconds since 1970 UTC.
    #[must_use]
    pub fn since_ms(self, time_ms: u64) -> Self {
        Self { after: Some(EntryStamp { time_ms, eid: Eid(0) }), ..self }
    }

    /// Selects the entries that were added before this time, in milliseconds since 1970 UTC.
    #[must_use]
    pub fn until_ms(self, time_ms: u64) -> Self {
        Self { before: Some(EntryStamp { time_ms, eid: Eid(0) }), ..self }
    }

    /// Starts at the id `from`, such as the [`next`](ItemPage::next) of the previous page.
    #[must_use]
    pub fn starting_at(self, from: Eid) -> Self {
        Self { from: Some(from), ..self }
    }

    /// Reads the oldest entry first.
    #[must_use]
    pub fn oldest_first(self) -> Self {
        Self { is_oldest_first: true, ..self }
    }

    fn order(&self) -> Order {
        if self.is_oldest_first { Order::Ascending } else { Order::Descending }
    }
}

/// A page of entries from one snapshot. It ends at the requested limit, or before the entry that would take it past
/// 16 MiB.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemPage<T> {
    /// The entries.
    pub items: Vec<FeedItem<T>>,
    /// The id of the first entry of the next page; `None` on the last page.
    pub next: Option<Eid>,
}

/// The ids above `after`, up to and including `through`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span {
    pub(crate) after: u64,
    pub(crate) through: u64,
}

impl Span {
    /// Returns the number of ids.
    pub(crate) fn width(self) -> u64 {
        self.through.saturating_sub(self.after)
    }

    /// Returns the scan of these entries' rows, by id in `order`.
    pub(crate) fn scan(self, order: Order) -> Scan {
        let (newest, end) = (Eid(self.through), Eid(self.after.min(self.through)));
        let scan =
            Scan::range((Bound::Included(entry_key(newest)), Bound::Excluded(entry_key(end))));
        // Higher ids have lower keys.
        if order == Order::Ascending { scan.descending() } else { scan }
    }
}

/// The end of a span that a search expects its result to be near.
#[derive(Clone, Copy)]
pub(crate) enum Near {
    Oldest,
    Newest,
}

/// What is left of a reply's limits.
pub(crate) struct Budget {
    items: usize,
    bytes: usize,
    is_unused: bool,
}

impl Budget {
    pub(crate) fn new(items: usize) -> Self {
        Self { items, bytes: VALUE_BYTES_MAX, is_unused: true }
    }

    /// Returns how many items to read: those that may still fit, and one that shows whether more follow.
    pub(crate) fn items(&self) -> usize {
        self.items + 1
    }

    /// Accounts for one item, or returns `false` if it doesn't fit. The first item always fits.
    pub(crate) fn take(&mut self, bytes: usize) -> bool {
        let fits = self.is_unused || (self.items > 0 && bytes <= self.bytes);
        if fits {
            let (items, bytes) = (self.items.saturating_sub(1), self.bytes.saturating_sub(bytes));
            *self = Self { items, bytes, is_unused: false };
        }
        fits
    }
}

impl FeedItem<Bytes> {
    /// Returns an upper bound on the entry's size in a reply.
    pub(crate) fn size(&self) -> usize {
        const METADATA_BYTES_MAX: usize = 80;
        METADATA_BYTES_MAX + self.key.as_ref().map_or(0, String::len) + self.value.0.len()
    }
}

/// Iterates over the entries of a span.
pub(crate) struct Cursor<'a> {
    rows: &'a Rows,
    scan: Option<Scan>,
    page: vec::IntoIter<FeedItem<Bytes>>,
}

impl Cursor<'_> {
    pub(crate) async fn next(&mut self) -> Result<Option<FeedItem<Bytes>>> {
        loop {
            if let Some(item) = self.page.next() {
                return Ok(Some(item));
            }
            let Some(scan) = self.scan.take() else { return Ok(None) };
            let mut page = self.rows.scan(&scan).await?;
            self.scan = page.resume.take().map(|token| scan.longer().resume(token));
            let items = page.read(entry::read_item).filter_map(Result::transpose);
            self.page = items.collect::<Result<Vec<_>>>()?.into_iter();
        }
    }
}

impl<T: Value> Feed<T> {
    /// Reads a page of up to `limit` entries. Without `with_values`, their values are empty.
    pub(crate) async fn read(
        &self,
        range: FeedRange,
        limit: usize,
        with_values: bool,
    ) -> Result<ItemPage<Bytes>> {
        let span = self.span_of(&self.view().await?, range).await?;
        let (mut items, mut budget) = (Vec::new(), Budget::new(limit));
        let mut entries = self.cursor(span, range.order(), budget.items());
        while let Some(item) = entries.next().await? {
            let item = if with_values { item } else { item.with_value(Bytes::default()) };
            if !budget.take(item.size()) {
                return Ok(ItemPage { items, next: Some(item.eid) });
            }
            items.push(item);
        }
        Ok(ItemPage { items, next: None })
    }

    /// Counts the entries in `range`, up to `cap`.
    pub(crate) async fn count(&self, range: FeedRange, cap: u64) -> Result<u64> {
        let view = self.view().await?;
        self.count_in(&view.state, self.span_of(&view, range).await?, cap).await
    }

    /// Returns a cursor over `span`, for a caller that expects to read `expected` entries.
    pub(crate) fn cursor(&self, span: Span, order: Order, expected: usize) -> Cursor<'_> {
        let scan =
            (span.width() > 0).then(|| span.scan(order).limit(expected.clamp(1, SCAN_ROWS_MAX)));
        Cursor { rows: &self.rows, scan, page: Vec::new().into_iter() }
    }

    /// Counts the entries in `span`, up to `cap`. Reads nothing if the feed has no gaps.
    pub(crate) async fn count_in(&self, state: &State, span: Span, cap: u64) -> Result<u64> {
        if !state.has_gaps() {
            return Ok(span.width().min(cap));
        }
        Ok(self.walk(span, Order::Descending, cap).await?.0)
    }

    /// Returns the part of `span` that holds its first `count` entries in `order`. Reads nothing if the feed has no gaps.
    pub(crate) async fn take(
        &self,
        state: &State,
        span: Span,
        order: Order,
        count: u64,
    ) -> Result<Span> {
        let width = match state.has_gaps() {
            true => self.walk(span, order, count).await?.1,
            false => span.width().min(count),
        };
        Ok(match order {
            Order::Ascending => Span { through: span.after + width, ..span },
            Order::Descending => Span { after: span.through - width, ..span },
        })
    }

    /// Steps over up to `limit` entries. Returns their number, and the number of ids that it passed.
    async fn walk(&self, span: Span, order: Order, limit: u64) -> Result<(u64, u64)> {
        let mut entries = self.cursor(span, order, usize::try_from(limit).unwrap_or(usize::MAX));
        let (mut count, mut width) = (0, 0);
        while count < limit
            && let Some(item) = entries.next().await?
        {
            count += 1;
            width = match order {
                Order::Ascending => item.eid.0 - span.after,
                Order::Descending => span.through - item.eid.0 + 1,
            };
        }
        Ok((count, width))
    }

    /// Returns the ids that `range` selects.
    async fn span_of(&self, view: &View, range: FeedRange) -> Result<Span> {
        let mut span = view.span();
        match range.from {
            Some(from) if range.is_oldest_first => {
                span.after = span.after.max(from.0.saturating_sub(1));
            }
            Some(from) => span.through = span.through.min(from.0),
            None => {}
        }
        // No entry has a higher stamp, so a bound above it needs no search.
        let newest = view.state.newest();
        if let Some(before) = range.before.filter(|before| *before <= newest) {
            span.through = self.search(span, Near::Newest, |item| item.stamp() < before).await?;
        }
        span.after = match range.after {
            Some(after) if after >= newest => span.through,
            Some(after) => self.search(span, Near::Newest, |item| item.stamp() <= after).await?,
            None => span.after,
        };
        Ok(span)
    }

    /// Returns the id that splits `span`: the entries up to it are old, and those above it are not. An old entry must
    /// never follow one that isn't.
    ///
    /// An exponential search, whose cost is logarithmic in the result's distance from `near`.
    pub(crate) async fn search(
        &self,
        mut span: Span,
        near: Near,
        is_old: impl Fn(&FeedItem<Bytes>) -> bool,
    ) -> Result<u64> {
        let mut stride = 1_u64;
        while span.width() > 0 {
            let step = stride.min(span.width().div_ceil(2));
            stride = stride.saturating_mul(4);
            let probe = match near {
                Near::Oldest => span.after + step,
                Near::Newest => span.through - (step - 1),
            };
            let found = match self.stored_item(Eid(probe)).await? {
                Some(item) => Some(item),
                None => {
                    self.cursor(Span { through: probe, ..span }, Order::Descending, 1)
                        .next()
                        .await?
                }
            };
            match found {
                Some(item) if !is_old(&item) => span.through = item.eid.0 - 1,
                _ => span.after = probe,
            }
        }
        Ok(span.through)
    }
}
