//! Pops from the first non-empty key, with or without blocking, for any data type.
//!
//! A blocked client only [watches](Watch) its keys, and pops once one of them may have items.
//! Between nodes, a push reaches a blocked client in its own commit, one notification and one forwarded pop.
//!
//! A pop is never cancelled. If its client leaves in the meantime, the connection [puts the items back](crate::connection::undelivered).

use std::time::Duration;

use kvs::entities::{Command, Entities as _, Executor};
use kvs::{CallOptions, CommandId, DbaError, IdempotencyKey, Outcome};
use tokio::time::Instant;

use super::args::{Options, at_least};
use super::watch::Watch;
use crate::call::{Call, Server};
use crate::wire::{Detail, ErrorCode, ErrorReply, Request, Response, float};

/// How long a pop with an unknown outcome is repeated.
pub(crate) const RETRY_MAX: Duration = Duration::from_secs(5);
/// The same for a client that was blocked, or that has left and so can't be told that the outcome is unknown.
pub(crate) const BLOCKED_RETRY_MAX: Duration = Duration::from_secs(50);
/// How long the reply of a pop is stored for a retry: the time of all attempts, plus the clock skew that a ring allows.
const REPLY_WINDOW: Duration = Duration::from_secs(180);

/// A request to remove items from a key of one data type.
pub(crate) trait Pop: Sync {
    /// The name of the data type.
    const TYPE: &'static str;

    /// The removed items.
    type Items: Send;

    /// Returns whether `key` has no items.
    fn is_empty(
        entities: &Executor,
        key: &[u8],
    ) -> impl Future<Output = Result<bool, DbaError>> + Send;

    /// Removes items from `key`. Returns `None` if it has none.
    fn pop(
        &self,
        call: &Call,
        key: &[u8],
        options: CallOptions,
    ) -> impl Future<Output = Result<Option<Self::Items>, DbaError>> + Send;
}

/// A key and the items that were removed from it, unless all keys were empty.
pub(crate) type Popped<P> = Option<(Vec<u8>, <P as Pop>::Items)>;

/// Pops from `key`. Returns `None` if it has no items.
pub(crate) async fn one<P: Pop>(
    call: &Call,
    key: &[u8],
    pop: &P,
) -> Result<Option<P::Items>, DbaError> {
    let options = options(call)?;
    // A pop with an idempotency key writes its reply, and polling an empty key shouldn't.
    if options.idempotency_key.is_some() && !call.stores_empty_pop {
        let started = Instant::now();
        if P::is_empty(call.entities(), key).await? {
            return Ok(None);
        }
        // That read may have waited for a failover.
        call.check_not_abandoned(started)?;
    }
    until_resolved(call, RETRY_MAX, options, |options| pop.pop(call, key, options)).await
}

/// Pops from the first of `keys` that has items. The keys are tried one by one, so they may be in different buckets.
pub(crate) async fn first<P: Pop>(
    call: &Call,
    keys: &[Vec<u8>],
    pop: &P,
) -> Result<Popped<P>, DbaError> {
    for key in keys {
        if let Some(items) = one(call, key, pop).await? {
            return Ok(Some((key.clone(), items)));
        }
    }
    Ok(None)
}

/// Like [`first`], but waits for items until `timeout`. Inside a transaction it doesn't wait.
pub(crate) async fn blocking<P: Pop + 'static>(
    call: &Call,
    keys: &[Vec<u8>],
    timeout: Duration,
    pop: &P,
) -> Result<Popped<P>, DbaError> {
    let mut watch = Watch::new(keys.len(), timeout)?.eager();
    let popped = first(call, keys, pop).await?;
    if popped.is_some() || call.blocking.is_none() {
        return Ok(popped);
    }
    for key in keys {
        watch.add(call, key, Some(P::TYPE.as_bytes()), |entities, key| async move {
            Ok(!P::is_empty(&entities, &key).await?)
        });
    }
    loop {
        let Some(mut ready) = watch.next(call).await else { return Ok(None) };
        // Earlier keys have priority, and the same write may have filled one.
        for (index, key) in keys.iter().enumerate().take(ready) {
            if watch.is_first(index) && matches!(P::is_empty(call.entities(), key).await, Ok(false))
            {
                ready = index;
                break;
            }
        }
        let Some(key) = keys.get(ready) else { return Ok(None) };
        // A pop is never cancelled, because it may already have removed its items.
        let attempt = |options| pop.pop(call, key, options);
        match until_resolved(call, BLOCKED_RETRY_MAX, options(call)?, attempt).await {
            Ok(Some(items)) => return Ok(Some((key.clone(), items))),
            // Another client was faster, or the change was no push.
            Ok(None) | Err(DbaError::WrongType { .. }) => {}
            // The key is probably getting a new owner.
            Err(error) if error.outcome() == Outcome::NotApplied && error.is_retryable() => {
                Watch::back_off().await;
            }
            Err(error) => return Err(error),
        }
    }
}

/// Runs `attempt` with the [`options`] of one pop. If its outcome is unknown, repeats it for up to `limit` to get its reply.
pub(crate) async fn until_resolved<T, F: Future<Output = Result<T, DbaError>>>(
    call: &Call,
    limit: Duration,
    options: CallOptions,
    attempt: impl Fn(CallOptions) -> F,
) -> Result<T, DbaError> {
    if options.idempotency_key.is_none() {
        return attempt(options).await;
    }
    let started = Instant::now();
    let unknown = match attempt(options.clone()).await {
        Err(error) if error.outcome() == Outcome::Unknown => error,
        Err(error) if call.is_repeated && !matches!(error, DbaError::WrongType { .. }) => {
            let reason = "the reply was lost, and the pop could not be repeated".to_owned();
            DbaError::Ring {
                operation: "pop",
                reason,
                outcome: Outcome::Unknown,
                is_retryable: true,
            }
        }
        result => return result,
    };
    let limit = || if call.is_abandoned(started) { BLOCKED_RETRY_MAX } else { limit };
    while started.elapsed() < limit() && !*call.server.stop.borrow() {
        match attempt(options.clone()).await {
            Err(error) if error.is_retryable() || error.outcome() == Outcome::Unknown => {}
            // Only a reply of the data type shows what the earlier attempts did.
            result @ (Ok(_) | Err(DbaError::WrongType { .. })) => return result,
            Err(_) => break,
        }
        Watch::back_off().await;
    }
    Err(unknown)
}

/// Runs a pop with several keys as one transaction at their owner.
pub(crate) async fn atomically(call: &Call, request: Request) -> Result<Response, DbaError> {
    let attempt = |options| at_owner(call, request.clone(), options);
    until_resolved(call, RETRY_MAX, options(call)?, attempt).await
}

/// Makes one attempt at [`atomically`]. It fails only if a retry may help. An error in the reply is final.
pub(crate) async fn at_owner(
    call: &Call,
    request: Request,
    options: CallOptions,
) -> Result<Response, DbaError> {
    let once = options.idempotency_key.map(|key| key.request(b""));
    let reply = call.run_in_transaction(request, once).await;
    let Some(error) = reply.error() else { return Ok(reply) };
    let outcome = match error.code() {
        ErrorCode::Unknown => Outcome::Unknown,
        ErrorCode::Unavailable if error.detail() == Detail::Fenced => return Err(DbaError::Fenced),
        ErrorCode::Unavailable => Outcome::NotApplied,
        _ => return Ok(reply),
    };
    let reason = error.cause().to_owned();
    Err(DbaError::Ring { operation: "pop", reason, outcome, is_retryable: true })
}

/// Returns the options of one pop. Between nodes it gets an idempotency key, so that it is retried if its reply is lost, and
/// then returns the same items. Unlike the result of a command id, the stored reply doesn't stay behind a deleted queue.
pub(crate) fn options(call: &Call) -> Result<CallOptions, DbaError> {
    let mut options = call.options();
    if call.transaction.is_none() {
        let key = call.pop_id.map_or_else(|| retry_key(&call.server), |id| key_of(id).map(Some))?;
        options.idempotency_key = key.or(options.idempotency_key);
    }
    Ok(options)
}

/// Returns a new idempotency key for a pop, or `None` if there is no other node to lose its reply.
pub(crate) fn retry_key(server: &Server) -> Result<Option<IdempotencyKey>, DbaError> {
    server.has_peers().then(|| key_of(CommandId::new(&server.env))).transpose()
}

fn key_of(id: CommandId) -> Result<IdempotencyKey, DbaError> {
    IdempotencyKey::new(id.as_bytes())?.with_window(REPLY_WINDOW)
}

/// Waits out a failover of the stored name `name` with a read, and fails if the client has given up by then. A
/// transaction does this first if it pops, because it can't be undone.
pub(crate) async fn wait_for_owner(call: &Call, name: &[u8]) -> Result<(), DbaError> {
    if !call.server.has_peers() {
        return Ok(());
    }
    let (started, options) = (Instant::now(), call.options());
    match call.server.stored_keys().run(&name.into(), Command::TypeOf, &options).await {
        Err(error) if error.is_retryable() => Err(error),
        // The transaction reports any other problem.
        _ => call.check_not_abandoned(started),
    }
}

/// Parses the count of a command such as `LPOP`.
pub(crate) fn count(word: &[u8]) -> Result<u64, ErrorReply> {
    at_least(0, word, "ERR value is out of range, must be positive")
}

/// Parses `numkeys key [key …] end [COUNT count]`, as in `LMPOP`.
pub(crate) fn keys_end_and_count<E>(
    mut arguments: Options,
    parse_end: impl FnOnce(&[u8]) -> Result<E, ErrorReply>,
) -> Result<(Vec<Vec<u8>>, E, u64), ErrorReply> {
    let keys = at_least(1, &arguments.value()?, "ERR numkeys should be greater than 0")?;
    let keys = (0..keys).map(|_| arguments.value()).collect::<Result<_, _>>()?;
    let (end, mut count) = (parse_end(&arguments.value()?)?, 1);
    if arguments.next_is("COUNT") {
        count = at_least(1, &arguments.value()?, "ERR count should be greater than 0")?;
    }
    arguments.end()?;
    Ok((keys, end, count))
}

/// Parses a timeout in seconds, where 0 means forever.
pub(crate) fn timeout(word: &[u8]) -> Result<Duration, ErrorReply> {
    let seconds = float::parse(word);
    match seconds.ok_or_else(|| ErrorReply::new("ERR timeout is not a float or out of range"))? {
        0.0 => Ok(Duration::MAX),
        ..0.0 => Err(ErrorReply::new("ERR timeout is negative")),
        seconds => Duration::try_from_secs_f64(seconds)
            .map_err(|_too_long| ErrorReply::new("ERR timeout is out of range")),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use kvs::{Database, End};
    use kvs_frontend::access::users::User;

    use super::*;
    use crate::tests::server;
    use crate::wire::Protocol;

    /// Runs `attempt` as between nodes, and loses its first reply.
    async fn with_lost_reply<T>(
        call: &Call,
        attempt: impl AsyncFn(CallOptions) -> Result<T, DbaError>,
    ) -> T {
        let key = IdempotencyKey::new(CommandId::new(&call.server.env).as_bytes()).unwrap();
        let is_first = AtomicBool::new(true);
        let lossy = |options| async {
            let reply = attempt(options).await?;
            let (reason, outcome) = ("no reply".to_owned(), Outcome::Unknown);
            let lost = DbaError::Ring { operation: "pop", reason, outcome, is_retryable: true };
            if is_first.swap(false, Ordering::Relaxed) { Err(lost) } else { Ok(reply) }
        };
        let options = call.options().idempotency_key(key);
        until_resolved(call, Duration::MAX, options, lossy).await.unwrap()
    }

    #[tokio::test]
    async fn a_lost_reply_loses_no_element() {
        let (server, user) = (Arc::new(server(None)), User::full());
        let call = Call::new(server, None, Protocol::Resp2, Database::ZERO, user);
        let list = |name| call.entities().list::<String>(name);
        let set = || call.entities().set::<String>("set");
        list("jobs").push_all(End::Back, ["a", "b", "c"]).await.unwrap();
        set().add("last").await.unwrap();

        let lpop = async |options| list("jobs").with(options).pop(End::Front, 1).await;
        assert_eq!(with_lost_reply(&call, lpop).await, ["a"]);
        let spop = async |options| set().with(options).pop(1).await;
        assert_eq!(with_lost_reply(&call, spop).await, ["last"]);
        let request = Vec::from(["RPOPLPUSH", "jobs", "active"].map(Vec::from));
        let lmove = async |options| at_owner(&call, request.clone(), options).await;
        assert_eq!(with_lost_reply(&call, lmove).await.into_bytes(), b"$1\r\nc\r\n");
        assert_eq!(list("jobs").range(0, -1).await.unwrap(), ["b"]);
        assert_eq!(list("active").range(0, -1).await.unwrap(), ["c"]);
    }
}
