//! Applies a source's snapshots and commands to the target.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use kvs::Database;
use kvs::entities::{Bytes, Executor};
use kvs::limits::VALUE_BYTES_MAX;
use kvs_frontend::error::{Failure, Result};
use tokio::time::Instant;

use super::parser::{Parser, Words, damaged, number};
use super::protocol::{Checkpoints, Refusal, Write, shown};
use super::receiver::Chunk;
use super::rewrite::{is, rewrite};
use super::snapshot;
use super::state::{Cursor, Lease, refused};
use super::status::{Monitor, Phase};
use crate::rdb::import::{Checked, count};
use crate::rdb::load::load;
use crate::rdb::loss::Loss;
use crate::rdb::plan::{Existing, Plan};
use crate::rdb::source::Source;

/// The weight of a request, unless it holds a single transaction.
const BATCH_WEIGHT: usize = 2 << 20;
/// A heavier transaction of the source is applied in parts.
const TRANSACTION_WEIGHT_MAX: usize = 8 << 20;
/// What a write and a word weigh besides their bytes. A batch therefore has fewer than 10,000 writes.
const WRITE_WEIGHT: usize = 200;
const WORD_WEIGHT: usize = 8;
/// The number of different commands whose first skip gets a note.
const NOTES_MAX: usize = 100;

/// Why the stream can't be applied further.
pub(super) enum Break {
    /// A new snapshot is needed, for this reason.
    Resync(&'static str),
    Failed(Failure),
}

impl From<Failure> for Break {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

pub(super) const POSITION_LOST: &str = "kvs can't tell whether it has applied a write";

#[derive(Default)]
struct Writes {
    list: Vec<Write>,
    weight: usize,
}

#[derive(Default)]
struct Batch {
    transactions: Vec<Vec<Write>>,
    weight: usize,
}

pub(super) struct Follower<'a> {
    lease: &'a Lease<'a>,
    monitor: &'a Monitor,
    plan: Plan,
    /// A copy of the state's databases.
    databases: BTreeMap<Database, u64>,
    parser: Parser,
    /// The end of the last parsed command.
    pub(super) parsed: Cursor,
    /// When that command has arrived.
    arrived: Option<Instant>,
    /// The writes of the source's current command or transaction.
    open: Writes,
    is_in_transaction: bool,
    /// The writes of the next request, which complete the stream up to `batched`.
    batch: Batch,
    batched: Cursor,
    noted: BTreeSet<String>,
}

impl<'a> Follower<'a> {
    /// Starts at the state's cursor.
    pub(super) fn new(lease: &'a Lease<'a>, plan: Plan) -> Self {
        let state = lease.state();
        let cursor = state.cursor.unwrap_or_default();
        Self {
            lease,
            monitor: &lease.target.monitor,
            plan,
            databases: state.databases,
            parser: Parser::default(),
            parsed: cursor,
            arrived: None,
            open: Writes::default(),
            is_in_transaction: false,
            batch: Batch::default(),
            batched: cursor,
            noted: BTreeSet::new(),
        }
    }

    /// Replaces the imported databases with a snapshot, unless `stop` completes first.
    pub(super) async fn load(
        &mut self,
        source: &Source,
        (address, id, offset): (String, String, u64),
        stop: impl Future<Output = Failure> + Send,
    ) -> Result {
        let (lease, kvs, mut plan) = (self.lease, &self.lease.target.kvs, self.plan);
        plan.options.existing = Existing::Replace;
        let progress = self.monitor.pass(Phase::Checking);
        let mut stop = Box::pin(stop);
        let check = || Checked::of(source, plan, Some(kvs.entities()), &progress);
        let checked = tokio::select! {
            checked = lease.target.retry(check) => checked?,
            failure = &mut stop => return Err(failure),
        };
        checked.notes().for_each(|note| self.monitor.note(&note));
        checked.verdict()?;
        let databases = checked.databases();
        self.check_replaceable(&checked, &address, &id).await?;

        let progress = self.monitor.pass(Phase::Loading);
        self.monitor.update(|status| status.applied = 0);
        self.databases.extend(databases);
        lease.update(|state| {
            (state.address, state.id, state.cursor) = (address, id, None);
            state.databases.clone_from(&self.databases);
        });
        lease.fence(Checkpoints::Reset).await?;
        let mut has_deleted = false;
        for database in self.databases.keys() {
            if lease.target.first_key(*database).await?.is_some() {
                lease.sweep(*database, "DEL").await?;
                has_deleted = true;
            }
        }
        if has_deleted {
            // A delayed copy of a deletion must not reach the new keys.
            lease.fence(Checkpoints::Reset).await?;
        }
        let loading = snapshot::with_epoch(lease, async |store: &Executor| {
            lease
                .target
                .retry(async || load(source, &plan, (kvs, store), &progress, &mut stop).await)
                .await
        });
        let keys = Box::pin(loading).await?;
        // A delayed copy of a key must not undo the stream's writes.
        lease.fence(Checkpoints::Reset).await?;
        let cursor = Cursor { offset, database: source.preamble()?.stream_database };
        lease.save(|state| (state.cursor, state.sent) = (Some(cursor), offset)).await?;
        self.monitor.note(&format!("loaded {} from {}", count(keys), source.name));
        self.monitor.update(|status| (status.phase, status.applied) = (Phase::Following, offset));
        *self = Self::new(lease, self.plan);
        Ok(())
    }

    /// Fails if loading the snapshot would delete keys that the user may want to keep.
    async fn check_replaceable(&self, snapshot: &Checked<'_>, address: &str, id: &str) -> Result {
        let state = self.lease.state();
        if state.id != id {
            // A source that has lost its data is rarely empty, because its clients write before it takes the snapshot.
            let (offered, mut stored) = (snapshot.report.targets.values().sum::<u64>(), 0_u64);
            for database in self.databases.keys() {
                stored += self.lease.target.key_count(*database).await?;
            }
            if stored > offered.saturating_mul(2) {
                let (offered, stored) = (count(offered), count(stored));
                return Err(Failure::Refused(format!(
                    "the source has come back with {offered} and may have lost its data, so kvs has kept its {stored}; to load the source anyway, finish this import, and start another with --replace"
                )));
            }
            // With another replication id, the snapshot may lack writes that only kvs still has.
            if stored > 0 && self.plan.options.existing != Existing::Replace {
                let stored = count(stored);
                return Err(Failure::Refused(format!(
                    "the source has restarted or was replaced, and may have older data, so kvs has kept its {stored}; to delete them and load the source again, add --replace"
                )));
            }
        }
        if self.plan.options.existing == Existing::Replace {
            return Ok(());
        }
        let is_same_source = state.id == id || state.address == address;
        for database in snapshot.databases().keys().chain(self.databases.keys()) {
            if !is_same_source || !self.databases.contains_key(database) {
                let advice = "choose another database with --db, or add --replace to delete all its keys of Redis' types";
                self.check_empty(*database, advice).await?;
            }
        }
        Ok(())
    }

    async fn check_empty(&self, database: Database, advice: &str) -> Result {
        let Some(key) = self.lease.target.first_key(database).await? else { return Ok(()) };
        let key = shown(&key);
        Err(Failure::Refused(format!(
            "database {database} of kvs has keys, such as \"{key}\"; {advice}"
        )))
    }

    /// Takes the next bytes of the stream. Some of their writes may wait for [`send`](Self::send).
    pub(super) async fn add(&mut self, chunk: &Chunk) -> Result<(), Break> {
        self.arrived = Some(chunk.arrived);
        self.monitor.update(|status| status.waiting_since = status.waiting_since.or(self.arrived));
        self.parser.push(&chunk.read().await?);
        while let Some((words, length)) = self.parser.command()? {
            let start = self.parsed.offset;
            self.parsed.offset += length;
            self.command(words, start, chunk.arrived_ms).await?;
            if !self.is_in_transaction {
                self.close().await?;
                self.batched = self.parsed;
            }
        }
        Ok(())
    }

    async fn command(&mut self, words: Words, start: u64, now_ms: u64) -> Result<(), Break> {
        let word = |index: usize| words.get(index).map(Vec::as_slice).unwrap_or_default();
        let database = |index: usize| number::<u64>(word(index)).ok_or_else(damaged);
        let selected = self.parsed.database;
        match word(0) {
            // A script arrives as its writes, and `PFCOUNT` changes only a cached count.
            b"PING" | b"REPLCONF" | b"SCRIPT" | b"PFCOUNT" => {}
            b"PUBLISH" if word(1) == b"__sentinel__:hello" => {}
            b"FUNCTION" if is(word(1), &["FLUSH", "DELETE"]) => {}
            b"MULTI" => self.is_in_transaction = true,
            b"EXEC" => self.is_in_transaction = false,
            b"SELECT" => self.parsed.database = database(1)?,
            b"FLUSHALL" => self.flush(None).await?,
            b"FLUSHDB" => self.flush(Some(selected)).await?,
            b"SWAPDB" if self.plan.selects(database(1)?) || self.plan.selects(database(2)?) => {
                return Err(Break::Resync("the source has run SWAPDB"));
            }
            b"SWAPDB" => {}
            // Channels belong to no database. This one orders the message with the writes around it.
            b"PUBLISH" | b"SPUBLISH" => {
                let database = self.plan.destination(selected).unwrap_or_default();
                self.push(start + 1, database, words).await?;
            }
            b"MOVE" => self.transfer(&words, database(2)?, start).await?,
            b"COPY" => {
                let option = (3..words.len()).rfind(|index| is(word(*index), &["DB"]));
                let to = option.map_or(Ok(selected), |index| database(index + 1))?;
                self.transfer(&words, to, start).await?;
            }
            _ => {
                let Some(database) = self.destination(selected, &words).await? else {
                    return Ok(());
                };
                let name: Words = words.iter().take(2).cloned().collect();
                let (commands, loss) = rewrite(words, now_ms);
                if let Some(loss) = loss {
                    self.refuse(&name, &format!("kvs can't keep {loss}")).await?;
                }
                // A command has more bytes than replacements, so these positions precede the next command's.
                for (position, words) in (start + 1..).zip(commands) {
                    self.push(position, database, words).await?;
                }
            }
        }
        Ok(())
    }

    /// Handles a `MOVE` or `COPY` into the source's database `to`.
    async fn transfer(&mut self, words: &[Vec<u8>], to: u64, start: u64) -> Result<(), Break> {
        let [name, key, copy, ..] = words else { return Err(damaged().into()) };
        let from = self.destination(self.parsed.database, words).await?;
        let to = self.destination(to, words).await?;
        let Some(from) = from else {
            let reason = "a key has come from a database that isn't imported";
            return if to.is_some() { Err(Break::Resync(reason)) } else { Ok(()) };
        };
        let number = to.unwrap_or_default().to_string();
        let words: Vec<&[u8]> = match (name == b"MOVE", to) {
            (true, None) => vec![b"DEL", key],
            (true, Some(_)) => vec![b"MOVE", key, number.as_bytes()],
            (false, None) => return Ok(()),
            (false, Some(to)) if to == from => vec![b"COPY", key, copy, b"REPLACE"],
            (false, Some(_)) => vec![b"COPY", key, copy, b"REPLACE", b"DB", number.as_bytes()],
        };
        self.push(start + 1, from, words.into_iter().map(Vec::from).collect()).await
    }

    /// Returns where the source's database `source` goes, if it is imported. Its first write claims that database.
    async fn destination(
        &mut self,
        source: u64,
        words: &[Vec<u8>],
    ) -> Result<Option<Database>, Break> {
        if !self.plan.selects(source) {
            return Ok(None);
        }
        let Some(database) = self.plan.destination(source) else {
            self.refuse(words, &format!("kvs can't keep {}", Loss::Database)).await?;
            return Ok(None);
        };
        match self.databases.get(&database).copied() {
            Some(other) if other == source => {}
            Some(other) => {
                let reason = format!(
                    "it is in the source's database {source}, but database {database} of kvs holds the source's database {other}"
                );
                self.refuse(words, &reason).await?;
                return Ok(None);
            }
            None => {
                self.check_empty(database, "the source now writes there too, so delete them")
                    .await?;
                if database.is_zero() {
                    self.lease.fence_remaining_buckets().await?;
                }
                self.databases.insert(database, source);
                self.lease.save(|state| state.databases.clone_from(&self.databases)).await?;
            }
        }
        Ok(Some(database))
    }

    /// Empties one of the source's databases, or all. That is safe to repeat until a later write is sent.
    async fn flush(&mut self, only: Option<u64>) -> Result<(), Break> {
        self.close().await?;
        self.send().await?;
        self.lease.save(|state| state.sent = state.sent.max(self.parsed.offset)).await?;
        for (database, source) in &self.databases {
            if only.is_none_or(|only| only == *source) {
                self.lease.sweep(*database, "DEL").await?;
            }
        }
        self.batched = self.parsed;
        self.lease.update(|state| state.cursor = Some(self.batched));
        let is_kept = self.lease.fence(Checkpoints::Keep).await?;
        if is_kept { Ok(()) } else { Err(Break::Resync(POSITION_LOST)) }
    }

    async fn push(&mut self, position: u64, database: Database, words: Words) -> Result<(), Break> {
        let bytes: usize = words.iter().map(|word| word.len() + WORD_WEIGHT).sum();
        if bytes > VALUE_BYTES_MAX {
            return self.refuse(&words, "it has more than 16 MiB").await;
        }
        if self.open.weight + bytes > TRANSACTION_WEIGHT_MAX {
            self.close().await?;
        }
        let words = words.into_iter().map(Bytes).collect();
        self.open.list.push(Write { position: Some(position), database, words });
        self.open.weight += bytes + WRITE_WEIGHT;
        Ok(())
    }

    /// Moves the open writes into the batch.
    async fn close(&mut self) -> Result<(), Break> {
        if self.batch.weight + self.open.weight > BATCH_WEIGHT {
            self.send().await?;
        }
        if !self.open.list.is_empty() {
            self.batch.transactions.push(mem::take(&mut self.open.list));
        }
        self.batch.weight += mem::take(&mut self.open.weight);
        Ok(())
    }

    /// Applies the batch.
    pub(super) async fn send(&mut self) -> Result<(), Break> {
        let transactions = mem::take(&mut self.batch).transactions;
        let mut applied: usize = transactions.iter().map(Vec::len).sum();
        if applied > 0 {
            self.lease.save(|state| state.sent = state.sent.max(self.parsed.offset)).await?;
            let skips = self.plan.options.skip_unsupported;
            let skipped = self
                .lease
                .apply(&transactions, skips)
                .await?
                .ok_or(Break::Resync(POSITION_LOST))?;
            applied = applied.saturating_sub(skipped.len());
            skipped.into_iter().for_each(|refusal| self.skip(refusal));
        }
        self.lease.update(|state| state.cursor = Some(self.batched));
        self.monitor.update(|status| {
            status.writes += applied as u64;
            status.applied = self.batched.offset;
            status.waiting_since = self.arrived.filter(|_| status.applied < status.received);
        });
        Ok(())
    }

    /// Skips a command if that is allowed. Otherwise applies the batch before it, and fails.
    async fn refuse(&mut self, words: &[Vec<u8>], reason: &str) -> Result<(), Break> {
        let refusal = Refusal::new(words, reason);
        if !self.plan.options.skip_unsupported {
            self.send().await?;
            return Err(refused(&refusal).into());
        }
        self.skip(refusal);
        Ok(())
    }

    fn skip(&mut self, Refusal { command, argument, reason }: Refusal) {
        self.monitor.update(|status| status.skipped += 1);
        if self.noted.len() < NOTES_MAX && self.noted.insert(command.clone()) {
            self.monitor.note(&format!(
                "skipped {command} \"{argument}\": {reason}. Further ones are only counted"
            ));
        }
    }
}
