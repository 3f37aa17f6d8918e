//! Undoes [pops that no client has received](crate::connection::undelivered).
//!
//! The request and its reply say what was removed, however the pop was run: alone, in a batch or at another node.

use std::sync::Arc;
use std::time::Duration;

use kvs::entities::Executor;
use kvs::{CallOptions, Database, DbaError, End, Outcome};
use tokio::time::Instant;

use super::ring::database::follow;
use super::util::pop::retry_key;
use super::util::watch::Watch;
use crate::call::{Command, Flag, Server, Undo};
use crate::wire::{Request, float, is, shown, values};

/// How long the pops of one connection are retried. It is less than the window of their idempotency keys.
const RETRY_MAX: Duration = Duration::from_secs(100);

/// A request that removes items and returns them.
pub(crate) struct PopRequest {
    pub(crate) command: &'static Command,
    pub(crate) database: Database,
    pub(crate) request: Request,
}

impl PopRequest {
    /// Returns whether [`put_back`] can undo `command`.
    pub(crate) fn can_undo(command: &Command) -> bool {
        command.undo.is_some()
    }

    /// Returns whether `command` is sent for the items that it takes, whether or not it can be undone.
    pub(crate) fn is_pop(command: &Command) -> bool {
        Self::can_undo(command) || command.has(Flag::Consumes)
    }

    /// Returns whether a pop with this reply has removed anything.
    pub(crate) fn has_items(reply: &[u8]) -> bool {
        values(reply).next().is_some()
    }

    /// Returns the end that the argument at `index` names.
    fn end_at(&self, index: usize) -> End {
        let is_left = self.request.get(index).is_some_and(|word| is(word, "LEFT"));
        if is_left { End::Front } else { End::Back }
    }

    /// Puts the items of `reply` back, and retries that until `deadline`.
    async fn undo(&self, server: &Server, reply: &[u8], deadline: Instant) -> Result<(), DbaError> {
        let mut options = CallOptions::default();
        options.idempotency_key = retry_key(server)?;
        loop {
            match self.try_undo(server.database(self.database), reply, options.clone()).await {
                Err(error) if error.is_retryable() && Instant::now() < deadline => {
                    Watch::back_off().await;
                }
                result => return result,
            }
        }
    }

    async fn try_undo(
        &self,
        entities: &Executor,
        reply: &[u8],
        options: CallOptions,
    ) -> Result<(), DbaError> {
        let Some(undo) = self.command.undo else { return Ok(()) };
        let keys: Vec<&[u8]> = self.command.keys(&self.request).map(Vec::as_slice).collect();
        let mut items: Vec<&[u8]> = values(reply).collect();
        let key = if self.command.has(Flag::ReturnsKey) && !items.is_empty() {
            Some(items.remove(0))
        } else {
            keys.first().copied()
        };
        let Some(key) = key else { return Ok(()) };
        match undo {
            Undo::List(end) => {
                entities.list::<Vec<u8>>(key).with(options).put_back(end, items).await
            }
            Undo::ListWithEnd => {
                // The name, the timeout of a blocking command and the number of keys come first.
                let end = self.end_at(2 + usize::from(self.command.is_blocking()) + keys.len());
                entities.list::<Vec<u8>>(key).with(options).put_back(end, items).await
            }
            Undo::SortedSet => {
                let mut members = Vec::new();
                for [member, score] in items.as_chunks::<2>().0 {
                    members.extend(float::parse_bound(score).map(|score| (member.to_vec(), score)));
                }
                entities.zset::<Vec<u8>>(key).with(options).put_back(members).await
            }
            Undo::Set => entities.set::<Vec<u8>>(key).with(options).put_back(items).await,
            Undo::Move | Undo::MoveWithEnds => {
                let (Some(&destination), Some(&element)) = (keys.get(1), items.first()) else {
                    return Ok(());
                };
                let (from, to) = match undo {
                    Undo::MoveWithEnds => (self.end_at(3), self.end_at(4)),
                    _ => (End::Back, End::Front),
                };
                move_back(entities, element, (key, from), (destination, to)).await
            }
        }
    }
}

/// Undoes each pop, given with its reply, and logs those that fail.
pub(crate) async fn put_back(
    server: &Arc<Server>,
    pops: impl Iterator<Item = (PopRequest, Vec<u8>)>,
) {
    let deadline = Instant::now() + RETRY_MAX;
    for (mut pop, reply) in pops {
        let keys = pop.command.keys(&pop.request).cloned().collect();
        pop.database = Box::pin(follow(server, pop.database, keys)).await;
        let result = Box::pin(pop.undo(server, &reply, deadline)).await;
        let outcome = if result.is_ok() { "ok" } else { "failed" };
        metrics::counter!("kvs_redis_pops_put_back_total", "outcome" => outcome).increment(1);
        if let Err(error) = result {
            let key = pop.command.keys(&pop.request).next().map(|key| shown(key));
            let (command, database) = (pop.command.name, pop.database);
            tracing::error!(target: "kvs::resp::commands::put_back", command, %database, key, %error, "failed to put back the items of a pop whose client has left");
        }
    }
}

/// Returns `element` to its source, unless another client has taken it from the destination.
async fn move_back(
    entities: &Executor,
    element: &[u8],
    (source, from): (&[u8], End),
    (destination, to): (&[u8], End),
) -> Result<(), DbaError> {
    let transaction = entities.transaction([source, destination], &CallOptions::default()).await?;
    if transaction.list::<Vec<u8>>(destination).remove(element, to, 1).await? > 0 {
        transaction.list::<Vec<u8>>(source).push(from, element).await?;
    }
    match transaction.commit().await {
        // The element is in one of the lists, and a retry might move an equal one.
        Err(error) if error.outcome() == Outcome::Unknown => Ok(()),
        result => result,
    }
}
