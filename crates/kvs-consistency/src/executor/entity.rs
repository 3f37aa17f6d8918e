//! The untyped handle that all typed handles are built on.

use std::future::ready;
use std::sync::Arc;

use futures_util::FutureExt;
use kvs_core::env::Env;
use kvs_core::{CallOptions, Dba, Value};

use super::Waiter;
use crate::registry::{Command, Failure};
use crate::routing::Entities;

/// An entity's name, the router that reaches it, and the options for its calls.
#[derive(Clone)]
pub(crate) struct Entity {
    entities: Arc<dyn Entities>,
    name: Arc<[u8]>,
    options: CallOptions,
}

impl Entity {
    pub(crate) fn new(entities: Arc<dyn Entities>, name: impl Into<Vec<u8>>) -> Self {
        Self { entities, name: name.into().into(), options: CallOptions::default() }
    }

    pub(crate) fn name(&self) -> &[u8] {
        &self.name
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
        let run = |command| self.entities.run(&self.name, command, &self.options);
        let answer = match &self.options.idempotency_key {
            None => run(command),
            Some(key) => command.with_key(key).map_or_else(|error| ready(Err(error)).boxed(), run),
        };
        answer.map(|answer| answer?.take())
    }

    /// Returns the committed rows if they are in this process. Lists are streamed from them, and each item is decoded
    /// in place.
    pub(crate) fn rows(&self) -> Option<Arc<dyn Dba>> {
        self.entities.rows()
    }

    /// Returns the clock by which commands read those rows.
    pub(crate) fn env(&self) -> Env {
        self.entities.env().cloned().unwrap_or_default()
    }
}
