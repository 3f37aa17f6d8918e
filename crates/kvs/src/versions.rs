//! Counts records by schema version.

use std::collections::BTreeMap;

use kvs_core::codec::{Encoded, Raw, shaped};
use kvs_core::stream;

use crate::error::Result;
use crate::kvs::Kvs;

impl Kvs {
    /// Counts the records whose partition starts with `prefix` by schema version; `None` counts values without one.
    /// Reads every such record. For tables, use [`Table::versions`](crate::Table::versions).
    ///
    /// ```
    /// use kvs::Kvs;
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = Kvs::memory();
    /// kvs.put("player/7", &"Saka".to_owned()).await?;
    /// kvs.put("player/41", &"Rice".to_owned()).await?;
    /// assert_eq!(kvs.record_versions("player/").await?, [(Some(1), 2)].into());
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    pub async fn record_versions(
        &self,
        prefix: impl AsRef<[u8]>,
    ) -> Result<BTreeMap<Option<u32>, u64>> {
        let (mut versions, records) = (BTreeMap::new(), self.records());
        let mut keys = self.keys(prefix);
        while let Some(key) = stream::next(&mut keys).await.transpose()? {
            // The record may have been deleted since its key was listed.
            if let Some(value) = records.get(&key).await? {
                let Raw(value) = shaped::decode(&value)?;
                *versions.entry(Encoded(value).version()).or_default() += 1;
            }
        }
        Ok(versions)
    }
}
