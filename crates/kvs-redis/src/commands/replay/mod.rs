//! `ENTITY.REPLAY`: applies the writes of `kvs import --follow` exactly once.
//!
//! Each bucket in use has a [`Checkpoint`], an unlisted register with the position of the bucket's last write. The receiving node groups
//! the writes by bucket, and each owner commits its group together with the checkpoint. A single node needs only one group.
//! A write on several buckets is a group of its own, which runs after all earlier writes and before all later ones.
//!
//! A write that no such transaction can hold runs separately, while its checkpoint is marked as uncertain. If the mark stays, the
//! importer loads a new snapshot.
//!
//! A [`snapshot`]'s writes check the epoch of their checkpoint, but have no position.
//!
//! The import's databases have the [state](DatabaseState) `Following` until its last fence, so they refuse other writers.

mod checkpoint;
mod snapshot;

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, stream};
use kvs::cluster::DatabaseState;
use kvs::entities::{Bytes, IdempotentRequest};
use kvs::internal::{IMPORT_JOB, for_job, states};
use kvs::{CallOptions, Database, DbaError, Expiry, ExpiryCondition, Raw, Value};
use kvs_frontend::access::users::Categories;
use kvs_frontend::port::RedisStrings;
use kvs_transfer::rdb::follow::protocol::{self, Action, Checkpoints, RESTORE_TTL, Refusal, Reply};
use kvs_transfer::rdb::follow::{destinations, is_current, is_finishing};
use kvs_transfer::rdb::ttl;
use parking_lot::Mutex;

use self::checkpoint::{Buckets, Checkpoint};
use super::runner::{self, Sender};
use super::util::args::args;
use crate::call::{Audit, Batch, Call, Command, Flag, Group, Needs, Origin, ordering, run};
use crate::wire::{
    CommandResult, Decoder, Detail, ErrorCode, ErrorReply, Item, Protocol, Request, Response,
};

const NAME: &str = "ENTITY.REPLAY";
/// The number of buckets that are written concurrently.
const BUCKETS_AT_ONCE: usize = 64;
/// The deadline of a transaction, and what each of its writes adds to it.
const DEADLINE: Duration = Duration::from_secs(5);
const TIME_PER_WRITE: Duration = Duration::from_millis(2);
/// With [`Reply::PositionLost`] instead, the importer would delete the keys that clients have written since a promotion.
const NO_CHECKPOINT: &str = "ERR the import can't resume, because a standby's promotion or a flush has removed its checkpoints; \
                             to load the source again, finish this import, and start another with --replace";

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

fn parse(request: Request) -> Result<protocol::Request, ErrorReply> {
    let [_, encoded] = args(request, "entity.replay")?;
    Ok(protocol::Request::from_bytes(&encoded)?)
}

/// `ENTITY.REPLAY request`, as the [receiving node](Replay::run_on_owner) sends it to the owner of a group of writes.
async fn commit_on_owner(call: &mut Call, request: Request) -> CommandResult {
    let protocol::Request { epoch, action } = parse(request)?;
    match action {
        Action::Commit(writes) => {
            let done = commit(call, epoch, &writes).await?;
            call.reply.count(done);
        }
        Action::CommitLoad { checkpoint, writes } => {
            let reply = snapshot::commit(call, epoch, checkpoint, &writes).await?;
            call.reply.bulk(reply.to_bytes()?);
        }
        _ => return Err(ErrorReply::syntax()),
    }
    Ok(())
}

/// `ENTITY.REPLAY request`, as the importer sends it.
async fn replay(call: &mut Call, request: Request) -> CommandResult {
    let protocol::Request { epoch, action } = parse(request)?;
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
            Action::Apply { writes, .. } => {
                // The stream may reach a database that the snapshot didn't have.
                let kvs = &self.call.server.kvs;
                let databases = BTreeSet::from_iter(writes.iter().map(|write| write.database));
                let is_open =
                    databases.into_iter().any(|it| states::of(kvs, it) == DatabaseState::Open);
                if is_open && kvs.node().is_some() && is_current(kvs, self.epoch).await? {
                    // A promoted standby has no checkpoints, and its clients must keep writing.
                    let number = buckets.checkpoint(buckets.of_database(Database::ZERO));
                    if Checkpoint::read(self.call, number).await?.is_some() {
                        self.close_destinations().await?;
                    }
                }
                self.apply(buckets, writes).await?;
            }
            Action::Fence { checkpoints, all_buckets } => {
                // A delayed fence must not recreate the checkpoints of a finished import.
                if !is_current(&self.call.server.kvs, self.epoch).await? {
                    return Ok(Reply::Superseded);
                }
                let mut fences = Vec::new();
                for bucket in buckets.fenced(all_buckets) {
                    fences.push(self.fence(buckets.checkpoint(bucket), checkpoints).boxed());
                }
                concurrently(fences).await?;
                match checkpoints {
                    Checkpoints::Delete => {
                        states::set_following(&self.call.server.kvs, &[]).await?
                    }
                    Checkpoints::Keep | Checkpoints::Reset => self.close_destinations().await?,
                }
            }
            Action::Load(writes) => return self.load(buckets, writes).await,
            Action::LoadStep { write, id } => return self.load_step(buckets, write, id).await,
            Action::Commit(_) | Action::CommitLoad { .. } => {
                return Err(ErrorReply::syntax().into());
            }
        }
        Ok(Reply::Done(mem::take(&mut *self.skipped.lock())))
    }

    /// Makes the import's databases refuse other writers.
    async fn close_destinations(&self) -> Result<(), DbaError> {
        let kvs = &self.call.server.kvs;
        // `kvs import --finish` also runs on a promoted standby, which is already in use.
        if is_finishing(kvs).await? {
            return Ok(());
        }
        let databases = destinations(kvs).await?;
        states::set_following(kvs, &databases).await
    }

    async fn fence(&self, number: u32, checkpoints: Checkpoints) -> Result<(), Halt> {
        let (epoch, old) = (self.epoch, Checkpoint::read(self.call, number).await?);
        let new = match (old, checkpoints) {
            (Some(old), _) if old.epoch > epoch => return Err(Halt::Reply(Reply::Superseded)),
            (Some(old), _) if old.epoch == epoch => return Ok(()),
            (Some(old), Checkpoints::Keep) if !old.is_uncertain => {
                Some(Checkpoint { epoch, ..old })
            }
            (Some(_), Checkpoints::Keep) => return Err(Halt::Reply(Reply::PositionLost)),
            (None, Checkpoints::Keep) => return Err(ErrorReply::new(NO_CHECKPOINT).into()),
            (_, Checkpoints::Reset) => Some(Checkpoint { epoch, position: 0, is_uncertain: false }),
            (None, Checkpoints::Delete) => return Ok(()),
            (Some(_), Checkpoints::Delete) => None,
        };
        Ok(Checkpoint::swap(self.call, number, old, new).await?)
    }

    async fn apply(&self, mut buckets: Buckets, writes: Vec<protocol::Write>) -> Result<(), Halt> {
        let mut groups = BTreeMap::<u32, Vec<Routed>>::new();
        for write in writes {
            let (keys, spans_databases) = match keys(self.call, &write) {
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
            } else if spans_buckets || spans_databases {
                self.apply_groups(mem::take(&mut groups)).await?;
                self.apply_group(vec![routed]).await?;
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
                // A transaction that has run for too long would do so again, so it is split.
                Err(error) if is_temporary(&error) && error.detail() != Detail::RanTooLong => {
                    return Err(error.into());
                }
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
        let deadline = DEADLINE + TIME_PER_WRITE * part.len() as u32;
        let reply = self.run_on_owner(Action::Commit(writes), keys, None, deadline).await?;
        match Decoder(&reply).next() {
            Some(Item::Integer(done)) => Ok(usize::try_from(done).unwrap_or_default()),
            _ => Err(ErrorReply::unknown("the owner's reply is not a number")),
        }
    }

    /// Runs `action` in a transaction on `keys`.
    async fn run_on_owner(
        &self,
        action: Action,
        keys: BTreeSet<Vec<u8>>,
        once: Option<IdempotentRequest>,
        deadline: Duration,
    ) -> Result<Response, ErrorReply> {
        let request = protocol::Request { epoch: self.epoch, action };
        let mut batch = Batch::single(self.call, vec![NAME.into(), request.to_bytes()?], once);
        batch.keys = keys.into_iter().map(Bytes).collect();
        let (server, options) = (&self.call.server, CallOptions::default().deadline(deadline));
        let reply = (server.run_batch)(batch, server, &options).await.only_element();
        reply.error().cloned().map_or(Ok(reply), Err)
    }

    /// Applies a write outside a transaction, where it may be large or have any number of keys.
    async fn apply_separately(&self, routed: &Routed) -> Result<(), Halt> {
        let (call, write, number) = (self.call, &routed.write, routed.checkpoint);
        let before = match Checkpoint::read(call, number).await? {
            Some(checkpoint) if checkpoint.accepts(self.epoch) => checkpoint,
            Some(later) if later.epoch > self.epoch => return Err(Halt::Reply(Reply::Superseded)),
            None if is_current(&call.server.kvs, self.epoch).await? => {
                return Err(ErrorReply::new(NO_CHECKPOINT).into());
            }
            _ => return Err(Halt::Reply(Reply::PositionLost)),
        };
        if before.covers(write) {
            return Ok(());
        }
        let during = Checkpoint { is_uncertain: write.position.is_some(), ..before };
        Checkpoint::swap(call, number, Some(before), Some(during)).await?;
        let result = match execute(call, write, number).await {
            Ok(()) => Ok(()),
            Err(error) if matches!(error.code(), ErrorCode::Unknown | ErrorCode::Partial) => {
                return Err(ErrorReply::unknown(error.cause()).into());
            }
            Err(error) if is_temporary(&error) => Err(error.into()),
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
            if execute(call, write, *number).await.is_err() {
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
async fn execute(outer: &Call, write: &protocol::Write, checkpoint: u32) -> CommandResult {
    let mut call = outer.nested(Origin::Import, write.database, Protocol::Resp2);
    if call.transaction.is_none() && call.server.kvs.node().is_some() {
        let executor = for_job(call.entities(), IMPORT_JOB);
        call.job = Some(Box::new((Some(Checkpoint::name(checkpoint)), executor)));
    }
    if let Some(key) = restored_key(write) {
        return Ok(Box::pin(restore_ttl(&call, key)).await?);
    }
    let (command, request) = admit(outer, write)?;
    runner::run(command, call, request).await.error().cloned().map_or(Ok(()), Err)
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

/// Checks a write. Returns the stored names of its keys, and whether it may use another database too.
fn keys(call: &Call, write: &protocol::Write) -> Result<(Vec<Vec<u8>>, bool), ErrorReply> {
    if let Some(key) = restored_key(write) {
        return Ok((vec![write.database.qualify(key)], false));
    }
    let (command, request) = admit(call, write)?;
    let names = command.keys(&request).map(|key| write.database.qualify(key)).collect();
    Ok((names, command.has_for(Flag::OtherDatabases, &request)))
}

/// Checks a write, and returns its command and its request.
fn admit(call: &Call, write: &protocol::Write) -> Result<(&'static Command, Request), ErrorReply> {
    let request: Request = write.words.iter().map(|word| word.0.clone()).collect();
    let sender = Sender { origin: Origin::Import, database: write.database, ..Sender::of(call) };
    Ok((sender.admit(&request)?, request))
}

fn is_temporary(error: &ErrorReply) -> bool {
    matches!(error.code(), ErrorCode::Unavailable | ErrorCode::Unknown)
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "generic",
    commands: &[
        Command::new(NAME, 2, "request", "Applies encoded writes from a Redis server that is being imported.",
            &[Flag::Write, Flag::DenyOom, Flag::NoMulti, Flag::NoScript, Flag::OnlyDatabase0, Flag::TypedClient, Flag::Encoded], &[],
            run!(in_transaction: commit_on_owner, standalone: replay)).needs(Needs::Admin)
            .categories(Categories::NONE).audit(|_| Audit::Repeated("import")),
    ],
};
