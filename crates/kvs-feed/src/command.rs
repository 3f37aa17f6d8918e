//! Feed commands.

use kvs_core::codec::{Bytes, Encoded, Raw};
use kvs_core::entity::lifecycle::RowLayout;
use kvs_core::entity::operation::{
    Access, Context, LifecycleStep, Operation, Output, Since, page_items,
};
use kvs_core::env::Env;
use kvs_core::limits::VALUE_BYTES_MAX;
use kvs_core::{Batch, BoxStream, DbaError, Result, Value, stream};
use serde::{Deserialize, Serialize};

use crate::entry::{Eid, Entry};
use crate::feed::{Feed, append};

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
        match self {
            Self::Get { .. } | Self::Page { .. } | Self::Prev { .. } | Self::Len => true,
            Self::Newer { .. } => true,
            Self::Add { .. }
            | Self::AddAll { .. }
            | Self::Remove { .. }
            | Self::RemoveAfter { .. }
            | Self::Clear
            | Self::Cleanup => false,
        }
    }
}

impl Operation for FeedCommand {
    const TYPE: &'static str = Feed::<Raw>::TYPE;
    const LAYOUT: Option<RowLayout> = Some(Feed::<Raw>::LAYOUT);
    type Error = DbaError;

    fn access(&self) -> Access {
        match self {
            Self::Page { limit: 2.., .. } => Access::ReadSnapshot,
            _ if self.is_query() => Access::ReadRow,
            _ => Access::Write,
        }
    }

    fn lifecycle(step: LifecycleStep) -> Option<Self> {
        match step {
            LifecycleStep::Clear => Some(Self::Clear),
            LifecycleStep::Cleanup => Some(Self::Cleanup),
            _ => None,
        }
    }

    fn leaves_garbage(&self) -> bool {
        matches!(self, Self::Remove { .. } | Self::RemoveAfter { .. } | Self::Clear)
    }

    fn since(&self) -> Since {
        match self {
            Self::AddAll { .. } | Self::Newer { .. } => Since::SecondRelease,
            _ => Since::FirstRelease,
        }
    }

    /// Checks that each new entry starts with the tag of its encoding.
    fn check(&self) -> Result<()> {
        match self {
            Self::Add { entry } => Encoded::check(&entry.0),
            Self::AddAll { entries } => {
                entries.iter().try_for_each(|entry| Encoded::check(&entry.0))
            }
            _ => Ok(()),
        }
    }

    fn is_header_only(&self) -> bool {
        matches!(self, Self::Add { .. } | Self::AddAll { .. })
    }

    fn apply_to_header(
        &self,
        name: &[u8],
        header: Option<&[u8]>,
        _: &Env,
    ) -> Result<(Output, Batch)> {
        match self {
            Self::Add { entry } => {
                let (eid, writes) = append(name, header, vec![entry.0.clone()])?;
                Ok((Output::new(eid), writes))
            }
            Self::AddAll { entries } => {
                let added = entries.iter().map(|Bytes(entry)| entry.clone()).collect();
                let (first, writes) = append(name, header, added)?;
                let eids: Vec<_> = (first.0..).map(Eid).take(entries.len()).collect();
                Ok((Output::new(eids), writes))
            }
            _ => Err(DbaError::decode("command", "it needs more than the feed's header")),
        }
    }

    async fn apply(self, context: Context<'_>) -> Result<Output> {
        let feed =
            Feed::<Raw>::new(context.rows.clone(), context.name).with(context.options.clone());
        Ok(match self {
            Self::Add { .. } | Self::AddAll { .. } => context.apply_to_header(self).await?,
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
        })
    }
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
