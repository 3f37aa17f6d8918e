//! Hashes.

use std::any::{Any, TypeId};
use std::marker::PhantomData;
use std::mem;

use kvs_collections::hash::{HashCleared, HashCommand, HashPage};
use kvs_collections::{Integers, RegisterError};
use kvs_core::codec::{Bytes, Encoded, Raw};
use kvs_core::entity::expiry::{Expiry, ExpiryCondition, Lifetime};
use kvs_core::entity::operation::Operation;
use kvs_core::{BoxStream, DbaError, Result, Value, stream};

use super::macros::handle;
use crate::executor::{Entity, Executor, Paging};
use crate::limits::checked_limit;
use crate::registry::{Command, Failure};

impl Executor {
    /// Returns a handle to the hash `name`, with values of type `V`.
    pub fn hash<V: Value>(&self, name: impl Into<Vec<u8>>) -> Hash<V> {
        Hash::new(self.entity(name).of_values::<V>())
    }
}

/// The size of a stream's first page. Most hashes have fewer fields, and are read in one query.
const FIRST_PAGE: usize = 1_024;

/// An unordered map from fields to values of type `V`, like a Redis hash.
///
/// A field has up to 1,013 bytes. A hash exists as long as it has at least one field. A small hash is stored in
/// [one row](kvs_collections::hash).
///
/// Fields may have different types, each with its own handle. Such a hash stores no [shapes](kvs_core::codec::Shapes), so
/// its reads aren't type-checked.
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
    pub(super) entity: Entity,
    values: PhantomData<fn() -> V>,
}

handle!(Hash<V> { entity });

impl<V: Value> Hash<V> {
    /// The type name that [`Executor::type_of`] returns for a hash.
    pub const TYPE: &'static str = HashCommand::TYPE;

    pub(crate) fn new(entity: Entity) -> Self {
        Self { entity, values: PhantomData }
    }

    /// Returns the value of a field, or `None` if the field doesn't exist.
    pub async fn get(&self, field: impl AsRef<[u8]>) -> Result<Option<V>> {
        Ok(self.get_all([field]).await?.pop().flatten())
    }

    /// Returns the values of `fields` in order, from one snapshot.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) if the values exceed 16 MiB in total.
    pub async fn get_all(
        &self,
        fields: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Result<Vec<Option<V>>> {
        let query = Command::Hash(HashCommand::Get { fields: names(fields) });
        let retry = self.entity.has_claim().then(|| query.clone());
        let values: Vec<Option<Bytes>> = match self.entity.run(query).await {
            // A field of this handle's type may not exist yet, beside those of another type.
            Err(Failure::Dba(mismatch @ DbaError::TypeMismatch { .. })) => {
                let Some(query) = retry else { return Err(mismatch) };
                let values: Vec<Option<Bytes>> = self.entity.unchecked().run(query).await?;
                if values.iter().flatten().any(|Bytes(value)| Encoded::is_tagged(value)) {
                    return Err(mismatch);
                }
                values
            }
            values => values?,
        };
        values.into_iter().map(|value| value.map(decode).transpose()).collect()
    }

    /// Returns whether the field exists.
    pub async fn contains(&self, field: impl AsRef<[u8]>) -> Result<bool> {
        let query = Command::Hash(HashCommand::Get { fields: names([field]) });
        let found: Vec<Option<Bytes>> = self.entity.unchecked().run(query).await?;
        Ok(found.iter().any(Option::is_some))
    }

    /// Returns the number of fields.
    pub async fn len(&self) -> Result<u64> {
        Ok(self.run(HashCommand::Len).await?)
    }

    /// Returns whether the hash has no fields, which means that it doesn't exist.
    pub async fn is_empty(&self) -> Result<bool> {
        Ok(self.len().await? == 0)
    }

    /// Sets a field and returns whether it is new.
    pub async fn put(&self, field: impl AsRef<[u8]>, value: &V) -> Result<bool> {
        let fields = vec![(name(field), Bytes(value.to_bytes()?))];
        Ok(self.run::<u64>(HashCommand::Put { fields }).await? > 0)
    }

    /// Sets fields atomically and returns the number of new ones.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) for more than 98,000 fields, or more than 16 MiB in total.
    pub async fn put_all(
        &self,
        fields: impl IntoIterator<Item = (impl AsRef<[u8]>, V)>,
    ) -> Result<u64> {
        let fields = fields.into_iter().map(|(field, value)| Ok((name(field), encode(value)?)));
        let fields = fields.collect::<Result<_>>()?;
        Ok(self.run(HashCommand::Put { fields }).await?)
    }

    /// Sets a field to `new` if its value is `expected`, and returns whether it was. `None` stands for a missing field.
    /// See [`Register::compare_and_set`](crate::Register::compare_and_set).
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

    /// Removes a field and returns whether it existed.
    pub async fn remove(&self, field: impl AsRef<[u8]>) -> Result<bool> {
        Ok(self.remove_all([field]).await? > 0)
    }

    /// Removes fields atomically and returns how many existed.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) for more than 98,000 fields.
    pub async fn remove_all(
        &self,
        fields: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Result<u64> {
        Ok(self.run(HashCommand::Delete { fields: names(fields) }).await?)
    }

    /// Streams all fields with their values in no particular order, a page at a time.
    ///
    /// The stream reads one snapshot; see [`Feed::all`](crate::Feed::all). With
    /// a session, each page is a snapshot, and each field that exists throughout appears once.
    pub fn all(&self) -> BoxStream<'static, (Vec<u8>, V)> {
        self.list(true, |(Bytes(field), value)| Ok((field, decode(value)?)))
    }

    /// Like [`all`](Self::all), but without the values.
    pub fn fields(&self) -> BoxStream<'static, Vec<u8>> {
        self.list(false, |(Bytes(field), _)| Ok(field))
    }

    /// Returns about `limit` fields with their values from one snapshot, and the cursor of the next page, if any. The
    /// first page has the cursor 0. As with `HSCAN`, a full scan returns every field that exists throughout.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) if `limit` is above 10,000.
    pub async fn page(&self, from: u64, limit: usize) -> Result<(Vec<(Vec<u8>, V)>, Option<u64>)> {
        let query = HashCommand::Page { from, limit: checked_limit(limit)?, with_values: true };
        let page: HashPage = self.run(query).await?;
        let fields = page.fields.into_iter();
        let fields = fields.map(|(field, value)| Ok((field.0, decode(value)?)));
        Ok((fields.collect::<Result<_>>()?, page.next))
    }

    /// Deletes the hash in one write, and returns how many fields it had. The garbage collector deletes the rows of a
    /// large hash later.
    pub async fn clear(&self) -> Result<u64> {
        Ok(self.run::<HashCleared>(HashCommand::Clear { reserved: 0 }).await?.fields)
    }

    /// Changes the hash's expiry time if `condition` holds. Returns `false` if it doesn't, or if the hash doesn't
    /// exist. Writes to fields keep the expiry time.
    pub async fn expire(&self, expiry: Expiry, condition: ExpiryCondition) -> Result<bool> {
        Ok(self.run(HashCommand::Expire { expiry, condition }).await?)
    }

    /// Returns the hash's TTL, or `None` if the hash doesn't exist.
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
    /// Adds `by` to the integer in a field, which counts as 0 if missing, and returns the sum.
    ///
    /// # Errors
    /// See [`Counter::increment`](crate::Counter::increment).
    pub async fn increment(&self, field: impl AsRef<[u8]>, by: i64) -> Result<i64, RegisterError> {
        self.add(field, by, Integers::Encoded).await
    }
}

impl Hash<Raw> {
    /// Like [`increment`](Hash::<i64>::increment), for an integer in decimal digits, as Redis clients write it.
    ///
    /// # Errors
    /// See [`Counter::increment`](crate::Counter::increment).
    pub async fn increment_decimal(
        &self,
        field: impl AsRef<[u8]>,
        by: i64,
    ) -> Result<i64, RegisterError> {
        self.add(field, by, Integers::Decimal).await
    }
}

/// Encodes a value. [`Raw`] bytes are moved, not copied.
fn encode<V: Value>(mut value: V) -> Result<Bytes> {
    if let Some(Raw(bytes)) = (&mut value as &mut dyn Any).downcast_mut::<Raw>() {
        return Ok(Bytes(mem::take(bytes)));
    }
    value.to_bytes().map(Bytes)
}

/// Decodes a value. [`Raw`] bytes are moved, not copied.
fn decode<V: Value>(Bytes(bytes): Bytes) -> Result<V> {
    let is_raw = TypeId::of::<V>() == TypeId::of::<Raw>();
    let mut value = V::from_bytes(if is_raw { &[] } else { bytes.as_slice() })?;
    if let Some(raw) = (&mut value as &mut dyn Any).downcast_mut::<Raw>() {
        raw.0 = bytes;
    }
    Ok(value)
}

fn name(field: impl AsRef<[u8]>) -> Bytes {
    Bytes(field.as_ref().to_vec())
}

fn names(fields: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Vec<Bytes> {
    fields.into_iter().map(name).collect()
}
