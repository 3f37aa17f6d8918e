//! Pops from the first non-empty key, with or without blocking, for any data type.
//!
//! A blocked client only watches the lengths of its keys, and pops once one of them has items. So a client that disconnects
//! while it waits takes nothing. The blocked clients of a node queue up for each key, and only the first one watches it: they
//! are served in order, and a push costs the same however many are waiting.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, BoxStream, StreamExt};
use kvs::cluster::Node;
use kvs::entities::{Executor, Held, Waiter};
use kvs::limits::at_most;
use kvs::{CallOptions, CommandId, DbaError, IdempotencyKey};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use crate::resp::client::Call;
use crate::resp::commands::ErrorReply;
use crate::resp::server::Server;

/// The maximum number of keys that one command waits for.
const KEYS_MAX: usize = 1_024;
/// The delay before a length is read again after a failure.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// How long the reply of a pop is stored for a retry: a call's deadline, plus the clock skew that a ring allows.
const REPLY_WINDOW: Duration = Duration::from_secs(180);

/// A request to remove items from a key of one data type.
pub(crate) trait Pop: Sync {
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
        entities: &Executor,
        key: &[u8],
        options: CallOptions,
    ) -> impl Future<Output = Result<Option<Self::Items>, DbaError>> + Send;
}

/// A key and the items that were removed from it, unless all keys were empty.
pub(crate) type Popped<P> = Option<(Vec<u8>, <P as Pop>::Items)>;

/// Pops from the first of `keys` that has items. The keys are tried one by one, so they may be in different buckets.
pub(crate) async fn first<P: Pop>(
    call: &Call,
    keys: &[Vec<u8>],
    pop: &P,
) -> Result<Popped<P>, DbaError> {
    for key in keys {
        let options = options(call)?;
        // A pop with an idempotency key writes its reply, and polling an empty key shouldn't.
        if options.idempotency_key.is_some() && P::is_empty(call.entities(), key).await? {
            continue;
        }
        if let Some(items) = pop.pop(call.entities(), key, options).await? {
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
    at_most("number of keys of a blocking command", keys.len(), KEYS_MAX)?;
    let started = Instant::now();
    let popped = first(call, keys, pop).await?;
    if popped.is_some() || call.blocking.is_none() {
        return Ok(popped);
    }
    let mut ready = stream::select_all(keys.iter().map(|key| watch::<P>(call, key)));
    loop {
        let next_key = async {
            let key = ready.next().await;
            // Let the connection read its socket, in case the client has disconnected just before the push.
            yield_now().await;
            key
        };
        let left = timeout.saturating_sub(started.elapsed());
        let Some(key) = call.block(left, next_key).await.flatten() else { return Ok(None) };
        // A pop is never cancelled, because it may already have removed its items.
        match pop.pop(call.entities(), &key, options(call)?).await {
            Ok(Some(items)) => return Ok(Some((key.to_vec(), items))),
            // Another client was faster.
            Ok(None) | Err(DbaError::WrongType { .. }) => {}
            Err(error) => return Err(error),
        }
    }
}

/// Returns the options of one pop. Between nodes it gets an idempotency key, so that it is retried if its reply is lost, and
/// then returns the same items. Unlike the result of a command id, the stored reply doesn't stay behind a deleted queue.
pub(crate) fn options(call: &Call) -> Result<CallOptions, DbaError> {
    let mut options = call.options();
    if call.transaction.is_none()
        && let Some(key) = retry_key(&call.server)?
    {
        options = options.idempotency_key(key);
    }
    Ok(options)
}

/// Returns a new idempotency key for a pop, or `None` if there is no other node to lose its reply.
pub(crate) fn retry_key(server: &Server) -> Result<Option<IdempotencyKey>, DbaError> {
    let layout = server.kvs.node().and_then(Node::layout);
    if layout.is_none_or(|layout| layout.members().len() == 1) {
        return Ok(None);
    }
    let key = IdempotencyKey::new(CommandId::new(&server.env).as_bytes())?;
    Ok(Some(key.with_window(REPLY_WINDOW)?))
}

/// Joins the queue of `key`. Once first in line, it yields the key whenever the key has items.
fn watch<P: Pop + 'static>(call: &Call, key: &[u8]) -> BoxStream<'static, Arc<[u8]>> {
    let (server, database, key) = (call.server.clone(), call.database, Arc::<[u8]>::from(key));
    let joined = async move {
        let _first_in_line = server.pop_queues.lock(&database.qualify(&key).into()).await;
        let entities = server.database(database).clone();
        let waiter = entities.waiter([key.to_vec()]);
        stream::unfold(Watch { entities, key, waiter, _first_in_line }, |mut watch| async move {
            watch.until_ready::<P>().await;
            Some((watch.key.clone(), watch))
        })
    };
    stream::once(joined).flatten().boxed()
}

/// The state of the first client that is blocked on a key.
struct Watch {
    entities: Executor,
    key: Arc<[u8]>,
    waiter: Waiter,
    _first_in_line: Held,
}

impl Watch {
    /// Waits until the key has items. It outlasts failovers, and a key of another type counts as empty, as in Redis.
    async fn until_ready<P: Pop + 'static>(&mut self) {
        loop {
            let (entities, key) = (self.entities.clone(), self.key.clone());
            let is_empty = async move { P::is_empty(&entities, &key).await };
            match self.waiter.read(is_empty).await {
                Ok(false) => return,
                Ok(true) | Err(DbaError::WrongType { .. }) => self.waiter.changed().await,
                Err(_) => sleep(RETRY_DELAY).await,
            }
        }
    }
}

/// Parses a timeout in seconds, where 0 means forever.
pub(crate) fn timeout(word: &[u8]) -> Result<Duration, ErrorReply> {
    let seconds = super::float::parse(word);
    match seconds.ok_or_else(|| ErrorReply::new("ERR timeout is not a float or out of range"))? {
        0.0 => Ok(Duration::MAX),
        ..0.0 => Err(ErrorReply::new("ERR timeout is negative")),
        seconds => Duration::try_from_secs_f64(seconds)
            .map_err(|_too_long| ErrorReply::new("ERR timeout is out of range")),
    }
}
