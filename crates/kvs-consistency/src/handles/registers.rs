//! Batched access to many registers.

use std::marker::PhantomData;
use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt};
use kvs_collections::register::{Condition, RegisterChange, RegisterCommand};
use kvs_core::codec::Bytes;
use kvs_core::entity::typed::Claim;
use kvs_core::{BoxStream, CallOptions, DbaError, Value};

use crate::executor::{Executor, claim_for, run_all};
use crate::registry::Command;
use crate::routing::Entities;

impl Executor {
    /// Returns a handle for reading and writing many registers in batches.
    pub fn registers<T: Value>(&self) -> Registers<T> {
        let claim = self.claim().or_else(|| T::stored_shapes().as_ref().map(Claim::of));
        Registers::new(self.router(), claim)
    }
}

/// Reads and writes many [registers](crate::Register), each independently. On a cluster, the commands for each other
/// node are batched.
///
/// Each method returns a stream with one item per name, in order. The stream is lazy, and runs at most 1,024 names
/// ahead of its reader.
///
/// ```
/// # use std::sync::Arc;
/// # use futures_util::TryStreamExt;
/// # use kvs_consistency::Executor;
/// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// let goals = kvs.registers::<u32>();
/// let set = goals.set([("goals/ada", 3), ("goals/bob", 1)])?;
/// set.try_collect::<Vec<()>>().await?;
/// let found: Vec<_> = goals.get(["goals/bob", "goals/eve"]).try_collect().await?;
/// assert_eq!(found, [Some(1), None]);
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
pub struct Registers<T> {
    entities: Arc<dyn Entities>,
    options: CallOptions,
    claim: Option<Claim>,
    value: PhantomData<fn() -> T>,
}

impl<T: Value> Registers<T> {
    pub(crate) fn new(entities: Arc<dyn Entities>, claim: Option<Claim>) -> Self {
        Self { entities, options: CallOptions::default(), claim, value: PhantomData }
    }

    /// Returns the handle with options for each command. A command id is ignored.
    #[must_use]
    pub fn with(self, mut options: CallOptions) -> Self {
        options.command = None;
        Self { options, ..self }
    }

    /// Streams the values, with `None` for each missing one.
    pub fn get(
        &self,
        names: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> BoxStream<'static, Option<T>> {
        let commands = names.into_iter().map(|name| (name.into(), RegisterCommand::Get));
        let values = self.run::<Option<Bytes>>(commands);
        Box::pin(values.map(|value| value?.map(|Bytes(it)| T::from_bytes(&it)).transpose()))
    }

    /// Streams whether each register has a value.
    pub fn exist(
        &self,
        names: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> BoxStream<'static, bool> {
        self.run(names.into_iter().map(|name| (name.into(), RegisterCommand::Exists)))
    }

    /// Sets values and removes their TTLs.
    ///
    /// # Errors
    /// Fails if a value can't be encoded. Nothing is set then.
    pub fn set(
        &self,
        values: impl IntoIterator<Item = (impl Into<Vec<u8>>, T)>,
    ) -> kvs_core::Result<BoxStream<'static, ()>> {
        let commands = values.into_iter().map(|(name, value)| {
            let value = Bytes(value.to_bytes()?);
            let (condition, returning) = (Condition::Always, false);
            Ok((name.into(), RegisterCommand::Set { value, condition, returning }))
        });
        let commands: Vec<_> = commands.collect::<kvs_core::Result<_>>()?;
        let changes = self.run::<RegisterChange>(commands);
        Ok(Box::pin(changes.map(|change| change.map(drop))))
    }

    /// Removes the values, and streams whether each one existed.
    pub fn delete(
        &self,
        names: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> BoxStream<'static, bool> {
        let delete = RegisterCommand::Delete { returning: false };
        let commands = names.into_iter().map(|name| (name.into(), delete.clone()));
        let changes = self.run::<RegisterChange>(commands);
        Box::pin(changes.map(|change| Ok(change?.applied)))
    }

    fn run<A: Value>(
        &self,
        commands: impl IntoIterator<Item = (Vec<u8>, RegisterCommand)>,
    ) -> BoxStream<'static, A> {
        let commands = commands.into_iter().map(|(name, command)| {
            let command = Command::Register(command);
            let claim = claim_for(&self.claim, &command);
            (Arc::from(name), command.with_claim(claim))
        });
        let answers = run_all(self.entities.clone(), commands.collect(), self.options.clone());
        Box::pin(answers.map_err(DbaError::from))
    }
}
