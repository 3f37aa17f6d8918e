//! `RING.DATABASE`, which serves another database as database 0, and moves the existing keys there.
//!
//! First all nodes stop using database 0. From then on a key is [pulled](pull) into the new database before any command uses it,
//! while one node moves the others. So a key never changes in its new database while the old copy exists, and every step can be
//! repeated after a failure.
//!
//! The [`Mover`] advances the phases. In the first, each node finishes its commands in database 0 (`call/settings.rs`).
//! Then `connection/database_0.rs` pulls a request's keys before it runs, and `batch/script_host.rs` pulls those that a script
//! hasn't declared.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use kvs::cluster::DatabaseState;
use kvs::entities::Executor;
use kvs::env::{Background, Backoff};
use kvs::internal::jobs::{MovePort, Mover};
use kvs::internal::states::{self, Access, StoredSettings};
use kvs::internal::{
    MovePhase, RedisSettings, StoredReplies, Undelivered, deliver_left_behind, discard,
    remaining_names, without_database_prefixes,
};
use kvs::limits::{PARTITION_BYTES_MAX, check_partition};
use kvs::{Database, DbaError, Files, Outcome};
use kvs_frontend::access::is_internal;
use kvs_frontend::access::users::{Denied, User};
use kvs_frontend::cluster::is_standby;
use kvs_transfer::rdb::follow::uses_database_0_or;
use tokio::time::{Instant, sleep};

use crate::call::Flag::*;
use crate::call::{Audit, Call, Command, Group, Needs, Server, run};
use crate::commands::keyspace::copy::move_stored;
use crate::wire::{CommandResult, ErrorReply, Protocol, Request, is, shown};

const OPERATION: &str = "serving another database as database 0";
/// The prefix of the keys that are [set aside](displace). Such names are internal, so they never move.
const DISPLACED: &[u8] = b"\xffkvs/displaced/";
/// The number of keys that move concurrently.
const CONCURRENCY: usize = 32;
/// How long the move of one key is retried.
const RETRY_MAX: Duration = Duration::from_secs(3);
/// The pause between checks whether a standby was promoted.
const PAUSE: Duration = Duration::from_secs(2);

/// `RING.DATABASE [index [MOVE]]`. Replies with the database, and with 1 while keys are moving.
async fn database(call: &mut Call, request: Request) -> CommandResult {
    match request.as_slice() {
        [_] => {}
        [_, index] => set(&call.server, shown(index).parse()?, false).await?,
        [_, index, word] if is(word, "MOVE") => {
            set(&call.server, shown(index).parse()?, true).await?
        }
        _ => return Err(ErrorReply::syntax()),
    }
    let settings = call.server.known_settings()?;
    call.reply.array(2);
    call.reply.integer(settings.database.number().into());
    call.reply.integer((settings.phase != MovePhase::Idle).into());
    Ok(())
}

async fn set(server: &Arc<Server>, database: Database, moves: bool) -> CommandResult {
    let refuse = |problem: &str, advice: &str| {
        Err(ErrorReply::new(format!("ERR {problem}; nothing was changed. {advice}")))
    };
    let loses_access = |user: &Arc<User>| {
        user.home().is_zero() && user.may_use(server.database_0()) && !user.may_use(database)
    };
    if let Some(user) = server.users.all().into_iter().find(loses_access) {
        return refuse(
            &format!("the user {} may not use database {database}", user.name()),
            "Grant it that database first",
        );
    }
    // A live import would continue in the wrong database.
    if database != server.database_0() && uses_database_0_or(&server.kvs, database).await? {
        return refuse("an import is unfinished", "Let it finish, or run `kvs import --finish`");
    }
    // Once database 0 is open again, the undelivered closings of deleted boards would create a second feed there.
    let state = StoredSettings::read(&server.kvs).await?.state();
    if !moves
        && server.kvs.node().is_some()
        && let DatabaseState::Moved { to } = state
        && let Some(Undelivered { name, error }) =
            deliver_left_behind(server.kvs.entities(), to).await?
    {
        let (name, error) = (shown(&name), without_database_prefixes(error.to_string()));
        return Err(ErrorReply::new(format!(
            "ERR database 0 stays closed, because a feed in database {to} refuses the closings of the deleted board '{name}': {error}. Fix that, and retry"
        )));
    }
    let has_keys =
        moves && remaining_names(server.database(database), b"").try_next().await?.is_some();
    let edit = |stored: &mut StoredSettings| {
        // If the move ended after the read above, the closings of deleted boards are still undelivered. If it has one
        // write left, the branch below would report success without reopening database 0.
        let is_ending = stored.state() != state || stored.ports.phase != MovePhase::Idle;
        if !moves && stored.access == Access::Moved && is_ending {
            return refuse("database 0 stays closed, because its move is just ending", "Retry");
        }
        let settings = &mut stored.ports;
        if settings.phase != MovePhase::Idle {
            let is_same = settings.database == database;
            return if is_same {
                Ok(())
            } else {
                refuse("keys are still moving", "Wait until that has finished")
            };
        }
        if moves && (database.is_zero() || !settings.database.is_zero()) {
            let problem = format!("the port serves database {} as database 0", settings.database);
            return refuse(
                &problem,
                "Keys can only move from database 0, while it is served, to another one",
            );
        }
        if has_keys {
            return refuse(&format!("database {database} is not empty"), "Choose another one");
        }
        settings.database = database;
        settings.phase = if moves { MovePhase::Draining } else { MovePhase::Idle };
        stored.access = Access::Open;
        Ok(())
    };
    server.change_settings(OPERATION, edit).await?;
    if !moves {
        states::apply_stored(&server.kvs).await?;
    }
    Ok(())
}

/// Returns whether `request` uses keys that it doesn't name, and so has to wait until all keys have moved.
pub(crate) fn needs_all_keys(command: &Command, request: &Request) -> bool {
    // A script's host pulls the keys of each of its commands.
    command.has(AllKeys) || command.has_for(ReadsOtherKeys, request) && !command.has(RunsScript)
}

/// Returns whether keys may be moving to `database`, as they may if this node doesn't know the settings.
pub(crate) fn is_moving_to(server: &Server, database: Database) -> bool {
    let is_target = |it: RedisSettings| it.phase != MovePhase::Idle && it.database == database;
    !database.is_zero() && server.settings.get().is_none_or(is_target)
}

/// Returns the error of a command that can't wait for that.
pub(crate) fn still_moving() -> ErrorReply {
    ErrorReply::unavailable(
        "the keys of database 0 are moving; retry when `kvs ring redis-database` shows that they have moved",
    )
}

/// Moves those of `keys` that are still in database 0 to `target`.
pub(crate) async fn pull(
    server: Arc<Server>,
    target: Database,
    keys: Vec<Vec<u8>>,
) -> CommandResult {
    move_all(&server, server.database(target), stream::iter(keys).map(Ok)).await
}

/// Returns the database that now has `keys`, which a command used in `database` before any move.
pub(crate) async fn follow(
    server: &Arc<Server>,
    database: Database,
    keys: Vec<Vec<u8>>,
) -> Database {
    if !database.is_zero() || server.database_0().is_zero() {
        return database;
    }
    server.settings.until(|it| it.phase != MovePhase::Draining).await;
    let RedisSettings { database: target, phase, .. } = server.settings.get().unwrap_or_default();
    let has_failed =
        phase == MovePhase::Moving && pull(server.clone(), target, keys).await.is_err();
    if has_failed { database } else { target }
}

async fn move_all(
    server: &Arc<Server>,
    target: &Executor,
    keys: impl Stream<Item = Result<Vec<u8>, DbaError>>,
) -> CommandResult {
    let moving = keys.map(|key| async move {
        let (key, started, mut backoff) = (key?, Instant::now(), Backoff::from_millis(1, 100));
        // Several nodes may move the same key, and all but one get a conflict.
        while let Err(error) = Box::pin(move_key(server, target, &key)).await {
            if is_standby(&server.kvs) {
                return Err(error);
            }
            if !backoff.wait_within(started, RETRY_MAX).await {
                let (key, target, error) = (shown(&key), target.selected(), error.text());
                return Err(ErrorReply::unavailable(format!(
                    "cannot move the key '{key}' to database {target}: {error}"
                )));
            }
        }
        Ok(())
    });
    // A few failing keys must not hold up the others.
    let failures = moving.buffer_unordered(CONCURRENCY).filter(|moved| ready(moved.is_err()));
    failures.take(CONCURRENCY).fold(Ok(()), |all, moved| ready(all.and(moved))).await
}

async fn move_key(server: &Arc<Server>, executor: &Executor, key: &[u8]) -> CommandResult {
    let target = executor.selected();
    let can_move = !key.is_empty()
        && !is_internal(key)
        && !Database::is_reserved(key)
        && check_partition(&target.qualify(key)).is_ok();
    // Idempotency keys outlive their key, so they are copied even if it doesn't exist.
    if can_move
        && !is_standby(&server.kvs)
        && let Some(replies) = StoredReplies::of(server.kvs.entities()).await?
    {
        replies.copy_to(key, target).await?;
    }
    if can_move && server.kvs.entities().type_of(key).await?.is_some_and(|kind| kind != Files::TYPE)
    {
        if is_standby(&server.kvs) {
            return Err(still_moving());
        }
        let mut call = Call::new(server.clone(), None, Protocol::Resp2, target, User::full());
        call.job = Some(Box::new((None, executor.clone())));
        let moved = target.qualify(key);
        if move_stored(&call, key, moved.clone()).await?
            || remove_if_copied(&call, key, &moved).await?
        {
            return Ok(());
        }
        // The garbage collector may have worked on only one of the two since the copy.
        for name in [key, &moved] {
            call.entities().all_databases().clean_up(name).await?;
        }
        if !remove_if_copied(&call, key, &moved).await? {
            displace(&call, key).await?;
        }
    }
    Ok(())
}

/// Completes a move that was interrupted after its copy: deletes `key` if `moved` has the same contents. Returns whether `key` is gone.
async fn remove_if_copied(call: &Call, key: &[u8], moved: &[u8]) -> Result<bool, DbaError> {
    let (entities, options) = (call.entities().all_databases(), call.options());
    let source = entities.transaction([key.to_vec()], &options).await?;
    if source.type_of(key).await?.is_some() {
        if !source.has_same_contents(key, &entities, moved).await? {
            return Ok(false);
        }
        discard(&source, key, &options).await?;
    }
    source.commit().await.map(|()| true)
}

/// Sets aside a key that has different values in the two databases, as it does if another front end has written it.
async fn displace(call: &Call, key: &[u8]) -> CommandResult {
    let unique = format!("{:016x}/", call.server.env.random.next_u64());
    let mut name = [DISPLACED, unique.as_bytes(), key].concat();
    name.truncate(PARTITION_BYTES_MAX);
    if move_stored(call, key, name.clone()).await? {
        tracing::warn!(name = %name.escape_ascii(), "a moving key was in both databases; its copy in database 0 was renamed");
    }
    Ok(())
}

/// Takes part in every move, until the result is dropped.
pub(crate) fn run_moves(server: Arc<Server>) -> Background {
    let mover = Mover::new(&server.kvs, Box::new(Port(server.clone())));
    Background::run(async move {
        loop {
            server.settings.until(|it| it.phase != MovePhase::Idle).await;
            // A standby gets the primary's steps, and continues the move after a promotion.
            if is_standby(&server.kvs) {
                sleep(PAUSE).await;
            } else {
                mover.run().await;
            }
        }
    })
}

struct Port(Arc<Server>);

#[async_trait]
impl MovePort for Port {
    fn is_moving(&self) -> bool {
        self.0.is_moving()
    }

    async fn refresh_all(&self) -> bool {
        self.0.refresh_all().await
    }

    async fn is_importing(&self, target: Database) -> Result<bool, DbaError> {
        uses_database_0_or(&self.0.kvs, target).await
    }

    async fn pull(
        &self,
        target: &Executor,
        keys: BoxStream<'static, Result<Vec<u8>, DbaError>>,
    ) -> Result<(), DbaError> {
        let (server, current) = (&self.0, (target.selected(), MovePhase::Moving));
        server.refresh_settings().await?;
        // A restore may bring back other settings.
        let replaced = server.settings.until(|it| (it.database, it.phase) != current);
        let moved = tokio::select! {
            biased;
            () = replaced => Err("the settings have changed".to_owned()),
            moved = move_all(server, target, keys) => moved.map_err(|it| it.text().to_owned()),
        };
        moved.map_err(|reason| DbaError::Ring {
            operation: OPERATION,
            reason,
            outcome: Outcome::Unknown,
            is_retryable: true,
        })
    }
}

fn is_query(request: &Request) -> bool {
    request.len() == 1
}

fn check_rights(user: &User, _: Database, request: &Request) -> Result<(), Denied> {
    if is_query(request) || user.has_admin_right() { Ok(()) } else { Err(Denied::Admin) }
}

#[rustfmt::skip]
pub(crate) const COMMANDS: Group = Group {
    name: "ring",
    commands: &[
        Command::new("RING.DATABASE", -1, "[index [MOVE]]", "Returns or sets the database that is served as database 0.",
            &[Write, NoScript, NoMulti, OnlyDatabase0, TypedClient], &[], run!(database)).read_only_if(is_query).needs(Needs::Custom(check_rights))
            .audit(|request| if is_query(request) { Audit::Never } else { Audit::Always }),
    ],
};
