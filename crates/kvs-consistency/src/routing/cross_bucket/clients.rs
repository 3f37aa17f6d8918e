//! Coordinates the transactions of clients, whose messages are the same as within one bucket (`remote_transaction.rs`).
//!
//! The owner of the lowest name keeps the transaction open under a lease, and runs only the commands that are new in each step.
//! Without the lease, a step locks the entities again, checks that they are unchanged, and repeats all commands.
//!
//! The commit stores its result at the lowest name in that owner's bucket, where a retry finds it. That name stays locked while the commit may still
//! succeed, so a retry that finds no result there has a true conflict.

use std::sync::Arc;

use kvs_core::codec::Bytes;
use kvs_core::entity::{Begun, history};
use kvs_core::{Batch, CallOptions, DbaError, Result, Value};
use tokio::time::Instant;

use super::CrossBucket;
use super::coordinator::{Active, not_applied};
use crate::protocol::branch::Step;
use crate::protocol::lease::{Granted, LeaseCommand};
use crate::protocol::transaction::{StepReply, Together, names_of, unchanged_of};
use crate::registry::Command;
use crate::reply::{Answer, StoredReply};
use crate::transaction::{Lease, lease_address, refused};

/// A client's transaction between two of its steps.
pub(super) struct ClientTransaction {
    open: Active,
    /// The commands whose writes it has, each after its entity's name.
    applied: Vec<(Bytes, Bytes)>,
}

impl ClientTransaction {
    /// Runs the commands of `step` that haven't run yet, and returns the reply to the last of them.
    async fn catch_up(&mut self, step: &Together) -> Result<Option<Bytes>> {
        let new = step.commands.strip_prefix(self.applied.as_slice());
        let new = match new.filter(|new| step.is_last || !new.is_empty() || self.applied.is_empty())
        {
            Some(new) => new,
            // The client has discarded its writes, or has missed a reply.
            None => {
                self.open.discard_writes().await?;
                self.applied.clear();
                &step.commands
            }
        };
        let mut last = None;
        for (name, encoded) in new {
            let command = Command::from_bytes(&encoded.0)?;
            // The client leaves a query out of its later steps.
            if !command.is_query() {
                self.applied.push((name.clone(), encoded.clone()));
            }
            last = Some(Bytes(self.open.run(&name.0, command).await?.into_bytes()));
        }
        Ok(last)
    }

    /// Runs a step that doesn't commit. The client asks for watch tokens with a step that has no commands.
    async fn reply_to(&mut self, step: &Together) -> Result<StepReply> {
        let answer = self.catch_up(step).await.map_err(not_applied)?;
        let watched = match answer {
            Some(_) => Vec::new(),
            None => self.open.watch().await.map_err(not_applied)?,
        };
        Ok(StepReply { answer, watched })
    }
}

impl CrossBucket {
    /// Runs a client's `command`, which was sent to the entity `name`. `digest` is that of its encoding.
    pub(in crate::routing) async fn serve_client(
        self: &Arc<Self>,
        name: &[u8],
        command: LeaseCommand,
        digest: u64,
        options: &CallOptions,
    ) -> Result<Answer> {
        let (id, step) = match command {
            LeaseCommand::Acquire(step) if !step.is_last => {
                let (address, id) =
                    (lease_address(&*self.store, name)?, self.env.random.next_u64());
                let mut locks = self.resume(None, &step, options).await?;
                let (seen, granted) = (locks.reply_to(&step).await?, Instant::now());
                self.clients.keep(&*self.store, id, Lease { locks, names: step.names, granted });
                return Ok(Answer::value(Granted { id, address, seen }));
            }
            LeaseCommand::Acquire(step) => {
                return self.commit_once(name, None, &step, digest, options).await;
            }
            LeaseCommand::Step { id, step } => (id, step),
            LeaseCommand::Release { id } => {
                drop(self.clients.take(id));
                return Ok(Answer::value(()));
            }
        };
        let lease = self.clients.take(id).filter(|lease| lease.names == step.names);
        let (kept, granted) = lease.map(|it| (it.locks, it.granted)).unzip();
        if step.is_last {
            return self.commit_once(name, kept, &step, digest, options).await;
        }
        let mut locks = self.resume(kept, &step, options).await?;
        let seen = locks.reply_to(&step).await?;
        match granted {
            Some(granted) => {
                self.clients.keep(&*self.store, id, Lease { locks, names: step.names, granted })
            }
            // The commit confirms the reads.
            None => {
                locks.open.discard_writes().await.map_err(not_applied)?;
                locks.open.commit().await?;
            }
        }
        Ok(Answer::value(seen))
    }

    /// Continues the transaction that a lease has `kept`, or else begins it.
    async fn resume(
        self: &Arc<Self>,
        kept: Option<ClientTransaction>,
        step: &Together,
        options: &CallOptions,
    ) -> Result<ClientTransaction> {
        if let Some(mut kept) = kept {
            (kept.open.options.deadline, kept.open.options.session) =
                (options.deadline, options.session.clone());
            return Ok(kept);
        }
        let open =
            self.open(&names_of(&step.names), &unchanged_of(&step.unchanged), options).await?;
        Ok(ClientTransaction { open, applied: Vec::new() })
    }

    /// Runs the last step, which was sent to `address`, unless an earlier attempt with its command id has committed.
    async fn commit_once(
        self: &Arc<Self>,
        address: &[u8],
        kept: Option<ClientTransaction>,
        step: &Together,
        digest: u64,
        options: &CallOptions,
    ) -> Result<Answer> {
        // The client may have added a lower name in another bucket since it began.
        let (bucket, answer) = (self.bucket_of(address)?, Answer::value(()));
        let first = names_of(&step.names)
            .into_iter()
            .find(|name| self.bucket_of(name).is_ok_and(|it| it == bucket));
        let first = first
            .ok_or_else(|| refused("it was sent to a bucket that has none of its entities"))?;
        let committing = async {
            let mut transaction = self.resume(kept, step, options).await?;
            transaction.catch_up(step).await.map_err(not_applied)?;
            if let Some(id) = options.command.filter(|_| transaction.open.has_writes()) {
                let result = Bytes(StoredReply::new(digest, answer.clone()).to_bytes()?);
                let record =
                    Step::Record { name: Bytes(first.to_vec()), command: *id.as_bytes(), result };
                transaction.open.write(&first, record).await.map_err(not_applied)?;
            }
            transaction.open.commit().await
        };
        match committing.await {
            Ok(()) => Ok(answer),
            Err(conflict @ DbaError::Changed { .. }) => match self
                .result_of(&first, options)
                .await?
            {
                Some(result) => StoredReply::from_bytes(&result)?.reply_to(&first, digest, options),
                None => Err(conflict),
            },
            Err(error) => Err(error),
        }
    }

    /// Returns the committed result that the entity `name` has for the command id in `options`.
    async fn result_of(&self, name: &Arc<[u8]>, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        let mut options = options.clone();
        let Some(id) = options.command.take() else { return Ok(None) };
        let turn = match self.store.begin(name.clone(), &options).await? {
            Begun::Turn(turn) => turn,
            Begun::Done(result) => return Ok(Some(result)),
        };
        let result = history::find(&*self.store.rows(), name, id).await?;
        self.store.submit(turn, Batch::new(), Vec::new()).await?;
        Ok(result)
    }
}
