//! Runs a transaction across buckets with one message to each, and [locks its board or sorted set last](Split).

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use async_trait::async_trait;
use kvs::entities::{Bytes, LockSet};
use kvs::internal::{Home, KeyUse, Split, StepRunner, serve_steps};
use kvs::{CallOptions, Database, DbaError, Transaction, Value as _};

use super::execute::{copy_of, run_at_owner};
use crate::call::{Batch, Flag, Server, Step};
use crate::commands::registry;
use crate::wire::{Reply, Request, Response};

const PORT: &str = "redis";
/// The groups of the commands whose keys many clients share.
const HOT_GROUPS: [&str; 4] = ["board", "leaderboard", "sorted", "sorted-set"];
/// The flags of the commands that may use other keys than those that they name in their database.
const REACHES_FURTHER: [Flag; 4] =
    [Flag::RunsScript, Flag::ReadsOtherKeys, Flag::OtherDatabases, Flag::StoredNames];

/// Makes this node run the steps of other nodes' transactions.
pub(super) fn serve_peers(server: &Arc<Server>) {
    serve_steps(server.kvs.entities(), PORT, Runner(Arc::downgrade(server)));
}

impl Batch {
    /// Splits the batch by bucket, if it writes, has several, and each of its commands stays within one.
    pub(super) fn split(&self, server: &Server, options: &CallOptions) -> Option<Split> {
        let (entities, watched) = (server.stored_keys(), self.unchanged.iter().map(|(key, _)| key));
        let names = self.keys.iter().chain(watched).map(|Bytes(name)| name.as_slice());
        // One node publishes all events of a transaction, and monitors must not see a command twice.
        if !Split::is_needed(entities, names)
            || options.has_fallback
            || server.settings.notifications().publishes_writes()
            || server.telemetry.monitors.is_active()
        {
            return None;
        }
        let (mut keys, mut has_write) = (Vec::new(), false);
        for (step, database, request) in self.commands() {
            let request: Request = request.iter().map(|Bytes(it)| it.clone()).collect();
            let (command, known) = (registry::find(request.first()?)?, keys.len());
            let is_write = command.has(Flag::Write);
            let is_hot = is_write && HOT_GROUPS.contains(&command.group);
            keys.extend(command.keys(&request).map(|key| KeyUse {
                step,
                name: database.qualify(key),
                is_hot,
            }));
            if keys.len() == known || REACHES_FURTHER.iter().any(|flag| command.has(*flag)) {
                return None;
            }
            has_write |= is_write;
        }
        // An import also locks its checkpoint.
        let used = BTreeSet::from_iter(keys.iter().map(|key| &key.name));
        let is_complete = used == self.keys.iter().map(|Bytes(name)| name).collect();
        if has_write && is_complete { Split::new(entities, keys, &self.unchanged) } else { None }
    }

    /// Iterates over the commands that are still to run, each after the index of its step and its database.
    fn commands(&self) -> impl Iterator<Item = (usize, Database, &[Bytes])> {
        let mut database = Database::ZERO;
        self.steps.iter().enumerate().filter_map(move |(index, step)| match step {
            Step::Select(selected) => {
                database = *selected;
                None
            }
            Step::Next(request) => Some((index, database, request.as_slice())),
            _ => None,
        })
    }

    /// Returns the steps that run only some of the batch's `commands`.
    fn steps_for<'a>(
        &self,
        commands: impl IntoIterator<Item = (usize, Database, &'a [Bytes])>,
    ) -> Vec<Step> {
        let user = self.steps.first().filter(|step| matches!(step, Step::User(_))).cloned();
        let steps = commands
            .into_iter()
            .flat_map(|(_, database, it)| [Step::Select(database), Step::Next(it.to_vec())]);
        user.into_iter().chain(steps).collect()
    }

    /// Executes the commands and writes their replies. Returns `false`, and changes nothing, if they need an ordinary transaction.
    pub(super) async fn write_split(
        &self,
        split: &Split,
        server: &Arc<Server>,
        options: &CallOptions,
        reply: &mut Reply,
    ) -> Result<bool, DbaError> {
        let (steps, once) = self.steps_and_key();
        let encode = |indexes: &[usize]| {
            let steps =
                self.steps_for(self.commands().filter(|it| indexes.binary_search(&it.0).is_ok()));
            Batch { is_resp3: self.is_resp3, keys: Vec::new(), unchanged: Vec::new(), steps }
                .to_bytes()
        };
        let Some(Home { transaction, locks, mut results, reply_names }) =
            split.begin(PORT, &encode, once, options).await?
        else {
            return Ok(false);
        };
        let steps = steps.iter().enumerate().map(|(index, step)| match results.remove(&index) {
            Some(result) => Step::Done(Response::decode(result)),
            None => step.clone(),
        });
        let steps = Vec::from_iter(steps);
        if run_at_owner(&steps, server, (&transaction, &locks), reply).await.is_none() {
            return Ok(false);
        }
        if let Some(request) = once
            && transaction.store_reply(&reply_names, request, copy_of(reply)).await.is_err()
        {
            return Ok(false);
        }
        transaction.commit().await.map(|()| true)
    }
}

struct Runner(Weak<Server>);

#[async_trait]
impl StepRunner for Runner {
    async fn run(
        &self,
        batch: &[u8],
        transaction: &Transaction,
        locks: &LockSet,
    ) -> Option<Vec<Bytes>> {
        let (server, batch, mut results) =
            (self.0.upgrade()?, Batch::from_bytes(batch).ok()?, Vec::new());
        for command in Vec::from_iter(batch.commands()) {
            let (steps, mut reply) = (batch.steps_for([command]), batch.reply());
            run_at_owner(&steps, &server, (transaction, locks), &mut reply).await?;
            results.push(reply.finish().only_element().into());
        }
        Some(results)
    }
}
