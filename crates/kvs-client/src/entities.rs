//! Remote entities, over `ENTITY.EXEC`, `ENTITY.READ`, `ENTITY.LOAD`, `ENTITY.WRITE` and `ENTITY.WAIT`.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use kvs_consistency::internal::{CachedReads, outcome_unknown};
use kvs_consistency::{Answer, Command, Entities, ReadThrottle};
use kvs_core::entity::Changes;
use kvs_core::{CallOptions, CommandId, DbaError, IdempotencyKey, Outcome, Result};
use redis::cmd;

use crate::servers::{AttemptError, RetryPolicy};
use crate::subscription::Subscriber;
use crate::{Connection, Servers};

/// The maximum number of reads that waiters have in flight: half of the pool's connections.
const WAITER_READS_MAX: u16 = 8;
/// The size limit of a batch.
const BATCH_BYTES_MAX: usize = 4 << 20;

/// The entities of a cluster, for [`Executor::remote`](kvs_consistency::Executor::remote).
///
/// All reads go to the owner, which satisfies any session. Sessions are not advanced.
pub struct RemoteEntities {
    servers: Arc<Servers>,
    subscriber: Subscriber,
    waiter_reads: ReadThrottle,
    cached: CachedReads,
}

impl RemoteEntities {
    /// Returns the entities of the cluster that `servers` belong to.
    pub fn new(servers: Arc<Servers>) -> Self {
        Self {
            servers,
            subscriber: Subscriber::default(),
            waiter_reads: ReadThrottle::new(WAITER_READS_MAX),
            cached: CachedReads::default(),
        }
    }
}

/// Returns the replies to the `sent` writes of a batch, with `None` for each that is safe to run individually. If the batch
/// `is_repeated`, an earlier attempt may have applied a write that has failed now.
fn replies_to_writes(replies: Vec<Vec<u8>>, sent: usize, is_repeated: bool) -> Vec<Option<Answer>> {
    let unknown = |error| Answer::failed(&outcome_unknown(error).into());
    let mut answers = Vec::from_iter(replies.into_iter().map(Answer::from_bytes).map(|answer| {
        match answer.failure().filter(|it| it.is_retryable() && it.outcome() == Outcome::NotApplied)
        {
            Some(failure) => is_repeated.then(|| unknown(failure.into())),
            None => Some(answer),
        }
    }));
    // The server cuts a large reply short, although it may have applied the other writes.
    answers.resize_with(sent, || {
        Some(unknown(DbaError::decode("reply", "it exceeds the size limit of a batch")))
    });
    answers
}

#[async_trait]
impl Entities for RemoteEntities {
    fn read_throttle(&self) -> Option<&ReadThrottle> {
        Some(&self.waiter_reads)
    }

    fn changes(&self) -> Option<Arc<Changes>> {
        self.subscriber.changes(&self.servers)
    }

    /// Sends queries, loads of whole entities, or writes with idempotency keys in one request. Other writes run
    /// individually, because each needs its own command id.
    async fn run_elsewhere(
        &self,
        commands: &[(Arc<[u8]>, Command)],
        options: &CallOptions,
    ) -> Vec<Option<Answer>> {
        if commands.first().is_some_and(|(_, command)| !command.is_query()) {
            self.servers.learn_time().await;
        }
        let new_key = || {
            let id = CommandId::new(self.servers.env());
            Some(IdempotencyKey::timed(id.made_ms(), u128::from_be_bytes(*id.as_bytes())))
        };
        let keyed: Option<Vec<_>> = commands
            .iter()
            .map(|(name, it)| Some((name.clone(), it.for_batch(new_key)?)))
            .collect();
        let commands = keyed.as_deref().unwrap_or(commands);
        let all = |test: fn(&Command) -> bool| {
            commands.len() > 1 && commands.iter().all(|(_, command)| test(command))
        };
        let (mut request, policy, is_write) = if all(Command::is_query) {
            (cmd("ENTITY.READ"), RetryPolicy::ReadOnly, false)
        } else if all(Command::is_load) {
            (cmd("ENTITY.LOAD"), RetryPolicy::Idempotent, true)
        } else if all(Command::has_key) {
            (cmd("ENTITY.WRITE"), RetryPolicy::Idempotent, true)
        } else {
            return Vec::new();
        };
        let (mut bytes, mut sent) = (0, 0);
        for (name, command) in commands {
            let Ok(command) = command.to_bytes() else { break };
            bytes += name.len() + command.len();
            if bytes > BATCH_BYTES_MAX {
                break;
            }
            request.arg(&**name).arg(command);
            sent += 1;
        }
        let (request, attempts) = (&request, &AtomicUsize::new(0));
        let attempt = |server: Connection| async move {
            attempts.fetch_add(1, Ordering::Relaxed);
            Ok(server.query::<Vec<Vec<u8>>>(request, is_write).await?)
        };
        match self.servers.retry(options, policy, attempt).await {
            Ok(replies) if keyed.is_some() => {
                replies_to_writes(replies, sent, attempts.load(Ordering::Relaxed) > 1)
            }
            Ok(replies) => {
                let is_final =
                    |answer: &Answer| answer.failure().is_none_or(|it| !it.is_retryable());
                replies
                    .into_iter()
                    .map(|it| Some(Answer::from_bytes(it)).filter(is_final))
                    .collect()
            }
            // The deadline has passed, and each command would wait for it again.
            Err(error)
                if error.is_retryable()
                    || keyed.is_some() && error.outcome() == Outcome::Unknown =>
            {
                vec![Some(Answer::failed(&error.into())); commands.len()]
            }
            // The server has refused the batch, so each command gets its own reply.
            Err(_) => Vec::new(),
        }
    }

    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        if options.max_age.is_some() {
            return self.cached.run(self, name, Command::from_bytes(&command)?, options).await;
        }
        let (is_query, holds_locks) = match Command::from_bytes(&command)? {
            Command::Lease(lease) => (lease.is_query(), lease.holds_locks()),
            command => (command.is_query(), false),
        };
        let id = OnceLock::new();
        // The id is created after connecting, so that it uses the servers' time.
        let new_id = || options.command.unwrap_or_else(|| CommandId::new(self.servers.env()));
        let id = || (!is_query).then(|| *id.get_or_init(new_id));
        let policy = if is_query { RetryPolicy::ReadOnly } else { RetryPolicy::Idempotent };
        let (command, id) = (&command, &id);
        let attempt = |server: Connection| async move {
            let answer = Answer::from_bytes(server.execute(name, command, id()).await?);
            match answer.failure() {
                // After a conflict only the whole transaction can be retried.
                Some(failure) if failure.is_retryable() && !failure.is_conflict() => {
                    Err(AttemptError::from(DbaError::from(failure)))
                }
                _ => Ok(answer),
            }
        };
        self.servers.retry_with_slot(holds_locks, Some(name), options, policy, attempt).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_may_have_been_applied_is_not_sent_again() {
        let failed = DbaError::Ring {
            operation: "command",
            reason: "no quorum".to_owned(),
            outcome: Outcome::NotApplied,
            is_retryable: true,
        };
        let (failed, unknown) =
            (Answer::failed(&failed.into()).into_bytes(), Some(Outcome::Unknown));
        for (is_repeated, expected) in [(false, [None, unknown]), (true, [unknown, unknown])] {
            let answers = replies_to_writes(vec![failed.clone()], 2, is_repeated).into_iter();
            assert_eq!(
                Vec::from_iter(answers.map(|it| Some(it?.failure().unwrap().outcome()))),
                expected
            );
        }
    }
}
