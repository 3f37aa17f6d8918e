//! The untyped handle that all typed handles are built on.

use std::any::Any;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use kvs_core::codec::Shapes;
use kvs_core::entity::operation::Operation;
use kvs_core::entity::typed::{Claim, TypeCheck, ValueUse};
use kvs_core::{CallOptions, Dba, Value};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Executor, Waiter};
use crate::registry::{Command, Failure};
use crate::routing::Entities;

/// An entity's name, the router that reaches it, and the options for its calls.
#[derive(Clone)]
pub(crate) struct Entity {
    entities: Arc<dyn Entities>,
    name: Arc<[u8]>,
    options: CallOptions,
    /// The type of the handle's values, or `None` if they aren't checked.
    claim: Option<Claim>,
}

impl Entity {
    pub(crate) fn new(entities: Arc<dyn Entities>, name: impl Into<Vec<u8>>) -> Self {
        Self { entities, name: name.into().into(), options: CallOptions::default(), claim: None }
    }

    /// Sets the claim, unless there is one.
    pub(crate) fn or_claim(self, claim: impl FnOnce() -> Option<Claim>) -> Self {
        Self { claim: self.claim.or_else(claim), ..self }
    }

    /// Claims that the values are of type `T`.
    pub(crate) fn of_values<T: Value>(self) -> Self {
        self.or_claim(|| T::stored_shapes().as_ref().map(Claim::of))
    }

    /// Claims that the members are of type `M`.
    pub(crate) fn of_members<M: Serialize + DeserializeOwned + 'static>(self) -> Self {
        self.or_claim(|| Shapes::of_member::<M>().as_ref().map(Claim::of))
    }

    /// Returns a copy whose commands aren't type-checked.
    pub(crate) fn unchecked(&self) -> Self {
        Self { claim: None, ..self.clone() }
    }

    /// Returns whether commands carry the type of their values.
    pub(crate) fn has_claim(&self) -> bool {
        self.claim.is_some()
    }

    pub(crate) fn name(&self) -> &[u8] {
        &self.name
    }

    /// Returns the executor that reaches this entity.
    pub(crate) fn executor(&self) -> Executor {
        Executor::remote(self.entities.clone())
    }

    /// Returns the same entity in `transaction`.
    pub(crate) fn within(&self, transaction: &Executor) -> Self {
        Self { entities: transaction.router(), ..self.without_command() }
    }

    /// Adds the claimed type of the members to the header of a new entity.
    pub(crate) fn with_member_type(&self, header: Vec<u8>) -> Vec<u8> {
        self.claim.as_ref().map(|claim| claim.of_members_in(&header)).unwrap_or(header)
    }

    /// Returns a waiter for changes to this entity.
    pub(crate) fn waiter(&self) -> Waiter {
        Waiter::new(self.entities.clone(), vec![self.name.to_vec()])
    }

    pub(crate) fn options(&self) -> &CallOptions {
        &self.options
    }

    pub(crate) fn with(self, options: CallOptions) -> Self {
        Self { options, ..self }
    }

    /// Returns the options without a maximum age, for a read that follows a notification or leads to a write.
    pub(crate) fn uncached(&self) -> CallOptions {
        self.options.clone().max_age(Duration::ZERO)
    }

    /// Returns a copy without the command id and the idempotency key, for idempotent commands.
    pub(crate) fn without_command(&self) -> Self {
        let mut this = self.clone();
        this.options.command = None;
        this.options.idempotency_key = None;
        this
    }

    /// Runs `command` at the entity's owner.
    pub(crate) fn run<A: Value>(
        &self,
        command: Command,
    ) -> impl Future<Output = Result<A, Failure>> {
        // An `async fn` would reserve space for the command in its future, and thousands are in flight.
        let claim = claim_for(&self.claim, &command);
        let run = |command: Command| {
            self.entities.run(&self.name, command.with_claim(claim), &self.options)
        };
        let answer = match &self.options.idempotency_key {
            None => run(command),
            Some(key) => command.with_key(key).map_or_else(|error| ready(Err(error)).boxed(), run),
        };
        answer.map(|answer| answer?.take())
    }

    /// Returns the name and the command that [`run`](Self::run) would send, for a batch.
    pub(crate) fn prepare(&self, command: Command) -> kvs_core::Result<(Arc<[u8]>, Command)> {
        command.check()?;
        let claim = claim_for(&self.claim, &command);
        let command = match &self.options.idempotency_key {
            Some(key) => command.with_key(key)?,
            None => command,
        };
        Ok((self.name.clone(), command.with_claim(claim)))
    }

    /// Repeats a cleanup `step` without the command id until no rows remain, and returns how many it deleted. The step of every
    /// type replies with its count and whether more remain.
    pub(crate) async fn cleanup(&self, step: Command) -> Result<u64, Failure> {
        let (entity, mut removed) = (self.without_command(), 0);
        loop {
            let (count, has_more): (u64, bool) = entity.run(step.clone()).await?;
            removed += count;
            if !has_more {
                return Ok(removed);
            }
        }
    }

    /// Returns the guard of a pinned snapshot, if that is in this process.
    pub(crate) fn retain_snapshot(&self, id: u64) -> Option<Arc<dyn Any + Send + Sync>> {
        self.entities.retain_snapshot(id)
    }

    /// Returns the committed rows if they are in this process. Reading the header checks the claim, as a query of the data
    /// type `O` does.
    pub(crate) fn checked_rows<O: Operation>(&self, usage: ValueUse) -> Option<Arc<dyn Dba>> {
        let check = TypeCheck { claim: self.claim.clone(), usage, is_empty: O::is_empty_header };
        self.entities.rows().map(|rows| check.guard(rows))
    }
}

/// Returns the claim to send with `command`.
pub(crate) fn claim_for(claim: &Option<Claim>, command: &Command) -> Option<Claim> {
    claim.as_ref().filter(|_| command.takes_claim()).cloned()
}
