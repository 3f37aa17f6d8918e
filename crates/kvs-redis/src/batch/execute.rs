//! Executes a batch on this node, in one transaction.
//!
//! A script or a `SORT` may use keys that it doesn't declare, so the transaction locks keys on demand. If such a lock is
//! taken, or its key has just expired, the batch starts again with all keys that it has reached. It also starts again if its script
//! was interrupted on the runtime's thread.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use kvs::entities::{Bytes, Executor, IdempotentRequest, LockSet, Unchanged};
use kvs::env::Backoff;
use kvs::{CallOptions, Database, DbaError};
use kvs_frontend::access::users::User;
use kvs_frontend::port::owners::{may_retry, should_reroute};
use tokio::time::{Instant, timeout_at};

use super::result::BatchResult;
use super::script_host;
use crate::call::{Batch, Call, Flag, Origin, Server, Step, check_replies, publish_events};
use crate::commands::registry;
use crate::commands::runner::{self, Sender};
use crate::script::{FIRST_ATTEMPT, Placement};
use crate::state::pubsub::Deferred;
use crate::wire::{Detail, ErrorReply, Protocol, Reply, Response};

/// The name that stores the idempotency keys of transactions without keys. An entity may have it too, because those aren't data.
pub(super) const NO_KEY: &[u8] = b"/exec";
/// The part of a long deadline that is left for the commit.
pub(super) const COMMIT_TIME: Duration = Duration::from_secs(10);
/// The delays between the attempts of a transaction.
const BACKOFF: Backoff = Backoff::from_millis(1, 100);

/// The result of a batch's commands, and within it that of their commit.
type Committed = Result<Result<(), DbaError>, ErrorReply>;

impl Batch {
    /// Executes the batch on this node.
    ///
    /// # Errors
    /// Fails if the batch [should be routed again](should_reroute). Any other error is the batch's result.
    pub(super) async fn execute(
        &self,
        server: &Arc<Server>,
        options: &CallOptions,
    ) -> Result<BatchResult, DbaError> {
        let mut reply = self.reply();
        match self.write(server, options, &mut reply).await {
            Ok(Err(error)) if should_reroute(&error) => Err(error),
            committed => Ok(conclude(reply, committed)),
        }
    }

    /// Executes the batch locally even if another node owns its keys. Such a transaction can conflict, and is retried
    /// for up to `retry_for`.
    pub(super) async fn execute_on_remote_keys(
        &self,
        server: &Arc<Server>,
        options: &CallOptions,
        retry_for: Duration,
    ) -> BatchResult {
        let (started, mut backoff) = (Instant::now(), BACKOFF);
        loop {
            let mut reply = self.reply();
            let committed = self.write(server, options, &mut reply).await;
            let is_retryable = matches!(&committed, Ok(Err(error)) if may_retry(error));
            let result = conclude(reply, committed);
            let caller_waits = options.fails_if_fenced
                && result.as_ref().is_err_and(|it| it.detail() == Detail::Fenced);
            // Back off, because the owner may be refusing all writes.
            if !is_retryable || caller_waits || !backoff.wait_within(started, retry_for).await {
                return result;
            }
        }
    }

    /// Executes a batch that declares no keys. If a script reaches any, nothing is committed, and they become the batch's
    /// keys. Otherwise this returns the result.
    pub(super) async fn execute_without_keys(
        &mut self,
        server: &Arc<Server>,
        options: &CallOptions,
    ) -> Option<BatchResult> {
        let (mut reply, mut reached) = (self.reply(), BTreeSet::new());
        let committed = Box::pin(self.attempt(server, options, &mut reached, &mut reply)).await;
        if reached.is_empty() {
            return Some(conclude(reply, committed));
        }
        self.keys = reached.into_iter().map(Bytes).collect();
        None
    }

    pub(super) fn reply(&self) -> Reply {
        Reply::new(if self.is_resp3 { Protocol::Resp3 } else { Protocol::Resp2 })
    }

    /// Returns the stored names of the declared keys.
    fn declared<C: FromIterator<Vec<u8>>>(&self) -> C {
        self.keys.iter().map(|Bytes(key)| key.clone()).collect()
    }

    /// Returns the steps before the idempotency key, and that key.
    pub(super) fn steps_and_key(&self) -> (&[Step], Option<&IdempotentRequest>) {
        match self.steps.split_last() {
            Some((Step::Once(request), steps)) => (steps, Some(request)),
            _ => (&self.steps, None),
        }
    }

    pub(super) fn has_script(&self) -> bool {
        self.steps.iter().any(|step| step.script().is_some())
    }

    /// Executes the commands and writes their replies.
    async fn write(
        &self,
        server: &Arc<Server>,
        options: &CallOptions,
        reply: &mut Reply,
    ) -> Committed {
        let mut fallback = None;
        if let Some(split) = self.split(server, options) {
            match Box::pin(self.write_split(&split, server, options, reply)).await {
                Ok(false) => *reply = self.reply(),
                committed => return Ok(committed.map(drop)),
            }
            fallback = Some(split.fallback_options(options));
        }
        let options = fallback.as_ref().unwrap_or(options);
        let (mut undeclared, started) = (BTreeSet::new(), Instant::now());
        let (time, mut restarted) = (running_time(options), started);
        loop {
            let known = undeclared.len();
            match self.attempt(server, options, &mut undeclared, reply).await? {
                // A single attempt that takes all the time has probably met an outage.
                Err(error)
                    if undeclared.len() > known
                        && may_retry(&error)
                        && restarted.elapsed() < time =>
                {
                    // Each restart waits for busy keys again, so many of them need a long deadline.
                    restarted = Instant::now();
                    if restarted - started >= time {
                        return Err(ErrorReply::ran_too_long(time));
                    }
                    *reply = self.reply();
                }
                committed => return Ok(committed),
            }
        }
    }

    /// Prepares the scripts, and [runs the transaction](Self::transact) until none of them is interrupted.
    async fn attempt(
        &self,
        server: &Arc<Server>,
        options: &CallOptions,
        undeclared: &mut BTreeSet<Vec<u8>>,
        reply: &mut Reply,
    ) -> Committed {
        let mut scripts = 0;
        for step in &self.steps {
            if let Some((name, script)) = step.script() {
                server.scripts.prepare(&server.kvs, name, script).await;
                scripts += 1;
            }
        }
        // An interruption would repeat the work of the other scripts, and monitors would see commands twice.
        // Across buckets every command waits for its branch, which would interrupt the script.
        let names = self.keys.iter().map(|Bytes(key)| key).chain(&*undeclared);
        let is_inline =
            scripts == 1 && !server.telemetry.monitors.is_active() && !server.spans_buckets(names);
        let mut placement = if is_inline { Placement::Inline } else { Placement::Thread };
        loop {
            let committed = self.transact(server, options, undeclared, reply, &mut placement).await;
            if placement != Placement::Interrupted {
                return committed;
            }
            (placement, *reply) = (Placement::Thread, self.reply());
        }
    }

    /// Executes the commands in one transaction, which locks the `undeclared` keys too. If the commit fails, it adds the keys
    /// that the commands have reached to them.
    async fn transact(
        &self,
        server: &Arc<Server>,
        options: &CallOptions,
        undeclared: &mut BTreeSet<Vec<u8>>,
        reply: &mut Reply,
        placement: &mut Placement,
    ) -> Committed {
        let (steps, once) = self.steps_and_key();
        // Only an idempotency key needs the set.
        let keys: BTreeSet<_> = if once.is_some() { self.declared() } else { BTreeSet::new() };
        let unchanged = self.unchanged.iter();
        let unchanged: Unchanged =
            unchanged.map(|(Bytes(key), watched)| (key.as_slice().into(), *watched)).collect();
        let entities = server.stored_keys();
        let mut names: Vec<_> = self.declared();
        names.extend(undeclared.iter().cloned());
        let begun = entities.transaction_on_demand(names, &unchanged, options).await;
        if let Err(DbaError::Changed { .. }) = begun {
            // The change may be an earlier attempt of this transaction.
            let first_reply = match once {
                Some(request) => entities.stored_reply(&keys, request).await?,
                None => None,
            };
            match first_reply {
                Some(first_reply) => reply.append_response(Response::decode(first_reply)),
                None => reply.null_array(),
            }
            return Ok(Ok(()));
        }
        let (transaction, locks) = match begun {
            Err(error) if should_reroute(&error) => return Ok(Err(error)),
            begun => begun?,
        };
        let owners = server.peers.owners.get().zip(self.keys.first());
        let began_at_owner = owners.is_some_and(|(owners, Bytes(key))| owners.region.is_here(key));
        let limit = TimeLimit { time: running_time(options), began_at_owner };
        let first_reply = match once {
            Some(request) => transaction.stored_reply(&keys, request).await,
            None => Ok(None),
        };
        let deferred = Deferred::default();
        match first_reply {
            Err(error) => return Ok(Err(error)),
            // The commit below confirms that the earlier attempt was committed.
            Ok(Some(first_reply)) => reply.append_response(Response::decode(first_reply)),
            Ok(None) => {
                let ran = run_steps(
                    steps,
                    server,
                    &transaction,
                    &locks,
                    &deferred,
                    reply,
                    (placement, limit),
                )
                .await;
                // The commit of a failed transaction reports the cause.
                if !locks.has_failed() {
                    ran?;
                }
                if once.is_some() && locks.names().is_empty() {
                    // The scripts have used no key. The batch starts again, and this attempt's messages are discarded.
                    undeclared.insert(NO_KEY.to_vec());
                    return Ok(Ok(()));
                }
                if let Some(request) = once.filter(|_| !locks.has_failed()) {
                    transaction.store_reply(&keys, request, copy_of(reply)).await?;
                }
            }
        }
        if let Err(error) = transaction.commit().await {
            if locks.is_too_large() {
                return Err(ErrorReply::from(error).with_detail(Detail::TooLarge));
            }
            let declared: BTreeSet<_> = self.declared();
            undeclared.extend(locks.names().into_iter().filter(|name| !declared.contains(name)));
            return Ok(Err(error));
        }
        publish_events(server, deferred.take_events(), options.pending.as_ref());
        // Subscribers must not see the messages of a pipelined script before its commit.
        if let Some(pending) = options.pending.as_ref().filter(|_| !deferred.is_empty())
            && let Err(error) = pending.wait().await
        {
            return Ok(Err(error));
        }
        deferred.publish(&server.messaging.pubsub).await;
        Ok(Ok(()))
    }
}

impl Step {
    /// Returns the command's name and its script or digest, if the step runs a script.
    fn script(&self) -> Option<(&[u8], &[u8])> {
        let Self::Next(request) = self else { return None };
        let [Bytes(name), Bytes(script), ..] = request.as_slice() else { return None };
        registry::find(name)?.has(Flag::RunsScript).then_some((name, script))
    }
}

/// Returns how long scripts and commands may run, so that the commit still meets the deadline.
fn running_time(options: &CallOptions) -> Duration {
    options.deadline.unwrap_or_default().saturating_sub(COMMIT_TIME).max(FIRST_ATTEMPT)
}

/// How long the steps of a transaction may run.
#[derive(Clone, Copy)]
struct TimeLimit {
    time: Duration,
    /// Whether the transaction began on the node of a ring that owned its keys. There a command rarely waits for another node, so if it
    /// is late, it needs a longer deadline, even if the node has lost the keys since. Elsewhere the cause may be an outage, and each
    /// step has its own deadline.
    began_at_owner: bool,
}

/// Returns the result of a batch that has written `reply`.
fn conclude(mut reply: Reply, committed: Committed) -> BatchResult {
    committed??;
    reply.check()?;
    Ok(reply.finish())
}

/// Returns the bytes of `reply`, to store them for an idempotency key.
pub(super) fn copy_of(reply: &mut Reply) -> Vec<u8> {
    let replies = reply.finish();
    let bytes = replies.to_vec();
    reply.append_response(replies);
    bytes
}

/// Like [`run_steps`], for commands that run at their owner, without scripts. Returns `None` if one aborts or publishes.
pub(super) async fn run_at_owner(
    steps: &[Step],
    server: &Arc<Server>,
    (transaction, locks): (&Executor, &LockSet),
    reply: &mut Reply,
) -> Option<()> {
    let (deferred, limit) =
        (Deferred::default(), TimeLimit { time: FIRST_ATTEMPT, began_at_owner: true });
    run_steps(steps, server, transaction, locks, &deferred, reply, (&mut Placement::Thread, limit))
        .await
        .ok()?;
    (!locks.has_failed() && deferred.is_empty() && deferred.take_events().is_empty()).then_some(())
}

/// Executes the commands of a batch in `transaction`, and writes the array of their replies.
///
/// # Errors
/// Fails if a command [aborts](ErrorReply::abort) the transaction, which must then be discarded.
async fn run_steps(
    steps: &[Step],
    server: &Arc<Server>,
    transaction: &Executor,
    locks: &LockSet,
    deferred: &Deferred,
    reply: &mut Reply,
    (placement, TimeLimit { time, began_at_owner }): (&mut Placement, TimeLimit),
) -> Result<(), ErrorReply> {
    let (user, steps) = match steps {
        [Step::User(user), steps @ ..] => (user.clone(), steps),
        steps => (User::full(), steps),
    };
    reply.array(steps.iter().filter(|step| !matches!(step, Step::Select(_))).count());
    let (mut database, mut transaction) = (Database::ZERO, transaction.clone());
    let started = Instant::now();
    for step in steps {
        match step {
            Step::Select(selected) => {
                database = *selected;
                transaction = transaction.database(database);
            }
            Step::Done(result) => reply.append_response(result.clone()),
            Step::Next(request) => {
                let request: Vec<_> =
                    request.iter().map(|Bytes(argument)| argument.clone()).collect();
                let transaction = Some(transaction.clone());
                let mut call =
                    Call::new(server.clone(), transaction, reply.protocol, database, user.clone());
                (call.origin, call.deferred) = (Origin::Transaction, Some(deferred.clone()));
                let command = Sender::of(&call).admit(&request)?;
                let result = if command.has(Flag::RunsScript) {
                    let time = (started, time);
                    Box::pin(script_host::run(call, request, locks, time, placement)).await?
                } else {
                    let mut running = pin!(runner::run(command, call, request));
                    let result = match timeout_at(started + time, &mut running).await {
                        Ok(result) => result,
                        Err(_) if began_at_owner => {
                            return Err(ErrorReply::ran_too_long(time));
                        }
                        Err(_) => running.await,
                    };
                    result.error().and_then(ErrorReply::abort).map_or(Ok(result), Err)?
                };
                reply.append_response(result);
            }
            Step::Once(_) | Step::User(_) => {
                return Err(ErrorReply::unsupported());
            }
        }
        check_replies(reply.len())?;
        if let Err(overflow) = reply.check() {
            return Err(ErrorReply::unavailable(overflow));
        }
    }
    Ok(())
}
