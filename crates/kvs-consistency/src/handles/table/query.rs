//! Table queries.

use std::future::IntoFuture;
use std::marker::PhantomData;
use std::ops::RangeBounds;
use std::pin::Pin;

use futures_util::TryStreamExt;
use kvs_core::codec::{Bytes, Record};
use kvs_core::{BoxStream, Result, stream};
use kvs_sort::table::{Find, FoundRecords, TableCommand, TableError, TableKey};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{decode, run};
use crate::executor::{Entity, Paging};
use crate::registry::Command;

/// A query on a table. It runs when it is awaited or [streamed](Self::stream).
///
/// On a composite index, give [`equal`](Self::equal) values for the leading fields, and then optionally a
/// [`range`](Self::range) for the next one. The results are ordered by the remaining fields.
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_consistency::Executor;
/// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
/// use kvs_sort::table::Indexes;
/// use serde_json::{Value, json};
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
/// # let kvs = Executor::local(Arc::new(store), Env::system());
/// let indexes = Indexes::new().on(["division", "date"]);
/// let matches = kvs.table::<u32, Value>("matches", &indexes).await?;
/// for (n, date) in (1..).zip(["2015-08-08", "2015-08-15", "2015-09-12"]) {
///     matches.put(&n, &json!({ "division": "Premier League", "date": date })).await?;
/// }
/// let august = "2015-08-01".."2015-09-01";
/// let found = matches.find(["division", "date"]).equal("Premier League").range(august).await?;
/// assert_eq!(found.iter().map(|row| row.key).collect::<Vec<_>>(), [1, 2]);
///
/// let last = matches.all().descending().limit(1).await?;
/// assert_eq!(last[0].record["date"], "2015-09-12");
///
/// let (first, next) = matches.all().limit(2).page().await?;
/// let (second, _) = matches.all().after(next.expect("another page")).page().await?;
/// assert_eq!((first.len(), second.len()), (2, 1));
/// assert!(matches.all().limit(0).page().await?.0.is_empty());
/// # Ok::<(), kvs_sort::table::TableError>(()) }).unwrap();
/// ```
#[must_use = "a query does nothing unless it is awaited or streamed"]
pub struct TableQuery<K, V> {
    entity: Entity,
    /// The query, or the error from an argument that couldn't be encoded.
    find: Result<Find>,
    or_digits: bool,
    limit: Option<usize>,
    types: PhantomData<fn() -> (K, V)>,
}

/// A record with its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableRow<K, V> {
    /// The key.
    pub key: K,
    /// The record.
    pub record: V,
}

impl<K, V> TableQuery<K, V>
where
    K: DeserializeOwned + Send + 'static,
    V: Record,
{
    pub(super) fn new(entity: Entity, find: Find) -> Self {
        Self { entity, find: Ok(find), or_digits: false, limit: None, types: PhantomData }
    }

    /// Matches only records whose next index field equals `value`. 5 equals 5.0, and integers of any size are exact.
    pub fn equal(self, value: impl Serialize) -> Self {
        self.with(|find| find.equal(&value))
    }

    /// Matches only records whose next index field is within `bounds` and has the same JSON type: `80..` matches only
    /// numbers.
    pub fn range<T: Serialize>(self, bounds: impl RangeBounds<T>) -> Self {
        self.with(|find| find.range(bounds))
    }

    /// Lets each integer beyond 64 bits in an index query also match as a string of its digits, which is how imports store it.
    /// Numbers sort before strings.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// # use kvs_sort::table::Indexes;
    /// use serde_json::{Value, json};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let cards = kvs.table::<u32, Value>("cards", &Indexes::new().on(["serial"])).await?;
    /// cards.put(&1, &json!({ "serial": u128::MAX.to_string() })).await?;
    /// assert_eq!(cards.find(["serial"]).equal(u128::MAX).or_digits().await?.len(), 1);
    /// # Ok::<(), kvs_sort::table::TableError>(()) }).unwrap();
    /// ```
    pub fn or_digits(self) -> Self {
        Self { or_digits: true, ..self }
    }

    /// Returns the results in descending order.
    pub fn descending(self) -> Self {
        self.with(|find| Ok(find.descending()))
    }

    /// Returns at most `limit` records.
    pub fn limit(self, limit: usize) -> Self {
        Self { limit: Some(limit), ..self }
    }

    /// Continues from the cursor that [`page`](Self::page) returned for the same query.
    pub fn after(self, next: Vec<u8>) -> Self {
        self.with(|find| Ok(find.after(Bytes(next))))
    }

    fn with(self, change: impl FnOnce(Find) -> Result<Find>) -> Self {
        Self { find: self.find.and_then(change), ..self }
    }

    /// Returns a page of records from one snapshot, and the cursor for [`after`](Self::after), or `None` at the end. A
    /// page has up to [`limit`](Self::limit) records, and at most 10,000 records or 4 MiB. The page after a full one
    /// may be empty.
    pub async fn page(self) -> Result<(Vec<TableRow<K, V>>, Option<Vec<u8>>), TableError> {
        if self.limit == Some(0) {
            return Ok((Vec::new(), None));
        }
        let find = self.find?.limit(Paging::of(self.limit.unwrap_or(usize::MAX)).items());
        let page = run(&self.entity, TableCommand::Find { find, or_digits: self.or_digits }).await;
        let FoundRecords { records, next } = page?;
        let records = records.into_iter().map(row).collect::<Result<_, _>>()?;
        Ok((records, next.map(|Bytes(next)| next)))
    }

    /// Streams the records, fetching pages of at most 1,024 records or 4 MiB.
    ///
    /// The stream reads one snapshot; see [`Feed::all`](crate::Feed::all).
    pub fn stream(self) -> BoxStream<'static, TableRow<K, V>, TableError> {
        let Self { entity, find, or_digits, limit, .. } = self;
        let paging = limit.map_or(Paging::FIRST, Paging::of);
        let first = (find, paging, limit.unwrap_or(usize::MAX));
        stream::lazy_pages(first, move |(find, mut paging, left)| {
            let entity = entity.clone();
            Box::pin(async move {
                let find = find?.limit(paging.items());
                let query = Command::Table(TableCommand::Find { find: find.clone(), or_digits });
                let is_last =
                    |page: &FoundRecords| page.next.is_none() || page.records.len() >= left;
                let page: FoundRecords = paging.read(&entity, query, is_last).await?;
                let more = left.saturating_sub(page.records.len());
                let next = page.next.filter(|_| more > 0);
                let next = next.map(|after| (Ok(find.after(after)), paging.longer(), more));
                Ok((page.records.into_iter().take(left).map(row), next))
            })
        })
    }
}

fn row<K, V>((key, record): (TableKey, Bytes)) -> Result<TableRow<K, V>, TableError>
where
    K: DeserializeOwned,
    V: Record,
{
    Ok(TableRow { key: key.decode()?, record: decode(&record)? })
}

/// Collects all matching records in memory.
impl<K, V> IntoFuture for TableQuery<K, V>
where
    K: DeserializeOwned + Send + 'static,
    V: Record,
{
    type Output = Result<Vec<TableRow<K, V>>, TableError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.stream().try_collect::<Vec<_>>())
    }
}
