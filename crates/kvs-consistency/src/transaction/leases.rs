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
use kvs_core::{CallOptions, DbaError, EntityStore};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use super::step::{Stepped, run_step};
use crate::protocol::lease::{Granted, LeaseCommand};
use crate::registry::{Command, Failure};
use crate::reply::{Answer, digest};

/// How long a lease lasts after a step. Shorter than a command's default deadline, so that waiting commands succeed.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(2);
/// How long a lease lasts in total.
const AGE_MAX: Duration = Duration::from_secs(10);
/// The maximum number of leases on a node. Further transactions run optimistically.
pub(super) const LEASES_MAX: usize = 65_536;

/// The leases of one node, by id.
#[derive(Clone, Default)]
pub(crate) struct Leases(Arc<Mutex<LeaseMap>>);

/// Each lease with the task that expires it.
type LeaseMap = BTreeMap<u64, (Lease, Background)>;

struct Lease {
    turn: Turn,
    /// The entities that `turn` locks.
    names: Vec<Bytes>,
    granted: Instant,
}

impl Leases {
    /// Runs an encoded [`LeaseCommand`] that was sent to the entity `name`.
    pub(crate) async fn start(
        &self,
        store: &dyn EntityStore,
        name: &[u8],
        encoded: &[u8],
        mut options: CallOptions,
        env: &Env,
    ) -> Result<Started<Answer>, Failure> {
        let Command::Lease(command) = Command::from_bytes(encoded)? else {
            return Err(Failure::invalid_command("it is not a lease command"));
        };
        if command.is_query() {
            options.command = None;
        }
        let digest = digest(encoded);
        match command {
            LeaseCommand::Acquire(step) => {
                let address = store.cluster().neighbour(name).map(Bytes);
                let address = address
                    .ok_or(DbaError::Unsupported { operation: "a lease", on: "in this store" })?;
                let names = step.names.clone();
                match run_step(store, None, step, digest, &options, env).await? {
                    Stepped::Open(seen, open) => {
                        let id = env.random.next_u64();
                        self.keep(
                            store,
                            id,
                            Lease { turn: open.into_turn(), names, granted: Instant::now() },
                        );
                        Ok((Answer::value(Granted { id, address, seen }), None))
                    }
                    last => Ok(last.unlock(store)),
                }
            }
            LeaseCommand::Step { id, step } => {
                let lease = self.take(id).filter(|lease| lease.names == step.names);
                let (turn, terms) = lease.map(|it| (it.turn, (it.names, it.granted))).unzip();
                match (run_step(store, turn, step, digest, &options, env).await?, terms) {
                    (Stepped::Open(seen, open), Some((names, granted))) => {
                        self.keep(store, id, Lease { turn: open.into_turn(), names, granted });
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

    /// Holds the locks until the next step takes them or the lease expires.
    fn keep(&self, store: &dyn EntityStore, id: u64, lease: Lease) {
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

    fn take(&self, id: u64) -> Option<Lease> {
        let removed = self.0.lock().remove(&id);
        removed.map(|(lease, _)| lease)
    }
}
