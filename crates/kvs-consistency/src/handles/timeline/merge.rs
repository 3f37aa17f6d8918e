//! Reads several feeds as one, with each round of queries batched by node.
//!
//! The merge runs in the caller's process. Its first round asks every feed for the position of its last entry, which is
//! in the feed's header. `selection.rs` then picks the feeds that can be on the page, and how many entries to read from
//! each. Further rounds follow while a feed may still have an entry for the page.

use std::cmp::Ordering;
use std::marker::PhantomData;
use std::sync::Arc;

use futures_util::StreamExt;
use kvs_core::codec::Bytes;
use kvs_core::entity::typed::Claim;
use kvs_core::limits::at_most;
use kvs_core::{CallOptions, DbaError, Result, Value};
use kvs_feed::timeline::{FOLLOWS_MAX, TimelineCursor};
use kvs_feed::{Eid, EntryStamp, FeedCommand, FeedItem, FeedRange, ItemPage};

use super::selection::{Position, Selection};
use crate::executor::{Executor, claim_for, run_all};
use crate::handles::feed::decode;
use crate::limits::checked_limit;
use crate::registry::{Command, Failure};

/// The cap of an unread count. A count of 1,000 means 1,000 or more.
pub const UNREAD_MAX: u64 = 1_000;
/// The number of feeds whose unread entries are counted in one round. Counting stops after the round that reaches the
/// cap.
const COUNTED_AT_ONCE: usize = 100;
/// A stamp above those of all entries.
const END: EntryStamp = EntryStamp { time_ms: u64::MAX, eid: Eid(u64::MAX) };

impl Executor {
    /// Returns a handle that reads up to 4,000 feeds as one, without a stored follow set.
    pub fn merge<T: Value>(&self, feeds: impl IntoIterator<Item = impl Into<Vec<u8>>>) -> Merge<T> {
        let mut feeds: Vec<Arc<[u8]>> = feeds.into_iter().map(|it| it.into().into()).collect();
        feeds.sort_unstable();
        feeds.dedup();
        Merge {
            executor: self.clone(),
            feeds,
            options: CallOptions::default(),
            claim: self.claim().or_else(|| T::stored_shapes().as_ref().map(Claim::of)),
            ignores_other_types: false,
            entries: PhantomData,
        }
    }
}

/// An entry of a timeline or a merge.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TimelineEntry<T> {
    /// The name of the entry's feed.
    pub feed: Vec<u8>,
    /// The entry, with its number, time, key and revision.
    pub item: FeedItem<T>,
}

impl<T> TimelineEntry<T> {
    /// Returns the entry's position, to continue after it or to mark it as read.
    pub fn cursor(&self) -> TimelineCursor {
        let EntryStamp { time_ms, eid } = self.item.stamp();
        TimelineCursor::new(time_ms, self.feed.clone(), eid)
    }
}

/// A page of a timeline or a merge.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TimelinePage<T> {
    /// The entries, newest first.
    pub entries: Vec<TimelineEntry<T>>,
    /// The cursor of the next page; `None` on the last page. After removals, the last page may be empty.
    pub next: Option<TimelineCursor>,
}

/// Several feeds, read as one: newest first by time, feed name and number. Entries without a time come last.
///
/// A feed that doesn't exist is empty. The feeds are read independently, not from one snapshot.
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_consistency::Executor;
/// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// kvs.feed::<u32>("match/7").add_all(&[12, 44]).await?;
/// kvs.feed::<u32>("match/8").add(&51).await?;
///
/// let goals = kvs.merge::<u32>(["match/7", "match/8"]);
/// let first = goals.page(None, 2).await?;
/// let second = goals.page(first.next.as_ref(), 2).await?;
/// assert_eq!((first.entries[0].item.value, second.entries[0].item.value), (51, 12));
/// assert_eq!(second.next, None);
///
/// let one_match = goals.retain(|feed| feed == b"match/8");
/// assert_eq!(one_match.newest().await?, Some(first.entries[0].cursor()));
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
pub struct Merge<T> {
    executor: Executor,
    /// Sorted and distinct.
    feeds: Vec<Arc<[u8]>>,
    options: CallOptions,
    claim: Option<Claim>,
    ignores_other_types: bool,
    entries: PhantomData<fn() -> T>,
}

impl<T: Value> Merge<T> {
    /// Returns the handle with options for each of its queries: a deadline or a session.
    #[must_use]
    pub fn with(self, mut options: CallOptions) -> Self {
        (options.command, options.idempotency_key) = (None, None);
        Self { options, ..self }
    }

    /// Returns a merge that refuses to read a feed whose stored type isn't a string. See [`Executor::as_text`].
    #[must_use]
    pub fn as_text(&self) -> Self {
        let (executor, feeds, options) =
            (self.executor.clone(), self.feeds.clone(), self.options.clone());
        Self { executor, feeds, options, claim: Some(Claim::TEXT), ..*self }
    }

    /// Reads a name of another type as an empty feed, so that one key can't break the timelines of all its followers.
    pub(super) fn ignoring_other_types(self) -> Self {
        Self { ignores_other_types: true, ..self }
    }

    /// Keeps only the feeds whose names `keep` accepts.
    /// See [`Merge`] for an example.
    #[must_use]
    pub fn retain(mut self, mut keep: impl FnMut(&[u8]) -> bool) -> Self {
        self.feeds.retain(|feed| keep(feed));
        self
    }

    /// Returns the names of the feeds, sorted.
    pub fn feeds(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        self.feeds.iter().map(|feed| &**feed)
    }

    /// Returns up to `count` entries that are older than `cursor`, newest first. Without a cursor, it starts at the
    /// newest entry. A page also ends before the entry that would take it past 16 MiB.
    ///
    /// Following the cursors from the first page to the last returns no entry twice, and returns every entry that exists
    /// throughout, whatever else is added, edited or removed.
    ///
    /// It asks each node once for the heads of all its feeds, and then reads only the feeds that can be on the page.
    ///
    /// # Errors
    /// [`Limit`](DbaError::Limit) for more than 4,000 feeds or a `count` above 10,000;
    /// [`WrongType`](DbaError::WrongType) if a name in [`Executor::merge`] is not a feed. If one feed is unavailable, the
    /// call fails instead of skipping its entries.
    pub async fn page(
        &self,
        cursor: Option<&TimelineCursor>,
        count: usize,
    ) -> Result<TimelinePage<T>> {
        let TimelinePage { entries, next } = self.encoded_page(cursor, count, &self.claim).await?;
        let entries = entries.into_iter().map(|TimelineEntry { feed, item }| {
            Ok(TimelineEntry { feed, item: item.try_map(decode)? })
        });
        Ok(TimelinePage { entries: entries.collect::<Result<_>>()?, next })
    }

    /// Counts the entries that are newer than `marker`, up to [`UNREAD_MAX`]. Without a marker, all entries count.
    pub async fn unread(&self, marker: Option<&TimelineCursor>) -> Result<u64> {
        let after = |feed| marker.map(|marker| self.stamp_at(marker, feed));
        let mut heads = self.heads().await?;
        heads.retain(|head| Some(head.stamp()) > after(head.feed));
        let mut unread = 0;
        for heads in heads.chunks(COUNTED_AT_ONCE) {
            let cap = UNREAD_MAX - unread;
            let queries = heads.iter().map(|head| {
                let range = FeedRange { after: after(head.feed), ..FeedRange::default() };
                (head.feed, FeedCommand::Count { range, cap })
            });
            self.query(queries.collect(), &None, |_, count: u64| unread += count).await?;
            if unread >= UNREAD_MAX {
                return Ok(UNREAD_MAX);
            }
        }
        Ok(unread)
    }

    /// Returns the position of the newest entry, or `None` if the feeds are empty. See [`Merge`] for an example.
    pub async fn newest(&self) -> Result<Option<TimelineCursor>> {
        Ok(self.encoded_page(None, 1, &None).await?.entries.first().map(TimelineEntry::cursor))
    }

    async fn encoded_page(
        &self,
        cursor: Option<&TimelineCursor>,
        count: usize,
        claim: &Option<Claim>,
    ) -> Result<TimelinePage<Bytes>> {
        if checked_limit(count)? == 0 {
            return Ok(TimelinePage { entries: Vec::new(), next: cursor.cloned() });
        }
        let mut selection = Selection::new(count, self.bounds(cursor, count).await?);
        while let Some((bounds, limit)) = selection.next_round() {
            let queries = bounds.into_iter().map(|bound| read_below(bound, limit, true));
            self.query(queries.collect(), claim, |feed, page| selection.add(feed, page)).await?;
        }
        let has_more = selection.has_more();
        let entries = selection.into_entries();
        let entries: Vec<_> = entries
            .map(|(feed, item)| TimelineEntry { feed: self.name(feed).to_vec(), item })
            .collect();
        let next = entries.last().filter(|_| has_more).map(TimelineEntry::cursor);
        Ok(TimelinePage { entries, next })
    }

    /// Returns, for each feed, a position between `cursor` and the feed's next entry. Reads no values.
    async fn bounds(&self, cursor: Option<&TimelineCursor>, count: usize) -> Result<Vec<Position>> {
        let start = |feed| Position::new(feed, cursor.map_or(END, |it| self.stamp_at(it, feed)));
        // Every feed may be on the page, so tighter bounds would save nothing.
        if self.feeds.len() <= count {
            return Ok((0..self.feeds.len()).map(start).collect());
        }
        let (mut bounds, mut queries) = (Vec::new(), Vec::new());
        for head in self.heads().await? {
            match start(head.feed) {
                start if head < start => bounds.push(just_above(head.feed, head.stamp())),
                start => queries.push(read_below(start, 1, false)),
            }
        }
        let add = |feed, page: ItemPage<Bytes>| {
            bounds.extend(page.items.first().map(|item| just_above(feed, item.stamp())));
        };
        self.query(queries, &None, add).await?;
        Ok(bounds)
    }

    /// Returns the position of the last entry that was added to each non-empty feed. Reads only headers.
    async fn heads(&self) -> Result<Vec<Position>> {
        let queries = (0..self.feeds.len()).map(|feed| (feed, FeedCommand::Newest));
        let mut heads = Vec::new();
        let add = |feed, head: Option<EntryStamp>| {
            heads.extend(head.map(|stamp| Position::new(feed, stamp)));
        };
        self.query(queries.collect(), &None, add).await?;
        Ok(heads)
    }

    /// Runs one round of queries, and passes each feed's reply to `reply`.
    async fn query<A: Value>(
        &self,
        queries: Vec<(usize, FeedCommand)>,
        claim: &Option<Claim>,
        mut reply: impl FnMut(usize, A),
    ) -> Result<()> {
        at_most("feeds in a merge", self.feeds.len(), FOLLOWS_MAX)?;
        let (feeds, commands): (Vec<_>, Vec<_>) = queries
            .into_iter()
            .map(|(feed, query)| {
                let (name, query) = (self.name(feed), Command::Feed(query));
                let claim = claim_for(claim, &query);
                (feed, (name, query.with_claim(claim)))
            })
            .unzip();
        let mut replies = run_all::<A>(self.executor.router(), commands, self.options.clone());
        for feed in feeds {
            match replies.next().await {
                Some(Err(Failure::Dba(DbaError::WrongType { .. }))) if self.ignores_other_types => {
                }
                Some(result) => reply(feed, result?),
                None => break,
            }
        }
        Ok(())
    }

    /// Returns the stamp that splits the entries of `feed` into those older and those newer than `cursor`.
    fn stamp_at(&self, cursor: &TimelineCursor, feed: usize) -> EntryStamp {
        let eid = match (*self.name(feed)).cmp(cursor.feed()) {
            Ordering::Less => Eid(u64::MAX),
            Ordering::Equal => cursor.eid(),
            Ordering::Greater => Eid(0),
        };
        EntryStamp { time_ms: cursor.time_ms(), eid }
    }

    fn name(&self, feed: usize) -> Arc<[u8]> {
        self.feeds.get(feed).cloned().unwrap_or_default()
    }
}

/// Returns the query for the newest entries below `bound`, with its feed.
fn read_below(bound: Position, limit: usize, with_values: bool) -> (usize, FeedCommand) {
    let range = FeedRange { before: Some(bound.stamp()), ..FeedRange::default() };
    (bound.feed, FeedCommand::Read { range, limit: limit as u32, with_values })
}

/// Returns the lowest bound that includes the entry at `stamp`.
fn just_above(feed: usize, stamp: EntryStamp) -> Position {
    Position::new(feed, EntryStamp { eid: Eid(stamp.eid.0.saturating_add(1)), ..stamp })
}
