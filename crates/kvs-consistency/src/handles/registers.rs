//! Many registers at once.

use std::marker::PhantomData;
use std::sync::Arc;

use futures_util::{StreamExt, TryStreamExt};
use kvs_collections::register::{Condition, RegisterChange, RegisterCommand};
use kvs_core::codec::Bytes;
use kvs_core::{BoxStream, CallOptions, DbaError, Value};

use crate::executor::{Executor, run_all};
use crate::registry::Command;
use crate::routing::Entities;

impl Executor {
    /// Many registers at once.
    pub fn registers<T: Value>(&self) -> Registers<T> {
        Registers::new(self.router())
    }
}

/// Many [registers](crate::Register) at once, each by itself. On a cluster, commands for one other node share a
/// request.
///
/// What is given is a stream with one item for each name, in the order of the names. It does as much as is asked
/// for, some hundred names ahead.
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
    value: PhantomData<fn() -> T>,
}

impl<T: Value> Registers<T> {
    pub(crate) fn new(entities: Arc<dyn Entities>) -> Self {
        Self { entities, options: CallOptions::default(), value: PhantomData }
    }

    /// The same with options for each command. A command id is not used.
    #[must_use]
    pub fn with(self, mut options: CallOptions) -> Self {
        options.command = None;
        Self { options, ..self }
    }

    /// The values; `None` where there is none.
    pub fn get(
        &self,
        names: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> BoxStream<'static, Option<T>> {
        let commands = names.into_iter().map(|name| (name.into(), RegisterCommand::Get));
        let values = self.run::<Option<Bytes>>(commands);
        Box::pin(values.map(|value| value?.map(|Bytes(it)| T::from_bytes(&it)).transpose()))
    }

    /// Whether there are values.
    pub fn exist(
        &self,
        names: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> BoxStream<'static, bool> {
        self.run(names.into_iter().map(|name| (name.into(), RegisterCommand::Exists)))
    }

    /// Sets values, which don't end.
    ///
    /// # Errors
    /// A value that can't be encoded. Nothing is set then.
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

    /// Removes the values, and tells where there was one.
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
        let commands = commands.into_iter();
        let commands = commands.map(|(name, it)| (Arc::from(name), Command::Register(it)));
        let answers = run_all(self.entities.clone(), commands.collect(), self.options.clone());
        Box::pin(answers.map_err(DbaError::from))
    }
}
