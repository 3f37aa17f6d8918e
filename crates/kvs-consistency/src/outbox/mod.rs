//! Delivers the entries in entities' [outboxes](kvs_core::entity::outbox) to their feeds.
//!
//! A move of database 0 pulls the keys that a request names, but no request names such a feed. So the courier reads the
//! phase of the move itself, and delivers nothing until both the entity and its feed have moved. A deleted entity
//! doesn't move, so its entries follow their feed.

use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::codec::{Bytes, Raw};
use kvs_core::entity::Scope;
use kvs_core::entity::capability::Usage;
use kvs_core::entity::header::LOADING;
use kvs_core::entity::operation::LifecycleStep;
use kvs_core::entity::outbox::{Outbox, Outgoing, Receipt};
use kvs_core::env::Env;
use kvs_core::{CallOptions, CommandId, Database, DbaError, EntityStore, Outcome};
use tokio::task::yield_now;

use crate::execute;
use crate::redis_settings::{MovePhase, RedisSettings};
use crate::registry::{Command, DataType, Failure, FeedItem, FeedPage};
use crate::reply::Answer;

/// An entry whose id is up to a day ahead of the feed's clock waits for that clock. With a new id it could be added twice, because
/// the feed accepts a delayed attempt with the old one once its clock catches up.
const AHEAD_MS_MAX: u64 = 86_400_000;

/// Runs a command at the owner of any entity.
#[async_trait]
pub(crate) trait Sender: Send + Sync {
    async fn send(
        &self,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
    ) -> Result<Answer, Failure>;
}

/// The sender of a store that owns all of its entities.
struct LocalSender<'a>(&'a dyn EntityStore, &'a Env);

#[async_trait]
impl Sender for LocalSender<'_> {
    async fn send(
        &self,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
    ) -> Result<Answer, Failure> {
        execute::run(self.0, name.clone(), &command, options, self.1).await
    }
}

/// Sends the commands for all names but `entity` to the move's target.
struct AfterMove<'a> {
    sender: &'a dyn Sender,
    entity: &'a [u8],
    target: Database,
}

#[async_trait]
impl Sender for AfterMove<'_> {
    async fn send(
        &self,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
    ) -> Result<Answer, Failure> {
        let moved = (**name != *self.entity).then(|| Arc::from(self.target.qualify(name)));
        self.sender.send(moved.as_ref().unwrap_or(name), command, options).await
    }
}

/// Empties the outbox of the entity `name` in database 0 into its feeds in `target`.
pub(crate) async fn deliver_after_move(
    sender: &dyn Sender,
    name: &Arc<[u8]>,
    data_type: &DataType,
    target: Database,
) -> Result<(), Failure> {
    let sender = AfterMove { sender, entity: name, target };
    deliver(&sender, name, data_type, &CallOptions::default(), false).await.map(drop)
}

/// Empties the outboxes that are due, and those that the garbage collector's walk finds.
#[derive(Default)]
pub(crate) struct Courier {
    /// Reaches entities on other nodes. `None` in an embedded store.
    sender: Option<Box<dyn Sender>>,
}

impl Courier {
    /// Creates the courier of a cluster node.
    pub(crate) fn new(sender: impl Sender + 'static) -> Self {
        Self { sender: Some(Box::new(sender)) }
    }

    /// Empties the outbox of one entity, if its type has one.
    pub(crate) async fn visit(
        &self,
        store: &dyn EntityStore,
        name: &Arc<[u8]>,
        data_type: &DataType,
        env: &Env,
    ) -> Result<(), Failure> {
        let Some(command) = (data_type.lifecycle)(LifecycleStep::Outbox(None)) else {
            return Ok(());
        };
        // A dry run needs neither the entity's lock nor the ownership of its bucket.
        let (dry_run, options) =
            (Arc::new(Scope::dry_run(name.clone(), store.rows())), CallOptions::default());
        let outbox: Outbox = command.apply(dry_run.clone(), name, &options, env).await?.take()?;
        if outbox.next.is_none() && dry_run.is_empty() {
            return Ok(());
        }
        let local = LocalSender(store, env);
        let sender: &dyn Sender = match &self.sender {
            Some(sender) => &**sender,
            None => &local,
        };
        if let Some(outgoing) = &outbox.next {
            check_not_moving(sender, name, &feed_of(name, outgoing)).await?;
        }
        let usage = Usage::Command { uses_value: true, uses_key: false, changes_redis_key: false };
        if Database::of(name).is_zero() && store.cluster().admit(name, usage, None).is_err() {
            let RedisSettings { database: target, phase, .. } = redis_settings(sender).await?;
            if phase == MovePhase::Idle && !target.is_zero() {
                return deliver_after_move(sender, name, data_type, target).await;
            }
        }
        // A move that starts now leaves an entry in database 0 behind, so its receipt needs another check.
        let checks_moves = Database::of(name).is_zero();
        let delivered = deliver(sender, name, data_type, &options, checks_moves).await;
        delivered.inspect_err(|error| {
            if error.is_refusal() {
                let key = name.escape_ascii();
                tracing::warn!(%key, %error, "can't add an entry to the key's feed; will retry");
            }
        })?;
        Ok(())
    }
}

/// Delivers all entries in the outbox of the entity `name`, and returns the empty outbox. Any number of callers may do
/// this concurrently. `options` must have no command id. With `checks_moves`, no entry counts as delivered during a
/// [move](check_not_moving).
pub(crate) async fn deliver(
    sender: &dyn Sender,
    name: &Arc<[u8]>,
    data_type: &DataType,
    options: &CallOptions,
    checks_moves: bool,
) -> Result<Outbox, Failure> {
    deliver_up_to(usize::MAX, sender, name, data_type, options, checks_moves).await
}

/// Like [`deliver`], but leaves the entries after the first `entries_max` to the entity's timer.
pub(crate) async fn deliver_up_to(
    entries_max: usize,
    sender: &dyn Sender,
    name: &Arc<[u8]>,
    data_type: &DataType,
    options: &CallOptions,
    checks_moves: bool,
) -> Result<Outbox, Failure> {
    let (mut receipt, mut delivered) = (None, 0);
    loop {
        let outbox = advance(sender, name, data_type, receipt, options).await?;
        let Some(outgoing) = outbox.next.as_ref().filter(|_| delivered < entries_max) else {
            return Ok(outbox);
        };
        let feed = feed_of(name, outgoing);
        let outgoing = &Outgoing { feed: Bytes(feed.to_vec()), ..outgoing.clone() };
        if outbox.is_new || !is_delivered(sender, &feed, outgoing, options).await? {
            // Another caller may have finished this entry and added the next one, which hides this one from `is_delivered`.
            if !outbox.is_new
                && advance(sender, name, data_type, None, options).await?.next != outbox.next
            {
                continue;
            }
            let once = options.clone().command(CommandId::from_bytes(outgoing.id));
            let added = sender.send(&feed, Command::deliver(name, outgoing), &once).await;
            if let Some(failure) = added.map_or_else(Some, |answer| answer.failure()) {
                if is_final(&failure) {
                    let refused = Some(Receipt::Refused(outgoing.id));
                    advance(sender, name, data_type, refused, options).await?;
                }
                return Err(failure);
            }
        }
        if checks_moves {
            check_not_moving(sender, name, &feed).await?;
        }
        receipt = Some(Receipt::Delivered(outgoing.id));
        delivered += 1;
        yield_now().await;
    }
}

/// Returns the feed of `outgoing` in the database of the entity `name`, which may have moved since it stored the entry.
fn feed_of(name: &[u8], outgoing: &Outgoing) -> Arc<[u8]> {
    Database::of(name).qualify(Database::split(&outgoing.feed.0).1).into()
}

/// Fails if the entity `name` or its `feed` takes part in a move of database 0, and still exists there. An entry would create a
/// second feed of that name, and a receipt would make the entity differ from its original.
async fn check_not_moving(sender: &dyn Sender, name: &[u8], feed: &[u8]) -> Result<(), Failure> {
    let settings = redis_settings(sender).await?;
    let database = Database::of(feed);
    if settings.phase == MovePhase::Idle || !database.is_zero() && database != settings.database {
        return Ok(());
    }
    if !database.is_zero()
        && !is_in_database_0(sender, feed).await?
        && !is_in_database_0(sender, name).await?
    {
        return Ok(());
    }
    Err(DbaError::Ring {
        operation: "adding an entry to a feed",
        reason: "the keys of database 0 are moving".to_owned(),
        outcome: Outcome::NotApplied,
        is_retryable: true,
    }
    .into())
}

async fn redis_settings(sender: &dyn Sender) -> Result<RedisSettings, Failure> {
    let (options, get) = (CallOptions::default(), Command::get_value());
    let stored: Option<Bytes> =
        sender.send(&RedisSettings::NAME.into(), get, &options).await?.take()?;
    Ok(RedisSettings::decode(stored.map(|Bytes(bytes)| Raw(bytes)).as_ref())?)
}

async fn is_in_database_0(sender: &dyn Sender, name: &[u8]) -> Result<bool, Failure> {
    let (key, options) = (Database::split(name).1.into(), CallOptions::default());
    Ok(sender.send(&key, Command::TypeOf, &options).await?.take::<Option<String>>()?.is_some())
}

async fn advance(
    sender: &dyn Sender,
    name: &Arc<[u8]>,
    data_type: &DataType,
    receipt: Option<Receipt>,
    options: &CallOptions,
) -> Result<Outbox, Failure> {
    match (data_type.lifecycle)(LifecycleStep::Outbox(receipt)) {
        Some(command) => sender.send(name, command, options).await?.take(),
        None => Ok(Outbox::default()),
    }
}

/// Returns whether `outgoing` is the feed's newest entry, or has its key there. This recognizes an earlier attempt even if the
/// feed has lost its command results, as a restored dump or a busy shared feed has.
async fn is_delivered(
    sender: &dyn Sender,
    feed: &Arc<[u8]>,
    outgoing: &Outgoing,
    options: &CallOptions,
) -> Result<bool, Failure> {
    let newest = sender.send(feed, Command::newest_in_feed(), options).await;
    let page = match newest.and_then(|answer| answer.take::<FeedPage>()) {
        // The attempt to add the entry will be refused, which gives the entity its receipt.
        Err(Failure::Dba(DbaError::WrongType { found, .. })) if found != LOADING => {
            return Ok(false);
        }
        page => page?,
    };
    if page.entries.first().is_some_and(|newest| newest.value == outgoing.entry) {
        return Ok(true);
    }
    let keyed: Option<FeedItem<Bytes>> =
        sender.send(feed, Command::find_in_feed(outgoing), options).await?.take()?;
    Ok(keyed.is_some())
}

/// Returns whether a retry with the same command id would fail in the same way.
fn is_final(failure: &Failure) -> bool {
    match failure {
        Failure::Dba(DbaError::CommandForgotten { .. }) => true,
        Failure::Dba(DbaError::CommandAhead { ahead_ms, .. }) => *ahead_ms > AHEAD_MS_MAX,
        failure => failure.is_refusal(),
    }
}

#[cfg(test)]
mod tests;
