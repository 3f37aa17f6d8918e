//! `ENTITY.REPLAY`: applies the writes of `kvs import --follow` exactly once.
//!
//! Each bucket in use has a [`Checkpoint`], an unlisted register with the position of the bucket's last write. The receiving node groups
//! the writes by bucket, and each owner commits its group together with the checkpoint. A single node needs only one group.
//!
//! A write that no such transaction can hold runs separately, while its checkpoint is marked as uncertain. If the mark stays, the
//! importer loads a new snapshot.
//!
//! A snapshot's writes use no checkpoints. The receiving node checks their epoch just before it runs them.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use kvs::entities::{self, Bytes, Entities as _, IMPORT_PREFIX, KeyCommand};
use kvs::{
    CallOptions, CommandId, Database, DbaError, Expiry, ExpiryCondition, Raw, Register, Value,
};
use kvs_frontend::access::users::Categories;
use kvs_frontend::port::RedisStrings;
use kvs_transfer::rdb::follow::is_loading;
use kvs_transfer::rdb::follow::protocol::{
    self, Action, Checkpoints, RESTORE_TTL, Refusal, Reply, SnapshotWrite,
};
use kvs_transfer::rdb::ttl;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::util::args::args;
use crate::call::{
    AsyncHandler, Audit, Batch, Call, Command, Flag, Group, Handler, Needs, access, database,
    ordering, run,
};
use crate::wire::{CommandResult, Decoder, ErrorCode, ErrorReply, Item, Protocol, Request};

const NAME: &str = "ENTITY.REPLAY";
/// The number of buckets that are written concurrently.
const BUCKETS_AT_ONCE: usize = 64;
/// The deadline of a transaction, and what each of its writes adds to it.
const DEADLINE: Duration = Duration::from_secs(5);
const TIME_PER_WRITE: Duration = Duration::from_millis(2);

#[derive(Clone, Copy, Serialize, Deserialize)]
struct Checkpoint {
    epoch: u64,
    position: u64,
    /// Whether the write after `position` may have been applied too.
    is_uncertain: bool,
}

impl Checkpoint {
    fn name(number: u32) -> Vec<u8> {
        [IMPORT_PREFIX, &number.to_be_bytes()].concat()
    }

    fn register(call: &Call, number: u32) -> Register<Raw> {
        let entities = call.transaction.as_ref().unwrap_or(call.server.kvs.entities());
        entities.register(Self::name(number))
    }

    async fn read(call: &Call, number: u32) -> Result<Option<Self>, DbaError> {
        let stored = Self::register(call, number).get().await?;
        stored.map(|Raw(bytes)| Self::from_bytes(&bytes)).transpose()
    }

    async fn swap(call: &Call, number: u32, old: Option<Self>, new: Option<Self>) -> CommandResult {
        let encode = |it: Self| it.to_bytes().map(Raw);
        let (old, new) = (old.map(encode).transpose()?, new.map(encode).transpose()?);
        match Self::register(call, number).compare_and_set(old.as_ref(), new.as_ref()).await? {
            true => Ok(()),
            false => {
                Err(ErrorReply::unknown("another request has changed the import's checkpoint"))
            }
        }
    }

    fn accepts(&self, epoch: u64) -> bool {
        self.epoch == epoch && !self.is_uncertain
    }

    fn covers(&self, write: &protocol::Write) -> bool {
        write.position.is_some_and(|position| position <= self.position)
    }
}

type BucketOf = Box<dyn Fn(&[u8]) -> u32 + Send + Sync>;

/// Finds the checkpoint of a bucket: the lowest number whose name is in that bucket.
struct Buckets {
    of: BucketOf,
    count: u32,
    is_single_node: bool,
    checkpoints: BTreeMap<u32, u32>,
    tried: u32,
}

impl Buckets {
    fn new(call: &Call) -> Result<Self, ErrorReply> {
        let of: BucketOf = Box::new(|_| 0);
        let mut buckets =
            Self { of, count: 1, is_single_node: true, checkpoints: BTreeMap::new(), tried: 0 };
        if let Some(node) = call.server.kvs.node() {
            let layout = node
                .layout()
                .ok_or_else(|| ErrorReply::unavailable("this node has no ring yet"))?;
            let hashing = layout.hashing();
            buckets.of = Box::new(move |name: &[u8]| hashing.bucket(name).0);
            (buckets.count, buckets.is_single_node) =
                (hashing.buckets(), layout.members().len() == 1);
        }
        Ok(buckets)
    }

    /// Returns the bucket of a database's messages. Except in database 0, it also has all the keys.
    fn of_database(&self, database: Database) -> u32 {
        (self.of)(&database.qualify(IMPORT_PREFIX))
    }

    fn fenced(&self, all_buckets: bool) -> BTreeSet<u32> {
        match all_buckets {
            true => (0..self.count).collect(),
            false => Database::all().map(|database| self.of_database(database)).collect(),
        }
    }

    fn checkpoint(&mut self, bucket: u32) -> u32 {
        loop {
            if let Some(number) = self.checkpoints.get(&bucket) {
                return *number;
            }
            self.checkpoints.entry((self.of)(&Checkpoint::name(self.tried))).or_insert(self.tried);
            self.tried += 1;
        }
    }
}

/// Why a request stops early.
enum Halt {
    Reply(Reply),
    Error(ErrorReply),
}

impl From<ErrorReply> for Halt {
    fn from(error: ErrorReply) -> Self {
        Self::Error(error)
    }
}

impl From<DbaError> for Halt {
    fn from(error: DbaError) -> Self {
        Self::Error(error.into())
    }
}

/// A write, with the stored names of its keys and the checkpoint of the first.
struct Routed {
    write: protocol::Write,
    keys: Vec<Vec<u8>>,
    checkpoint: u32,
}

/// `ENTITY.REPLAY request`
async fn replay(call: &mut Call, request: Request) -> CommandResult {
    let [_, encoded] = args(request, "entity.replay")?;
    let protocol::Request { epoch, action } = protocol::Request::from_bytes(&encoded)?;
    if let (Action::Commit(writes), true) = (&action, call.transaction.is_some()) {
        let done = Box::pin(commit(call, epoch, writes)).await?;
        call.reply.count(done);
        return Ok(());
    }
    if call.server.strings == RedisStrings::Ring {
        return Err(ordering::unavailable("an import"));
    }
    let skips = matches!(action, Action::Apply { skips: true, .. });
    let replay = Replay { call, epoch, skips, skipped: Mutex::default() };
    let result = Box::pin(replay.run(action)).await;
    let reply = match result {
        Ok(reply) | Err(Halt::Reply(reply)) => reply,
        Err(Halt::Error(error)) => return Err(error),
    };
    call.reply.bulk(reply.to_bytes()?);
    Ok(())
}

/// A request on the node that has received it.
struct Replay<'a> {
    call: &'a Call,
    epoch: u64,
    skips: bool,
    skipped: Mutex<Vec<Refusal>>,
}

impl Replay<'_> {
    async fn run(&self, action: Action) -> Result<Reply, Halt> {
        let mut buckets = Buckets::new(self.call)?;
        match action {
            Action::Apply { writes, .. } if writes.is_empty() => self.check_level().await?,
            Action::Apply { writes, .. } => self.apply(buckets, writes).await?,
            Action::Fence { checkpoints, all_buckets } => {
                self.check_level().await?;
                let mut fences = Vec::new();
                for bucket in buckets.fenced(all_buckets) {
                    fences.push(self.fence(buckets.checkpoint(bucket), checkpoints).boxed());
                }
                concurrently(fences).await?;
            }
            Action::Load(writes) => return self.load(writes).await,
            Action::LoadStep { write, id } => return self.load_step(write, &id).await,
            Action::Commit(_) => return Err(ErrorReply::syntax().into()),
        }
        Ok(Reply::Done(mem::take(&mut *self.skipped.lock())))
    }

    async fn load(&self, writes: Vec<SnapshotWrite>) -> Result<Reply, Halt> {
        let mut commands = Vec::new();
        for write in writes {
            commands.push(Self::decode(write)?);
        }
        self.check_loading().await?;
        let replies = self.call.server.kvs.entities().run_all::<Raw>(commands);
        let replies: Vec<Raw> = replies.try_collect().await.map_err(DbaError::from)?;
        Ok(Reply::Loaded(replies.into_iter().map(|Raw(reply)| Bytes(reply)).collect()))
    }

    async fn load_step(&self, write: SnapshotWrite, id: &str) -> Result<Reply, Halt> {
        let id = id.parse::<CommandId>().ok().ok_or_else(ErrorReply::syntax)?;
        let (name, command) = Self::decode(write)?;
        self.check_loading().await?;
        let options = CallOptions::default().command(id);
        let reply = self.call.server.kvs.entities().run(&name, command, &options).await?;
        Ok(Reply::Loaded(vec![Bytes(reply.into_bytes())]))
    }

    /// Decodes a snapshot's write, and refuses any other command.
    fn decode(write: SnapshotWrite) -> Result<(Arc<[u8]>, entities::Command), ErrorReply> {
        let (name, command) = (write.name.0, entities::Command::from_bytes(&write.command.0)?);
        let is_load = matches!(command, entities::Command::Whole(_) | entities::Command::Build(_));
        if !is_load || command.is_query() {
            return Err(ErrorReply::syntax());
        }
        Ok((name.into(), command))
    }

    async fn check_loading(&self) -> Result<(), Halt> {
        match is_loading(&self.call.server.kvs, self.epoch).await? {
            true => Ok(()),
            false => Err(Halt::Reply(Reply::Superseded)),
        }
    }

    async fn check_level(&self) -> Result<(), DbaError> {
        let (check, options) =
            (entities::Command::Key(KeyCommand::CheckLevel3), CallOptions::default());
        let reply =
            self.call.server.kvs.entities().run(&IMPORT_PREFIX.into(), check, &options).await?;
        Ok(reply.take::<()>()?)
    }

    async fn fence(&self, number: u32, checkpoints: Checkpoints) -> Result<(), Halt> {
        let (epoch, old) = (self.epoch, Checkpoint::read(self.call, number).await?);
        let new = match (old, checkpoints) {
            (Some(old), _) if old.epoch > epoch => return Err(Halt::Reply(Reply::Superseded)),
            (Some(old), _) if old.epoch == epoch => return Ok(()),
            (Some(old), Checkpoints::Keep) if !old.is_uncertain => {
                Some(Checkpoint { epoch, ..old })
            }
            (_, Checkpoints::Keep) => return Err(Halt::Reply(Reply::PositionLost)),
            (_, Checkpoints::Reset) => Some(Checkpoint { epoch, position: 0, is_uncertain: false }),
            (_, Checkpoints::Delete) => None,
        };
        Ok(Checkpoint::swap(self.call, number, old, new).await?)
    }

    async fn apply(&self, mut buckets: Buckets, writes: Vec<protocol::Write>) -> Result<(), Halt> {
        let mut groups = BTreeMap::<u32, Vec<Routed>>::new();
        for write in writes {
            let keys = match keys(self.call, &write) {
                Ok(keys) => keys,
                Err(error) => {
                    if !self.skips {
                        self.apply_groups(mem::take(&mut groups)).await?;
                    }
                    self.refuse(&write, error.text())?;
                    continue;
                }
            };
            // A message has no key, and goes to a bucket of its database.
            let bucket = match keys.first() {
                Some(key) => (buckets.of)(key),
                None => buckets.of_database(write.database),
            };
            let spans_buckets = keys.iter().skip(1).any(|key| (buckets.of)(key) != bucket);
            let routed = Routed { write, keys, checkpoint: buckets.checkpoint(bucket) };
            if buckets.is_single_node {
                groups.entry(0).or_default().push(routed);
            } else if spans_buckets || spans_databases(&routed.write) {
                self.apply_groups(mem::take(&mut groups)).await?;
                self.apply_separately(&routed).await?;
            } else {
                groups.entry(bucket).or_default().push(routed);
            }
        }
        self.apply_groups(groups).await
    }

    async fn apply_groups(&self, groups: BTreeMap<u32, Vec<Routed>>) -> Result<(), Halt> {
        let groups = Vec::from_iter(groups.into_values().map(|it| self.apply_group(it).boxed()));
        concurrently(groups).await
    }

    /// Applies writes in order, in as few transactions as the limits allow.
    async fn apply_group(&self, group: Vec<Routed>) -> Result<(), Halt> {
        let (mut rest, mut size) = (group.as_slice(), group.len());
        while !rest.is_empty() {
            let part = rest.get(..size).unwrap_or(rest);
            let mut done = match self.transact(part).await {
                Ok(done) => done,
                Err(error) if is_temporary(&error) => return Err(error.into()),
                Err(_) if part.len() > 1 => {
                    size = part.len() / 2;
                    continue;
                }
                Err(_) => 0,
            };
            if let Some(failed) = part.get(done) {
                self.apply_separately(failed).await?;
                done += 1;
            }
            (rest, size) = (rest.get(done..).unwrap_or_default(), size.saturating_mul(2));
        }
        Ok(())
    }

    /// Runs [`commit`] on the owner of the keys.
    async fn transact(&self, part: &[Routed]) -> Result<usize, ErrorReply> {
        let (mut keys, mut writes) = (BTreeSet::new(), Vec::new());
        for routed in part {
            keys.extend(routed.keys.iter().cloned().chain([Checkpoint::name(routed.checkpoint)]));
            writes.push((routed.checkpoint, routed.write.clone()));
        }
        let request = protocol::Request { epoch: self.epoch, action: Action::Commit(writes) };
        let mut batch = Batch::single(self.call, vec![NAME.into(), request.to_bytes()?], None);
        batch.keys = keys.into_iter().map(Bytes).collect();
        let options =
            CallOptions::default().deadline(DEADLINE + TIME_PER_WRITE * part.len() as u32);
        let server = &self.call.server;
        let reply = (server.run_batch)(batch, server, &options).await.only_element();
        match (reply.error(), Decoder(&reply).next()) {
            (Some(error), _) => Err(error.clone()),
            (None, Some(Item::Integer(done))) => Ok(usize::try_from(done).unwrap_or_default()),
            (None, _) => Err(ErrorReply::unknown("the owner's reply is not a number")),
        }
    }

    /// Applies a write outside a transaction, where it may be large or use two databases.
    async fn apply_separately(&self, routed: &Routed) -> Result<(), Halt> {
        let (call, write, number) = (self.call, &routed.write, routed.checkpoint);
        let before = match Checkpoint::read(call, number).await? {
            Some(checkpoint) if checkpoint.accepts(self.epoch) => checkpoint,
            Some(later) if later.epoch > self.epoch => return Err(Halt::Reply(Reply::Superseded)),
            _ => return Err(Halt::Reply(Reply::PositionLost)),
        };
        if before.covers(write) {
            return Ok(());
        }
        let during = Checkpoint { is_uncertain: write.position.is_some(), ..before };
        Checkpoint::swap(call, number, Some(before), Some(during)).await?;
        let result = match execute(call, write).await {
            Ok(()) => Ok(()),
            Err(error) if error.code() == ErrorCode::Unknown || error.text().starts_with("PARTIAL") => {
                return Err(ErrorReply::unknown(error.cause()).into());
            }
            Err(error) if is_temporary(&error) => Err(error.into()),
            Err(error) if error.text().starts_with("CROSSSLOT") => self.refuse(
                write,
                "its keys are in different buckets of database 0; run `kvs ring redis-database 1` before the import, or import with --db 1",
            ),
            Err(error) => self.refuse(write, error.text()),
        };
        let position = write.position.filter(|_| result.is_ok()).unwrap_or(before.position);
        Checkpoint::swap(call, number, Some(during), Some(Checkpoint { position, ..before }))
            .await?;
        result
    }

    fn refuse(&self, write: &protocol::Write, reason: &str) -> Result<(), Halt> {
        let refusal = Refusal::new(write.words.iter().map(|word| &word.0), reason);
        if !self.skips {
            return Err(Halt::Reply(Reply::Refused(refusal)));
        }
        self.skipped.lock().push(refusal);
        Ok(())
    }
}

type Step<'a> = BoxFuture<'a, Result<(), Halt>>;

/// Runs `steps` until one fails. Those in flight then finish, because a cancelled step could leave its checkpoint uncertain.
async fn concurrently(steps: Vec<Step<'_>>) -> Result<(), Halt> {
    let (mut running, mut result) = (stream::FuturesUnordered::<Step<'_>>::new(), Ok(()));
    for step in steps {
        if running.len() >= BUCKETS_AT_ONCE
            && let Some(Err(halt)) = running.next().await
        {
            result = Err(halt);
            break;
        }
        running.push(step);
    }
    while let Some(done) = running.next().await {
        result = result.and(done);
    }
    result
}

/// Inside a transaction, applies writes up to the first that fails, and returns how many are done.
async fn commit(
    call: &Call,
    epoch: u64,
    writes: &[(u32, protocol::Write)],
) -> Result<u64, DbaError> {
    let (mut advanced, mut done) = (BTreeMap::<u32, Checkpoint>::new(), 0);
    for (number, write) in writes {
        let checkpoint = match advanced.get(number) {
            Some(checkpoint) => Some(*checkpoint),
            None => Checkpoint::read(call, *number).await?,
        };
        let Some(mut checkpoint) = checkpoint.filter(|it| it.accepts(epoch)) else { break };
        if !checkpoint.covers(write) {
            if execute(call, write).await.is_err() {
                break;
            }
            checkpoint.position = write.position.unwrap_or(checkpoint.position);
        }
        advanced.insert(*number, checkpoint);
        done += 1;
    }
    for (number, checkpoint) in advanced {
        Checkpoint::register(call, number).set(&Raw(checkpoint.to_bytes()?)).await?;
    }
    Ok(done)
}

/// Runs a write, in the transaction of `outer` if it has one.
async fn execute(outer: &Call, write: &protocol::Write) -> CommandResult {
    let transaction = outer.transaction.as_ref().map(|it| it.database(write.database));
    let (server, user) = (outer.server.clone(), outer.user.clone());
    let mut call = Call::new(server, transaction, Protocol::Resp2, write.database, user);
    call.deferred.clone_from(&outer.deferred);
    if let Some(key) = restored_key(write) {
        return Ok(Box::pin(restore_ttl(&call, key)).await?);
    }
    let (handler, request) = check(outer, write)?;
    handler(call, request).await.error().cloned().map_or(Ok(()), Err)
}

async fn restore_ttl(call: &Call, key: &[u8]) -> Result<(), DbaError> {
    let (entities, options) = (call.entities(), call.options());
    let lifetime = entities.lifetime(key, &options).await?;
    if let Some(at_ms) = lifetime.and_then(|it| ttl::original(it.end_ms?)) {
        entities.expire(key, Expiry::AtMs(at_ms), ExpiryCondition::Always, &options).await?;
    }
    Ok(())
}

fn restored_key(write: &protocol::Write) -> Option<&[u8]> {
    let [Bytes(name), Bytes(key)] = write.words.as_slice() else { return None };
    (name == RESTORE_TTL.as_bytes()).then_some(key.as_slice())
}

/// Checks a write, and returns the stored names of its keys.
fn keys(call: &Call, write: &protocol::Write) -> Result<Vec<Vec<u8>>, ErrorReply> {
    if let Some(key) = restored_key(write) {
        return Ok(vec![write.database.qualify(key)]);
    }
    let (_, request) = check(call, write)?;
    Ok(call.server.commands.keys(&request).map(|key| write.database.qualify(key)).collect())
}

/// Accepts only Redis' own writes and messages. A name with a dot is that of a module's command, even if kvs has it too.
fn check(call: &Call, write: &protocol::Write) -> Result<(AsyncHandler, Request), ErrorReply> {
    let request: Request = write.words.iter().map(|word| word.0.clone()).collect();
    let unknown = || ErrorReply::new("kvs can't import this command");
    let command =
        request.first().and_then(|name| call.server.commands.find(name)).ok_or_else(unknown)?;
    let is_write = command.has(Flag::Write) || command.has(Flag::MayReplicate);
    let is_excluded =
        command.has(Flag::NoMulti) || command.is_blocking() || command.name.contains('.');
    let (Handler::Async(handler), true) = (command.handler, is_write && !is_excluded) else {
        return Err(unknown());
    };
    if !command.accepts_arity(request.len()) {
        return Err(ErrorReply::arity(command.name));
    }
    access::check(&call.user, write.database, command, &request)?;
    database::check(write.database, command, &request)?;
    Ok((handler, request))
}

/// Recognizes `MOVE` and `COPY source destination REPLACE DB number`.
fn spans_databases(write: &protocol::Write) -> bool {
    let name = write.words.first().map(|name| name.0.as_slice()).unwrap_or_default();
    matches!((name, write.words.len()), (b"MOVE", _) | (b"COPY", 5..))
}

fn is_temporary(error: &ErrorReply) -> bool {
    matches!(error.code(), ErrorCode::Unavailable | ErrorCode::Unknown)
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "generic",
    commands: &[
        Command::new(NAME, 2, "request", "Applies encoded writes from a Redis server that is being imported.",
            &[Flag::Write, Flag::DenyOom, Flag::NoMulti, Flag::NoScript], &[], run!(replay)).needs(Needs::Admin)
            .categories(Categories::NONE).audit(|_| Audit::Repeated("import")),
    ],
};

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{resp2, server, start};

    #[tokio::test]
    async fn a_snapshot_is_refused_after_its_import() {
        let listening = start(server(None)).await;
        let mut connection = resp2(listening.address()).await;
        let request = protocol::Request { epoch: 7, action: Action::Load(Vec::new()) };
        let mut command = redis::cmd(NAME);
        command.arg(request.to_bytes().unwrap());
        let reply: Vec<u8> = command.query_async(&mut connection).await.unwrap();
        assert!(matches!(Reply::from_bytes(&reply).unwrap(), Reply::Superseded));
    }
}
