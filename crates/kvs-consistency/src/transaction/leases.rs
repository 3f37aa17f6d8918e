//! Locks that an owner holds for remote transactions between their steps.
//!
//! A lease makes other commands wait, as they do for a local transaction, so the remote one doesn't conflict. It expires
//! quickly, because its holder may have crashed. Correctness never depends on it: every step carries all earlier commands
//! and is validated, so a transaction that has lost its lease continues optimistically.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::codec::Bytes;
use kvs_core::entity::{Started, Turn};
use kvs_core::env::{Background, Env};
use kvs_core::{CallOptions, DbaError, EntityStore, Result};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use super::step::{Stepped, run_step};
use crate::protocol::lease::{Granted, LeaseCommand};
use crate::registry::Failure;
use crate::reply::Answer;

/// How long a lease lasts after a step. Shorter than a command's default deadline, so that waiting commands succeed.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(2);
/// How long a lease lasts in total.
const AGE_MAX: Duration = Duration::from_secs(10);
/// The maximum number of leases on a node. Further transactions run optimistically.
pub(super) const LEASES_MAX: usize = 65_536;

/// The locks `T` that one node holds for remote transactions, by id, each with the task that expires it.
pub(crate) struct Leases<T = Turn>(Arc<Mutex<LeaseMap<T>>>);

type LeaseMap<T> = BTreeMap<u64, (Lease<T>, Background)>;

pub(crate) struct Lease<T> {
    pub(crate) locks: T,
    /// The locked entities.
    pub(crate) names: Vec<Bytes>,
    pub(crate) granted: Instant,
}

impl<T> Default for Leases<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl Leases {
    /// Runs a `command` that was sent to the entity `name`. `digest` is that of its encoding.
    pub(crate) async fn start(
        &self,
        store: &dyn EntityStore,
        name: &[u8],
        command: LeaseCommand,
        digest: u64,
        options: &CallOptions,
        env: &Env,
    ) -> Result<Started<Answer>, Failure> {
        match command {
            LeaseCommand::Acquire(step) => {
                let (address, names) = (lease_address(store, name)?, step.names.clone());
                match run_step(store, None, step, digest, options, env).await? {
                    Stepped::Open(seen, open) => {
                        let id = env.random.next_u64();
                        self.keep(
                            store,
                            id,
                            Lease { locks: open.into_turn(), names, granted: Instant::now() },
                        );
                        Ok((Answer::value(Granted { id, address, seen }), None))
                    }
                    last => Ok(last.unlock(store)),
                }
            }
            LeaseCommand::Step { id, step } => {
                let lease = self.take(id).filter(|lease| lease.names == step.names);
                let (turn, terms) = lease.map(|it| (it.locks, (it.names, it.granted))).unzip();
                match (run_step(store, turn, step, digest, options, env).await?, terms) {
                    (Stepped::Open(seen, open), Some((names, granted))) => {
                        self.keep(store, id, Lease { locks: open.into_turn(), names, granted });
                        Ok((Answer::value(seen), None))
                    }
                    (stepped, _) => Ok(stepped.unlock(store)),
                }
            }
            LeaseCommand::Release { id } => {
                drop(self.take(id));
                Ok((Answer::value(()), None))
            }
        }
    }
}

impl<T: Send + 'static> Leases<T> {
    /// Holds the locks until the next step takes them or the lease expires.
    pub(crate) fn keep(&self, store: &dyn EntityStore, id: u64, lease: Lease<T>) {
        let [idle_max, age_max] = [IDLE_MAX, AGE_MAX].map(|time| store.cluster().stretch(time));
        let expiry = (Instant::now() + idle_max).min(lease.granted + age_max);
        let leases = Arc::downgrade(&self.0);
        // Lock the table first, so that the expiry task can't run before the lease is inserted.
        let mut table = self.0.lock();
        if table.len() < LEASES_MAX {
            let expire = Background::run(async move {
                sleep_until(expiry).await;
                drop(leases.upgrade().and_then(|leases| Self(leases).take(id)));
            });
            table.insert(id, (lease, expire));
        }
    }

    pub(crate) fn take(&self, id: u64) -> Option<Lease<T>> {
        let removed = self.0.lock().remove(&id);
        removed.map(|(lease, _)| lease)
    }
}

/// Returns the [address](Granted::address) of a lease that was requested from the entity `name`.
pub(crate) fn lease_address(store: &dyn EntityStore, name: &[u8]) -> Result<Bytes> {
    let address = store.cluster().neighbour(name).map(Bytes);
    address.ok_or(DbaError::Unsupported { operation: "a lease", on: "in this store" })
}
