//! Multi-key operations for `MGET`, `MSET`, `DEL` and `EXISTS`.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::stream::{self, StreamExt};
use kvs::entities::Executor;
use kvs::internal::into_waves;
use kvs::{BoxStream, CallOptions, Condition, DbaError, Expiry, Raw, Registers};
use kvs_frontend::port::RedisStrings;

use crate::call::{Call, Server};

/// Maximum number of concurrent record operations per command.
const CONCURRENT_RECORDS_MAX: usize = 64;

/// Runs one operation on many keys, whether strings are registers or records. Results are streamed in key order.
#[derive(Clone)]
pub(crate) struct Strings {
    server: Arc<Server>,
    entities: Executor,
    options: CallOptions,
}

impl Strings {
    pub(crate) fn of(call: &Call) -> Self {
        let (server, entities) = (call.server.clone(), call.entities().clone());
        Self { server, entities, options: call.options() }
    }

    fn registers(&self) -> Registers<Raw> {
        self.entities.registers().with(self.options.clone())
    }

    /// Reads the value of each key.
    pub(crate) fn values(self, keys: Vec<Vec<u8>>) -> BoxStream<'static, Option<Vec<u8>>> {
        match self.server.strings {
            RedisStrings::Ring => {
                let get =
                    |this: Self, key: Vec<u8>| async move { this.server.records.get(&key).await };
                let waves = stream::iter(into_waves(keys, |key| key));
                Box::pin(waves.flat_map(move |keys| self.clone().each(keys, get)))
            }
            RedisStrings::Entity => {
                let values = self.registers().get(keys);
                Box::pin(values.map(|value| Ok(value?.map(|Raw(bytes)| bytes))))
            }
        }
    }

    /// Sets each key, and replaces keys of other Redis types.
    pub(crate) fn set(
        self,
        values: BTreeMap<Vec<u8>, Vec<u8>>,
    ) -> Result<BoxStream<'static, ()>, DbaError> {
        match self.server.strings {
            RedisStrings::Ring => Ok(self.each(values, |this, (key, value)| async move {
                this.server.records.put(&key, value).await
            })),
            RedisStrings::Entity => {
                let copies = values.iter().map(|(key, value)| (key.clone(), Raw(value.clone())));
                let results = self.registers().set(copies)?.zip(stream::iter(values));
                Ok(Box::pin(results.then(move |(result, (key, value))| {
                    let this = self.clone();
                    async move {
                        let Err(DbaError::WrongType { .. }) = result else { return result };
                        let register = this.entities.register(key).with(this.options.clone());
                        register.overwrite(&Raw(value), Condition::Always, Expiry::Never).await?;
                        Ok(())
                    }
                })))
            }
        }
    }

    /// Checks whether each key exists, whatever its type.
    pub(crate) fn exist(self, keys: Vec<Vec<u8>>) -> BoxStream<'static, bool> {
        match self.server.strings {
            RedisStrings::Ring => {
                self.each(keys, |this, key| async move { this.server.records.exists(&key).await })
            }
            RedisStrings::Entity => {
                Box::pin(self.registers().exist(keys).map(|exists| match exists {
                    Err(DbaError::WrongType { .. }) => Ok(true),
                    exists => exists,
                }))
            }
        }
    }

    /// Deletes each key, whatever its type, and reports whether it existed.
    pub(crate) fn remove(self, keys: Vec<Vec<u8>>) -> BoxStream<'static, bool> {
        match self.server.strings {
            RedisStrings::Ring => self.each(keys, |this, key| async move {
                let exists = this.server.records.exists(&key).await?;
                if exists {
                    this.server.records.delete(&key).await?;
                }
                Ok(exists)
            }),
            RedisStrings::Entity => {
                let removed = self.registers().delete(keys.clone()).zip(stream::iter(keys));
                Box::pin(removed.then(move |(removed, key)| {
                    let this = self.clone();
                    async move {
                        match removed {
                            Err(DbaError::WrongType { .. }) => {
                                this.entities.remove(key, &this.options).await
                            }
                            removed => removed,
                        }
                    }
                }))
            }
        }
    }

    /// Runs `operation` on several records concurrently, and yields the results in order.
    fn each<K: 'static, T, F>(
        self,
        keys: impl IntoIterator<Item = K, IntoIter: Send + 'static>,
        operation: fn(Self, K) -> F,
    ) -> BoxStream<'static, T>
    where
        F: Future<Output = Result<T, DbaError>> + Send + 'static,
        T: Send + 'static,
    {
        let operations = keys.into_iter().map(move |key| operation(self.clone(), key));
        Box::pin(stream::iter(operations).buffered(CONCURRENT_RECORDS_MAX))
    }
}
