//! Retention, and the view of a feed that obeys it.
//!
//! Trimming raises the feed's floor. A plain add sees only the header, so it can trim only if no ids are missing, and
//! entries age without any write. Each command therefore first derives the effective floor: its [`View`].
//!
//! The rows of trimmed entries are deleted later: by every 256th add, or by the garbage collector if the feed is idle.

use std::time::Duration;

use kvs_core::limits::LimitError;
use kvs_core::{Batch, Order, Result, Value};
use serde::{Deserialize, Serialize};

use crate::entry::Eid;
use crate::feed::Feed;
use crate::item::FeedInfo;
use crate::position::FeedPosition;
use crate::range::{Near, Span};
use crate::state::State;

/// How often a reader without the lock counts entries while writes keep removing them. It then accepts the last count.
const COUNTS_MAX: usize = 8;

/// Which entries a feed keeps. The default keeps all. With both limits, an entry is trimmed once it exceeds either.
///
/// ```
/// use std::time::Duration;
/// use kvs_feed::Retention;
///
/// let last_day = Retention::default().max_entries(1_000).max_age(Duration::from_secs(86_400));
/// assert_eq!(last_day.max_entries, Some(1_000));
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// The maximum number of entries: at least 1.
    pub max_entries: Option<u64>,
    /// The age at which an entry is trimmed: at least 1 ms. An edit doesn't renew an entry. An entry without a time
    /// ages from the feed's first write in version 2 of the format.
    pub max_age: Option<Duration>,
}

impl Retention {
    /// Sets the maximum number of entries.
    #[must_use]
    pub fn max_entries(self, entries: u64) -> Self {
        Self { max_entries: Some(entries), ..self }
    }

    /// Sets the maximum age.
    #[must_use]
    pub fn max_age(self, age: Duration) -> Self {
        Self { max_age: Some(age), ..self }
    }

    fn max_age_ms(&self) -> Option<u64> {
        self.max_age.map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX))
    }

    fn check(&self) -> Result<(), LimitError> {
        let zero = |what| Err(LimitError { what, found: 0, limit: 1 });
        match (self.max_entries, self.max_age_ms()) {
            (Some(0), _) => zero("number of entries that a feed retains"),
            (_, Some(0)) => zero("time in ms that a feed retains entries"),
            _ => Ok(()),
        }
    }
}

/// A feed as its readers see it.
pub(crate) struct View {
    /// The stored state, trimmed to the maximum number of entries.
    pub(crate) state: State,
    /// The state's floor, raised above the entries that are too old. Writes don't store it: this node's clock may be
    /// wrong, so only a cleanup trims by age, with a confirmed time.
    pub(crate) floor: u64,
}

impl View {
    /// Returns the ids that entries may have.
    pub(crate) fn span(&self) -> Span {
        Span { after: self.floor, through: self.state.last }
    }

    pub(crate) fn contains(&self, eid: Eid) -> bool {
        self.floor < eid.0 && eid.0 <= self.state.last
    }

    /// Returns the position after the latest change.
    pub(crate) fn position(&self) -> FeedPosition {
        let State { epoch, last, floor, trimmed, log, .. } = self.state;
        let trimmed = if self.floor > floor { self.floor } else { trimmed };
        FeedPosition { epoch, added: last, logged: log.last, trimmed }
    }
}

impl<T: Value> Feed<T> {
    /// Reads the header and applies the retention.
    pub(crate) async fn view(&self) -> Result<View> {
        let state = self.trimmed_state(None).await?;
        let floor = match state.retention.max_age {
            Some(_) => self.floor_at(&state, self.now_ms()).await?,
            None => state.floor,
        };
        Ok(View { state, floor })
    }

    /// Reads the state, and trims it to the maximum number of entries. With `now_ms`, also to the maximum age.
    pub(crate) async fn trimmed_state(&self, now_ms: Option<u64>) -> Result<State> {
        let mut stored = self.state().await?;
        let mut state = stored;
        for _ in 0..COUNTS_MAX {
            state = stored;
            self.trim_excess(&mut state).await?;
            if let Some(now_ms) = now_ms {
                let floor = self.floor_at(&state, now_ms).await?;
                self.trim(&mut state, floor).await?;
            }
            if !stored.has_gaps() || state.floor == stored.floor {
                break;
            }
            // Rows were counted. Without the lock, a concurrent write may have deleted some of them.
            let before = std::mem::replace(&mut stored, self.state().await?);
            if (before.floor, before.log.last) == (stored.floor, stored.log.last) {
                break;
            }
        }
        Ok(state)
    }

    /// Trims `state` to the maximum number of entries.
    pub(crate) async fn trim_excess(&self, state: &mut State) -> Result<()> {
        let excess = state.excess();
        if excess > 0 {
            let oldest = self.take(state, state.span(), Order::Ascending, excess).await?;
            state.trim(oldest.through, excess);
        }
        Ok(())
    }

    /// Raises the floor of `state`, and returns the number of entries that this removes.
    pub(crate) async fn trim(&self, state: &mut State, floor: u64) -> Result<u64> {
        let floor = floor.clamp(state.floor, state.last);
        let (below, above) =
            (Span { through: floor, ..state.span() }, Span { after: floor, ..state.span() });
        let removed = if below.width() <= above.width() {
            self.count_in(state, below, u64::MAX).await?
        } else {
            state.len.saturating_sub(self.count_in(state, above, u64::MAX).await?)
        };
        state.trim(floor, removed);
        Ok(removed)
    }

    /// Returns the floor that hides the entries which are too old at `now_ms`.
    async fn floor_at(&self, state: &State, now_ms: u64) -> Result<u64> {
        let cutoff_ms = state.retention.max_age_ms().and_then(|age_ms| now_ms.checked_sub(age_ms));
        let Some(cutoff_ms) = cutoff_ms else { return Ok(state.floor) };
        let is_old = |time_ms: Option<u64>| time_ms.unwrap_or(state.untimed_ms) <= cutoff_ms;
        let oldest = self.cursor(state.span(), Order::Ascending, 1).next().await?;
        match oldest.filter(|oldest| is_old(oldest.time_ms)) {
            Some(oldest) => {
                let rest = Span { after: oldest.eid.0, ..state.span() };
                self.search(rest, Near::Oldest, |item| is_old(item.time_ms)).await
            }
            None => Ok(state.floor),
        }
    }

    /// Returns when the oldest entry or the whole feed expires, whichever is first.
    pub(crate) async fn next_expiry_ms(&self, view: &View) -> Result<Option<u64>> {
        let mut entry_ms = None;
        if let Some(age_ms) = view.state.retention.max_age_ms()
            && let Some(oldest) = self.cursor(view.span(), Order::Ascending, 1).next().await?
        {
            entry_ms = Some(oldest.time_ms.unwrap_or(view.state.untimed_ms).saturating_add(age_ms));
        }
        Ok(entry_ms.into_iter().chain(view.state.expires_at_ms).min())
    }

    /// Replaces the retention, and creates the feed if it doesn't exist. Returns the number of entries that this trims.
    pub(crate) async fn set_retention(&self, retention: Retention) -> Result<u64> {
        retention.check()?;
        let now_ms = self.agreed_ms();
        // Entries that the old retention has hidden must not come back.
        let mut state = self.trimmed_state(Some(now_ms)).await?;
        self.upgrade(&mut state);
        state.retention = retention;
        let len = state.len;
        self.trim_excess(&mut state).await?;
        let floor = self.floor_at(&state, now_ms).await?;
        self.trim(&mut state, floor).await?;
        self.write(&state, Batch::new().making_room()).await?;
        Ok(len - state.len)
    }

    pub(crate) async fn info(&self) -> Result<FeedInfo> {
        let state = self.trimmed_state(Some(self.now_ms())).await?;
        let position = View { state, floor: state.floor }.position();
        let State { len, last, time_ms, retention, .. } = state;
        let time_ms = (time_ms > 0).then_some(time_ms);
        Ok(FeedInfo { len, head: Eid(last), time_ms, retention, position })
    }
}
