//! Keeps entities unchanged while a large command reads them and builds its result.
//!
//! Their writers wait, and their readers continue. A fence is a lease in the owner's memory. Correctness doesn't depend on it: the
//! command's transaction fails if an entity has changed after all.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, select};
use kvs_core::env::spawn;
use kvs_core::{CallOptions, DbaError, Result};
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep};

use super::retry::OutageRetry;
use crate::executor::{Executor, Transaction};
use crate::protocol::{BuildCommand, Unchanged, Watched};
use crate::registry::Command;
use crate::routing::Entities as _;

/// The pause between renewals, and between attempts to get a fence that another command has.
const PAUSE: Duration = Duration::from_millis(250);
/// How long to wait for that command.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// The fences of one command. Dropping this releases them, and after a crash they expire within seconds.
pub struct Fence {
    executor: Executor,
    holder: u64,
    unchanged: Unchanged,
}

impl Executor {
    /// Fences the entities `names`. `holder` must be random.
    #[doc(hidden)]
    pub async fn fence(&self, names: BTreeSet<Vec<u8>>, holder: u64) -> Result<Fence> {
        let mut fence = Fence { executor: self.clone(), holder, unchanged: Unchanged::new() };
        let until = Instant::now() + WAIT_MAX;
        // The order of the names prevents deadlocks.
        for name in names {
            let watched = loop {
                match fence.set(&name).await? {
                    Some(watched) => break watched,
                    None if Instant::now() < until => sleep(PAUSE).await,
                    None => {
                        return Err(DbaError::Deadline { operation: "a command on a large key" });
                    }
                }
                fence.renew().await?;
            };
            fence.unchanged.push((name.into(), watched));
        }
        Ok(fence)
    }
}

impl Fence {
    async fn set(&self, name: &[u8]) -> Result<Option<Watched>> {
        let fence = Command::Build(BuildCommand::Fence { holder: self.holder });
        Ok(self.executor.entity(name).run(fence).await?)
    }

    /// Renews the fences, and fails with a [conflict](DbaError::is_conflict) if an entity has changed.
    pub async fn renew(&self) -> Result<()> {
        for (name, watched) in &self.unchanged {
            if self.set(name).await? != Some(*watched) {
                return Err(DbaError::Changed { name: name.escape_ascii().to_string() });
            }
        }
        Ok(())
    }

    /// Keeps renewing the fences during `work`, which is cancelled if that fails for good. A renewal that is only late
    /// is repeated, and then shows whether an entity has changed.
    pub async fn during<T, E: From<DbaError>>(
        &self,
        work: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        let renewing = async {
            let mut retry = OutageRetry::new();
            loop {
                sleep(PAUSE).await;
                match self.renew().await {
                    Ok(()) => retry = OutageRetry::new(),
                    Err(error) if retry.pause(&error).await => {}
                    Err(error) => return error,
                }
            }
        };
        match select(pin!(work), pin!(renewing)).await {
            Either::Left((done, _)) => done,
            Either::Right((error, _)) => Err(error.into()),
        }
    }

    /// Begins a transaction that may change the fenced entities that `includes` selects, and whose commit releases their fences.
    pub async fn transaction(
        &self,
        includes: impl Fn(&[u8]) -> bool,
        options: &CallOptions,
    ) -> Result<Transaction> {
        let unchanged: Unchanged =
            self.unchanged.iter().filter(|(name, _)| includes(name)).cloned().collect();
        let transaction =
            self.executor.transaction_if(Vec::<Vec<u8>>::new(), &unchanged, options).await?;
        // The command releases the fences of one bucket.
        let by_bucket = unchanged.iter().map(|(name, _)| (self.executor.ledger(name), name));
        for name in BTreeMap::from_iter(by_bucket).into_values() {
            let unfence = Command::Build(BuildCommand::Unfence { holder: self.holder });
            transaction.entity(&**name).run::<()>(unfence).await?;
        }
        Ok(transaction)
    }
}

impl Drop for Fence {
    fn drop(&mut self) {
        for (name, _) in self.unchanged.drain(..).filter(|_| Handle::try_current().is_ok()) {
            let (executor, unfence) =
                (self.executor.clone(), BuildCommand::Unfence { holder: self.holder });
            spawn(async move {
                let transaction =
                    executor.transaction([name.to_vec()], &CallOptions::default()).await?;
                transaction.entity(&*name).run::<()>(Command::Build(unfence)).await?;
                transaction.commit().await
            });
        }
    }
}
