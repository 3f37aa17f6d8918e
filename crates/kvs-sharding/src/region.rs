//! [`Region`], the handle for sending messages.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::{CallOptions, Value};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::config::{Config, DEADLINE_MAX, REGION_NAME_BYTES_MAX};
use crate::dispatcher::check_id;
use crate::error::{Cause, SendError, StartError};
use crate::handler::Call;
use crate::limiter::Limiter;

/// A handle that sends messages to the entities of one kind, on whichever node owns them.
///
/// `M` is the message type and `R` the reply type. Sending another type doesn't compile:
///
/// ```compile_fail
/// # async fn example(region: kvs_sharding::Region<u64, String>) {
/// let _ = region.send(b"entity", "not a number").await;
/// # }
/// ```
///
/// Clones refer to the same region.
pub struct Region<M, R> {
    name: Arc<str>,
    config: Config,
    limiter: Arc<Limiter<Arc<[u8]>>>,
    route: Arc<dyn Route<M, R>>,
}

impl<M: Value, R: Value> Region<M, R> {
    pub(crate) fn new(name: &str, config: &Config, route: Arc<dyn Route<M, R>>) -> Self {
        let limiter = Arc::new(Limiter::new(config.callers_max, "messages"));
        Self { name: name.into(), config: config.clone(), limiter, route }
    }

    /// Returns the region's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Sends a message to the entity `id` (1 to 1,024 bytes) and waits for its reply.
    ///
    /// Messages that a caller awaits one after another are handled in that order; concurrent messages in any order. If
    /// the future is dropped, the message may or may not be handled.
    pub async fn send(&self, id: &[u8], message: M) -> Result<R, SendError> {
        self.send_with(id, message, &CallOptions::default()).await
    }

    /// Like [`send`](Self::send), with the deadline and command id of `options`. Other options must be part of the
    /// message.
    ///
    /// The handler receives the command id. A message with an id is retried after a lost response, so it may be
    /// delivered more than once.
    pub async fn send_with(
        &self,
        id: &[u8],
        message: M,
        options: &CallOptions,
    ) -> Result<R, SendError> {
        let call = Call {
            entity: id.into(),
            command: options.command,
            deadline: Instant::now() + self.deadline(options),
            fails_if_fenced: options.fails_if_fenced,
        };
        let reply = self.routed(call, message).await;
        reply.map_err(|cause| SendError::new(&self.name, id, cause))
    }

    async fn routed(&self, call: Call, message: M) -> Result<R, Cause> {
        check_id(&call.entity)?;
        let _permit = self.limiter.acquire(&call.entity, 1, call.deadline).await?;
        self.route.route(call, message).await
    }

    /// Returns the deadline of a message with these options.
    pub fn deadline(&self, options: &CallOptions) -> Duration {
        options.deadline.unwrap_or_else(|| self.stretch(self.config.deadline)).min(DEADLINE_MAX)
    }

    /// Returns how long to wait now for something that gets `timeout` on an idle machine.
    #[doc(hidden)]
    pub fn stretch(&self, timeout: Duration) -> Duration {
        self.route.stretch(timeout)
    }

    /// Returns whether this node believes that it owns the entity `id`. The owner can change at any time.
    pub fn is_here(&self, id: &[u8]) -> bool {
        self.route.is_here(id)
    }

    /// Returns the id of the node that is believed to own the entity `id`, unless that is this node.
    pub fn other_owner(&self, id: &[u8]) -> Option<[u8; 16]> {
        self.route.other_owner(id)
    }

    /// Returns the number of this region's entities in memory on this node, active or idle.
    pub fn entities(&self) -> usize {
        self.route.entities()
    }
}

impl<M, R> Clone for Region<M, R> {
    fn clone(&self) -> Self {
        Self {
            name: self.name.clone(),
            config: self.config.clone(),
            limiter: self.limiter.clone(),
            route: self.route.clone(),
        }
    }
}

impl<M, R> fmt::Debug for Region<M, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Region").field("name", &self.name).finish_non_exhaustive()
    }
}

/// Delivers messages to the owner.
#[async_trait]
pub(crate) trait Route<M, R>: Send + Sync + 'static {
    async fn route(&self, call: Call, message: M) -> Result<R, Cause>;

    fn is_here(&self, entity: &[u8]) -> bool;

    fn other_owner(&self, _entity: &[u8]) -> Option<[u8; 16]> {
        None
    }

    /// Returns how long to wait now for something that gets `timeout` on an idle machine.
    fn stretch(&self, timeout: Duration) -> Duration {
        timeout
    }

    fn entities(&self) -> usize;
}

/// Validates a region's name and configuration.
pub(crate) fn check_start(name: &str, config: &Config) -> Result<(), StartError> {
    if name.is_empty() || name.len() > REGION_NAME_BYTES_MAX {
        return Err(StartError::Name { found: name.len(), limit: REGION_NAME_BYTES_MAX });
    }
    let allowed = 1..=Semaphore::MAX_PERMITS;
    if !allowed.contains(&config.callers_max) || !allowed.contains(&config.calls_max) {
        return Err(StartError::Config { detail: "callers_max or calls_max is 0 or too large" });
    }
    if config.mailbox_max <= config.callers_max {
        return Err(StartError::Config { detail: "mailbox_max is not larger than callers_max" });
    }
    Ok(())
}
