//! Runs messages at the owner, one at a time per entity.

use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use kvs_core::Value;
use kvs_core::env::{Background, uncancelled};
use tokio::time::{Instant, sleep, timeout_at};

use crate::config::{Config, TEXT_BYTES_MAX};
use crate::error::Cause;
use crate::handler::{Call, Handled, Handler};
use crate::mailbox::{Enqueued, EntityGuard, Mailboxes};

/// The shortest interval between two sweeps of idle entities.
const SWEEP_PAUSE_MIN: Duration = Duration::from_millis(10);

/// Maps entities to shards and owners.
pub(crate) trait Shards: Send + Sync + 'static {
    /// Returns the entity's shard, the unit of hand-over.
    fn of(&self, entity: &[u8]) -> u32;

    /// Fails if this node doesn't own the entity.
    fn check(&self, entity: &[u8]) -> Result<(), Cause>;
}

/// Delivers messages to the entities of one region on this node.
pub(crate) struct Dispatcher<H: Handler> {
    handler: H,
    mailboxes: Arc<Mailboxes<H::State>>,
    shards: Box<dyn Shards>,
    _sweeper: Option<Background>,
}

impl<H: Handler> Dispatcher<H> {
    pub(crate) fn new(handler: H, config: &Config, shards: Box<dyn Shards>) -> Self {
        let keep = handler.keep();
        let mailboxes = Arc::new(Mailboxes::new(keep, config.mailbox_max, config.idle_max));
        let sweeper = (!keep.is_zero()).then(|| Background::run(sweep(mailboxes.clone(), keep)));
        Self { handler, mailboxes, shards, _sweeper: sweeper }
    }

    /// Returns whether an encoded message is read-only.
    #[cfg(feature = "cluster")]
    pub(crate) fn only_reads(&self, message: &[u8]) -> bool {
        decode_message(message).is_ok_and(|message| self.handler.only_reads(&message))
    }

    /// Returns whether an encoded message is idempotent.
    #[cfg(feature = "cluster")]
    pub(crate) fn is_idempotent(&self, message: &[u8]) -> bool {
        decode_message(message).is_ok_and(|message| self.handler.is_idempotent(&message))
    }

    /// See [`Handler::rejection`].
    #[cfg(feature = "cluster")]
    pub(crate) fn rejection(&self, reply: &H::Reply) -> Option<String> {
        self.handler.rejection(reply)
    }

    #[cfg(feature = "cluster")]
    pub(crate) fn hand_over(&self, shard: u32) {
        self.mailboxes.hand_over(shard);
    }

    /// Hands over all entities that this node no longer owns.
    #[cfg(feature = "cluster")]
    pub(crate) fn hand_over_lost(&self) {
        self.mailboxes.hand_over_if(|entity| self.shards.check(entity).is_err());
    }

    pub(crate) fn len(&self) -> usize {
        self.mailboxes.len()
    }

    /// Queues a message, and runs it once it holds the entity's lock.
    pub(crate) async fn deliver(
        self: &Arc<Self>,
        call: Call,
        message: H::Message,
    ) -> Result<H::Reply, Cause> {
        let deadline = call.deadline;
        let shard = self.shards.of(&call.entity);
        let enqueued = self.mailboxes.enqueue((shard, call.entity.clone()))?;
        let guard = enqueued.lock(deadline).await?;
        // This check catches an earlier loss of ownership. A later one lets the message finish.
        self.shards.check(&call.entity)?;
        let this = self.clone();
        // The handler runs in the caller's task until it first waits, and finishes even if the caller is cancelled.
        let handling =
            uncancelled(async move { this.handle(&call, message, guard, enqueued).await });
        let (handled, _enqueued) = handling.await;
        match handled? {
            Handled::Now(reply) => Ok(reply),
            Handled::Failed(failure) => Err(failure.into()),
            Handled::Later(reply) => Ok(guarded(deadline, reply).await??),
        }
    }

    async fn handle(
        &self,
        call: &Call,
        message: H::Message,
        mut guard: EntityGuard<H::State>,
        enqueued: Enqueued<H::State>,
    ) -> (Result<Handled<H::Reply>, Cause>, Enqueued<H::State>) {
        // The state is moved out while the handler runs. After a panic or timeout, the next message creates a new one.
        let state = guard.take_state();
        let handling = guarded(call.deadline, async {
            let mut state = match state {
                Some(state) => state,
                None => self.handler.activate(&call.entity).await,
            };
            let handled = self.handler.handle(&mut state, message, call).await;
            (handled, state)
        });
        let handled = handling.await.map(|(handled, state)| {
            guard.put_state(state);
            handled
        });
        (handled, enqueued)
    }
}

/// Runs user code with a deadline, and catches its panics.
async fn guarded<T>(deadline: Instant, future: impl Future<Output = T>) -> Result<T, Cause> {
    match timeout_at(deadline, AssertUnwindSafe(future).catch_unwind()).await {
        Ok(Ok(done)) => Ok(done),
        Ok(Err(panic)) => Err(Cause::Panicked { message: panic_message(&*panic) }),
        Err(_elapsed) => Err(Cause::Deadline),
    }
}

fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().copied();
    let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    let text = text.unwrap_or("no panic message");
    text.get(..text.floor_char_boundary(TEXT_BYTES_MAX)).unwrap_or_default().to_owned()
}

async fn sweep<S>(mailboxes: Arc<Mailboxes<S>>, keep: Duration) {
    loop {
        sleep((keep / 2).max(SWEEP_PAUSE_MIN)).await;
        mailboxes.sweep();
    }
}

/// Validates an entity id.
pub(crate) fn check_id(id: &[u8]) -> Result<(), Cause> {
    kvs_core::limits::check_partition(id)
        .map_err(|error| limit(error.what, error.found, error.limit))
}

/// Encodes a message and checks its size.
pub(crate) fn encode_message(message: &impl Value, config: &Config) -> Result<Vec<u8>, Cause> {
    let bytes = message.to_bytes();
    let bytes = bytes.map_err(|error| Cause::Encode { detail: error.to_string() })?;
    if bytes.len() > config.message_bytes_max {
        let what = "message length in bytes";
        return Err(limit(what, bytes.len(), config.message_bytes_max));
    }
    Ok(bytes)
}

#[cfg(feature = "cluster")]
pub(crate) fn decode_message<M: Value>(bytes: &[u8]) -> Result<M, Cause> {
    M::from_bytes(bytes).map_err(|error| Cause::UnknownMessage { detail: error.to_string() })
}

/// Encodes a reply and checks its size.
pub(crate) fn encode_reply(reply: &impl Value, config: &Config) -> Result<Vec<u8>, Cause> {
    let bytes = reply.to_bytes();
    let bytes = bytes.map_err(|error| Cause::Reply { detail: error.to_string() })?;
    let (found, limit) = (bytes.len(), config.reply_bytes_max);
    if found > limit {
        return Err(Cause::ReplyTooLarge { found: number(found), limit: number(limit) });
    }
    Ok(bytes)
}

fn limit(what: &str, found: usize, limit: usize) -> Cause {
    Cause::Limit { what: what.to_owned(), found: number(found), limit: number(limit) }
}

fn number(length: usize) -> u64 {
    u64::try_from(length).unwrap_or(u64::MAX)
}
