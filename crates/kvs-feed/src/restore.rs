//! Restoring exported entries with their original ids, times, keys and revisions.

use std::collections::BTreeMap;

use kvs_core::codec::Bytes;
use kvs_core::limits::{at_most, transaction_ops_max};
use kvs_core::{Batch, DbaError, Order, Result, Value};

use crate::entry::{Eid, entry_key};
use crate::feed::{Feed, check_count};
use crate::item::{Added, FeedItem};
use crate::range::Span;
use crate::state::State;

/// The highest id that can be restored. Later ids still fit into a signed 64-bit integer.
const EID_MAX: u64 = 1 << 62;

impl<T: Value> Feed<T> {
    /// Adds `items`, and raises the head to at least `head`. Runs only inside a command.
    pub(crate) async fn restore(&self, items: &[FeedItem<Bytes>], head: Eid) -> Result<Added> {
        check_count(items.len())?;
        let view = self.view().await?;
        let mut state = view.state;
        let new_head = items.iter().map(|item| item.eid.0).fold(head.0.max(state.last), u64::max);
        match items.first() {
            Some(first) if first.eid.0 <= state.last && first.eid.0 > 0 => {
                return Ok(Added::Conflict { head: Eid(state.last) });
            }
            None if new_head == state.last => return Ok(Added::New(Eid(state.last))),
            _ if new_head > EID_MAX => return Err(refusal(Eid(new_head), "has an id above 2^62")),
            first if state.len == 0 => {
                state.last =
                    first.map_or(new_head, |first| first.eid.0.saturating_sub(1).max(state.last));
                state.floor = state.last;
            }
            _ => {}
        }
        self.upgrade(&mut state);
        self.delete_leftovers(Span { after: state.last, through: new_head }).await?;

        let (mut batch, mut keys) = (Batch::new(), BTreeMap::new());
        for item in items {
            if let Some(key) = item.key.as_deref()
                && (self.find_key(&view, key).await?.is_some()
                    || keys.insert(key, item.eid).is_some())
            {
                return Err(refusal(item.eid, "has the key of another entry"));
            }
            self.count_restored(&mut state, item)?;
            batch = batch.put(entry_key(item.eid), item.to_row()?);
        }
        state.last = new_head;
        self.write_keys(&mut state, keys).await?;
        self.write_adds(state, batch, items.len()).await?;
        Ok(Added::New(Eid(new_head)))
    }

    /// Checks that `item` may follow the feed's last entry, and counts it.
    fn count_restored(&self, state: &mut State, item: &FeedItem<Bytes>) -> Result<()> {
        if item.eid.0 <= state.last {
            return Err(refusal(item.eid, "doesn't have a higher id than the entry before it"));
        }
        if item.stamp().time_ms < state.time_ms {
            return Err(refusal(item.eid, "is older than the entry before it"));
        }
        if item.revision == 0 {
            return Err(refusal(item.eid, "has the revision 0"));
        }
        match item.time_ms {
            Some(time_ms) => state.advance_time(time_ms),
            None => state.untimed_ms = self.now_ms(),
        }
        (state.last, state.len) = (item.eid.0, state.len + 1);
        Ok(())
    }

    /// Deletes the rows that a deleted feed has left in `span`. They would show in the gaps between restored ids.
    async fn delete_leftovers(&self, span: Span) -> Result<()> {
        let mut deleted = 0;
        let mut next = (span.width() > 0).then(|| span.scan(Order::Descending));
        while let Some(scan) = next {
            let page = self.rows.scan(&scan).await?;
            deleted += page.len();
            at_most(
                "rows of a deleted feed that await garbage collection",
                deleted,
                transaction_ops_max(1) / 2,
            )?;
            self.rows
                .write(page.rows().map(|row| row.clustering).fold(Batch::new(), Batch::delete))
                .await?;
            next = page.resume.map(|token| scan.resume(token));
        }
        Ok(())
    }
}

fn refusal(eid: Eid, problem: &str) -> DbaError {
    DbaError::encode("feed entry", format!("entry {eid} {problem}; nothing was added"))
}
