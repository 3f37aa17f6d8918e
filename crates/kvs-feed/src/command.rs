//! Feed commands.

use kvs_core::codec::{Bytes, Encoded, Raw};
use kvs_core::entity::header;
use kvs_core::entity::lifecycle::RowLayout;
use kvs_core::entity::operation::{
    Access, Context, LifecycleStep, Operation, Output, PAGE_ITEMS_MAX, page_items,
};
use kvs_core::entity::typed::{self, ValueUse};
use kvs_core::env::Env;
use kvs_core::limits::VALUE_BYTES_MAX;
use kvs_core::{Batch, BoxStream, DbaError, Result, Value, stream};
use serde::{Deserialize, Serialize};

use crate::changes::FeedStart;
use crate::entry::{Eid, Entry};
use crate::feed::{Feed, append_to};
use crate::item::{EntryRef, FeedItem};
use crate::range::FeedRange;
use crate::retention::Retention;
use crate::state::State;

/// A feed command or query. Entries are encoded as [`Value`]s.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum FeedCommand {
    /// Adds an entry. Returns its [`Eid`].
    Add {
        /// The encoded entry.
        entry: Bytes,
    },
    /// Removes an entry. Returns whether it existed.
    Remove {
        /// The entry's id.
        eid: Eid,
    },
    /// Removes all entries older than `eid`. Returns their number (`u64`).
    RemoveAfter {
        /// The id of the oldest entry to keep.
        eid: Eid,
    },
    /// Removes all entries. Returns their number (`u64`).
    Clear,
    /// Runs one step of garbage collection. Returns [`Cleaned`](crate::Cleaned).
    Cleanup,
    /// Returns an entry as an optional [`FeedEntry`].
    Get {
        /// The entry's id.
        eid: Eid,
    },
    /// Returns a [`FeedPage`] of entries, newest first.
    Page {
        /// The id to start from; `None` starts at the newest entry.
        from: Option<Eid>,
        /// The maximum number of entries.
        limit: u32,
    },
    /// Returns the next newer entry as an optional [`FeedEntry`].
    Prev {
        /// The id of the older entry.
        eid: Eid,
    },
    /// Returns the number of entries (`u64`).
    Len,
    /// Adds entries atomically. Returns a list of their [`Eid`]s.
    AddAll {
        /// The encoded entries, oldest first.
        entries: Vec<Bytes>,
    },
    /// Returns a list of the [`FeedEntry`]s newer than `eid`, oldest first. The list has the size limit of a
    /// [`FeedPage`], and is empty only if there is no newer entry.
    Newer {
        /// The id to start after.
        eid: Eid,
        /// The maximum number of entries.
        limit: u32,
    },
    /// Atomically adds the entries whose keys don't exist. Returns an [`Added`](crate::Added) for each entry.
    AddWith {
        /// The optional keys and the encoded entries, oldest first.
        entries: Vec<(Option<String>, Bytes)>,
        /// The head that the feed must have.
        if_head: Option<Eid>,
    },
    /// Replaces or adds the entry with a key. Returns [`Written`](crate::Written).
    Put {
        /// The entry's key.
        key: String,
        /// The encoded entry.
        entry: Bytes,
    },
    /// Replaces an entry's value. Returns an optional [`Written`](crate::Written).
    Edit {
        /// The entry to change.
        target: EntryRef,
        /// The encoded value.
        entry: Bytes,
    },
    /// Removes an entry. Returns its [`Eid`] if it existed.
    RemoveItem {
        /// The entry to remove.
        target: EntryRef,
    },
    /// Replaces the retention. Returns the number of entries that this trims (`u64`).
    SetRetention {
        /// The new retention.
        retention: Retention,
    },
    /// Adds entries with their original metadata. Returns [`Added`](crate::Added).
    Restore {
        /// The encoded entries, oldest first.
        items: Vec<FeedItem<Bytes>>,
        /// The lowest head that the feed has afterwards.
        head: Eid,
    },
    /// Returns an optional [`FeedItem`] of [`Bytes`].
    Item {
        /// The entry to return.
        target: EntryRef,
    },
    /// Returns an [`ItemPage`](crate::ItemPage) of [`Bytes`].
    Read {
        /// The entries and their order.
        range: FeedRange,
        /// The maximum number of entries.
        limit: u32,
        /// Whether to return the values. Otherwise they are empty.
        with_values: bool,
    },
    /// Returns the number of entries in a range (`u64`).
    Count {
        /// The entries to count.
        range: FeedRange,
        /// The number at which to stop.
        cap: u64,
    },
    /// Returns [`FeedInfo`](crate::FeedInfo).
    Info,
    /// Returns a [`ChangePage`](crate::ChangePage) of [`Bytes`].
    Changes {
        /// Where the page starts.
        start: FeedStart,
        /// The maximum number of adds, edits and removals.
        limit: u32,
    },
    /// Returns an upper bound on the entries' [stamps](crate::EntryStamp), or `None` if there are certainly no entries.
    /// Reads only the header.
    Newest,
}

/// An encoded feed entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedEntry {
    /// The entry's id.
    pub eid: Eid,
    /// The encoded value.
    pub value: Bytes,
}

impl FeedEntry {
    /// Decodes the value.
    pub fn decode<T: Value>(self) -> Result<Entry<T>> {
        Ok(Entry { eid: self.eid, value: T::from_bytes(&self.value.0)? })
    }
}

impl From<Entry<Raw>> for FeedEntry {
    fn from(Entry { eid, value: Raw(value) }: Entry<Raw>) -> Self {
        Self { eid, value: Bytes(value) }
    }
}

/// A page of entries from one snapshot, newest first. It ends at the requested limit, or before the entry that would
/// take it past 16 MiB.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedPage {
    /// The entries.
    pub entries: Vec<FeedEntry>,
    /// The id that the next page starts from; `None` on the last page.
    pub next: Option<Eid>,
}

impl FeedCommand {
    /// Returns whether the command only reads.
    pub fn is_query(&self) -> bool {
        self.access() != Access::Write
    }

    /// Returns the header that a copy of this feed has in `epoch`, without a TTL.
    #[doc(hidden)]
    pub fn with_epoch(header: &[u8], epoch: u64) -> Result<Vec<u8>> {
        let mut state = State::read(b"", Some(header))?;
        if state.is_upgraded() {
            state.fork_with(|| (epoch as u32).max(1));
        }
        state.expires_at_ms = None;
        state.header()
    }

    /// Returns the header of a restored feed, whose readers must start again because its history diverges from the original's. Returns
    /// `None` for the header of another type, or of a feed that has no stream of changes yet.
    ///
    /// ```
    /// use kvs_core::{entity::header, env::Env};
    ///
    /// let list = header::encode("list", &1_u64)?;
    /// assert_eq!(kvs_feed::FeedCommand::restored_header(&list, &Env::system()), None);
    /// # Ok::<(), kvs_core::DbaError>(())
    /// ```
    pub fn restored_header(header: &[u8], env: &Env) -> Option<Vec<u8>> {
        let header = Some(header).filter(|it| header::is_kind(it, Self::TYPE))?;
        let mut state = State::read(b"", Some(header)).ok().filter(State::is_upgraded)?;
        state.renew_epoch(env);
        Some(typed::with_shapes_of(&state.header().ok()?, header))
    }

    /// Returns the entries of a plain add.
    fn plain_entries(&self) -> Option<&[Bytes]> {
        match self {
            Self::Add { entry } => Some(std::slice::from_ref(entry)),
            Self::AddAll { entries } => Some(entries),
            _ => None,
        }
    }

    /// Returns the reply to a plain add whose first entry got the id `first`.
    fn added(&self, first: Eid) -> Output {
        match self {
            Self::AddAll { entries } => {
                Output::new((first.0..).map(Eid).take(entries.len()).collect::<Vec<_>>())
            }
            _ => Output::new(first),
        }
    }

    async fn run(self, context: Context<'_>) -> Result<Output> {
        let feed = open(context);
        Ok(match self {
            Self::Add { .. } | Self::AddAll { .. } => {
                self.added(feed.add_plain(self.plain_entries().unwrap_or_default()).await?)
            }
            Self::Remove { eid } => Output::new(feed.remove(eid).await?),
            Self::RemoveAfter { eid } => Output::new(feed.remove_after(eid).await?),
            Self::Clear => Output::new(feed.clear().await?),
            Self::Cleanup => Output::new(feed.cleanup_step().await?),
            Self::Get { eid } => Output::new(feed.get(eid).await?.map(FeedEntry::from)),
            Self::Page { from, limit } => Output::new(page(&feed, from, page_items(limit)).await?),
            Self::Prev { eid } => Output::new(feed.prev(eid).await?.map(FeedEntry::from)),
            Self::Len => Output::new(feed.len().await?),
            Self::Newer { eid, limit } => {
                Output::new(read_entries(feed.newer(eid), page_items(limit)).await?.0)
            }
            Self::AddWith { entries, if_head } => {
                Output::new(feed.add_with(&entries, if_head).await?)
            }
            Self::Put { key, entry } => Output::new(feed.put(key, entry).await?),
            Self::Edit { target, entry } => Output::new(feed.edit(&target, entry).await?),
            Self::RemoveItem { target } => Output::new(feed.remove_item(&target).await?),
            Self::SetRetention { retention } => Output::new(feed.set_retention(retention).await?),
            Self::Restore { items, head } => Output::new(feed.restore(&items, head).await?),
            Self::Item { target } => Output::new(feed.find(&feed.view().await?, &target).await?),
            Self::Read { range, limit, with_values } => {
                Output::new(feed.read(range, page_items(limit), with_values).await?)
            }
            Self::Count { range, cap } => Output::new(feed.count(range, cap).await?),
            Self::Newest => newest(&feed.state().await?),
            Self::Info => Output::new(feed.info().await?),
            Self::Changes { start, limit } => {
                Output::new(feed.changes(start, limit.min(PAGE_ITEMS_MAX) as usize).await?)
            }
        })
    }
}

impl Operation for FeedCommand {
    const TYPE: &'static str = Feed::<Raw>::TYPE;
    const LAYOUT: Option<RowLayout> = Some(Feed::<Raw>::LAYOUT);
    type Error = DbaError;

    fn access(&self) -> Access {
        match self {
            Self::Page { limit: 2.., .. }
            | Self::Read { limit: 2.., .. }
            | Self::Count { .. }
            | Self::Changes { .. } => Access::ReadSnapshot,
            Self::Get { .. }
            | Self::Page { .. }
            | Self::Prev { .. }
            | Self::Len
            | Self::Newer { .. }
            | Self::Item { .. }
            | Self::Read { .. }
            | Self::Info
            | Self::Newest => Access::ReadRow,
            Self::Add { .. }
            | Self::AddAll { .. }
            | Self::Remove { .. }
            | Self::RemoveAfter { .. }
            | Self::Clear
            | Self::Cleanup
            | Self::AddWith { .. }
            | Self::Put { .. }
            | Self::Edit { .. }
            | Self::RemoveItem { .. }
            | Self::SetRetention { .. }
            | Self::Restore { .. } => Access::Write,
        }
    }

    fn value_use(&self) -> Option<ValueUse> {
        Some(match self {
            Self::Remove { .. }
            | Self::RemoveAfter { .. }
            | Self::RemoveItem { .. }
            | Self::Clear
            | Self::Cleanup
            | Self::Len
            | Self::SetRetention { .. }
            | Self::Read { with_values: false, .. }
            | Self::Count { .. }
            | Self::Info
            | Self::Newest => ValueUse::Nothing,
            _ => ValueUse::Values,
        })
    }

    fn is_empty_header(header: &[u8]) -> Option<bool> {
        State::read(b"", Some(header)).ok().map(|state| state.len == 0)
    }

    fn lifecycle(step: LifecycleStep) -> Option<Self> {
        match step {
            LifecycleStep::Clear => Some(Self::Clear),
            LifecycleStep::Cleanup => Some(Self::Cleanup),
            _ => None,
        }
    }

    fn leaves_garbage(&self) -> bool {
        !(self.is_query() || self.is_header_only() || matches!(self, Self::Cleanup))
    }

    /// Checks that each new entry starts with the tag of its encoding.
    fn check(&self) -> Result<()> {
        let check = |entry: &Bytes| Encoded::check(&entry.0);
        match self {
            Self::Put { entry, .. } | Self::Edit { entry, .. } => check(entry),
            Self::AddWith { entries, .. } => entries.iter().try_for_each(|(_, entry)| check(entry)),
            Self::Restore { items, .. } => items.iter().try_for_each(|item| check(&item.value)),
            _ => self.plain_entries().unwrap_or_default().iter().try_for_each(check),
        }
    }

    fn is_header_only(&self) -> bool {
        self.plain_entries().is_some() || matches!(self, Self::Newest)
    }

    fn needs_rows(&self, header: &[u8]) -> bool {
        let added = self.plain_entries().map_or(0, <[Bytes]>::len);
        State::with_retention(header).is_some_and(|mut state| {
            state.last += added as u64;
            state.is_trim_due(added)
        })
    }

    fn apply_to_header(
        &self,
        name: &[u8],
        header: Option<&[u8]>,
        env: &Env,
    ) -> Result<(Output, Batch)> {
        if matches!(self, Self::Newest) {
            return Ok((newest(&State::read(name, header)?), Batch::new()));
        }
        let Some(entries) = self.plain_entries() else {
            return Err(DbaError::decode("command", "it needs more than the feed's header"));
        };
        let mut state = State::read(name, header.filter(|_| !entries.is_empty()))?;
        state.upgrade(env);
        let values = entries.iter().map(|entry| entry.0.as_slice());
        let (first, writes) = append_to(state, values, env.clock.now_ms())?;
        Ok((self.added(first), writes))
    }

    async fn apply(self, context: Context<'_>) -> Result<Output> {
        Box::pin(self.run(context)).await
    }

    /// Gives the copy its own epoch, because its history diverges from that of the original.
    async fn after_copy(context: Context<'_>) -> Result<bool> {
        let env = context.env;
        let feed = open(context);
        let mut state = feed.state().await?;
        if state.is_upgraded() {
            state.fork(env);
            feed.write(&state, Batch::new()).await?;
        }
        Ok(false)
    }
}

fn newest(state: &State) -> Output {
    Output::new((state.len > 0).then(|| state.newest()))
}

fn open(context: Context<'_>) -> Feed<Raw> {
    let Context { rows, name, options, env, .. } = context;
    let mut feed = Feed::new(rows, name).with(options.clone()).with_env(env.clone());
    // Some queries run without the lock, also while their caller's transaction holds it.
    feed.rows = feed.rows.unpinned();
    feed
}

async fn page(feed: &Feed<Raw>, from: Option<Eid>, limit: usize) -> Result<FeedPage> {
    let (entries, next) = read_entries(feed.all(from), limit).await?;
    if next.is_some() {
        return Ok(FeedPage { entries, next });
    }
    // If the next older entry was removed, the next page starts at the one after it.
    let last = entries.last().filter(|_| entries.len() == limit);
    let next = last.and_then(|last| last.eid.0.checked_sub(1)).filter(|older| *older > 0).map(Eid);
    Ok(FeedPage { entries, next })
}

/// Reads up to `limit` entries and 16 MiB. If the size limit ends the page, also returns the id of the first omitted
/// entry.
async fn read_entries(
    mut all: BoxStream<'_, Entry<Raw>>,
    limit: usize,
) -> Result<(Vec<FeedEntry>, Option<Eid>)> {
    let (mut entries, mut bytes) = (Vec::new(), 0);
    while entries.len() < limit
        && let Some(entry) = stream::next(&mut all).await.transpose()?
    {
        bytes += entry.value.0.len();
        if bytes > VALUE_BYTES_MAX && !entries.is_empty() {
            return Ok((entries, Some(entry.eid)));
        }
        entries.push(entry.into());
    }
    Ok((entries, None))
}
