//! Registers: single values that are changed in one order.
//!
//! A record of the ring takes writes from everywhere, and the last one wins. A register is an entity:
//! its commands run one after another, so a value can depend on the one before it.

use std::marker::PhantomData;

use kvs_collections::register::{Condition, RegisterChange, RegisterCommand};
use kvs_collections::{Integers, RegisterError};
use kvs_core::codec::{Bytes, Raw};
use kvs_core::entity::expiry::{Expiry, ExpiryCondition, Lifetime};
use kvs_core::{CallOptions, DbaError, Outcome, Result, Value};

use crate::executor::{Entity, Executor};
use crate::registry::{Command, Failure};

impl Executor {
    /// The register `name` of a value of type `T`.
    pub fn register<T: Value>(&self, name: impl Into<Vec<u8>>) -> Register<T> {
        Register::new(self.entity(name))
    }
}

/// What an owner of an older release may not know how to do.
pub(super) const EXPIRING: &str = "setting a TTL";

/// A single value of type `T`, or none, whose changes have one order.
///
/// A value has at most 16 MiB less ten bytes, encoded. To compare values is to compare their encoded
/// bytes: a [`Versioned`](kvs_core::Versioned) value that an older version of the type wrote is not
/// the same as what it migrates to, until it is set again.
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
    entity: Entity,
    value: PhantomData<fn() -> T>,
}

impl<T> Clone for Register<T> {
    fn clone(&self) -> Self {
        Self { entity: self.entity.clone(), value: PhantomData }
    }
}

/// A register that counts: [`Register::increment`].
pub type Counter = Register<i64>;

impl<T: Value> Register<T> {
    pub(crate) fn new(entity: Entity) -> Self {
        Self { entity, value: PhantomData }
    }

    /// The same register with options for its calls; see [`Feed::with`](crate::Feed::with).
    #[must_use]
    pub fn with(self, options: CallOptions) -> Self {
        Self { entity: self.entity.with(options), ..self }
    }

    /// The value; `None` if there is none.
    pub async fn get(&self) -> Result<Option<T>> {
        let value: Option<Bytes> = self.run(RegisterCommand::Get).await?;
        value.map(|Bytes(bytes)| T::from_bytes(&bytes)).transpose()
    }

    /// Whether there is a value.
    pub async fn exists(&self) -> Result<bool> {
        Ok(self.run(RegisterCommand::Exists).await?)
    }

    /// Sets the value, which doesn't end.
    pub async fn set(&self, value: &T) -> Result<()> {
        self.set_if(value, Condition::Always).await.map(drop)
    }

    /// Sets the value on a condition, and tells whether it was met.
    pub async fn set_if(&self, value: &T, condition: Condition) -> Result<bool> {
        self.set_until(value, condition, Expiry::Never).await
    }

    /// Sets the value, and gives the one before.
    pub async fn replace(&self, value: &T) -> Result<Option<T>> {
        Ok(self.replace_if(value, Condition::Always).await?.1)
    }

    /// Sets the value on a condition; tells whether it was met, and gives the value before.
    pub async fn replace_if(&self, value: &T, condition: Condition) -> Result<(bool, Option<T>)> {
        self.replace_until(value, condition, Expiry::Never).await
    }

    /// Sets the value on a condition, and when it ends; tells whether the condition was met. From its end on the
    /// value is absent, and the name is free for any type.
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

    /// [`set_until`](Self::set_until) that also gives the value before.
    pub async fn replace_until(
        &self,
        value: &T,
        condition: Condition,
        expiry: Expiry,
    ) -> Result<(bool, Option<T>)> {
        let change = self.change(value, condition, expiry, true).await?;
        Ok((change.applied, decode(change.before)?))
    }

    /// Changes when the value ends, on a condition, and tells whether that was done: not if there is no value.
    ///
    /// # Errors
    /// [`Unsupported`](DbaError::Unsupported) if the owner has an older release that doesn't know the condition.
    pub async fn expire(&self, expiry: Expiry, condition: ExpiryCondition) -> Result<bool> {
        let command = RegisterCommand::Expire { expiry, condition, returning: false };
        let change: Result<RegisterChange, _> = self.run(command).await;
        Ok(change.map_err(|failure| failure.for_operation(EXPIRING))?.applied)
    }

    /// Gives the value, and changes when it ends.
    pub async fn get_and_expire(&self, expiry: Expiry) -> Result<Option<T>> {
        let condition = ExpiryCondition::Always;
        let command = RegisterCommand::Expire { expiry, condition, returning: true };
        let change: RegisterChange = self.run(command).await?;
        decode(change.before)
    }

    /// How long the value lasts; `None` if there is none.
    pub async fn lifetime(&self) -> Result<Option<Lifetime>> {
        Ok(self.run(RegisterCommand::Lifetime).await?)
    }

    /// Removes the value; `false` if there was none. The name is free for any type then.
    pub async fn delete(&self) -> Result<bool> {
        Ok(self.remove(false).await?.applied)
    }

    /// Removes the value, and gives it.
    pub async fn take(&self) -> Result<Option<T>> {
        decode(self.remove(true).await?.before)
    }

    /// Puts `new` in place of `expected`, to end when that would have, and tells whether that was the value; `None` stands for
    /// no value. If it was not, nothing is changed. On a cluster both have at most 16 MiB together.
    ///
    /// # Errors
    /// [`Encode`](DbaError::Encode) if `expected` can't be compared: a `HashMap` or `HashSet` in it has another
    /// order in each copy. A `BTreeMap` or `BTreeSet` has not.
    pub async fn compare_and_set(&self, expected: Option<&T>, new: Option<&T>) -> Result<bool> {
        let expected = expected.map(T::to_bytes).transpose()?;
        let new = new.map(T::to_bytes).transpose()?;
        let is_set = self.put_in_place(expected.clone(), new).await?;
        if let Some(expected) = expected
            && !is_set
            && T::from_bytes(&expected)?.to_bytes()? != expected
        {
            let detail = "it can't be compared, as its bytes differ each time; is there a `HashMap` or `HashSet` in \
                          it? A `BTreeMap` or `BTreeSet` has one order";
            return Err(DbaError::encode(std::any::type_name::<T>(), detail));
        }
        Ok(is_set)
    }

    async fn put_in_place(&self, expected: Option<Vec<u8>>, new: Option<Vec<u8>>) -> Result<bool> {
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
                // All releases know this one.
                Expiry::Never => RegisterCommand::Set { value, condition, returning },
                expiry => RegisterCommand::SetUntil { value, condition, returning, expiry },
            })
            .await?)
    }

    async fn remove(&self, returning: bool) -> Result<RegisterChange> {
        Ok(self.run(RegisterCommand::Delete { returning }).await?)
    }

    async fn add(&self, by: i64, integers: Integers) -> Result<i64, RegisterError> {
        Ok(self.run(RegisterCommand::Increment { by, integers }).await?)
    }

    fn run<A: Value>(&self, command: RegisterCommand) -> impl Future<Output = Result<A, Failure>> {
        self.entity.run(Command::Register(command))
    }
}

impl Counter {
    /// Adds `by` to the number, 0 if there is none, and gives the sum.
    ///
    /// Not to be repeated blindly if the outcome is unknown: as a command with an id it is added
    /// once.
    ///
    /// # Errors
    /// [`Overflow`](RegisterError::Overflow) if the sum passes the range of an `i64`,
    /// [`NotAnInteger`](RegisterError::NotAnInteger) if the register holds something else.
    pub async fn increment(&self, by: i64) -> Result<i64, RegisterError> {
        self.add(by, Integers::Encoded).await
    }
}

impl Register<Raw> {
    /// [`Counter::increment`] of a number in decimal digits, the way Redis clients write them.
    ///
    /// # Errors
    /// Those of [`Counter::increment`].
    pub async fn increment_decimal(&self, by: i64) -> Result<i64, RegisterError> {
        self.add(by, Integers::Decimal).await
    }
}

/// The value before a change, which is done.
fn decode<T: Value>(before: Option<Bytes>) -> Result<Option<T>> {
    let value = before.map(|Bytes(bytes)| T::from_bytes(&bytes)).transpose();
    value.map_err(|error| DbaError::Ring {
        operation: "command",
        reason: format!("the value was changed, and the one before can't be read: {error}"),
        outcome: Outcome::Unknown,
        is_retryable: false,
    })
}
