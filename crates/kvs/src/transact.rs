//! Transactions that are retried after a conflict.

use std::sync::Arc;

use kvs_consistency::Transaction;
use kvs_core::{CallOptions, DbaError};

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
}
