//! Transactions across buckets: two-phase locking and two-phase commit over the buckets' logs.
//!
//! The node that begins a transaction coordinates it (`coordinator.rs`), and keeps no durable state. The transaction has a
//! [branch](Branches) at the owner of each of its buckets, and one of those is its *home*.
//!
//! 1. **Lock.** Each branch holds the locks of its entities under a lease.
//! 2. **Run.** Each command goes to its branch, which buffers the writes.
//! 3. **Prepare.** Each branch but home commits an [intent](kvs_core::internal::two_phase), which replaces its lease.
//! 4. **Decide.** Home commits its own writes with the decision. The transaction has now committed.
//! 5. **Finish.** Home has each branch apply its intent, and then deletes the decision (`recovery.rs`).
//!
//! A branch with an old intent asks home. Once home has lost its lease, no decision means abort. The crate `kvs-model` has a model of
//! this protocol.
//!
//! A client never coordinates. It sends its steps to a node (`clients.rs`). A port that knows all steps in advance takes the
//! fast path (`home_last.rs`). A standby checks that its buckets have the same writes of the primary (`standby.rs`).

mod clients;
mod coordinator;
mod home_last;
mod recovery;
mod standby;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::codec::{Bytes, Raw};
use kvs_core::env::{Background, Env, uncancelled};
use kvs_core::internal::two_phase::BranchId;
use kvs_core::{CallOptions, DbaError, EntityStore, Result, Value};
use kvs_sharding::{Call, Config, Handled, Handler};
use parking_lot::RwLock;
use tokio::sync::Semaphore;

use super::entities::Entities;
use super::region::{EntityRegion, Reply, unwrap_message};
use super::session;
use crate::protocol::branch::{BYTES_MAX, PartRefusal, PreparedPart, Request, Step};
use crate::protocol::transaction::{names_of, unchanged_of};
use crate::reply::Answer;
use crate::transaction::{Branches, Leases};
use clients::ClientTransaction;
use home_last::Stop;
pub(crate) use home_last::{PartRunner, Parts};
use recovery::Recovery;

/// The number of a node's transactions that wait for locks at once. It is half of the calls that the region may have in flight to
/// another node, which leaves the rest to the transactions that hold those locks.
const WAITING_MAX: usize = 256;

/// A node's part in transactions across buckets.
pub struct CrossBucket {
    store: Arc<dyn EntityStore>,
    region: EntityRegion,
    env: Env,
    branches: Branches,
    clients: Leases<ClientTransaction>,
    /// The ports that run parts, by name.
    ports: RwLock<BTreeMap<String, PartRunner>>,
    waiting: Semaphore,
    recovery: Recovery,
    _task: Background,
}

impl CrossBucket {
    /// Starts the node's part, if `store` enforces intents. `start_region` gets the name, the handler and the limits of a region. It must share those limits with
    /// no other region, because the commands that wait for a transaction would use them up.
    pub fn start(
        store: Arc<dyn EntityStore>,
        env: Env,
        start_region: impl FnOnce(&str, BranchHandler, Config) -> EntityRegion,
    ) -> Option<Arc<Self>> {
        store.as_two_phase()?;
        let mut limits = Config::default();
        limits.calls_max = 2 * WAITING_MAX;
        (limits.callers_max, limits.mailbox_max) = (limits.calls_max, 1 << 16);
        // The other regions use the same connections.
        (limits.message_bytes_max, limits.calls_bytes_max) = (2 * BYTES_MAX, 2 * BYTES_MAX);
        limits.held_bytes_max = 8 * BYTES_MAX;
        Some(Arc::new_cyclic(|node| Self {
            region: start_region("transactions", BranchHandler(node.clone()), limits),
            branches: Branches::new(store.clone(), env.clone()),
            clients: Leases::default(),
            ports: RwLock::default(),
            store,
            env,
            waiting: Semaphore::new(WAITING_MAX),
            recovery: Recovery::default(),
            _task: Background::run(recovery::run(node.clone())),
        }))
    }

    /// Sends `request` to the owner of the change log `log`.
    async fn ask<A: Value>(
        &self,
        log: &Bytes,
        request: Request,
        options: &CallOptions,
    ) -> Result<A> {
        let log = log.0.as_slice().into();
        Ok(self.region.execute(&log, request.to_bytes()?, options).await?.take()?)
    }

    /// The large futures are boxed, so that a finish doesn't allocate and copy their size.
    async fn serve(self: Arc<Self>, log: Bytes, request: Request, options: CallOptions) -> Reply {
        let (branches, options, branch) = (&self.branches, &options, |id| BranchId { log, id });
        let answer = match request {
            Request::Lock { names, unchanged, waits } => {
                let (names, unchanged) = (names_of(&names), unchanged_of(&unchanged));
                Box::pin(branches.lock(names, &unchanged, waits, options)).await.map(Answer::value)
            }
            // No other node has the lease, so the region must not retry a step there.
            Request::Step { id, step } => Ok(Box::pin(self.step(branch(id), step, options)).await),
            Request::Renew { id } => {
                branches.renew(id);
                Ok(Answer::value(()))
            }
            Request::Release { id } => {
                branches.release(id).await;
                Ok(Answer::value(()))
            }
            Request::Finish { id, commits } => {
                branches.finish(&branch(id), commits, options).await.map(Answer::value)
            }
            Request::Resolve { id, branch: asking } => {
                Box::pin(branches.verdict(&branch(id), asking, options)).await.map(Answer::value)
            }
            Request::Round => Box::pin(self.serve_round(options)).await.map(Answer::value),
            Request::Part { part, prepare, waits } => {
                let own = branch(branches.new_id());
                match Box::pin(self.prepare_part(own, part, prepare, waits, options)).await {
                    Ok(prepared) => Ok(Answer::value(Ok::<_, PartRefusal>(prepared))),
                    Err(Stop::Refused(refusal)) => {
                        Ok(Answer::value(Err::<PreparedPart, _>(refusal)))
                    }
                    Err(Stop::Failed(error)) => Err(error),
                }
            }
        };
        match answer {
            Ok(answer) => Ok(Raw(session::reply(answer, options.session.as_ref()))),
            Err(error) => match kvs_sharding::Failure::of_store(&error) {
                Some(failure) => Err(failure),
                None => Ok(Raw(Answer::refused(error).into_bytes())),
            },
        }
    }

    async fn step(self: &Arc<Self>, branch: BranchId, step: Step, options: &CallOptions) -> Answer {
        let (others, forgotten) = match &step {
            Step::Decide { branches } => {
                (Some(branches.clone()), self.recovery.take_finished(&branch))
            }
            _ => (None, Vec::new()),
        };
        let result = self.branches.step(&branch, step, &forgotten, options).await;
        if let (Some(Ok(_)), Some(others)) = (&result, others) {
            self.announce(branch, others);
        }
        // The coordinator replaces the name with that of an entity.
        let result = result.unwrap_or(Err(DbaError::Changed { name: String::new() }));
        result.unwrap_or_else(Answer::refused)
    }
}

/// The handler of the region of [`CrossBucket`].
pub struct BranchHandler(Weak<CrossBucket>);

#[async_trait]
impl Handler for BranchHandler {
    type Message = Raw;
    type Reply = Raw;
    type State = ();

    async fn activate(&self, _log: &[u8]) {}

    /// No request runs in the mailbox, which all transactions of a bucket share.
    async fn handle(&self, (): &mut (), Raw(message): Raw, call: &Call) -> Handled<Raw> {
        let Some(node) = self.0.upgrade() else {
            let reason = "this node is starting or shutting down".to_owned();
            return Handled::Failed(kvs_sharding::Failure::NotApplied { reason });
        };
        let mut options = call.options();
        let request = match Request::from_bytes(unwrap_message(&message, &mut options)) {
            Ok(request) => request,
            Err(error) => return Handled::Now(Raw(Answer::failed(&error.into()).into_bytes())),
        };
        // A cancelled wait for a lock leaves its queue.
        let is_lock = matches!(request, Request::Lock { .. });
        let serving = node.serve(Bytes(call.entity().to_vec()), request, options);
        Handled::Later(if is_lock { Box::pin(serving) } else { Box::pin(uncancelled(serving)) })
    }

    fn is_idempotent(&self, Raw(message): &Raw) -> bool {
        let request = Request::from_bytes(unwrap_message(message, &mut CallOptions::default()));
        request.is_ok_and(|request| request.is_idempotent())
    }

    fn keep(&self) -> Duration {
        Duration::ZERO
    }
}
