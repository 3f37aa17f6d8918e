//! Hashes: values by the names of their fields.

use std::marker::PhantomData;

use kvs_collections::hash::{HashCleared, HashCommand, HashPage};
use kvs_collections::{Integers, RegisterError};
use kvs_core::codec::{Bytes, Raw};
use kvs_core::entity::expiry::{Expiry, ExpiryCondition, Lifetime};
use kvs_core::entity::operation::Operation;
use kvs_core::{BoxStream, CallOptions, DbaError, Result, Value, stream};

use super::register::EXPIRING;
use crate::executor::{Entity, Executor, Paging};
use crate::limits::checked_limit;
use crate::registry::{Command, Failure};

impl Executor {
    /// The hash `name` with values of type `V`.
    pub fn hash<V: Value>(&self, name: impl Into<Vec<u8>>) -> Hash<V> {
        Hash::new(self.entity(name))
    }
}

/// How many fields a list of them begins with: most hashes have fewer, and are read at once.
const FIRST_PAGE: usize = 1_024;

/// A hash: fields with values of type `V`, as Redis has it. It has no order.
///
/// A field is named by up to 1,013 bytes. A hash is there as long as it has fields.
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_consistency::Executor;
/// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// let saka = kvs.hash::<i64>("player/7");
/// assert_eq!(saka.put_all([("rating", 87), ("caps", 42)]).await?, 2);
/// assert_eq!(saka.increment("caps", 1).await?, 43);
/// assert_eq!(saka.get("rating").await?, Some(87));
/// assert_eq!(saka.get_all(["caps", "goals"]).await?, [Some(43), None]);
/// # Ok::<(), kvs_consistency::RegisterError>(()) }).unwrap();
/// ```
pub struct Hash<V> {
    entity: Entity,
    values: PhantomData<fn() -> V>,
}

impl<V> Clone for Hash<V> {
    fn clone(&self) -> Self {
        Self { entity: self.entity.clone(), values: PhantomData }
    }
}

impl<V: Value> Hash<V> {
    /// What [`Executor::type_of`](crate::Executor::type_of) calls it.
    pub const TYPE: &'static str = HashCommand::TYPE;

    pub(crate) fn new(entity: Entity) -> Self {
        Self { entity, values: PhantomData }
    }

    /// The same hash with options for its calls; see [`Feed::with`](crate::Feed::with).
    #[must_use]
    pub fn with(self, options: CallOptions) -> Self {
        Self { entity: self.entity.with(options), ..self }
    }

    /// The value of a field; `None` if there is no such field.
    pub async fn get(&self, field: impl AsRef<[u8]>) -> Result<Option<V>> {
        Ok(self.get_all([field]).await?.pop().flatten())
    }

    /// The values of many fields, in their order, as of one moment.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) if they have more than 16 MiB together.
    pub async fn get_all(
        &self,
        fields: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Result<Vec<Option<V>>> {
        let values: Vec<Option<Bytes>> =
            self.run(HashCommand::Get { fields: names(fields) }).await?;
        let values = values.into_iter();
        values.map(|value| value.map(|Bytes(value)| V::from_bytes(&value)).transpose()).collect()
    }

    /// Whether there is such a field.
    pub async fn contains(&self, field: impl AsRef<[u8]>) -> Result<bool> {
        let found: Vec<Option<Bytes>> =
            self.run(HashCommand::Get { fields: names([field]) }).await?;
        Ok(found.iter().any(Option::is_some))
    }

    /// How many fields there are.
    pub async fn len(&self) -> Result<u64> {
        Ok(self.run(HashCommand::Len).await?)
    }

    /// Whether there is no field, and so no hash.
    pub async fn is_empty(&self) -> Result<bool> {
        Ok(self.len().await? == 0)
    }

    /// Sets a field, and tells whether it is new.
    pub async fn put(&self, field: impl AsRef<[u8]>, value: &V) -> Result<bool> {
        let fields = vec![(name(field), Bytes(value.to_bytes()?))];
        Ok(self.run::<u64>(HashCommand::Put { fields }).await? > 0)
    }

    /// Sets many fields in one step, and gives how many of them are new.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) if there are more than 5,000, or if they have more than 16 MiB
    /// together.
    pub async fn put_all(
        &self,
        fields: impl IntoIterator<Item = (impl AsRef<[u8]>, V)>,
    ) -> Result<u64> {
        let fields = fields.into_iter().map(|(field, value)| {
            let value = value.to_bytes()?;
            Ok((name(field), Bytes(value)))
        });
        let fields = fields.collect::<Result<_>>()?;
        Ok(self.run(HashCommand::Put { fields }).await?)
    }

    /// Puts `new` in place of `expected` in a field, and tells whether that was its value; `None` stands for no
    /// field. See [`Register::compare_and_set`](crate::Register::compare_and_set).
    pub async fn compare_and_set(
        &self,
        field: impl AsRef<[u8]>,
        expected: Option<&V>,
        new: Option<&V>,
    ) -> Result<bool> {
        let bytes = |value: Option<&V>| value.map(V::to_bytes).transpose();
        let (expected, new) = (bytes(expected)?.map(Bytes), bytes(new)?.map(Bytes));
        let field = name(field);
        Ok(self.run(HashCommand::CompareAndSet { field, expected, new }).await?)
    }

    /// Removes a field; `false` if there was none.
    pub async fn remove(&self, field: impl AsRef<[u8]>) -> Result<bool> {
        Ok(self.remove_all([field]).await? > 0)
    }

    /// Removes many fields in one step, and gives how many there were.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) if there are more than 5,000.
    pub async fn remove_all(
        &self,
        fields: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Result<u64> {
        Ok(self.run(HashCommand::Delete { fields: names(fields) }).await?)
    }

    /// All fields with their values, in no particular order; lazily, a page at a time.
    ///
    /// On a cluster they are those that were there at one moment; see [`Feed::all`](crate::Feed::all). In an
    /// embedded store, and with a session, those of a page are, and each field that stays is in the stream once.
    pub fn all(&self) -> BoxStream<'static, (Vec<u8>, V)> {
        self.list(true, |(Bytes(field), Bytes(value))| Ok((field, V::from_bytes(&value)?)))
    }

    /// The names of all fields, as lazily.
    pub fn fields(&self) -> BoxStream<'static, Vec<u8>> {
        self.list(false, |(Bytes(field), _)| Ok(field))
    }

    /// Some `limit` fields with their values as of one moment, and where the others begin; `None` if there are none.
    /// The first page begins at 0. Whoever reads all pages gets each field that is there all the while.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) if `limit` is above 10,000.
    pub async fn page(&self, from: u64, limit: usize) -> Result<(Vec<(Vec<u8>, V)>, Option<u64>)> {
        let query = HashCommand::Page { from, limit: checked_limit(limit)?, with_values: true };
        let page: HashPage = self.run(query).await?;
        let fields = page.fields.into_iter();
        let fields = fields.map(|(field, value)| Ok((field.0, V::from_bytes(&value.0)?)));
        Ok((fields.collect::<Result<_>>()?, page.next))
    }

    /// Removes the hash, and gives how many fields it had. All are gone at one moment; what a large one leaves behind
    /// is deleted after that, 5,000 rows at a time.
    ///
    /// # Errors
    /// [`Halfway`](DbaError::Halfway) if all is gone but what it left behind.
    pub async fn clear(&self) -> Result<u64> {
        let first: HashCleared = self.run(HashCommand::Clear { after: None }).await?;
        let (mut after, entity) = (first.after, self.entity.without_command());
        while after.is_some() {
            let step = entity.run(Command::Hash(HashCommand::Clear { after })).await;
            let step: HashCleared = step.map_err(|failure: Failure| DbaError::Halfway {
                operation: "removing a hash",
                source: Box::new(failure.into()),
            })?;
            after = step.after;
        }
        Ok(first.fields)
    }

    /// Changes when the hash ends as a whole, on a condition, and tells whether that was done: not if there is none.
    /// Changes of its fields leave the end as it is.
    ///
    /// # Errors
    /// Those of [`Register::expire`](crate::Register::expire).
    pub async fn expire(&self, expiry: Expiry, condition: ExpiryCondition) -> Result<bool> {
        let expired = self.run(HashCommand::Expire { expiry, condition }).await;
        expired.map_err(|failure| failure.for_operation(EXPIRING))
    }

    /// How long the hash lasts; `None` if there is none.
    pub async fn lifetime(&self) -> Result<Option<Lifetime>> {
        Ok(self.run(HashCommand::Lifetime).await?)
    }

    async fn run<A: Value>(&self, command: HashCommand) -> Result<A, Failure> {
        self.entity.run(Command::Hash(command)).await
    }

    async fn add(
        &self,
        field: impl AsRef<[u8]>,
        by: i64,
        integers: Integers,
    ) -> Result<i64, RegisterError> {
        let field = name(field);
        Ok(self.run(HashCommand::Increment { field, by, integers }).await?)
    }

    fn list<T: 'static>(
        &self,
        with_values: bool,
        read: fn((Bytes, Bytes)) -> Result<T>,
    ) -> BoxStream<'static, T> {
        let entity = self.entity.clone();
        stream::lazy_pages((0, Paging::of(FIRST_PAGE)), move |(from, mut paging)| {
            let entity = entity.clone();
            Box::pin(async move {
                let limit = paging.items();
                let query = Command::Hash(HashCommand::Page { from, limit, with_values });
                let is_last = |page: &HashPage| page.next.is_none();
                let page = paging.read(&entity, query, is_last).await?;
                let next = page.next.map(|next| (next, paging.longer()));
                Ok((page.fields.into_iter().map(read), next))
            })
        })
    }
}

impl Hash<i64> {
    /// Adds `by` to the number in a field, 0 if there is none, and gives the sum.
    ///
    /// # Errors
    /// Those of [`Counter::increment`](crate::Counter::increment).
    pub async fn increment(&self, field: impl AsRef<[u8]>, by: i64) -> Result<i64, RegisterError> {
        self.add(field, by, Integers::Encoded).await
    }
}

impl Hash<Raw> {
    /// [`increment`](Hash::<i64>::increment) of a number in decimal digits, the way Redis clients write them.
    ///
    /// # Errors
    /// Those of [`Counter::increment`](crate::Counter::increment).
    pub async fn increment_decimal(
        &self,
        field: impl AsRef<[u8]>,
        by: i64,
    ) -> Result<i64, RegisterError> {
        self.add(field, by, Integers::Decimal).await
    }
}

fn name(field: impl AsRef<[u8]>) -> Bytes {
    Bytes(field.as_ref().to_vec())
}

fn names(fields: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Vec<Bytes> {
    fields.into_iter().map(name).collect()
}
