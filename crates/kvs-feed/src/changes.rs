//! A feed's stream of changes.
//!
//! An add writes nothing but its entry, so the stream is assembled on read from three sources: the entries, the
//! [log](crate::log) of edits and removals, and the trim point in the header. A [`FeedPosition`] has a counter for each.

use std::time::Duration;

use kvs_core::codec::Bytes;
use kvs_core::{Order, Result, Value};
use serde::{Deserialize, Serialize};

use crate::entry::Eid;
use crate::feed::Feed;
use crate::item::FeedItem;
use crate::log::{Action, Record};
use crate::position::FeedPosition;
use crate::range::{Budget, Span};
use crate::retention::View;

/// The shortest [`ChangePage::expires_in`], which limits how often a busy feed with a maximum age is read.
const EXPIRES_IN_MS_MIN: u64 = 100;

/// Where a stream of changes starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FeedStart {
    /// With the next change.
    Now,
    /// With an [`Added`](FeedEvent::Added) for each existing entry, oldest first.
    Beginning,
    /// With an [`Added`](FeedEvent::Added) for each of this many newest entries, oldest first.
    Newest(u64),
    /// With the first change after this position.
    After(FeedPosition),
}

/// What happened to a feed.
///
/// A reader that applies each event to a map from ids to entries ends up with the feed's entries. It should ignore edits
/// and removals of entries that it doesn't have: they are older than its start, or were removed before it read them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FeedEvent<T> {
    /// An entry was added.
    Added(FeedItem<T>),
    /// An entry got a new value and revision.
    Edited(FeedItem<T>),
    /// An entry was removed.
    Removed {
        /// The entry's id.
        eid: Eid,
        /// The entry's key, if it had one.
        key: Option<String>,
    },
    /// The oldest entries were removed: by retention, `remove_after` or `clear`. Consecutive trims may be merged.
    Trimmed {
        /// All entries up to and including this id are gone.
        through: Eid,
    },
    /// The stream can't continue from its position. The reader must forget all entries. An [`Added`](Self::Added) for
    /// each existing entry follows.
    Reset(ResetReason),
}

/// Why a stream was [reset](FeedEvent::Reset).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ResetReason {
    /// Entries or changes that the reader hadn't seen were trimmed.
    Trimmed,
    /// The feed was deleted, replaced or has expired. A new feed may have its name.
    Deleted,
}

/// An event, and the position from which to resume after it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedChange<T> {
    /// What happened.
    pub event: FeedEvent<T>,
    /// The position after the event.
    pub position: FeedPosition,
}

impl<T> FeedChange<T> {
    /// Converts the entry's value, if the event has one.
    pub fn try_map<U>(self, convert: impl FnOnce(T) -> Result<U>) -> Result<FeedChange<U>> {
        let event = match self.event {
            FeedEvent::Added(item) => FeedEvent::Added(item.try_map(convert)?),
            FeedEvent::Edited(item) => FeedEvent::Edited(item.try_map(convert)?),
            FeedEvent::Removed { eid, key } => FeedEvent::Removed { eid, key },
            FeedEvent::Trimmed { through } => FeedEvent::Trimmed { through },
            FeedEvent::Reset(reason) => FeedEvent::Reset(reason),
        };
        Ok(FeedChange { event, position: self.position })
    }
}

/// Consecutive changes, read from one snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ChangePage<T> {
    /// The changes, oldest first. There may be none even if there are [`more`](Self::more).
    pub changes: Vec<FeedChange<T>>,
    /// The position to continue from. It may be beyond that of the last change.
    pub position: FeedPosition,
    /// Whether the page ends before the feed's latest change.
    pub more: bool,
    /// The time until an entry or the whole feed expires. That is a change without a commit, so it wakes no waiter.
    pub expires_in: Option<Duration>,
}

impl<T> ChangePage<T> {
    /// Converts the entries' values.
    pub fn try_map<U>(self, mut convert: impl FnMut(T) -> Result<U>) -> Result<ChangePage<U>> {
        let Self { changes, position, more, expires_in } = self;
        let changes = changes.into_iter().map(|change| change.try_map(&mut convert));
        Ok(ChangePage { changes: changes.collect::<Result<_>>()?, position, more, expires_in })
    }

    fn push(&mut self, event: FeedEvent<T>) {
        self.changes.push(FeedChange { event, position: self.position });
    }
}

impl<T: Value> Feed<T> {
    /// Reads up to `limit` adds, edits and removals. A reset may precede them, and a trim may follow them.
    pub(crate) async fn changes(
        &self,
        start: FeedStart,
        limit: usize,
    ) -> Result<ChangePage<Bytes>> {
        let view = self.view().await?;
        let latest = view.position();
        let (position, reset) = self.first_position(&view, start).await?;
        let mut page = ChangePage { changes: Vec::new(), position, more: false, expires_in: None };
        if let Some(reason) = reset {
            page.push(FeedEvent::Reset(reason));
        }
        if limit == 0 {
            page.more = position != latest;
            return Ok(page);
        }
        page.more = !self.fill(&view, &mut page, limit).await?;
        if !page.more {
            // Trims have no place among the other changes. Reporting them only at the end keeps positions comparable.
            if latest.trimmed > page.position.trimmed {
                page.position.trimmed = latest.trimmed;
                page.push(FeedEvent::Trimmed { through: Eid(latest.trimmed) });
            }
            page.expires_in = self.next_expiry_ms(&view).await?.map(|at_ms| {
                Duration::from_millis(at_ms.saturating_sub(self.now_ms()).max(EXPIRES_IN_MS_MIN))
            });
        }
        Ok(page)
    }

    /// Returns the position to read from, and the reason if that isn't the requested one.
    async fn first_position(
        &self,
        view: &View,
        start: FeedStart,
    ) -> Result<(FeedPosition, Option<ResetReason>)> {
        let latest = view.position();
        let beginning = FeedPosition { added: view.floor, ..latest };
        let mut position = match start {
            FeedStart::Now => return Ok((latest, None)),
            FeedStart::Beginning => return Ok((beginning, None)),
            FeedStart::Newest(count) => {
                let newest = self.take(&view.state, view.span(), Order::Descending, count).await?;
                return Ok((FeedPosition { added: newest.after, ..latest }, None));
            }
            FeedStart::After(position) => position,
        };
        if position == FeedPosition::default() {
            position.epoch = latest.epoch;
        }
        // A position ahead of the feed stems from before a restore.
        let is_ahead = position.added > latest.added || position.logged > latest.logged;
        Ok(if position.epoch != latest.epoch || is_ahead {
            (beginning, Some(ResetReason::Deleted))
        } else if position.added < latest.trimmed || position.logged < view.state.log.dropped {
            (beginning, Some(ResetReason::Trimmed))
        } else {
            (position, None)
        })
    }

    /// Merges the entries and the log records after the page's position, in commit order. Returns whether it reached the
    /// end of both.
    async fn fill(&self, view: &View, page: &mut ChangePage<Bytes>, limit: usize) -> Result<bool> {
        let mut budget = Budget::new(limit);
        let records = self.log_after(&view.state, page.position.logged, limit).await?;
        let last_read = records.last().map_or(page.position.logged, |(number, _)| *number);
        for (number, Record { head, eid, action, .. }) in records {
            if !self.fill_adds(view, page, head, &mut budget).await? {
                return Ok(false);
            }
            let event = match action {
                Action::Removed { key } => Some(FeedEvent::Removed { eid, key }),
                Action::Edited => match self.live_item(view, eid).await? {
                    Some(item) => Some(FeedEvent::Edited(self.as_of(view, item, number).await?)),
                    None => None,
                },
            };
            let bytes = match &event {
                Some(FeedEvent::Edited(item)) => item.size(),
                Some(FeedEvent::Removed { key: Some(key), .. }) => key.len(),
                _ => 0,
            };
            if !budget.take(bytes) {
                return Ok(false);
            }
            page.position.logged = number;
            if let Some(event) = event {
                page.push(event);
            }
        }
        Ok(last_read == view.state.log.last
            && self.fill_adds(view, page, view.state.last, &mut budget).await?)
    }

    /// Appends the adds up to the id `through`. Returns whether all of them fit.
    async fn fill_adds(
        &self,
        view: &View,
        page: &mut ChangePage<Bytes>,
        through: u64,
        budget: &mut Budget,
    ) -> Result<bool> {
        let span = Span { after: page.position.added.max(view.floor), through };
        let mut entries = self.cursor(span, Order::Ascending, budget.items());
        while let Some(item) = entries.next().await? {
            let item = self.as_of(view, item, page.position.logged).await?;
            if !budget.take(item.size()) {
                return Ok(false);
            }
            page.position.added = item.eid.0;
            page.push(FeedEvent::Added(item));
        }
        page.position.added = page.position.added.max(through);
        Ok(true)
    }
}
