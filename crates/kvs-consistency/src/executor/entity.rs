//! One entity: what all handles have in common.

use std::sync::Arc;

use futures_util::FutureExt;
use kvs_core::{CallOptions, Dba, Value};

use crate::registry::{Command, Failure};
use crate::reply::Answer;
use crate::routing::Entities;

/// An entity by its name, and the options of the calls that go there.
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

    pub(crate) fn options(&self) -> &CallOptions {
        &self.options
    }

    pub(crate) fn with(self, options: CallOptions) -> Self {
        Self { options, ..self }
    }

    /// The same for commands that are safe to repeat.
    pub(crate) fn without_command(&self) -> Self {
        let mut this = self.clone();
        this.options.command = None;
        this
    }

    /// Runs `command` where the entity is.
    pub(crate) fn run<A: Value>(
        &self,
        command: Command,
    ) -> impl Future<Output = Result<A, Failure>> {
        // An `async fn` would keep room for the command, and thousands are under way.
        self.entities.run(&self.name, command, &self.options).map(|answer| answer?.take())
    }

    /// Like [`run`](Self::run), but leaves the reply undecoded.
    pub(crate) async fn reply(&self, command: Command) -> kvs_core::Result<Answer> {
        self.entities.run(&self.name, command, &self.options).await
    }

    /// The committed rows, if they are in this process. Lists are read from there, and each item is decoded
    /// where it lies.
    pub(crate) fn rows(&self) -> Option<Arc<dyn Dba>> {
        self.entities.rows()
    }
}
