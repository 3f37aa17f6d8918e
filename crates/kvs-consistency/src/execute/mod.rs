//! Runs commands at the entity's owner.

mod batch;
mod prefetch;
mod sweep;
mod view;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::future::{Ready, ready};
use std::sync::Arc;

use futures_util::future::{BoxFuture, Either, FutureExt};
use kvs_core::entity::operation::{PAGE_ITEMS_MAX, page_items};
use kvs_core::entity::{self, Begun, Rows, Scope, Started, Turn, header};
use kvs_core::env::Env;
use kvs_core::{Batch, CallOptions, Database, Dba, EntityStore, Result, Value};
use tokio::task::coop::consume_budget;

use crate::changelog;
use crate::events::{Recorder, publish_after};
use crate::expiry_timers;
use crate::protocol::{BuildCommand, ReplyCommand};
use crate::registry::{Command, Failure, remnants};
use crate::reply::{Answer, StoredReply, digest};
use crate::timers;
use crate::transaction::{self, record_build};
pub(crate) use sweep::{reclaim_replies, sweep};
pub(crate) use view::query_replica;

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
    let command = Command::from_bytes(command)?;
    command.check()?;
    let turn = try_lock(store, &name, &command, options).await;
    begin(store, &name, Cow::Owned(command), turn, digest, options, env).await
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
    let turn = try_lock(store, &name, command, options).await;
    run_with(store, &name, Cow::Borrowed(command), turn, options, env).await
}

/// Locks the entity for `command` if that needs no waiting, and so no boxed future and no timer.
pub(crate) async fn try_lock(
    store: &dyn EntityStore,
    name: &Arc<[u8]>,
    command: &Command,
    options: &CallOptions,
) -> Option<Turn> {
    // Yield occasionally, so that a loop of commands that never wait doesn't starve other tasks. Every command passes
    // this point, so none overtakes one that has just yielded.
    consume_budget().await;
    if options.command.is_some()
        || needs_store(command)
        || needs_free_name(command)
        || view::is_preferred(store, name, command, options)
    {
        return None;
    }
    store.try_begin(name, options)
}

/// Like [`run`], with the result of [`try_lock`]. A borrowed command is cloned if it needs more than the header.
pub(crate) fn run_with<'a>(
    store: &'a dyn EntityStore,
    name: &'a Arc<[u8]>,
    command: Cow<'a, Command>,
    turn: Option<Turn>,
    options: &'a CallOptions,
    env: &'a Env,
) -> impl Future<Output = Result<Answer, Failure>> + 'a {
    let digest = match options.command {
        Some(_) if !command.is_query() => Command::to_bytes(&command).map(|bytes| digest(&bytes)),
        _ => Ok(0),
    };
    let starting = match digest {
        Ok(digest) => begin(store, name, command, turn, digest, options, env),
        Err(error) => Either::Left(ready(Err(error.into()))),
    };
    starting.then(finish)
}

/// Waits for the commit and returns the reply.
pub(crate) async fn finish(started: Result<Started<Answer>, Failure>) -> Result<Answer, Failure> {
    let (answer, submitted) = started?;
    if let Some(submitted) = submitted {
        submitted.await?;
    }
    Ok(answer)
}

/// Returns whether the command is a service of the store, which takes any locks that it needs.
fn needs_store(command: &Command) -> bool {
    !command.is_rows_only() || matches!(command, Command::Ledger(it) if !it.is_query())
}

/// Returns whether the command writes to a type that can't tell its rows from those of a deleted entity.
fn needs_free_name(command: &Command) -> bool {
    command.data_type().is_some_and(|it| it.layout.is_none()) && !command.is_query()
}

/// A command that has been submitted, or the future that will do so.
type Starting<'a> = Either<
    Ready<Result<Started<Answer>, Failure>>,
    BoxFuture<'a, Result<Started<Answer>, Failure>>,
>;

/// Runs a command and submits it. Without a `turn`, it first waits for the entity's lock.
///
/// A command that has the lock, and needs only a header that is in memory, is submitted before this returns, unless it
/// moves an expiry timer or reports events.
fn begin<'a>(
    store: &'a dyn EntityStore,
    name: &'a Arc<[u8]>,
    command: Cow<'a, Command>,
    turn: Option<Turn>,
    digest: u64,
    options: &'a CallOptions,
    env: &'a Env,
) -> Starting<'a> {
    let Some(turn) = turn else {
        return Either::Right(Box::pin(with_lock(store, name, command, digest, options, env)));
    };
    let stored = || store.rows_of(&turn).try_get(name, &header::CLUSTERING)?.ok();
    let recorder = Recorder::for_call(store, options).filter(|_| !command.is_query());
    if recorder.is_none()
        && command.is_header_only()
        && store.cluster().is_open(name)
        && let Some(header) = store.header_of(&turn).or_else(stored)
        && !header.as_deref().is_some_and(|header| command.needs_rows(header))
    {
        let (answer, writes) = match command.apply_to_header(name, header.as_deref(), env) {
            Ok(applied) => applied,
            Err(failure) if failure.is_refusal() => (failure.into(), Batch::new()),
            Err(failure) => return Either::Left(ready(Err(failure))),
        };
        let reply = StoredReply::new(digest, answer);
        if !expiry_timers::may_move(store, name, header.as_deref(), &writes) {
            return Either::Left(ready(submit(store, turn, reply, writes, Vec::new())));
        }
        return Either::Right(Box::pin(async move {
            let (rows, mut log_writes) = (Rows::new(store.rows(), name), Vec::new());
            expiry_timers::update(store, rows, &writes, &mut log_writes).await?;
            submit(store, turn, reply, writes, log_writes)
        }));
    }
    Either::Right(Box::pin(with_rows(
        store,
        name,
        command.into_owned(),
        turn,
        digest,
        env,
        recorder,
    )))
}

/// Waits for the locks that a command needs, and then [runs](begin) it.
async fn with_lock(
    store: &dyn EntityStore,
    name: &Arc<[u8]>,
    command: Cow<'_, Command>,
    digest: u64,
    options: &CallOptions,
    env: &Env,
) -> Result<Started<Answer>, Failure> {
    // A query is safe to repeat, so its reply isn't stored.
    let without_id = (options.command.is_some() && command.is_query()).then(|| {
        let mut options = Box::new(options.clone());
        options.command = None;
        options
    });
    let options = without_id.as_deref().unwrap_or(options);
    if needs_store(&command) {
        let command = command.into_owned();
        return Box::pin(with_store(store, name.clone(), command, digest, options, env)).await;
    }
    if needs_free_name(&command) {
        Box::pin(sweep::free_name(store, name, env)).await?;
    }
    if view::is_preferred(store, name, &command, options)
        && let Some(started) =
            Box::pin(view::query_owner(store, name, &command, options, env)).await?
    {
        return Ok(started);
    }
    let locking = store.begin(name.clone(), options);
    let turn = match prefetch::while_locking(locking, store, name, &command, env).await? {
        Begun::Turn(turn) => turn,
        Begun::Done(stored) => {
            return Ok((StoredReply::from_bytes(&stored)?.reply_to(name, digest, options)?, None));
        }
    };
    begin(store, name, command, Some(turn), digest, options, env).await
}

/// Runs a command on the entity's rows, and submits it.
async fn with_rows(
    store: &dyn EntityStore,
    name: &Arc<[u8]>,
    command: Command,
    turn: Turn,
    digest: u64,
    env: &Env,
    mut recorder: Option<Box<Recorder>>,
) -> Result<Started<Answer>, Failure> {
    let (command, request) = command.split_key()?;
    if !store.cluster().is_open(name) {
        let usage = Box::pin(command.usage(store, name)).await?;
        store.cluster().admit(name, usage, Some(&turn))?;
    }
    if matches!(command, Command::Build(_)) {
        record_build(store, name);
    }
    let (is_logged, is_invisible) = (command.is_logged(), command.is_invisible());
    let scope = Arc::new(Scope::new(name.clone(), store.rows_of(&turn)));
    let answer = command.apply_once(request, &scope, name, env, recorder.as_deref_mut()).await?;
    let mut log_writes = match is_logged && changelog::may_have_followers(store, name) {
        true => changelog::writes_for(store, &BTreeSet::from([name.clone()]), env).await?,
        false => Vec::new(),
    };
    let mut writes = if is_invisible { scope.take().invisible() } else { scope.take() };
    if remnants::touches_outbox(&writes) {
        Box::pin(timers::update_with_remnant(store, name, &mut writes, &mut log_writes)).await?;
    }
    if expiry_timers::may_need_update(store, name, scope.may_have_had_ttl(), &writes) {
        Box::pin(expiry_timers::update(
            store,
            Rows::new(store.rows(), name),
            &writes,
            &mut log_writes,
        ))
        .await?;
    }
    let (answer, submitted) =
        submit(store, turn, StoredReply::new(digest, answer), writes, log_writes)?;
    Ok((answer, publish_after(submitted, recorder)))
}

fn submit(
    store: &dyn EntityStore,
    turn: Turn,
    reply: StoredReply,
    writes: Batch,
    log_writes: timers::LogWrites,
) -> Result<Started<Answer>, Failure> {
    let (reply, submitted) = entity::submit(store, turn, reply, writes, log_writes)?;
    Ok((reply.answer, submitted))
}

/// Runs a command that [needs the store](needs_store).
async fn with_store(
    store: &dyn EntityStore,
    name: Arc<[u8]>,
    command: Command,
    digest: u64,
    options: &CallOptions,
    env: &Env,
) -> Result<Started<Answer>, Failure> {
    let answer = match command {
        Command::Hold => Answer::value(store.snapshots().pin(name, options).await?),
        Command::Flush => Answer::value(store.cluster().flush(&name, options).await?),
        Command::Watch => Answer::value(Box::pin(transaction::watch(store, name, options)).await?),
        Command::Build(BuildCommand::Fence { holder }) => {
            record_build(store, &name);
            let is_fenced = store.transactions().fence(&name, holder);
            let watched =
                Box::pin(transaction::watch(store, name, &CallOptions::default())).await?;
            Answer::value(is_fenced.then_some(watched))
        }
        Command::Together(step) => {
            return Box::pin(transaction::start(store, step, digest, options, env)).await;
        }
        Command::At { moment, query } => {
            let query = Command::from_bytes(&query.0)?;
            if !query.is_query() {
                return Err(Failure::invalid_command("only a query can run against a snapshot"));
            }
            // A job's snapshot was admitted when it was taken.
            if options.restore.is_none() && !store.cluster().is_open(&name) {
                let usage = query.usage(store, &name).await?;
                store.cluster().admit(&name, usage, None)?;
            }
            let (snapshot, defaults) = (store.snapshots().pinned(moment), CallOptions::default());
            query.apply(snapshot, &name, &defaults, env).await?
        }
        Command::Several(batch) => Answer::value(batch::run(batch, store, options, env).await),
        Command::Names { prefix, place, limit } => Answer::value(
            store.catalog().names(&prefix.0, &place, page_items(limit), options).await?,
        ),
        Command::Replies(ReplyCommand::Names { ref prefix, ref place }) => {
            Answer::value(Box::pin(ReplyCommand::list(store, &prefix.0, place, options)).await?)
        }
        Command::Remnants { ref place } => {
            Answer::value(Box::pin(remnants::list(store, place, options)).await?)
        }
        Command::Count { place } => {
            let (database, limit) = (Database::of(&name), page_items(PAGE_ITEMS_MAX));
            Answer::value(store.catalog().count(database, &place, limit, options).await?)
        }
        Command::Ledger(command) => Box::pin(command.run(store, name, options, env)).await?,
        _ => return Err(Failure::invalid_command("it doesn't operate on one entity's rows")),
    };
    Ok((answer, None))
}
