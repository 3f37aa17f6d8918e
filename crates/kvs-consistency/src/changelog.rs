//! Which hashes have changed, for indexes that follow them.
//!
//! Hashes are in all parts of a store, and the [ledger] of each part has these rows:
//!
//! ```text
//! ┌────┐
//! │ F0 │                                          who follows hashes
//! ├────┼─────────────┬────────────────────────┐
//! │ F1 │ number: u32 │ XXH3-128 of the name   │   stamp: u64, name: this hash was changed
//! └────┴─────────────┴────────────────────────┘
//! ```
//!
//! Each change of a hash *marks* it for each follower, in the same step. A hash that is changed often has one mark, with
//! a stamp that nobody has seen. Whoever has seen a mark deletes it with the turn on the hash, and only if its stamp is
//! still the same: so no change is missed.
//!
//! Who begins to follow waits until the commands are done that run at that time, as these may not know of it, and then
//! has all hashes marked that there are. Who ends that waits for them, too, and then deletes all marks that are nobody's:
//! also those of an index that went without a word, as when an archive is loaded.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use kvs_core::codec::Bytes;
use kvs_core::entity::ledger::{self, FOLLOWERS};
use kvs_core::entity::{self, Begun, Place};
use kvs_core::env::Env;
use kvs_core::limits::at_most;
use kvs_core::{
    Batch, CallOptions, Dba, DbaError, EntityStore, Key, Result, RowRef, Scan, Value, prefix_end,
};
use xxhash_rust::xxh3::xxh3_128;

use crate::protocol::{Follower, LedgerCommand, Mark, Marks};
use crate::registry::DataType;
use crate::reply::Answer;

/// The most that follow hashes.
const FOLLOWERS_MAX: usize = 64;
/// The most hashes that one command is about.
const MARKS_MAX: usize = 1_000;
/// What the keys of marks begin with.
const MARKS: u8 = ledger::ROWS + 1;

impl LedgerCommand {
    /// Answers a query.
    pub(crate) async fn apply(self, rows: Arc<dyn Dba>, name: &[u8]) -> Result<Answer> {
        match self {
            Self::Marked { number } => {
                Ok(Answer::value(Changelog::new(rows, name.into()).marked(number).await?))
            }
            _ => Err(DbaError::decode("command", "it needs more than the change log's rows")),
        }
    }

    /// Runs it at the ledger `name`.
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
        self.prefixes.iter().any(|Bytes(prefix)| name.starts_with(prefix))
    }

    /// What the names of all its hashes begin with.
    fn common_prefix(&self) -> &[u8] {
        let Some(Bytes(first)) = self.prefixes.first() else { return &[] };
        let shared = |Bytes(other): &Bytes| {
            first.iter().zip(other).take_while(|(letter, other)| letter == other).count()
        };
        let length = self.prefixes.iter().map(shared).min().unwrap_or_default();
        first.get(..length).unwrap_or_default()
    }
}

fn entry_prefix(number: u32) -> Vec<u8> {
    [&[MARKS][..], &number.to_be_bytes()].concat()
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

/// Followers as they are stored. One with `true` is none any more: only its marks were left.
type Stored = Vec<(Follower, bool)>;

async fn followers(rows: &dyn Dba, ledger: &[u8]) -> Result<Vec<Follower>> {
    let stored = rows.get(&Key::new(ledger, FOLLOWERS)).await?;
    let stored = stored.map_or(Ok(Stored::new()), |bytes| Stored::from_bytes(&bytes))?;
    Ok(stored
        .into_iter()
        .filter(|(_, is_removed)| !is_removed)
        .map(|(follower, _)| follower)
        .collect())
}

/// What stores these followers.
fn put_followers(followers: Vec<Follower>) -> Result<Batch> {
    let stored: Stored = followers.into_iter().map(|follower| (follower, false)).collect();
    Ok(Batch::new().put(FOLLOWERS, stored.to_bytes()?))
}

/// What changes of these hashes write to ledgers. The caller has the turn on them.
pub(crate) async fn writes_for(
    store: &dyn EntityStore,
    names: &BTreeSet<Arc<[u8]>>,
    env: &Env,
) -> Result<Vec<(Arc<[u8]>, Batch)>> {
    let mut writes = BTreeMap::<_, Batch>::new();
    for name in names {
        let Some(ledger) = store.ledger(name) else { continue };
        for follower in followers(&*store.rows(), &ledger).await? {
            if follower.follows(name) {
                put_entry(writes.entry(ledger.clone()).or_default(), follower.number, name, env);
            }
        }
    }
    Ok(writes.into_iter().collect())
}

/// Deletes the marks of hashes in one part of a store that were not changed since.
async fn acknowledge(
    store: &dyn EntityStore,
    ledger: Arc<[u8]>,
    number: u32,
    marks: Vec<Mark>,
    options: &CallOptions,
) -> Result<()> {
    at_most("dirty keys at once", marks.len(), MARKS_MAX)?;
    let names: BTreeSet<Arc<[u8]>> =
        marks.iter().map(|mark| mark.name.0.as_slice().into()).collect();
    if names.is_empty() {
        return Ok(());
    }
    let Begun::Turn(turn) = store.begin_all(names, options).await? else { return Ok(()) };
    let (rows, mut batch) = (store.rows(), Batch::new());
    for mark in marks {
        let row = entry_key(number, &mark.name.0);
        let found = rows.get(&Key::new(&*ledger, row.as_slice())).await?;
        if found.is_some_and(|found| found.starts_with(&mark.stamp.to_be_bytes())) {
            batch = batch.delete(row);
        }
    }
    store.submit_all(turn, vec![(ledger, batch.making_room())], Vec::new()).await
}

/// Has hashes in one part of a store marked for an index from now on, and some of those that are there from `place` on.
/// Gives where to go on with them.
async fn follow(
    store: &dyn EntityStore,
    name: Arc<[u8]>,
    follower: Follower,
    place: Option<Place>,
    options: &CallOptions,
    env: &Env,
) -> Result<Option<Place>> {
    let ledger = |scope| Changelog::new(scope, name.clone());
    entity::run(store, name.clone(), options, |scope| ledger(scope).follow(&follower)).await?;
    // Commands that run now may not know of it.
    store.settled().await;
    let Some(place) = place else { return Ok(None) };
    let page = store.names(follower.common_prefix(), &place, MARKS_MAX, options).await?;
    let mut batch = Batch::new();
    for found in page.names {
        if DataType::named(&found.kind).is_some_and(|data_type| data_type.has_changelog)
            && follower.follows(&found.name)
        {
            put_entry(&mut batch, follower.number, &found.name, env);
        }
    }
    if !batch.is_empty() {
        entity::run(store, name.clone(), options, |scope| ledger(scope).write(batch)).await?;
    }
    Ok(page.next)
}

/// Ends that, and then deletes some of the marks that are nobody's. To be repeated until there is no more to do.
async fn unfollow(
    store: &dyn EntityStore,
    name: Arc<[u8]>,
    index: &str,
    options: &CallOptions,
) -> Result<bool> {
    let ledger = |scope| Changelog::new(scope, name.clone());
    let unfollowing =
        entity::run(store, name.clone(), options, |scope| ledger(scope).unfollow(index));
    let more = unfollowing.await?;
    if more {
        // Commands that run now may still mark hashes.
        store.settled().await;
    }
    Ok(more)
}

/// One ledger.
struct Changelog {
    rows: Arc<dyn Dba>,
    name: Arc<[u8]>,
}

impl Changelog {
    fn new(rows: Arc<dyn Dba>, name: Arc<[u8]>) -> Self {
        Self { rows, name }
    }

    /// Adds a follower, in the place of another one for the same index.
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

    /// What deletes some of the marks whose numbers none of the followers has.
    async fn delete_orphans(&self, followers: &[Follower]) -> Result<Batch> {
        let numbers: BTreeSet<u32> = followers.iter().map(|follower| follower.number).collect();
        let (mut from, end) = (vec![MARKS], vec![MARKS + 1]);
        for next in numbers.into_iter().map(entry_prefix).chain([end]) {
            let after = prefix_end(&next).unwrap_or_default();
            let between = (Bound::Included(from), Bound::Excluded(next));
            let page = self.rows.scan(&self.name, &Scan::range(between).limit(MARKS_MAX)).await?;
            if !page.is_empty() {
                let delete = |batch: Batch, row: RowRef<'_>| batch.delete(row.clustering);
                return Ok(page.rows().fold(Batch::new(), delete));
            }
            from = after;
        }
        Ok(Batch::new())
    }

    /// Some of the hashes that are marked; `None` if nobody follows them with this number.
    async fn marked(&self, number: u32) -> Result<Option<Marks>> {
        let followers = followers(&*self.rows, &self.name).await?;
        if !followers.iter().any(|follower| follower.number == number) {
            return Ok(None);
        }
        let page = Scan::prefix(entry_prefix(number)).limit(MARKS_MAX);
        let page = self.rows.scan(&self.name, &page).await?;
        let marks = page.rows().map(|row| decode_entry(row.value)).collect::<Result<_>>()?;
        Ok(Some(Marks { marks, more: page.resume.is_some() }))
    }

    async fn write(self, batch: Batch) -> Result<()> {
        self.rows.write(&self.name, batch).await
    }
}
