//! Takes a [`Batch`] to the Redis port of the node that [owns](kvs_frontend::port::owners) its keys.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use kvs::cluster::sharding::{self, Call as Sent, Cause, Handled, SendError};
use kvs::entities::{Bytes, Command, Entities as _};
use kvs::env::uncancelled;
use kvs::internal::FenceWait;
use kvs::{CallOptions, Consistency, DbaError, Outcome, Raw};
use kvs_frontend::port::owners::reroute;

use super::execute::{COMMIT_TIME, NO_KEY};
use super::result::{BatchResult, decode, into_response};
use super::split;
use crate::call::{Batch, Owners, Server, Step};
use crate::wire::{Detail, ErrorReply, Response};

/// The log target, which operators' filters may name.
const TARGET: &str = "kvs::resp::exec";
/// The name of the sharding region.
const REGION: &str = "redis";
/// The most keys of a batch that has a fallback, if their owner has no Redis port. Each key then takes a round trip that
/// repeats the earlier writes.
const REMOTE_KEYS_MAX: usize = 100;

/// [`run`], as a server's [`run_batch`](Server::run_batch).
pub(crate) fn run_for_handler<'a>(
    batch: Batch,
    server: &'a Arc<Server>,
    options: &'a CallOptions,
) -> BoxFuture<'a, Response> {
    Box::pin(async move { into_response(run(batch, server, options).await) })
}

/// Executes a batch atomically, locally or on the owner of its keys.
///
/// Only scripts and commands that turn out to be long get a long deadline, so that an outage still fails all others within seconds.
async fn run(mut batch: Batch, server: &Arc<Server>, options: &CallOptions) -> BatchResult {
    let (may_wait, mut options, mut fence) =
        (options.deadline.is_none(), options.clone(), FenceWait::default());
    options.fails_if_fenced |= may_wait;
    loop {
        match attempt(&mut batch, server, &options).await {
            Err(error) if error.detail() == Detail::RanTooLong && options.deadline.is_none() => {
                options.deadline = Some(server.scripts.long_attempt() + COMMIT_TIME);
            }
            Err(error) if error.detail() == Detail::RanTooLong && !batch.has_script() => {
                let cause = "the command ran for too long; use smaller keys, or check the load on their owner";
                return Err(ErrorReply::unavailable(cause).with_detail(Detail::RanTooLong));
            }
            Err(error) if error.detail() == Detail::Fenced && may_wait && fence.pause().await => {}
            result => return result,
        }
    }
}

async fn attempt(batch: &mut Batch, server: &Arc<Server>, options: &CallOptions) -> BatchResult {
    // Scripts get an empty key in place of one that they won't use.
    if batch.keys.iter().any(|key| key.0.is_empty()) && batch.has_script() {
        batch.keys.retain(|key| !key.0.is_empty());
    }
    // An idempotency key needs an entity to store it. Without `WATCH`, a script may find its own.
    if batch.keys.is_empty() && matches!(batch.steps.last(), Some(Step::Once(_))) {
        let watched = batch.unchanged.iter().map(|(key, _)| key).min().cloned();
        let fallback = (!batch.has_script()).then(|| Bytes(NO_KEY.to_vec()));
        batch.keys.extend(watched.or(fallback));
    }
    // The first key that a script uses decides where it runs.
    if batch.keys.is_empty()
        && batch.unchanged.is_empty()
        && let Some(result) = batch.execute_without_keys(server, options).await
    {
        return result;
    }
    let home = batch.split(server, options).map(|split| Bytes(split.home_key().to_vec()));
    let lowest = || batch.keys.iter().min().or(batch.unchanged.first().map(|(key, _)| key));
    let Some((owners, Bytes(first))) = server.peers.owners.get().zip(home.as_ref().or_else(lowest))
    else {
        return batch.execute(server, options).await?;
    };
    if options.has_fallback && !server.has_peers() && owners.region.is_here(first) {
        // Retry here, because the region would drop that option.
        let retry_for = owners.region.deadline(options);
        return batch.execute_on_remote_keys(server, options, retry_for).await;
    }
    if owners.region.is_here(first)
        && let Ok(result) = batch.execute(server, options).await
    {
        return result;
    }
    // The region finds the current owner, and retries until its deadline.
    let first = first.clone();
    forward(owners, &first, batch, server, options).await
}

/// Forwards a batch to the owner of the key `first`.
async fn forward(
    owners: &Owners,
    first: &[u8],
    batch: &Batch,
    server: &Arc<Server>,
    options: &CallOptions,
) -> BatchResult {
    if let Some(pending) = &options.pending {
        pending.forward()?;
    }
    let retry_for = owners.region.deadline(options);
    let mut within = CallOptions::default().deadline(retry_for);
    within.fails_if_fenced = options.fails_if_fenced;
    let reply = owners.forward(first, batch.clone(), &within).await;
    let error = match reply.map(|reply| reply.and_then(|Raw(it)| decode(it))) {
        Ok(None) if options.has_fallback && batch.keys.len() > REMOTE_KEYS_MAX => {
            ErrorReply::new("ERR too many keys for a remote transaction; nothing was changed")
                .with_detail(Detail::TooLarge)
        }
        Ok(None) => return batch.execute_on_remote_keys(server, options, retry_for).await,
        Ok(Some(Err(error))) => return Err(error),
        Ok(Some(Ok(replies))) => match advance_session(batch, server, options).await {
            Ok(()) => return Ok(replies),
            Err(error) => ErrorReply::with_outcome(&error, Outcome::Unknown, true),
        },
        Err(error @ SendError { cause: Cause::Limit { .. }, .. }) => {
            ErrorReply::from(DbaError::from(error)).with_detail(Detail::TooLarge)
        }
        Err(error) => DbaError::from(error).into(),
    };
    Err(error)
}

/// Advances the session past the reads and writes of a forwarded batch, with one linearizable read in each of its buckets.
async fn advance_session(
    batch: &Batch,
    server: &Server,
    options: &CallOptions,
) -> Result<(), DbaError> {
    if options.session.is_none() {
        return Ok(());
    }
    let (entities, options) =
        (server.stored_keys(), options.clone().consistency(Consistency::Linearizable));
    let keys = batch.keys.iter().chain(batch.unchanged.iter().map(|(key, _)| key));
    let by_bucket = BTreeMap::from_iter(keys.map(|Bytes(key)| (entities.ledger(key), key)));
    for key in by_bucket.into_values() {
        let _: Option<String> =
            entities.run(&key.as_slice().into(), Command::TypeOf, &options).await?.take()?;
    }
    Ok(())
}

/// Joins the region, so that `server` can forward batches and receive them.
pub(crate) fn serve_peers(server: &Arc<Server>) {
    let Some(sharding) = server.kvs.sharding() else { return };
    match sharding.start(REGION, Receiver(Arc::downgrade(server))) {
        Ok(region) => {
            drop(server.peers.owners.set(Owners::new(region)));
            split::serve_peers(server);
        }
        // Another server on this node has already joined the region.
        Err(error) => {
            tracing::debug!(target: TARGET, %error, "this server will not receive forwarded transactions")
        }
    }
}

/// Executes the batches that other nodes forward.
struct Receiver(Weak<Server>);

#[async_trait]
impl sharding::Handler for Receiver {
    type Message = Batch;
    type Reply = Raw;
    type State = ();

    async fn activate(&self, _key: &[u8]) {}

    /// The locks order the batches, so the next one needn't wait for this one's commit.
    async fn handle(&self, (): &mut (), batch: Batch, sent: &Sent) -> Handled<Raw> {
        let Some(server) = self.0.upgrade() else {
            // The node has outlived its server. This reply makes the sender execute the batch itself.
            return Handled::Now(Raw(Response::from(ErrorReply::no_server()).into_bytes()));
        };
        let options = sent.options();
        let execute = async move {
            let result = batch.execute(&server, &options).await;
            result.map(|result| Raw(into_response(result).into_bytes())).map_err(reroute)
        };
        Handled::Later(Box::pin(uncancelled(execute)))
    }

    fn keep(&self) -> Duration {
        Duration::ZERO
    }
}
