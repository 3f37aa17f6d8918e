//! The client side of a transaction whose entities another process owns.
//!
//! Each step sends all commands so far. The owner runs them from scratch and returns the last one's reply; the final
//! step applies them. A step is refused if one of the entities has changed since the first one (Kung and Robinson, *On
//! Optimistic Methods for Concurrency Control*, 1981), so the replies already returned are still valid at commit time.
//!
//! To prevent such conflicts, the first step asks the owner to hold the entities' locks under a lease
//! (`transaction/leases.rs`). An embedded store refuses that, and the transaction is then purely optimistic.
//!
//! Entities that the transaction only writes are checked too, because a write's reply may depend on the old state. An
//! example is the sum that `increment` returns.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::codec::Bytes;
use kvs_core::env::spawn;
use kvs_core::limits::at_most;
use kvs_core::{CallOptions, DbaError, Result, Value};
use tokio::runtime::Handle;
use tokio::sync::Mutex;

use super::entities::Entities;
use crate::protocol::lease::{Granted, LeaseCommand};
use crate::protocol::transaction::{StepReply, Together, Unchanged, bytes};
use crate::registry::Command;
use crate::reply::Answer;
use crate::transaction::{Names, OpenTransaction, ended, failed};

/// The maximum number of commands. Their total cost is quadratic in their number.
const COMMANDS_MAX: usize = 1_000;
/// The deadline for releasing a lease. By then it has expired.
const RELEASE_MAX: Duration = Duration::from_secs(2);

/// Begins a transaction whose steps are sent through `entities`.
pub(crate) async fn begin_remote(
    entities: Arc<dyn Entities>,
    names: Names,
    unchanged: &Unchanged,
    options: &CallOptions,
) -> Result<Arc<dyn OpenTransaction>> {
    let mut options = options.clone();
    options.command = None;
    let Some(first) = names.first().cloned() else {
        return Err(DbaError::encode("transaction", "it names no entity"));
    };
    let sent = Together {
        names: names.iter().map(|name| bytes(name)).collect(),
        unchanged: unchanged.iter().map(|(name, watched)| (bytes(name), *watched)).collect(),
        ..Together::default()
    };
    let mut remote =
        Remote { entities, address: first, lease: None, options, state: Mutex::default() };
    let acquire = Command::Lease(LeaseCommand::Acquire(sent.clone()));
    let seen: StepReply = match remote.ask(acquire).await {
        Ok(Granted { id, address, seen }) => {
            (remote.lease, remote.address) = (Some(id), address.0.into());
            seen
        }
        Err(error) if error.is_retryable() || matches!(error, DbaError::Limit(_)) => {
            return Err(error);
        }
        // The owner grants no leases. If the transaction itself is invalid, this fails too.
        Err(_) => remote.send(sent.clone()).await?,
    };
    remote.state.get_mut().sent = Together { unchanged: seen.watched, ..sent };
    Ok(Arc::new(remote))
}

struct Remote {
    entities: Arc<dyn Entities>,
    /// The name that steps are sent to.
    address: Arc<[u8]>,
    lease: Option<u64>,
    options: CallOptions,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The last step that was sent.
    sent: Together,
    /// The reason why the transaction can't commit.
    failed: Option<DbaError>,
    /// Whether the commit has succeeded, which ends the lease.
    is_committed: bool,
}

impl Remote {
    async fn ask<A: Value>(&self, command: Command) -> Result<A> {
        Ok(self.entities.run(&self.address, command, &self.options).await?.take()?)
    }

    async fn send<A: Value>(&self, step: Together) -> Result<A> {
        let command = match self.lease {
            Some(id) => Command::Lease(LeaseCommand::Step { id, step }),
            None => Command::Together(step),
        };
        self.ask(command).await
    }

    async fn next(&self, sent: &mut Together, name: &[u8], command: &Command) -> Result<Answer> {
        at_most("commands in a remote transaction", sent.commands.len() + 1, COMMANDS_MAX)?;
        let (mut next, command) = (sent.clone(), (bytes(name), Bytes(command.to_bytes()?)));
        next.commands.push(command.clone());
        let seen: StepReply = self.send(next).await?;
        // Recorded only now, because the caller may have cancelled the call.
        sent.commands.push(command);
        let answer = seen
            .answer
            .ok_or_else(|| DbaError::decode("reply", "the transaction step returned none"))?;
        Ok(Answer::from_bytes(answer.0))
    }
}

#[async_trait]
impl OpenTransaction for Remote {
    async fn run(&self, name: &Arc<[u8]>, command: Command) -> Result<Answer> {
        let mut state = self.state.lock().await;
        let State { sent, failed, .. } = &mut *state;
        match failed {
            Some(error) if error.is_conflict() => return Err(self::failed(error)),
            Some(_) => return Err(ended()),
            None => {}
        }
        match self.next(sent, name, &command).await {
            Ok(answer) => {
                // A query changes nothing, so later steps needn't repeat it.
                sent.commands.pop_if(|_| command.is_query());
                Ok(answer)
            }
            Err(error) => {
                *failed = Some(self::failed(&error));
                Err(error)
            }
        }
    }

    /// The owner ends the lease, which covers other entities, so the transaction continues optimistically.
    async fn try_lock(&self, name: &Arc<[u8]>) -> Result<bool> {
        let sent = &mut self.state.lock().await.sent;
        let mut names = sent.names.clone();
        names.push(bytes(name));
        let unchanged = sent.unchanged.clone();
        let step = Together { names: names.clone(), unchanged, ..Together::default() };
        let seen: StepReply = self.send(step).await?;
        (sent.names, sent.unchanged) = (names, seen.watched);
        Ok(true)
    }

    async fn discard_writes(&self) -> Result<()> {
        self.state.lock().await.sent.commands.clear();
        Ok(())
    }

    async fn commit(&self) -> Result<()> {
        let mut state = self.state.lock().await;
        if let Some(error) = state.failed.replace(ended()) {
            return Err(error);
        }
        let sent = std::mem::take(&mut state.sent);
        self.send::<()>(Together { is_last: true, ..sent }).await?;
        state.is_committed = true;
        Ok(())
    }

    async fn has_conflict(&self) -> bool {
        self.state.lock().await.failed.as_ref().is_some_and(DbaError::is_conflict)
    }
}

impl Drop for Remote {
    /// Releases the lease in the background. If that fails, it expires.
    fn drop(&mut self) {
        let Some(id) = self.lease else { return };
        if !self.state.get_mut().is_committed && Handle::try_current().is_ok() {
            let (entities, address) = (self.entities.clone(), self.address.clone());
            let release = Command::Lease(LeaseCommand::Release { id });
            let options = CallOptions::default().deadline(RELEASE_MAX);
            spawn(async move { drop(entities.run(&address, release, &options).await) });
        }
    }
}
