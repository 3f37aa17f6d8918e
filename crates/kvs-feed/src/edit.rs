//! Keys, conditional adds, edits and removals.
//!
//! All but [`Feed::remove_item`] run only inside a command, which holds the feed's lock and makes its writes atomic.

use std::collections::BTreeMap;

use kvs_core::codec::Bytes;
use kvs_core::limits::{LimitError, at_most};
use kvs_core::{Batch, Op, Result, Value};

use crate::entry::{self, Eid, entry_key, mark_key};
use crate::feed::{Feed, check_count};
use crate::item::{Added, ENTRY_KEY_BYTES_MAX, EntryRef, FeedItem, Written};
use crate::log::Action;
use crate::retention::View;
use crate::state::State;

impl<T: Value> Feed<T> {
    /// Returns the entry that `target` selects.
    pub(crate) async fn find(
        &self,
        view: &View,
        target: &EntryRef,
    ) -> Result<Option<FeedItem<Bytes>>> {
        match target {
            EntryRef::Eid(eid) => self.live_item(view, *eid).await,
            EntryRef::Key(key) => self.find_key(view, key).await,
        }
    }

    pub(crate) async fn find_key(&self, view: &View, key: &str) -> Result<Option<FeedItem<Bytes>>> {
        if key.is_empty() {
            return Err(LimitError {
                what: "length in bytes of an empty entry key",
                found: 0,
                limit: 1,
            }
            .into());
        }
        at_most("length in bytes of an entry key", key.len(), ENTRY_KEY_BYTES_MAX)?;
        match self.eid_of(&view.state, key).await? {
            Some(eid) => self.live_item(view, eid).await,
            None => Ok(None),
        }
    }

    /// Returns the id of the last entry that had `key`. That entry may have been trimmed.
    pub(crate) async fn eid_of(&self, state: &State, key: &str) -> Result<Option<Eid>> {
        if !state.has_keys || key.len() > ENTRY_KEY_BYTES_MAX {
            return Ok(None);
        }
        self.rows.get(state.key_row(key)).await?.map(|row| Eid::from_bytes(&row)).transpose()
    }

    /// Writes the rows that map `keys` to their ids.
    pub(crate) async fn write_keys(
        &self,
        state: &mut State,
        keys: BTreeMap<&str, Eid>,
    ) -> Result<()> {
        if keys.is_empty() {
            return Ok(());
        }
        state.has_keys = true;
        let mut batch = Batch::new();
        for (key, eid) in keys {
            batch.push(Op::Put { clustering: state.key_row(key), value: eid.to_bytes()? });
        }
        self.rows.write(batch).await
    }

    /// Adds entries without keys, and returns the first id.
    pub(crate) async fn add_plain(&self, entries: &[Bytes]) -> Result<Eid> {
        if entries.is_empty() {
            return Ok(Eid(0));
        }
        check_count(entries.len())?;
        let entries = entries.iter().map(|entry| (None, entry.0.as_slice())).collect();
        self.add_new(self.state().await?, entries).await
    }

    /// Adds the entries whose keys don't exist, provided that the head is `if_head`.
    pub(crate) async fn add_with(
        &self,
        entries: &[(Option<String>, Bytes)],
        if_head: Option<Eid>,
    ) -> Result<Vec<Added>> {
        check_count(entries.len())?;
        let view = self.view().await?;
        let head = Eid(view.state.last);
        let (mut outcomes, mut new, mut new_keys) = (Vec::new(), Vec::new(), BTreeMap::new());
        for (key, Bytes(value)) in entries {
            let key = key.as_deref();
            let existing = match key {
                Some(key) => self.find_key(&view, key).await?.map(|item| item.eid),
                None => None,
            };
            outcomes.push(match existing.or_else(|| new_keys.get(key?).copied()) {
                Some(eid) => Added::Exists(eid),
                None if if_head.is_some_and(|expected| expected != head) => {
                    Added::Conflict { head }
                }
                None => {
                    new.push((key, value.as_slice()));
                    let eid = Eid(head.0 + new.len() as u64);
                    new_keys.extend(key.map(|key| (key, eid)));
                    Added::New(eid)
                }
            });
        }
        if !new.is_empty() {
            self.add_new(view.state, new).await?;
        }
        Ok(outcomes)
    }

    /// Adds entries whose keys are unused, and returns the first id.
    async fn add_new(&self, mut state: State, entries: Vec<(Option<&str>, &[u8])>) -> Result<Eid> {
        self.upgrade(&mut state);
        let (first, now_ms) = (Eid(state.last + 1), self.now_ms());
        let (mut batch, mut keys) = (Batch::new(), BTreeMap::new());
        for &(key, value) in &entries {
            batch.push(state.add(value, key, now_ms)?);
            keys.extend(key.map(|key| (key, Eid(state.last))));
        }
        self.write_keys(&mut state, keys).await?;
        self.write_adds(state, batch, entries.len()).await?;
        Ok(first)
    }

    pub(crate) async fn put(&self, key: String, value: Bytes) -> Result<Written> {
        let view = self.view().await?;
        match self.find_key(&view, &key).await? {
            Some(item) => self.replace(view.state, &item, &value).await,
            None => {
                let entry = (Some(key.as_str()), value.0.as_slice());
                Ok(Written { eid: self.add_new(view.state, vec![entry]).await?, revision: 1 })
            }
        }
    }

    pub(crate) async fn edit(&self, target: &EntryRef, value: Bytes) -> Result<Option<Written>> {
        let view = self.view().await?;
        match self.find(&view, target).await? {
            Some(item) => self.replace(view.state, &item, &value).await.map(Some),
            None => Ok(None),
        }
    }

    async fn replace(
        &self,
        mut state: State,
        item: &FeedItem<Bytes>,
        value: &Bytes,
    ) -> Result<Written> {
        self.upgrade(&mut state);
        let revision = item.revision.saturating_add(1);
        let row = entry::encode((item.time_ms, revision, item.key.as_deref()), &value.0)?;
        let batch = Batch::new().put(entry_key(item.eid), row);
        self.write_logged(state, batch, item, Action::Edited).await?;
        Ok(Written { eid: item.eid, revision })
    }

    /// Removes an entry in one batch, and returns its id. The caller holds the feed's lock.
    pub(crate) async fn remove_item(&self, target: &EntryRef) -> Result<Option<Eid>> {
        let view = self.view().await?;
        let Some(item) = self.find(&view, target).await? else { return Ok(None) };
        let (mut state, eid) = (view.state, item.eid);
        self.upgrade(&mut state);
        if item.revision > 1 {
            self.delete_revisions(&state, eid).await?;
        }
        state.len = state.len.saturating_sub(1);
        if eid.0 == state.floor + 1 {
            // Scans stop at the floor, so a feed that is used as a queue never scans its deleted entries.
            state.floor = eid.0;
        }
        let mut batch = Batch::new().delete(entry_key(eid)).put(mark_key(eid), []).making_room();
        if let Some(key) = &item.key {
            batch = batch.delete(state.key_row(key));
        }
        self.write_logged(state, batch, &item, Action::Removed { key: item.key.clone() }).await?;
        Ok(Some(eid))
    }
}
