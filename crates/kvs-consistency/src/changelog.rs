//! The change log, which tells search indexes which keys have changed.
//!
//! It covers the data types that the registry marks with `has_changelog`. Each bucket has its own log, with these rows:
//!
//! ```text
//! ┌────┐
//! │ F0 │                                          the subscribed indexes
//! ├────┼─────────────┬────────────────────────┐
//! │ F1 │ number: u32 │ XXH3-128 of the name   │   stamp: u64, name: a dirty key
//! └────┴─────────────┴────────────────────────┘
//! ```
//!
//! Each write to a key atomically adds a dirty-key entry (a [`Mark`]) for each subscribed index (a [`Follower`]).
//! Further writes overwrite the entry with a new random stamp. An index acknowledges an entry under the key's lock, and
//! the entry is deleted only if its stamp is unchanged, so no write is missed.
//!
//! Subscribing waits for the commands in flight, which may not have seen the subscription, and then marks all existing
//! keys as dirty. Unsubscribing also waits for them, and then deletes all entries without a subscriber. That includes
//! those of an index that never unsubscribed, for example because an archive was restored.
//!
//! Most logs have no subscriber. The owner remembers that in a [`SubscriberCache`], so that a write reads no row.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use kvs_core::codec::Bytes;
use kvs_core::entity::changelog::{self, FOLLOWERS, SubscriberCache};
use kvs_core::entity::{self, Begun, Place};
use kvs_core::env::Env;
use kvs_core::limits::at_most;
use kvs_core::{
    Batch, CallOptions, Database, Dba, DbaError, EntityStore, Key, Result, RowRef, Scan, Value,
    prefix_end,
};
use xxhash_rust::xxh3::xxh3_128;

use crate::protocol::{Follower, LedgerCommand, Mark, Marks};
use crate::registry::DataType;
use crate::reply::Answer;

/// The maximum number of subscribed indexes.
const FOLLOWERS_MAX: usize = 64;
/// The maximum number of entries that one command reads or writes.
const ENTRIES_MAX: usize = 1_000;
/// The first byte of each entry's row key.
const ENTRIES: u8 = changelog::ROWS + 1;

impl LedgerCommand {
    /// Runs a query.
    pub(crate) async fn apply(self, rows: Arc<dyn Dba>, name: &[u8]) -> Result<Answer> {
        match self {
            Self::Marked { number } => {
                Ok(Answer::value(Changelog::new(rows, name.into()).marked(number).await?))
            }
            _ => Err(DbaError::decode("command", "it needs more than the change log's rows")),
        }
    }

    /// Runs the command on the change log `name`.
    pub(crate) async fn run(
        self,
        store: &dyn EntityStore,
        name: Arc<[u8]>,
        options: &CallOptions,
        env: &Env,
    ) -> Result<Answer> {
        let mut options = options.clone();
        options.command = None;
        Ok(match self {
            Self::Follow { follower, place } => {
                let following = follow(store, name, follower, place, &options, env);
                Answer::value(following.await?)
            }
            Self::Unfollow { index } => {
                Answer::value(unfollow(store, name, &index, &options).await?)
            }
            Self::Seen { number, marks } => {
                Answer::value(acknowledge(store, name, number, marks, &options).await?)
            }
            Self::Marked { .. } => self.apply(store.rows(), &name).await?,
        })
    }
}

impl Follower {
    fn follows(&self, name: &[u8]) -> bool {
        // The empty prefix of database 0 must not match the stored names of other databases.
        let database = Database::of(name);
        let matches = |prefix| name.starts_with(prefix) && Database::of(prefix) == database;
        self.prefixes.iter().any(|Bytes(prefix)| matches(prefix.as_slice()))
    }

    /// Returns the longest common prefix of the subscribed prefixes.
    fn common_prefix(&self) -> &[u8] {
        let Some(Bytes(first)) = self.prefixes.first() else { return &[] };
        let shared = |Bytes(other): &Bytes| {
            first.iter().zip(other).take_while(|(byte, other)| byte == other).count()
        };
        let length = self.prefixes.iter().map(shared).min().unwrap_or_default();
        first.get(..length).unwrap_or_default()
    }
}

fn entry_prefix(number: u32) -> Vec<u8> {
    [&[ENTRIES][..], &number.to_be_bytes()].concat()
}

fn entry_key(number: u32, name: &[u8]) -> Vec<u8> {
    [&entry_prefix(number)[..], &xxh3_128(name).to_be_bytes()].concat()
}

fn put_entry(batch: &mut Batch, number: u32, name: &[u8], env: &Env) {
    let value = [&env.random.next_u64().to_be_bytes()[..], name].concat();
    *batch = std::mem::take(batch).put(entry_key(number, name), value);
}

fn decode_entry(value: &[u8]) -> Result<Mark> {
    let (stamp, name) = value
        .split_first_chunk()
        .ok_or_else(|| DbaError::decode("change log entry", "it is truncated"))?;
    Ok(Mark { stamp: u64::from_be_bytes(*stamp), name: Bytes(name.to_vec()) })
}

/// The stored list of subscribers. `true` marks one that has unsubscribed and whose entries remained.
type Stored = Vec<(Follower, bool)>;

async fn followers(rows: &dyn Dba, log: &[u8]) -> Result<Vec<Follower>> {
    let stored = rows.get(&Key::new(log, FOLLOWERS)).await?;
    let stored = stored.map_or(Ok(Stored::new()), |bytes| Stored::from_bytes(&bytes))?;
    Ok(stored
        .into_iter()
        .filter(|(_, is_removed)| !is_removed)
        .map(|(follower, _)| follower)
        .collect())
}

/// Returns the write that stores `followers`.
fn put_followers(followers: Vec<Follower>) -> Result<Batch> {
    let stored: Stored = followers.into_iter().map(|follower| (follower, false)).collect();
    Ok(Batch::new().put(FOLLOWERS, stored.to_bytes()?))
}

/// Returns the change log writes that record a change of `names`. The caller must hold their locks.
pub(crate) async fn writes_for(
    store: &dyn EntityStore,
    names: &BTreeSet<Arc<[u8]>>,
    env: &Env,
) -> Result<Vec<(Arc<[u8]>, Batch)>> {
    if names.iter().any(|name| may_have_followers(store, name)) {
        return Box::pin(entries_for(store, names, env)).await;
    }
    Ok(Vec::new())
}

/// Returns `false` if a change of `name` needs no [`writes_for`]. The caller must hold its lock.
pub(crate) fn may_have_followers(store: &dyn EntityStore, name: &[u8]) -> bool {
    changelog::is_name(name)
        || !store.change_logs().subscriber_cache(name).is_some_and(SubscriberCache::is_empty)
}

/// Invalidates the cache for `log`.
fn forget_followers(store: &dyn EntityStore, log: &[u8]) {
    if let Some(cache) = store.change_logs().subscriber_cache(log) {
        cache.invalidate();
    }
}

/// Like [`followers`], and caches that there are none.
async fn followers_cached(store: &dyn EntityStore, log: &Arc<[u8]>) -> Result<Vec<Follower>> {
    let (logs, rows) = (store.change_logs(), store.rows());
    let cache = logs.subscriber_cache(log);
    if cache.is_some_and(SubscriberCache::is_empty) {
        return Ok(Vec::new());
    }
    let found = followers(&*rows, log).await?;
    // Read again under the log's lock, so that no index subscribes in between.
    if let Some(cache) = cache.filter(|_| found.is_empty())
        && let Some(_lock) = store.try_begin(log, &CallOptions::default())
        && followers(&*rows, log).await?.is_empty()
    {
        cache.set_empty();
    }
    Ok(found)
}

/// The slow path of [`writes_for`].
async fn entries_for(
    store: &dyn EntityStore,
    names: &BTreeSet<Arc<[u8]>>,
    env: &Env,
) -> Result<Vec<(Arc<[u8]>, Batch)>> {
    let mut writes = BTreeMap::<_, Batch>::new();
    for name in names {
        let Some(log) = store.change_logs().log_of(name) else { continue };
        if *name == log {
            // A restore of this name may write the log's rows.
            forget_followers(store, &log);
        }
        for follower in followers_cached(store, &log).await? {
            if follower.follows(name) {
                put_entry(writes.entry(log.clone()).or_default(), follower.number, name, env);
            }
        }
    }
    // The entries must not keep a removal from using the disk reserve.
    Ok(writes.into_iter().map(|(log, batch)| (log, batch.making_room())).collect())
}

/// Deletes the given entries of one bucket, except those whose keys have changed again.
async fn acknowledge(
    store: &dyn EntityStore,
    log: Arc<[u8]>,
    number: u32,
    marks: Vec<Mark>,
    options: &CallOptions,
) -> Result<()> {
    at_most("dirty keys at once", marks.len(), ENTRIES_MAX)?;
    let names: BTreeSet<Arc<[u8]>> =
        marks.iter().map(|mark| mark.name.0.as_slice().into()).collect();
    if names.is_empty() {
        return Ok(());
    }
    let Begun::Turn(turn) = store.transactions().begin_all(names, options).await? else {
        return Ok(());
    };
    let (rows, mut batch) = (store.rows(), Batch::new());
    for mark in marks {
        let row = entry_key(number, &mark.name.0);
        let found = rows.get(&Key::new(&*log, row.as_slice())).await?;
        if found.is_some_and(|found| found.starts_with(&mark.stamp.to_be_bytes())) {
            batch = batch.delete(row);
        }
    }
    store.transactions().submit_all(turn, vec![(log, batch.making_room())], Vec::new()).await
}

/// Subscribes an index to one bucket, and marks a page of existing keys as dirty, starting at `place`. Returns the
/// cursor of the next page.
async fn follow(
    store: &dyn EntityStore,
    name: Arc<[u8]>,
    follower: Follower,
    place: Option<Place>,
    options: &CallOptions,
    env: &Env,
) -> Result<Option<Place>> {
    let log = |scope| Changelog::new(scope, name.clone());
    let following = entity::run(store, name.clone(), options, |scope| {
        forget_followers(store, &name);
        log(scope).follow(&follower)
    });
    following.await?;
    // Commands in flight may not have seen the subscription.
    store.change_logs().wait_for_locks().await;
    let Some(place) = place else { return Ok(None) };
    let page =
        store.catalog().names(follower.common_prefix(), &place, ENTRIES_MAX, options).await?;
    let mut batch = Batch::new();
    for found in page.names {
        if DataType::named(&found.kind).is_some_and(|data_type| data_type.has_changelog)
            && follower.follows(&found.name)
        {
            put_entry(&mut batch, follower.number, &found.name, env);
        }
    }
    if !batch.is_empty() {
        entity::run(store, name.clone(), options, |scope| log(scope).write(batch)).await?;
    }
    Ok(page.next)
}

/// Unsubscribes an index, or deletes a page of entries without a subscriber. The caller repeats it until it returns
/// `false`.
async fn unfollow(
    store: &dyn EntityStore,
    name: Arc<[u8]>,
    index: &str,
    options: &CallOptions,
) -> Result<bool> {
    let log = |scope| Changelog::new(scope, name.clone());
    let unfollowing = entity::run(store, name.clone(), options, |scope| log(scope).unfollow(index));
    // A write may have seen the removal before it failed.
    let more = unfollowing.await.inspect_err(|_| forget_followers(store, &name))?;
    if more {
        // Commands in flight may still add entries.
        store.change_logs().wait_for_locks().await;
    }
    Ok(more)
}

/// The change log of one bucket.
struct Changelog {
    rows: Arc<dyn Dba>,
    name: Arc<[u8]>,
}

impl Changelog {
    fn new(rows: Arc<dyn Dba>, name: Arc<[u8]>) -> Self {
        Self { rows, name }
    }

    /// Adds a subscriber, replacing any with the same index or number.
    async fn follow(self, follower: &Follower) -> Result<()> {
        let mut followers = followers(&*self.rows, &self.name).await?;
        if followers.contains(follower) {
            return Ok(());
        }
        followers.retain(|it| it.number != follower.number && it.index != follower.index);
        at_most("indexes subscribed to the change log", followers.len() + 1, FOLLOWERS_MAX)?;
        followers.push(follower.clone());
        self.write(put_followers(followers)?).await
    }

    async fn unfollow(self, index: &str) -> Result<bool> {
        let mut followers = followers(&*self.rows, &self.name).await?;
        let batch = match followers.iter().position(|follower| follower.index == index) {
            Some(at) => {
                followers.remove(at);
                match followers.is_empty() {
                    true => Batch::new().delete(FOLLOWERS),
                    false => put_followers(followers)?,
                }
            }
            None => self.delete_orphans(&followers).await?,
        };
        let more = !batch.is_empty();
        if more {
            self.write(batch.making_room()).await?;
        }
        Ok(more)
    }

    /// Returns the writes that delete a page of entries that belong to none of `followers`.
    async fn delete_orphans(&self, followers: &[Follower]) -> Result<Batch> {
        let numbers: BTreeSet<u32> = followers.iter().map(|follower| follower.number).collect();
        let (mut from, end) = (vec![ENTRIES], vec![ENTRIES + 1]);
        for next in numbers.into_iter().map(entry_prefix).chain([end]) {
            let after = prefix_end(&next).unwrap_or_default();
            let between = (Bound::Included(from), Bound::Excluded(next));
            let page = self.rows.scan(&self.name, &Scan::range(between).limit(ENTRIES_MAX)).await?;
            if !page.is_empty() {
                let delete = |batch: Batch, row: RowRef<'_>| batch.delete(row.clustering);
                return Ok(page.rows().fold(Batch::new(), delete));
            }
            from = after;
        }
        Ok(Batch::new())
    }

    /// Returns a page of dirty keys, or `None` if no subscriber has this number.
    async fn marked(&self, number: u32) -> Result<Option<Marks>> {
        let followers = followers(&*self.rows, &self.name).await?;
        if !followers.iter().any(|follower| follower.number == number) {
            return Ok(None);
        }
        let page = Scan::prefix(entry_prefix(number)).limit(ENTRIES_MAX);
        let page = self.rows.scan(&self.name, &page).await?;
        let marks = page.rows().map(|row| decode_entry(row.value)).collect::<Result<_>>()?;
        Ok(Some(Marks { marks, more: page.resume.is_some() }))
    }

    async fn write(self, batch: Batch) -> Result<()> {
        self.rows.write(&self.name, batch).await
    }
}
