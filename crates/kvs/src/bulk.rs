//! Bulk loading of records.

use kvs_core::codec::shaped;
use kvs_core::{DbaError, Key, RowKind, Value};

use crate::error::Result;
use crate::kvs::{Kvs, Mode};

/// The size of a batch, in records and approximate bytes.
const RECORDS_AT_ONCE: usize = 1_000;
const BYTES_AT_ONCE: usize = 4 << 20;
/// The number of concurrent puts on a cluster.
#[cfg(any(feature = "cluster", feature = "client"))]
const PUTS_AT_ONCE: usize = 64;

type Records = Vec<(Key, Vec<u8>)>;

impl Kvs {
    /// Sets any number of records. This is the fastest way to load a store: an embedded store writes them in batches of
    /// 1,000, and a cluster runs many puts concurrently.
    ///
    /// ```
    /// # use kvs::Kvs;
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// let players = [("ann", 30), ("bob", 20)];
    /// kvs.put_all(players.iter().map(|(name, points)| (*name, points))).await?;
    /// assert_eq!(kvs.get("bob").await?, Some(20));
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Same as [`put`](Self::put). If some records were already written, the error is [`Halfway`](DbaError::Halfway),
    /// and it is safe to put all of them again.
    pub async fn put_all<'a, K: Into<Key>, T: Value>(
        &self,
        records: impl IntoIterator<Item = (K, &'a T)>,
    ) -> Result<()> {
        self.check_records()?;
        let mut any_written = false;
        let (mut batch, mut bytes) = (Records::new(), 0);
        for (key, value) in records {
            let value = shaped::encode(value).map_err(|error| halfway(error, any_written))?;
            let is_full = batch.len() >= RECORDS_AT_ONCE || bytes + value.len() > BYTES_AT_ONCE;
            if is_full && !batch.is_empty() {
                let full = std::mem::take(&mut batch);
                self.put_batch(full).await.map_err(|error| halfway(error, any_written))?;
                (any_written, bytes) = (true, 0);
            }
            bytes += value.len();
            batch.push((key.into(), value));
        }
        Ok(self.put_batch(batch).await.map_err(|error| halfway(error, any_written))?)
    }

    async fn put_batch(&self, mut records: Records) -> Result<(), DbaError> {
        // A single record may exceed the batch size, so it is written with a plain put.
        if records.len() == 1
            && let Some((key, value)) = records.pop()
        {
            return self.records().put(&key, value).await;
        }
        match &self.mode {
            Mode::Embedded { store, gate, .. } => {
                records.iter().try_for_each(|(key, _)| gate.check_record(key.partition()))?;
                store.rows(RowKind::Plain).put_all(&records).await
            }
            #[cfg(any(feature = "cluster", feature = "client"))]
            _ => {
                let mut records = records.into_iter();
                while records.len() > 0 {
                    let puts = records.by_ref().take(PUTS_AT_ONCE).map(|(key, value)| {
                        let rows = self.records();
                        async move { rows.put(&key, value).await }
                    });
                    let put = futures_util::future::try_join_all(puts.collect::<Vec<_>>()).await;
                    // The other concurrent puts may have succeeded.
                    put.map_err(|error| halfway(error, true))?;
                }
                Ok(())
            }
        }
    }
}

/// Wraps `error` in [`DbaError::Halfway`] if some records were written.
fn halfway(error: DbaError, any_written: bool) -> DbaError {
    match error {
        error @ DbaError::Halfway { .. } => error,
        error if any_written => {
            DbaError::Halfway { operation: "putting many records", source: Box::new(error) }
        }
        error => error,
    }
}
