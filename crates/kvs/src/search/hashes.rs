//! The change stream of hashes, for the full-text indexes that follow them.
//!
//! Each part of the store (a bucket, on a cluster) has a change log, which lists its changed hashes as dirty keys.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt};
use kvs_consistency::{
    Command, Entities, Executor, Failure, Follower, HashCommand, LedgerCommand, Lifetime, Mark,
    Marks,
};
use kvs_core::codec::Bytes;
use kvs_core::entity::Place;
use kvs_core::{Database, DbaError, Value};
use kvs_search::{HashSchema, News, SearchError};

use super::tables::other;

/// The maximum number of hashes per batch.
const HASHES_MAX: usize = 10_000;
/// The approximate maximum size of a batch.
const BYTES_MAX: usize = 8 << 20;
/// The number of change logs queried at once. Even a loaded node must be able to answer its share within the request
/// timeout.
const LEDGERS_AT_ONCE: usize = 256;

/// The hashes of one database.
pub(super) struct Hashes {
    database: Database,
    /// Takes stored names, as the change logs do.
    store: Executor,
}

/// The number of a part of the store, and the name of its change log.
type Part = (u32, Arc<[u8]>);

/// Dirty keys, each with the name of its change log.
type DirtyKeys = Vec<(Bytes, Mark)>;

impl Hashes {
    /// Returns the hashes of the database that `entities` is in.
    pub(super) fn of(entities: &Executor) -> Self {
        Self { database: entities.selected(), store: entities.all_databases() }
    }

    /// Returns the change logs that can record the database's hashes.
    fn parts(&self) -> Result<Vec<Part>, SearchError> {
        let mut parts: Vec<_> = (0..).zip(self.store.ledgers()).collect();
        if !self.database.is_zero() {
            let only = self.store.ledger(&self.database.qualify(b""));
            parts.retain(|(_, ledger)| only.as_ref() == Some(ledger));
        }
        if parts.is_empty() {
            let (operation, on) =
                ("an index of hashes", "over a client connection: create it on a node");
            return Err(DbaError::Unsupported { operation, on }.into());
        }
        Ok(parts)
    }

    fn ledgers(&self) -> Result<Vec<Arc<[u8]>>, SearchError> {
        Ok(self.parts()?.into_iter().map(|(_, ledger)| ledger).collect())
    }

    /// Returns the name under which `index` subscribes to a change log, which several databases may share.
    fn subscriber(&self, index: &str) -> String {
        if self.database.is_zero() {
            index.to_owned()
        } else {
            format!("\0{}/{index}", self.database)
        }
    }

    /// Sends commands to many change logs, and returns their replies. Commands for the same node share a request.
    async fn ask<A: Value>(
        &self,
        commands: Vec<(Arc<[u8]>, Command)>,
    ) -> Result<Vec<A>, SearchError> {
        let mut answers = Vec::with_capacity(commands.len());
        let mut commands = commands.into_iter();
        while commands.len() > 0 {
            let some = self.store.run_all(commands.by_ref().take(LEDGERS_AT_ONCE).collect());
            answers.extend(some.try_collect::<Vec<A>>().await.map_err(other)?);
        }
        Ok(answers)
    }

    /// Subscribes an index: marks all existing hashes as dirty, and every hash that changes from now on.
    pub(super) async fn begin(
        &self,
        schema: &HashSchema,
        index: &str,
        number: u32,
    ) -> Result<(), SearchError> {
        let prefixes =
            schema.prefixes().iter().map(|prefix| Bytes(self.database.qualify(prefix.as_bytes())));
        let follower =
            Follower { index: self.subscriber(index), number, prefixes: prefixes.collect() };
        // Each part of the store has its own change log and scan cursor.
        let start = |(part, ledger)| (ledger, schema.finds_earlier().then(|| Place::part(part)));
        let mut left: Vec<_> = self.parts()?.into_iter().map(start).collect();
        while !left.is_empty() {
            let follow = left.iter().map(|(ledger, place)| {
                let (follower, place) = (follower.clone(), place.clone());
                (ledger.clone(), Command::Ledger(LedgerCommand::Follow { follower, place }))
            });
            let next: Vec<Option<Place>> = self.ask(follow.collect()).await?;
            let next = left.into_iter().zip(next).filter(|(_, next)| next.is_some());
            left = next.map(|((ledger, _), next)| (ledger, next)).collect();
        }
        Ok(())
    }

    /// Unsubscribes an index, and deletes the dirty keys that no index needs.
    pub(super) async fn end(&self, index: &str) -> Result<(), SearchError> {
        let mut left = self.ledgers()?;
        while !left.is_empty() {
            let unfollow =
                Command::Ledger(LedgerCommand::Unfollow { index: self.subscriber(index) });
            let unfollow = left.iter().map(|ledger| (ledger.clone(), unfollow.clone()));
            let more: Vec<bool> = self.ask(unfollow.collect()).await?;
            let next = left.into_iter().zip(more).filter(|(_, more)| *more);
            left = next.map(|(ledger, _)| ledger).collect();
        }
        Ok(())
    }

    /// Returns the current state of changed hashes, or `None` unless every change log has a subscriber with this
    /// `number`.
    pub(super) async fn news(
        &self,
        schema: &HashSchema,
        number: u32,
    ) -> Result<Option<News>, SearchError> {
        let ledgers = self.ledgers()?;
        let marked = Command::Ledger(LedgerCommand::Marked { number });
        let marked = ledgers.iter().map(|ledger| (ledger.clone(), marked.clone()));
        let found: Vec<Option<Marks>> = self.ask(marked.collect()).await?;
        if found.contains(&None) {
            return Ok(None);
        }
        let (mut dirty, mut more) = (DirtyKeys::new(), false);
        for (ledger, marks) in ledgers.into_iter().zip(found) {
            let Marks { marks, more: others } = marks.unwrap_or_default();
            more |= others;
            dirty.extend(marks.into_iter().map(|mark| (Bytes(ledger.to_vec()), mark)));
        }
        let records = self.read(schema, &dirty).await?;
        more |= records.len() < dirty.len();
        dirty.truncate(records.len());
        Ok(Some(News { records, last: dirty.to_bytes()?, more, ..News::default() }))
    }

    /// Reads the dirty hashes as documents, up to the batch limits. A hash that can't be indexed has an empty document.
    async fn read(
        &self,
        schema: &HashSchema,
        dirty: &DirtyKeys,
    ) -> Result<Vec<(String, Option<String>)>, SearchError> {
        let names = dirty.iter().take(HASHES_MAX).map(|(_, mark)| Arc::from(&*mark.name.0));
        let names: Vec<Arc<[u8]>> = names.collect();
        let ask = |command: HashCommand| {
            let commands = names.iter().map(|name| (name.clone(), Command::Hash(command.clone())));
            commands.collect()
        };
        let fields = schema.attributes().iter().map(|it| Bytes(it.field().as_bytes().to_vec()));
        let fields = HashCommand::Get { fields: fields.collect() };
        let values = self.store.run_all::<Vec<Option<Bytes>>>(ask(fields));
        let lifetimes = self.store.run_all::<Option<Lifetime>>(ask(HashCommand::Lifetime));
        let mut answers = values.zip(lifetimes);
        let (mut records, mut bytes) = (Vec::with_capacity(names.len()), 0);
        for name in &names {
            let Some((values, lifetime)) = answers.next().await else { break };
            let lifetime = skip_unindexable(lifetime, name)?.flatten();
            let values = skip_unindexable(values, name)?;
            let record = lifetime.map(|lifetime| {
                let Some(values) = values else { return String::new() };
                let values = values.into_iter().map(|value| value.map(|Bytes(value)| value));
                schema.document(values.collect(), lifetime.end_ms)
            });
            bytes += name.len() + record.as_ref().map_or(0, String::len);
            records.push(match std::str::from_utf8(Database::split(name).1) {
                Ok(name) => (name.to_owned(), record),
                Err(_) => {
                    let name = name.escape_ascii();
                    tracing::warn!(%name, "skipped indexing a hash whose name is not UTF-8");
                    // The index counts it as skipped, under a key that stands for its name.
                    (format!("\0kvs/binary/{name}"), record.map(|_| String::new()))
                }
            });
            if bytes > BYTES_MAX {
                break;
            }
        }
        Ok(records)
    }

    /// Returns those of `names` that belong to no hash.
    pub(super) async fn deleted(&self, names: Vec<String>) -> Result<Vec<String>, SearchError> {
        let stored = names.iter().map(|name| Arc::from(self.database.qualify(name.as_bytes())));
        let commands = stored.map(|name| (name, Command::Hash(HashCommand::Lifetime))).collect();
        let (mut lifetimes, mut deleted) =
            (self.store.run_all::<Option<Lifetime>>(commands), Vec::new());
        for name in names {
            let Some(lifetime) = lifetimes.next().await else { break };
            if skip_unindexable(lifetime, name.as_bytes())?.flatten().is_none() {
                deleted.push(name);
            }
        }
        Ok(deleted)
    }

    /// Clears the dirty keys that an index has applied.
    pub(super) async fn seen(&self, number: u32, dirty: &[u8]) -> Result<(), SearchError> {
        let mut by_ledger = BTreeMap::<_, Vec<Mark>>::new();
        for (Bytes(ledger), mark) in DirtyKeys::from_bytes(dirty)? {
            by_ledger.entry(Arc::from(ledger)).or_default().push(mark);
        }
        let seen = by_ledger.into_iter().map(|(ledger, marks)| {
            (ledger, Command::Ledger(LedgerCommand::Seen { number, marks }))
        });
        self.ask::<()>(seen.collect()).await?;
        Ok(())
    }
}

/// Returns a hash's reply, or `None` if the name now belongs to another type or the hash is too large.
fn skip_unindexable<A>(answer: Result<A, Failure>, name: &[u8]) -> Result<Option<A>, SearchError> {
    match answer {
        Ok(answer) => Ok(Some(answer)),
        Err(Failure::Dba(DbaError::WrongType { .. })) => Ok(None),
        Err(Failure::Dba(DbaError::Limit(error))) => {
            let name = name.escape_ascii();
            tracing::warn!(%name, %error, "skipped a hash that can't be indexed");
            Ok(None)
        }
        Err(failure) => Err(other(failure)),
    }
}
