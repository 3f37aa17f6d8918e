//! The model of a feed with keys, edits and a retention.

use std::collections::BTreeMap;

use async_trait::async_trait;
use kvs_consistency::{Failure, FeedRange, Retention};
use kvs_feed::Eid;

use super::{DataType, MEMBERS, PAGE, Reply, Target, reply};
use crate::random::Draw;

/// The highest id that an operation names.
const EID_MAX: u64 = 24;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Feed {
    head: u64,
    /// The key, revision and value of each entry, by id.
    entries: BTreeMap<u64, (Option<u64>, u64, u64)>,
    max_entries: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Op {
    Add(u64),
    /// Adds or replaces the entry with a key.
    Put(u64, u64),
    /// Replaces the entry with an id.
    Edit(u64, u64),
    RemoveKey(u64),
    Remove(u64),
    RemoveOlder(u64),
    Retain(Option<u64>),
    Len,
    All,
}

impl Feed {
    fn add(&mut self, key: Option<u64>, value: u64) -> u64 {
        self.head += 1;
        self.entries.insert(self.head, (key, 1, value));
        self.trim();
        self.head
    }

    /// Returns the entry's id and its new revision.
    fn edit(&mut self, eid: u64, value: u64) -> Option<(u64, u64)> {
        let entry = self.entries.get_mut(&eid)?;
        *entry = (entry.0, entry.1 + 1, value);
        Some((eid, entry.1))
    }

    fn find(&self, key: u64) -> Option<u64> {
        self.entries.iter().find(|(_, entry)| entry.0 == Some(key)).map(|(eid, _)| *eid)
    }

    /// Applies the retention, and returns the number of entries that it removes.
    fn trim(&mut self) -> usize {
        let len = self.entries.len();
        while self.max_entries.is_some_and(|max| self.entries.len() as u64 > max) {
            self.entries.pop_first();
        }
        len - self.entries.len()
    }
}

#[async_trait]
impl DataType for Feed {
    type Op = Op;

    const NAME: &'static str = "feed";
    const READ_ALL: &'static [Op] = &[Op::All, Op::Len];

    fn insert(draw: &Draw, unique: u64) -> Op {
        if draw.chance(60) { Op::Add(unique) } else { Op::Put(draw.below(MEMBERS), unique) }
    }

    fn change(draw: &Draw, unique: u64) -> Op {
        let eid = draw.between(1, EID_MAX);
        match draw.below(5) {
            0 => Op::Edit(eid, unique),
            1 => Op::RemoveKey(draw.below(MEMBERS)),
            2 => Op::Remove(eid),
            3 => Op::RemoveOlder(eid),
            _ => Op::Retain(draw.chance(60).then(|| draw.between(2, 8))),
        }
    }

    fn read(draw: &Draw) -> Op {
        if draw.chance(60) { Op::All } else { Op::Len }
    }

    fn apply(&mut self, op: Op) -> Reply {
        match op {
            Op::Add(value) => reply(self.add(None, value)),
            Op::Put(key, value) => {
                let edited = self.find(key).and_then(|eid| self.edit(eid, value));
                reply(edited.unwrap_or_else(|| (self.add(Some(key), value), 1)))
            }
            Op::Edit(eid, value) => reply(self.edit(eid, value)),
            Op::RemoveKey(key) => {
                reply(self.find(key).filter(|eid| self.entries.remove(eid).is_some()))
            }
            Op::Remove(eid) => reply(self.entries.remove(&eid).is_some()),
            Op::RemoveOlder(eid) => {
                let kept = self.entries.split_off(&eid);
                reply(std::mem::replace(&mut self.entries, kept).len())
            }
            Op::Retain(max_entries) => {
                self.max_entries = max_entries;
                reply(self.trim())
            }
            Op::Len => reply(self.entries.len()),
            Op::All => {
                let entries = self.entries.iter().map(|(eid, (key, revision, value))| {
                    (eid, key.map(|key| key.to_string()), revision, value)
                });
                reply(Vec::from_iter(entries))
            }
        }
    }

    async fn run(key: &Target<'_>, op: Op) -> Result<Reply, Failure> {
        let feed = key.entities.feed::<u64>(key.name).with(key.options.clone());
        Ok(match op {
            Op::Add(value) => reply(feed.add(&value).await?.0),
            Op::Put(key, value) => {
                let written = feed.put(key.to_string(), &value).await?;
                reply((written.eid.0, written.revision))
            }
            Op::Edit(eid, value) => {
                reply(feed.edit(Eid(eid), &value).await?.map(|it| (it.eid.0, it.revision)))
            }
            Op::RemoveKey(key) => reply(feed.remove_item(key.to_string()).await?.map(|eid| eid.0)),
            Op::Remove(eid) => reply(feed.remove(Eid(eid)).await?),
            Op::RemoveOlder(eid) => reply(feed.remove_after(Eid(eid)).await?),
            Op::Retain(max_entries) => {
                reply(feed.set_retention(Retention { max_entries, max_age: None }).await?)
            }
            Op::Len => reply(feed.len().await?),
            Op::All => {
                let page = feed.range(FeedRange::default().oldest_first(), PAGE).await?;
                let entries =
                    page.items.into_iter().map(|it| (it.eid.0, it.key, it.revision, it.value));
                reply(Vec::from_iter(entries))
            }
        })
    }
}
