//! Runs commands at the entity's owner.

mod batch;
mod sweep;

use std::collections::BTreeSet;
use std::sync::Arc;

use kvs_core::entity::operation::{PAGE_ITEMS_MAX, Since, page_items};
use kvs_core::entity::{self, Started};
use kvs_core::env::Env;
use kvs_core::{Batch, CallOptions, Database, Dba, EntityStore, Result};
use tokio::task::coop::consume_budget;

use crate::changelog;
use crate::registry::{Command, Failure};
use crate::reply::{Answer, StoredReply, digest};
use crate::transaction;
pub(crate) use sweep::{reclaim_replies, sweep};

/// Runs a command on the entity `name`, whose rows are in `scope`. Returns the encoded value that the command
/// documents.
///
/// After an error, the caller must discard the writes in `scope`. `env` provides the clock and random numbers.
pub async fn apply(
    command: Command,
    scope: Arc<dyn Dba>,
    name: &[u8],
    env: &Env,
) -> Result<Vec<u8>, Failure> {
    command.check()?;
    Ok(command.apply(scope, name, &CallOptions::default(), env).await?.into_bytes())
}

/// Runs an encoded command on the entity `name` in `store`, as an owner does with a forwarded command. Invalid bytes
/// produce a failure reply.
///
/// If `options` has a command id, the command is applied at most once, and a different command with the same id is
/// refused. A refusal that follows from the entity's state is confirmed and stored like any other reply.
pub async fn execute(
    store: &dyn EntityStore,
    name: Arc<[u8]>,
    command: &[u8],
    options: &CallOptions,
    env: &Env,
) -> Answer {
    let started = start(store, name, command, options, env).await;
    finish(started).await.unwrap_or_else(Answer::from)
}

/// Like [`execute`], but returns once the command is submitted. The reply is valid only after the returned future, if
/// any, resolves to `Ok`. See [`entity::start`].
pub async fn start(
    store: &dyn EntityStore,
    name: Arc<[u8]>,
    command: &[u8],
    options: &CallOptions,
    env: &Env,
) -> Result<Started<Answer>, Failure> {
    let digest = if options.command.is_some() { digest(command) } else { 0 };
    let command = Command::from_bytes(command)?.for_store(store, &name);
    command.check()?;
    command.check_level(store, &name)?;
    begin(store, name, &command, digest, options, env).await
}

/// Like [`execute`], for a decoded command. It is encoded only if it has an id.
///
/// # Errors
/// Fails if the command couldn't run or commit.
pub(crate) async fn run(
    store: &dyn EntityStore,
    name: Arc<[u8]>,
    command: &Command,
    options: &CallOptions,
    env: &Env,
) -> Result<Answer, Failure> {
    match try_start(store, &name, command, options, env).await {
        Some(started) => finish(started).await,
        None => Box::pin(wait_and_run(store, name, command, options, env)).await,
    }
}

/// The slow path of [`run`], for a command that [can't start immediately](try_start).
pub(crate) async fn wait_and_run(
    store: &dyn EntityStore,
    name: Arc<[u8]>,
    command: &Command,
    options: &CallOptions,
    env: &Env,
) -> Result<Answer, Failure> {
    let digest = match options.command {
        Some(_) if !command.is_query() => digest(&command.to_bytes()?),
        _ => 0,
    };
    finish(begin(store, name, command, digest, options, env).await).await
}

/// Starts a header-only command if its lock is free and its header is cached. Returns `None` otherwise.
pub(crate) async fn try_start(
    store: &dyn EntityStore,
    name: &Arc<[u8]>,
    command: &Command,
    options: &CallOptions,
    env: &Env,
) -> Option<Result<Started<Answer>, Failure>> {
    if !command.is_header_only() || options.command.is_some() {
        return None;
    }
    // Yield occasionally, so that a loop of commands that never wait doesn't starve other tasks. Every command passes
    // this point, so none overtakes one that has just yielded.
    consume_budget().await;
    let older = before_upgrade(store, name, command);
    let command = older.as_deref().unwrap_or(command);
    let mut needs_rows = false;
    let started = entity::try_start_with_header(store, name, options, |name, header| {
        with_header(name, header, command, 0, env).unwrap_or_else(|| {
            needs_rows = true;
            Err(Failure::invalid_command("it needs more than the entity's header"))
        })
    })?;
    (!needs_rows).then(|| started.map(|(kept, submitted)| (kept.answer, submitted)))
}

/// Returns the command that replaces `command` on a cluster below feature level 2, boxed to keep futures small.
fn before_upgrade(store: &dyn EntityStore, name: &[u8], command: &Command) -> Option<Box<Command>> {
    command.before_upgrade(|| store.cluster().supports(name, Since::Level2)).map(Box::new)
}

/// Waits for the commit and returns the reply.
pub(crate) async fn finish(started: Result<Started<Answer>, Failure>) -> Result<Answer, Failure> {
    let (answer, submitted) = started?;
    if let Some(submitted) = submitted {
        submitted.await?;
    }
    Ok(answer)
}

async fn begin(
    store: &dyn EntityStore,
    name: Arc<[u8]>,
    command: &Command,
    digest: u64,
    options: &CallOptions,
    env: &Env,
) -> Result<Started<Answer>, Failure> {
    let mut options = options.clone();
    if command.is_query() {
        // A query is safe to repeat, so its reply isn't stored.
        options.command = None;
    }
    let older = before_upgrade(store, &name, command);
    let command = older.as_deref().unwrap_or(command);
    if !command.is_header_only() {
        // Boxed to keep this future small, because thousands are in flight.
        return Box::pin(with_rows(store, name, command.clone(), digest, &options, env)).await;
    }
    let entity = &name;
    let started = entity::start_with_header_or(
        store,
        name.clone(),
        &options,
        |name, header| with_header(name, header, command, digest, env),
        |scope| {
            Box::pin(async move {
                let answer = command.clone().apply_once(None, &scope, entity, env).await?;
                Ok::<_, Failure>(StoredReply::new(digest, answer))
            })
        },
    );
    let (kept, submitted) = started.await?;
    Ok((kept.reply_to(&name, digest, &options)?, submitted))
}

/// Runs a header-only command. Returns `None` if it needs the entity's rows this time.
fn with_header(
    name: &[u8],
    header: Option<&[u8]>,
    command: &Command,
    digest: u64,
    env: &Env,
) -> Option<Result<(StoredReply, Batch), Failure>> {
    if header.is_some_and(|header| command.needs_rows(header)) {
        return None;
    }
    let applied = match command.apply_to_header(name, header, env) {
        Err(failure) if failure.is_refusal() => Ok((failure.into(), Batch::new())),
        applied => applied,
    };
    Some(applied.map(|(answer, writes)| (StoredReply::new(digest, answer), writes)))
}

/// Runs a command that needs more than the entity's header.
async fn with_rows(
    store: &dyn EntityStore,
    name: Arc<[u8]>,
    command: Command,
    digest: u64,
    options: &CallOptions,
    env: &Env,
) -> Result<Started<Answer>, Failure> {
    let rows = CallOptions::default();
    match command {
        Command::Hold => {
            return Ok((Answer::value(store.snapshots().pin(name, options).await?), None));
        }
        Command::Flush => {
            return Ok((Answer::value(store.cluster().flush(&name, options).await?), None));
        }
        Command::Watch => {
            let watched = Box::pin(transaction::watch(store, name, options)).await?;
            return Ok((Answer::value(watched), None));
        }
        Command::Together(step) => {
            return Box::pin(transaction::start(store, step, digest, options, env)).await;
        }
        Command::At { moment, query } => {
            let query = Command::from_bytes(&query.0)?;
            if !query.is_query() {
                return Err(Failure::invalid_command("only a query can run against a snapshot"));
            }
            let snapshot = store.snapshots().pinned(moment);
            let answer = Box::pin(query.apply(snapshot, &name, &rows, env)).await?;
            return Ok((answer, None));
        }
        Command::Several(batch) => {
            let answers = batch::run(batch, store, options, env).await;
            return Ok((Answer::value(answers), None));
        }
        Command::Names { prefix, place, limit } => {
            let names =
                store.catalog().names(&prefix.0, &place, page_items(limit), options).await?;
            return Ok((Answer::value(names), None));
        }
        Command::Count { place } => {
            let (database, limit) = (Database::of(&name), page_items(PAGE_ITEMS_MAX));
            let count = store.catalog().count(database, &place, limit, options).await?;
            return Ok((Answer::value(count), None));
        }
        Command::Ledger(command) if !command.is_query() => {
            let answer = Box::pin(command.run(store, name, options, env)).await?;
            return Ok((answer, None));
        }
        _ => {}
    }
    let (command, request) = command.split_key()?;
    if !command.is_query() && command.data_type().is_some_and(|it| it.layout.is_none()) {
        sweep::free_name(store, &name).await?;
    }
    let changed = BTreeSet::from_iter(command.is_logged().then(|| name.clone()));
    let (entity, changed) = (&name, &changed);
    let started = entity::start_beside(store, name.clone(), options, |scope| async move {
        let answer = command.apply_once(request, &scope, entity, env).await?;
        let log_writes = changelog::writes_for(store, changed, env).await?;
        Ok::<_, Failure>((StoredReply::new(digest, answer), log_writes))
    });
    let (kept, submitted) = started.await?;
    Ok((kept.reply_to(&name, digest, options)?, submitted))
}
