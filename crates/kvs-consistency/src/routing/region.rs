//! Routing through a `kvs-sharding` region, which delivers each message to its entity's owner.

use std::sync::{Arc, Weak};

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use kvs_core::codec::Raw;
use kvs_core::entity::Started;
use kvs_core::env::{Env, uncancelled};
use kvs_core::{CallOptions, DbaError, EntityStore, Outcome, Result};
use kvs_sharding::{Call, Handled, Handler, Region};

use super::cross_bucket::CrossBucket;
use super::entities::Entities;
use super::{reporting, restore, session};
use crate::execute::{finish, start};
use crate::protocol::lease::LeaseCommand;
use crate::registry::{Command, Failure};
use crate::reply::{Answer, digest};
use crate::transaction::{Leases, may_span_buckets};

/// The name of the sharding region that all entities share.
pub const REGION: &str = "entities";

/// The sharding region that all entities share. Its messages are encoded commands, and its replies are encoded
/// [`Answer`]s.
pub type EntityRegion = Region<Raw, Raw>;

/// The handler of an [`EntityRegion`], which runs forwarded commands at their owner.
///
/// ```
/// use std::sync::Arc;
/// use kvs_consistency::{EntityHandler, Executor, REGION};
/// use kvs_core::entity::LocalEntities;
/// use kvs_core::env::Env;
/// use kvs_core::{RowKind, Store};
/// use kvs_sharding::LocalSharding;
///
/// # tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(async {
/// let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// let handler = EntityHandler::new(Arc::new(store), Env::system());
/// let region = LocalSharding::default().start(REGION, handler)?;
/// let entities = Executor::remote(Arc::new(region));
/// assert_eq!(entities.register::<i64>("visitors").increment(2).await?, 2);
/// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
/// ```
#[derive(Clone)]
pub struct EntityHandler {
    store: Arc<dyn EntityStore>,
    env: Env,
    leases: Arc<Leases>,
    /// Weak, because its region refers to the node that holds this handler.
    cross_bucket: Weak<CrossBucket>,
}

impl EntityHandler {
    /// Creates a handler that runs commands on `store`.
    pub fn new(store: Arc<dyn EntityStore>, env: Env) -> Self {
        Self { store, env, leases: Arc::default(), cross_bucket: Weak::new() }
    }

    /// Lets the transactions of clients span buckets. See [`NodeEntities::with_cross_bucket`](crate::NodeEntities::with_cross_bucket)
    /// for an example.
    pub fn with_cross_bucket(self, cross_bucket: Option<Arc<CrossBucket>>) -> Self {
        Self { cross_bucket: cross_bucket.map_or_else(Weak::new, |it| Arc::downgrade(&it)), ..self }
    }

    /// Runs a command outside of the mailbox, so that the next message can start while it waits.
    fn detached(&self, message: Vec<u8>, call: &Call) -> BoxFuture<'static, Reply> {
        let (handler, name, mut options) = (self.clone(), call.entity().clone(), call.options());
        Box::pin(async move {
            let command = unwrap_message(&message, &mut options);
            let session = options.session.clone();
            let started = match Command::is_lease(command) {
                true => handler.lease(&name, command, options).await,
                false => start(&*handler.store, name, command, &options, &handler.env).await,
            };
            match finish(started).await {
                Ok(answer) => Ok(Raw(session::reply(answer, session.as_ref()))),
                Err(failure) => failure_reply(failure),
            }
        })
    }

    /// Runs an encoded step of a remote transaction. This node coordinates one that spans buckets.
    async fn lease(
        &self,
        name: &[u8],
        encoded: &[u8],
        mut options: CallOptions,
    ) -> Result<Started<Answer>, Failure> {
        let decode = || match Command::from_bytes(encoded)? {
            Command::Lease(command) => Ok(command),
            _ => Err(Failure::invalid_command("it is not a lease command")),
        };
        let (command, digest, store) = (decode()?, digest(encoded), &*self.store);
        if command.is_query() {
            options.command = None;
        }
        // A release doesn't say which kind of lease it ends.
        let is_release = matches!(command, LeaseCommand::Release { .. });
        let started = self.leases.start(store, name, command, digest, &options, &self.env).await;
        let is_apart = matches!(started, Err(Failure::Dba(DbaError::Apart { .. })));
        match self.cross_bucket.upgrade() {
            Some(node) if (is_apart || is_release) && may_span_buckets(store) => {
                Ok((Box::pin(node.serve_client(name, decode()?, digest, &options)).await?, None))
            }
            _ => started,
        }
    }
}

pub(super) type Reply = Result<Raw, kvs_sharding::Failure>;

/// Returns the encoded command of a message, and puts what is wrapped around it into `options`.
pub(super) fn unwrap_message<'a>(message: &'a [u8], options: &mut CallOptions) -> &'a [u8] {
    let (restore, command) = restore::split(message);
    let (reports_events, command) = reporting::split(command);
    let (command, session) = session::command(command);
    (options.restore, options.reports_events, options.session) = (restore, reports_events, session);
    command
}

#[async_trait]
impl Handler for EntityHandler {
    type Message = Raw;
    type Reply = Raw;
    type State = ();

    async fn activate(&self, _entity: &[u8]) {}

    async fn handle(&self, (): &mut (), Raw(message): Raw, call: &Call) -> Handled<Raw> {
        let (name, mut options) = (call.entity().clone(), call.options());
        let command = unwrap_message(&message, &mut options);
        // Transactions on other entities share the mailbox.
        if Command::is_lease(command) {
            return Handled::Later(self.detached(message, call));
        }
        // The commands of a cold entity wait for the disk together.
        if self.store.prefetch().is_some_and(|it| it.try_spend(&name)) {
            return Handled::Later(Box::pin(uncancelled(self.detached(message, call))));
        }
        let (answer, submitted) =
            match start(&*self.store, name, command, &options, &self.env).await {
                Ok(started) => started,
                Err(failure) => {
                    return failure_reply(failure).map_or_else(Handled::Failed, Handled::Now);
                }
            };
        let session = options.session.take();
        let reply = move || Raw(session::reply(answer, session.as_ref()));
        match submitted {
            None => Handled::Now(reply()),
            Some(submitted) => Handled::Later(Box::pin(async move {
                match submitted.await {
                    Ok(()) => Ok(reply()),
                    Err(error) => failure_reply(error.into()),
                }
            })),
        }
    }

    fn only_reads(&self, Raw(message): &Raw) -> bool {
        let (command, _) = session::command(reporting::split(restore::split(message).1).1);
        Command::from_bytes(command).is_ok_and(|command| command.is_query())
    }

    fn is_idempotent(&self, Raw(message): &Raw) -> bool {
        let (command, _) = session::command(reporting::split(restore::split(message).1).1);
        Command::from_bytes(command).is_ok_and(|command| command.is_idempotent())
    }

    fn rejection(&self, Raw(reply): &Raw) -> Option<String> {
        Answer::from_bytes(reply.clone()).rejection().map(reason_of)
    }

    fn keep(&self) -> std::time::Duration {
        std::time::Duration::ZERO
    }
}

/// Encodes a failure as a reply, or returns it as an error if the region should act on it, for example by rerouting.
fn failure_reply(failure: Failure) -> Reply {
    let for_sharding = match &failure {
        Failure::Dba(error) => kvs_sharding::Failure::of_store(error),
        _ => None,
    };
    match for_sharding {
        Some(failure) => Err(failure),
        None => Ok(Raw(Answer::failed(&failure).into_bytes())),
    }
}

/// Returns the message of `error` without its claim that nothing was changed.
pub(super) fn reason_of(error: DbaError) -> String {
    match error {
        DbaError::Ring { reason, .. } => reason,
        error => Outcome::NotApplied.remove_from(&error.to_string()),
    }
}

/// All reads go to the owner, which is fresh enough for any session. Each reply advances the command's session.
#[async_trait]
impl Entities for EntityRegion {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        if let Some(pending) = &options.pending {
            pending.forward()?;
        }
        let session = options.session.as_ref();
        let message = if session.is_some() { session::message(command) } else { command };
        let message = reporting::wrap(options.reports_events, message);
        let message = restore::wrap(options.restore, message);
        let reply = self.send_with(name, Raw(message), options).await;
        let Raw(reply) = reply.map_err(DbaError::from)?;
        session::answer(reply, session)
    }
}
