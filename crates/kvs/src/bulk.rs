//! Many records at once.

use kvs_core::{DbaError, Key, RowKind, Value};

use crate::error::Result;
use crate::kvs::{Kvs, Mode};

/// How many records are written in one step, and about how many bytes.
const RECORDS_AT_ONCE: usize = 1_000;
const BYTES_AT_ONCE: usize = 4 << 20;
/// How many puts are under way on a cluster.
#[cfg(any(feature = "cluster", feature = "client"))]
const PUTS_AT_ONCE: usize = 64;

type Records = Vec<(Key, Vec<u8>)>;

impl Kvs {
    /// Sets many records, as many as there are: the way to load a store. An embedded store takes a thousand of
    /// them in one step; on a cluster many are under way at once.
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
    /// Those of [`put`](Self::put). If some records are set by then it is a
    /// [`Halfway`](DbaError::Halfway), and all of them may be put again.
    pub async fn put_all<'a, K: Into<Key>, T: Value>(
        &self,
        records: impl IntoIterator<Item = (K, &'a T)>,
    ) -> Result<()> {
        let mut is_begun = false;
        let (mut waiting, mut bytes) = (Records::new(), 0);
        for (key, value) in records {
            let value = value.to_bytes().map_err(|error| stopped(error, is_begun))?;
            let is_full = waiting.len() >= RECORDS_AT_ONCE || bytes + value.len() > BYTES_AT_ONCE;
            if is_full && !waiting.is_empty() {
                let some = std::mem::take(&mut waiting);
                self.put_some(some).await.map_err(|error| stopped(error, is_begun))?;
                (is_begun, bytes) = (true, 0);
            }
            bytes += value.len();
            waiting.push((key.into(), value));
        }
        Ok(self.put_some(waiting).await.map_err(|error| stopped(error, is_begun))?)
    }

    async fn put_some(&self, mut records: Records) -> Result<(), DbaError> {
        // One alone may be as large as any.
        if records.len() == 1
            && let Some((key, value)) = records.pop()
        {
            return self.records().put(&key, value).await;
        }
        match &self.mode {
            Mode::Embedded { store, .. } => store.rows(RowKind::Plain).put_all(&records).await,
            #[cfg(any(feature = "cluster", feature = "client"))]
            _ => {
                let mut records = records.into_iter();
                while records.len() > 0 {
                    let puts = records.by_ref().take(PUTS_AT_ONCE).map(|(key, value)| {
                        let rows = self.records();
                        async move { rows.put(&key, value).await }
                    });
                    let put = futures_util::future::try_join_all(puts.collect::<Vec<_>>()).await;
                    // Others than the one that failed may be set.
                    put.map_err(|error| stopped(error, true))?;
                }
                Ok(())
            }
        }
    }
}

/// Says whether anything was done before.
fn stopped(error: DbaError, is_begun: bool) -> DbaError {
    match error {
        error @ DbaError::Halfway { .. } => error,
        error if is_begun => {
            DbaError::Halfway { operation: "putting many records", source: Box::new(error) }
        }
        error => error,
    }
}
