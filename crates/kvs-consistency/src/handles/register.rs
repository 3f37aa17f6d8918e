//! Registers: single values whose writes have one order.
//!
//! A record in the ring accepts writes on any replica, and the last write wins. A register is an entity: its commands
//! run one at a time, so a new value can depend on the previous one.

use std::marker::PhantomData;

use kvs_collections::register::{Condition, RegisterChange, RegisterCommand};
use kvs_collections::{Integers, RegisterError};
use kvs_core::codec::{Bytes, Raw};
use kvs_core::entity::expiry::{Expiry, ExpiryCondition, Lifetime};
use kvs_core::entity::header;
use kvs_core::entity::operation::Operation as _;
use kvs_core::{DbaError, Outcome, Result, Value};

use super::macros::handle;
use crate::executor::{Entity, Executor};
use crate::protocol::KeyCommand;
use crate::registry::{Command, Failure};

impl Executor {
    /// Returns a handle to the register `name`, with a value of type `T`.
    pub fn register<T: Value>(&self, name: impl Into<Vec<u8>>) -> Register<T> {
        Register::new(self.entity(name).of_values::<T>())
    }
}

/// A single optional value of type `T`, whose writes have one order.
///
/// An encoded value has at most 16 MiB minus ten bytes. Values are compared by their encoded bytes. A
/// [`Versioned`](kvs_core::Versioned) value that an older schema version wrote therefore differs from its migrated form
/// until it is set again.
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_consistency::{Condition, Executor};
/// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// let champion = kvs.register::<String>("champion");
/// let [leeds, derby] = ["Leeds".to_owned(), "Derby".to_owned()];
/// assert!(champion.set_if(&leeds, Condition::IfAbsent).await?);
/// assert!(!champion.set_if(&derby, Condition::IfAbsent).await?);
/// assert!(champion.compare_and_set(Some(&leeds), Some(&derby)).await?);
/// assert_eq!(champion.get().await?, Some(derby));
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
pub struct Register<T> {
    pub(super) entity: Entity,
    value: PhantomData<fn() -> T>,
}

handle!(Register<T> { entity });

/// A register that holds an integer; see [`Register::increment`].
pub type Counter = Register<i64>;

impl<T: Value> Register<T> {
    pub(crate) fn new(entity: Entity) -> Self {
        Self { entity, value: PhantomData }
    }

    /// Returns the value, if there is one.
    pub async fn get(&self) -> Result<Option<T>> {
        let value: Option<Bytes> = self.run(RegisterCommand::Get).await?;
        value.map(|Bytes(bytes)| T::from_bytes(&bytes)).transpose()
    }

    /// Returns whether there is a value.
    pub async fn exists(&self) -> Result<bool> {
        Ok(self.run(RegisterCommand::Exists).await?)
    }

    /// Sets the value and removes its TTL.
    pub async fn set(&self, value: &T) -> Result<()> {
        self.set_if(value, Condition::Always).await.map(drop)
    }

    /// Sets the value if `condition` holds, and returns whether it did.
    pub async fn set_if(&self, value: &T, condition: Condition) -> Result<bool> {
        self.set_until(value, condition, Expiry::Never).await
    }

    /// Sets the value and returns the previous one.
    pub async fn replace(&self, value: &T) -> Result<Option<T>> {
        Ok(self.replace_if(value, Condition::Always).await?.1)
    }

    /// Sets the value if `condition` holds. Returns whether it did, and the previous value.
    pub async fn replace_if(&self, value: &T, condition: Condition) -> Result<(bool, Option<T>)> {
        self.replace_until(value, condition, Expiry::Never).await
    }

    /// Sets the value and its expiry time if `condition` holds, and returns whether it did. Once the value has expired,
    /// it is absent and the name is free for any type.
    ///
    /// ```
    /// # use std::{sync::Arc, time::Duration};
    /// # use kvs_consistency::{Condition, Executor, Expiry};
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let session = kvs.register::<String>("session/ada");
    /// let hour = Expiry::After(Duration::from_secs(3_600));
    /// session.set_until(&"token".to_owned(), Condition::Always, hour).await?;
    /// assert!(session.lifetime().await?.is_some_and(|it| it.left <= Some(Duration::from_secs(3_600))));
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    pub async fn set_until(&self, value: &T, condition: Condition, expiry: Expiry) -> Result<bool> {
        Ok(self.change(value, condition, expiry, false).await?.applied)
    }

    /// Like [`set_until`](Self::set_until), but also replaces a key of another Redis type, such as a hash, as Redis' `SET`
    /// does. Feeds, sorted sets, leaderboards, tables and directories are never replaced.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::{Condition, Executor, Expiry};
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// kvs.hash::<u64>("goals").put("saka", &58).await?;
    /// let goals = kvs.register::<u64>("goals");
    /// assert!(goals.overwrite(&58, Condition::Always, Expiry::Never).await?);
    /// assert_eq!(goals.get().await?, Some(58));
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    pub async fn overwrite(&self, value: &T, condition: Condition, expiry: Expiry) -> Result<bool> {
        let must_exist = match condition {
            Condition::Always => false,
            Condition::IfPresent => true,
            Condition::IfAbsent => {
                return match self.set_until(value, condition, expiry).await {
                    Err(DbaError::WrongType { .. }) => Ok(false),
                    is_set => is_set,
                };
            }
        };
        let header = Bytes(header::encode_bytes(RegisterCommand::TYPE, &value.to_bytes()?)?);
        let command = Command::Key(KeyCommand::Overwrite { header, must_exist, expiry });
        Ok(self.entity.run(command).await?)
    }

    /// Like [`set_until`](Self::set_until), but also returns the previous value.
    pub async fn replace_until(
        &self,
        value: &T,
        condition: Condition,
        expiry: Expiry,
    ) -> Result<(bool, Option<T>)> {
        let change = self.change(value, condition, expiry, true).await?;
        Ok((change.applied, decode(change.before)?))
    }

    /// Changes the expiry time if `condition` holds. Returns `false` if it doesn't, or if there is no value.
    pub async fn expire(&self, expiry: Expiry, condition: ExpiryCondition) -> Result<bool> {
        let command = RegisterCommand::Expire { expiry, condition, returning: false };
        Ok(self.run::<RegisterChange>(command).await?.applied)
    }

    /// Returns the value and changes its expiry time.
    pub async fn get_and_expire(&self, expiry: Expiry) -> Result<Option<T>> {
        let condition = ExpiryCondition::Always;
        let command = RegisterCommand::Expire { expiry, condition, returning: true };
        let change: RegisterChange = self.run(command).await?;
        decode(change.before)
    }

    /// Returns the value's TTL, or `None` if there is no value.
    pub async fn lifetime(&self) -> Result<Option<Lifetime>> {
        Ok(self.run(RegisterCommand::Lifetime).await?)
    }

    /// Removes the value and returns whether there was one. The name is then free for any type.
    pub async fn delete(&self) -> Result<bool> {
        Ok(self.remove(false).await?.applied)
    }

    /// Removes the value and returns it.
    pub async fn take(&self) -> Result<Option<T>> {
        decode(self.remove(true).await?.before)
    }

    /// Sets the value to `new` if it is `expected`, and returns whether it was. `None` stands for no value. The TTL is
    /// kept. On a cluster, both values together have at most 16 MiB.
    ///
    /// # Errors
    /// [`Encode`](DbaError::Encode) if `expected` has no stable encoding, as when it contains a `HashMap` or `HashSet`.
    /// Use a `BTreeMap` or `BTreeSet` instead.
    pub async fn compare_and_set(&self, expected: Option<&T>, new: Option<&T>) -> Result<bool> {
        let expected = expected.map(T::to_bytes).transpose()?;
        let new = new.map(T::to_bytes).transpose()?;
        let is_set = self.compare_and_set_bytes(expected.clone(), new).await?;
        if let Some(expected) = expected
            && !is_set
            && T::from_bytes(&expected)?.to_bytes()? != expected
        {
            let detail = "it can't be compared, because its encoding isn't stable; replace any `HashMap` or `HashSet` in \
                          it with a `BTreeMap` or `BTreeSet`";
            return Err(DbaError::encode(std::any::type_name::<T>(), detail));
        }
        Ok(is_set)
    }

    async fn compare_and_set_bytes(
        &self,
        expected: Option<Vec<u8>>,
        new: Option<Vec<u8>>,
    ) -> Result<bool> {
        let (expected, new) = (expected.map(Bytes), new.map(Bytes));
        Ok(self.run(RegisterCommand::CompareAndSet { expected, new }).await?)
    }

    async fn change(
        &self,
        value: &T,
        condition: Condition,
        expiry: Expiry,
        returning: bool,
    ) -> Result<RegisterChange> {
        let value = Bytes(value.to_bytes()?);
        Ok(self
            .run(match expiry {
                Expiry::Never => RegisterCommand::Set { value, condition, returning },
                expiry => RegisterCommand::SetUntil { value, condition, returning, expiry },
            })
            .await?)
    }

    async fn remove(&self, returning: bool) -> Result<RegisterChange> {
        Ok(self.run(RegisterCommand::Delete { returning }).await?)
    }

    async fn add(&self, by: i64, integers: Integers) -> Result<i64, RegisterError> {
        match self.run(RegisterCommand::Increment { by, integers }).await {
            Err(Failure::Dba(DbaError::TypeMismatch { .. })) => Err(RegisterError::NotAnInteger {
                name: self.entity.name().escape_ascii().to_string(),
            }),
            sum => Ok(sum?),
        }
    }

    fn run<A: Value>(&self, command: RegisterCommand) -> impl Future<Output = Result<A, Failure>> {
        self.entity.run(Command::Register(command))
    }
}

impl Counter {
    /// Adds `by` to the integer, which counts as 0 if missing, and returns the sum.
    ///
    /// Don't retry it after an unknown outcome unless it has a command id, which makes it apply once.
    ///
    /// # Errors
    /// [`Overflow`](RegisterError::Overflow) if the sum doesn't fit in an `i64`, and
    /// [`NotAnInteger`](RegisterError::NotAnInteger) if the register holds another kind of value.
    pub async fn increment(&self, by: i64) -> Result<i64, RegisterError> {
        self.add(by, Integers::Encoded).await
    }
}

impl Register<Raw> {
    /// Like [`Counter::increment`], for an integer in decimal digits, as Redis clients write it.
    ///
    /// # Errors
    /// See [`Counter::increment`].
    pub async fn increment_decimal(&self, by: i64) -> Result<i64, RegisterError> {
        self.add(by, Integers::Decimal).await
    }
}

/// Decodes the previous value after a write that has already been applied.
fn decode<T: Value>(before: Option<Bytes>) -> Result<Option<T>> {
    let value = before.map(|Bytes(bytes)| T::from_bytes(&bytes)).transpose();
    value.map_err(|error| DbaError::Ring {
        operation: "command",
        reason: format!("the value was changed, but the previous one can't be decoded: {error}"),
        outcome: Outcome::Unknown,
        is_retryable: false,
    })
}
