//! Transactions that are retried after a conflict.

use std::collections::BTreeSet;
use std::sync::Arc;

use kvs_consistency::Transaction;
use kvs_core::codec::Bytes;
use kvs_core::{CallOptions, DbaError, IdempotencyKey, Value};

use crate::kvs::Kvs;

impl Kvs {
    /// Runs `body` in a [`transaction`](Self::transaction) on `ids`, and commits it if `body` returns `Ok`.
    ///
    /// After a [conflict](crate::Error::is_conflict), backs off and runs `body` again in a new transaction, up to 100
    /// times. `body` should therefore have no side effects outside the transaction.
    ///
    /// ```
    /// # use kvs::Kvs;
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// kvs.increment("{final}/seats", 1).await?;
    /// let sale = kvs.transact(["{final}/seats", "{final}/sales"], |tx| async move {
    ///     let seats = tx.register::<i64>("{final}/seats");
    ///     let is_available = seats.get().await? > Some(0);
    ///     if is_available {
    ///         seats.increment(-1).await?;
    ///         tx.feed::<String>("{final}/sales").add(&"ada".to_owned()).await?;
    ///     }
    ///     Ok::<_, kvs::Error>(is_available)
    /// });
    /// assert!(sale.await?);
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Returns the error of `body`, in which case nothing is applied; any store error other than a conflict; or the
    /// last conflict.
    pub async fn transact<T, E, F>(
        &self,
        ids: impl IntoIterator<Item = impl Into<Vec<u8>>>,
        body: impl FnMut(Arc<Transaction>) -> F,
    ) -> Result<T, E>
    where
        E: From<DbaError>,
        F: Future<Output = Result<T, E>>,
    {
        self.entities().transact(ids, &CallOptions::default(), &self.env, body).await
    }

    /// Like [`transact`](Self::transact), but commits at most once for `key`. A later call with the same `ids`, `key` and
    /// `arguments` returns the first call's value. `arguments` should cover everything that determines what `body` writes.
    ///
    /// ```
    /// # use kvs::{IdempotencyKey, Kvs};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// let (key, tickets) = (IdempotencyKey::new("order-7")?, 2_i64);
    /// for _attempt in 0..2 {
    ///     let sold = kvs.transact_once(["sold"], &key, &tickets, |tx| async move {
    ///         Ok::<_, kvs::Error>(tx.register::<i64>("sold").increment(tickets).await?)
    ///     });
    ///     assert_eq!(sold.await?, 2);
    /// }
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Those of [`transact`](Self::transact); [`DbaError::CommandReused`] if one of the entities has seen `key` with other
    /// arguments; [`DbaError::Limit`] for a value of more than 15 MiB; [`DbaError::Ring`] if a restore has undone an earlier
    /// call on only some of the entities. An error of `body` isn't stored.
    pub async fn transact_once<T, E, F>(
        &self,
        ids: impl IntoIterator<Item = impl Into<Vec<u8>>>,
        key: &IdempotencyKey,
        arguments: &impl Value,
        body: impl FnMut(Arc<Transaction>) -> F,
    ) -> Result<T, E>
    where
        T: Value,
        E: From<DbaError>,
        F: Future<Output = Result<T, E>>,
    {
        let ids: BTreeSet<Vec<u8>> = ids.into_iter().map(Into::into).collect();
        let arguments = (ids.clone(), Bytes(arguments.to_bytes()?));
        let (request, options) = (key.request(&arguments.to_bytes()?), CallOptions::default());
        self.entities().transact_once(ids, &request, &options, &self.env, body).await
    }
}
