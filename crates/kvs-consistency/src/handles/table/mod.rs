//! Tables.

mod query;
mod versions;

use std::collections::BTreeMap;
use std::marker::PhantomData;

use kvs_core::codec::ordered::KeyOf;
use kvs_core::codec::{Bytes, JsonRecord, Record};
use kvs_core::entity::expiry::{Expiry, ExpiryCondition, Lifetime};
use kvs_core::entity::operation::Operation as _;
use kvs_core::{Result, Value};
use kvs_sort::table::{
    Built, Checked, Column, Columns, Find, Indexes, TableCommand, TableError, TableInfo, TableKey,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::macros::handle;
use crate::executor::{Entity, Executor};
use crate::registry::Command;
pub use query::{TableQuery, TableRow};

impl Executor {
    /// Returns a handle to the table `name`, with keys of type `K`, records of type `V` and at least these indexes. It
    /// creates the table if necessary, and builds missing indexes before it returns. Other clients can use the table
    /// during the build.
    ///
    /// # Errors
    /// [`Declaration`](TableError::Declaration) if the table has one of the indexes with a different definition, or if
    /// its records violate one.
    pub async fn table<K, V>(
        &self,
        name: impl Into<Vec<u8>>,
        indexes: &Indexes,
    ) -> Result<Table<K, V>, TableError>
    where
        K: Serialize + DeserializeOwned + Send + Sync + 'static,
        V: Record,
    {
        Table::declared(self.entity(name), indexes).await
    }

    /// Returns a handle to the table `name` without declaring it. If the table doesn't exist, the handle's calls fail.
    pub fn existing_table<K, V>(&self, name: impl Into<Vec<u8>>) -> Table<K, V>
    where
        K: Serialize + DeserializeOwned + Send + Sync + 'static,
        V: Record,
    {
        Table::new(self.entity(name))
    }
}

/// A table of records of type `V` with keys of type `K`, and secondary indexes on their fields.
///
/// A record is any type that `serde` serializes as a JSON object; see [`Record`]. A key is a number, a string, a
/// boolean, or a tuple of these. Writes to one table are applied one at a time, each atomically with its index updates.
/// Different tables don't wait for each other.
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_consistency::Executor;
/// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
/// use kvs_sort::table::Indexes;
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Debug, PartialEq, Serialize, Deserialize)]
/// struct Player { name: String, team: String, rating: u8 }
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// let indexes = Indexes::new().on(["team", "rating"]).unique(["name"]);
/// let players = kvs.table::<u64, Player>("players", &indexes).await?;
/// players.put(&7, &Player { name: "Saka".into(), team: "Arsenal".into(), rating: 87 }).await?;
/// players.put(&41, &Player { name: "Rice".into(), team: "Arsenal".into(), rating: 88 }).await?;
///
/// let best = players.find(["team", "rating"]).equal("Arsenal").descending().limit(1).await?;
/// assert_eq!((best[0].key, best[0].record.name.as_str()), (41, "Rice"));
/// # Ok::<(), kvs_sort::table::TableError>(()) }).unwrap();
/// ```
pub struct Table<K, V> {
    entity: Entity,
    types: PhantomData<fn(&K) -> V>,
}

handle!(Table < K, V > { entity });

impl<K, V> Table<K, V>
where
    K: Serialize + DeserializeOwned + Send + Sync + 'static,
    V: Record,
{
    /// The type name that [`Executor::type_of`] returns for a table.
    pub const TYPE: &'static str = kvs_sort::table::Table::TYPE;

    pub(crate) fn new(entity: Entity) -> Self {
        Self { entity, types: PhantomData }
    }

    /// Declares the table and builds its missing indexes.
    pub(crate) async fn declared(entity: Entity, indexes: &Indexes) -> Result<Self, TableError> {
        let this = Self::new(entity);
        loop {
            let indexes = indexes.clone();
            let info: TableInfo =
                this.run(TableCommand::Declare { indexes: indexes.clone() }).await?;
            if info.has_ready(&indexes) {
                return Ok(this);
            }
            loop {
                match this.run(TableCommand::Build).await? {
                    Built::More => {}
                    // Another client may have built or dropped the index. Declaring it again finds out which.
                    Built::All => break,
                    Built::Dropped { index, problem } if indexes.has(&index) => {
                        let name = this.entity.name().escape_ascii().to_string();
                        let problem = format!("no index on {index}: {problem}");
                        return Err(TableError::Declaration { name, problem });
                    }
                    Built::Dropped { .. } => {}
                }
            }
        }
    }

    /// Inserts or replaces a record, and returns whether the key is new.
    ///
    /// # Errors
    /// [`Record`](TableError::Record) if the record can't be stored, for example because an indexed field is an object or
    /// too long, or a value doesn't fit its column's declared type. [`NotUnique`](TableError::NotUnique) if it violates a unique index.
    pub async fn put<Q>(&self, key: &Q, record: &V) -> Result<bool, TableError>
    where
        Q: KeyOf<K> + Sync + ?Sized,
    {
        Ok(self.put_encoded(vec![(TableKey::new(key)?, encode(record)?)]).await? == 1)
    }

    /// Inserts or replaces records atomically, and returns the number of new keys. See
    /// [`Feed::add_all`](crate::Feed::add_all).
    ///
    /// # Errors
    /// The errors of [`put`](Self::put), and [`Limit`](kvs_core::DbaError::Limit) for more than 250 records, or more
    /// than 16 MiB in total.
    pub async fn put_all(&self, records: &[(K, V)]) -> Result<u64, TableError> {
        let records =
            records.iter().map(|(key, record)| Ok((TableKey::new(key)?, encode(record)?)));
        self.put_encoded(records.collect::<Result<_>>()?).await
    }

    async fn put_encoded(&self, records: Vec<(TableKey, Bytes)>) -> Result<u64, TableError> {
        self.run(TableCommand::Put { records }).await
    }

    /// Returns the record with this key.
    pub async fn get<Q>(&self, key: &Q) -> Result<Option<V>, TableError>
    where
        Q: KeyOf<K> + Sync + ?Sized,
    {
        let record: Option<Bytes> =
            self.run(TableCommand::Get { key: TableKey::new(key)? }).await?;
        Ok(record.as_ref().map(decode).transpose()?)
    }

    /// Deletes a record and returns whether it existed.
    pub async fn delete<Q>(&self, key: &Q) -> Result<bool, TableError>
    where
        Q: KeyOf<K> + Sync + ?Sized,
    {
        let keys = vec![TableKey::new(key)?];
        let deleted: u64 = self.run(TableCommand::Delete { keys }).await?;
        Ok(deleted == 1)
    }

    /// Starts a query on the index with these fields; see [`TableQuery`].
    pub fn find(&self, fields: impl IntoIterator<Item = impl Into<String>>) -> TableQuery<K, V> {
        TableQuery::new(self.entity.clone(), Find::by(fields))
    }

    /// Starts a query in key order. [`range`](TableQuery::range) then applies to the key.
    pub fn all(&self) -> TableQuery<K, V> {
        TableQuery::new(self.entity.clone(), Find::all())
    }

    /// Returns the table's indexes and its number of records per schema version.
    pub async fn info(&self) -> Result<TableInfo, TableError> {
        self.run(TableCommand::Info).await
    }

    /// Returns the column types that the table remembers. The result is always `Some`.
    pub async fn columns(&self) -> Result<Option<Columns>, TableError> {
        Ok(Some(self.entity.without_command().run(Command::Table(TableCommand::Columns)).await?))
    }

    /// Stores the types of these columns. Front ends convert the text of imports and queries to these types. This handle
    /// doesn't: it stores records as they are, unless a query would miss a value. In a typed table, a numeric key column makes `7` and `"7"` name
    /// one record for every client.
    ///
    /// Declaring a new type reads all records first, while writes continue. It is safe to repeat, and ignores the command id.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// use kvs_sort::table::{Column, ColumnType, Indexes};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let clubs = kvs.table::<u32, serde_json::Value>("clubs", &Indexes::new()).await?;
    /// let types = [("zip".to_owned(), Column::declared(ColumnType::String))].into();
    /// clubs.declare_columns(&types).await?;
    /// assert_eq!(clubs.columns().await?.unwrap().types, types);
    /// # Ok::<(), kvs_sort::table::TableError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`Declaration`](TableError::Declaration) if a type conflicts with the stored one, or if a record has a value of another
    /// type than a newly declared one, which queries would miss.
    pub async fn declare_columns(
        &self,
        types: &BTreeMap<String, Column>,
    ) -> Result<(), TableError> {
        let (this, mut after) = (Self::new(self.entity.without_command()), None);
        loop {
            let step = TableCommand::CheckColumns { types: types.clone(), after };
            after = this.run::<Option<Bytes>>(step).await?;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    /// Like [`declare_columns`](Self::declare_columns), but doesn't check the records. Use it to copy the types of a table
    /// together with its records.
    pub async fn restore_columns(
        &self,
        types: &BTreeMap<String, Column>,
    ) -> Result<(), TableError> {
        let this = Self::new(self.entity.without_command());
        this.run(TableCommand::DeclareColumns { types: types.clone() }).await
    }

    /// Returns the fields of each index that was created before release 0.1.3. Such an index rounds integers beyond 64 bits, and
    /// can't serve queries on the nested fields of a large untyped table. To fix that, [drop](Self::drop_index) the index and declare it again.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # use kvs_sort::table::Indexes;
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let clubs = kvs.table::<u32, serde_json::Value>("clubs", &Indexes::new().on(["city"])).await?;
    /// assert!(clubs.outdated_indexes().await?.is_empty());
    /// # Ok::<(), kvs_sort::table::TableError>(()) }).unwrap();
    /// ```
    pub async fn outdated_indexes(&self) -> Result<Vec<Vec<String>>, TableError> {
        let this = Self::new(self.entity.without_command());
        this.run(TableCommand::OutdatedIndexes).await
    }

    /// Returns `7` for `"7"` if [both name one record](Self::declare_columns), and otherwise `key`. Front ends put records with this
    /// key, so that a new record is in numeric order.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// use kvs_sort::table::{Column, ColumnType, Indexes};
    /// use serde_json::{Value, json};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let clubs = kvs.table::<Value, Value>("clubs", &Indexes::new().key(["id"])).await?;
    /// clubs.declare_columns(&[("id".to_owned(), Column::declared(ColumnType::Integer))].into()).await?;
    /// assert_eq!(clubs.canonical_key(&json!("7")).await?, json!(7));
    /// # Ok::<(), kvs_sort::table::TableError>(()) }).unwrap();
    /// ```
    pub async fn canonical_key(&self, key: &K) -> Result<K, TableError> {
        let (this, key) = (Self::new(self.entity.without_command()), TableKey::new(key)?);
        Ok(this.run::<TableKey>(TableCommand::CanonicalKey { key }).await?.decode()?)
    }

    /// Returns the number of records.
    pub async fn len(&self) -> Result<u64, TableError> {
        Ok(self.info().await?.len())
    }

    /// Returns whether the table has no records.
    pub async fn is_empty(&self) -> Result<bool, TableError> {
        Ok(self.len().await? == 0)
    }

    /// Returns the number of records per schema version. If `V` is [`Versioned`](kvs_core::Versioned), all of them can
    /// be read as `V`.
    pub async fn versions(&self) -> Result<BTreeMap<u32, u64>, TableError> {
        Ok(self.info().await?.versions)
    }

    /// Drops the index on these fields, and then deletes its rows a few thousand at a time. Returns whether the index
    /// existed.
    pub async fn drop_index(
        &self,
        fields: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<bool, TableError> {
        let fields = fields.into_iter().map(Into::into).collect();
        let dropped = self.run(TableCommand::DropIndex { fields }).await?;
        self.cleanup().await?;
        Ok(dropped)
    }

    /// Deletes all records and returns their number. This is one small write, regardless of the table's size. The
    /// indexes stay declared.
    pub async fn clear(&self) -> Result<u64, TableError> {
        self.run(TableCommand::Clear).await
    }

    /// Changes when the whole table expires. Returns `false` if it doesn't exist or `condition` isn't met. Writes keep
    /// the TTL. Its declaration expires too, so the table must then be opened again. See [`Executor::expire`] for an example.
    pub async fn expire(&self, expiry: Expiry, condition: ExpiryCondition) -> Result<bool> {
        self.entity.expire(TableCommand::TYPE, expiry, condition).await
    }

    /// Returns the table's TTL, or `None` if it doesn't exist.
    pub async fn lifetime(&self) -> Result<Option<Lifetime>> {
        self.entity.lifetime(Some(TableCommand::TYPE)).await
    }

    /// Deletes the rows of cleared records and dropped indexes, and returns their number.
    ///
    /// Cleanup runs many commands, so it ignores the command id. It is safe to repeat.
    pub async fn cleanup(&self) -> Result<u64, TableError> {
        Ok(self.entity.cleanup(Command::Table(TableCommand::Cleanup)).await?)
    }

    /// Scans the table and checks that the indexes match the records. Other clients can use the table during the check.
    pub async fn verify(&self) -> Result<Checked, TableError> {
        let mut all = Checked::default();
        loop {
            let after = all.next.take();
            let step: Checked = self.run(TableCommand::Check { after }).await?;
            all.add(step);
            if all.next.is_none() {
                return Ok(all);
            }
        }
    }

    async fn run<A: Value>(&self, command: TableCommand) -> Result<A, TableError> {
        run(&self.entity, command).await
    }
}

async fn run<A: Value>(entity: &Entity, command: TableCommand) -> Result<A, TableError> {
    Ok(entity.run(Command::Table(command)).await?)
}

/// Returns a record's stored bytes.
fn encode<V: Record>(record: &V) -> Result<Bytes> {
    record.to_record()?.to_bytes().map(Bytes)
}

fn decode<V: Record>(record: &Bytes) -> Result<V> {
    V::from_record(&JsonRecord::from_bytes(&record.0)?)
}
