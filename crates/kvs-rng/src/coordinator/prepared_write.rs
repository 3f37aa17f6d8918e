//! Writes to a row that are ordered before they are sent, so that a delay can't make them overwrite newer data.

use kvs_core::{CallOptions, Key, Result};
use kvs_macros::boxed;

use super::Ring;
use crate::replica::Write;
use crate::version::{CausalToken, Sibling, Timestamp, VersionVector, Versions};

/// The causal context and the timestamp for one write. However late it is sent, the writes that began after it was prepared win.
///
/// ```
/// # use kvs_core::{CallOptions, Dba, Key};
/// # async fn example(ring: kvs_rng::coordinator::Ring) -> kvs_core::Result<()> {
/// let (key, options) = (Key::from("status"), CallOptions::default());
/// let delayed = ring.prepare_write(&key, &options).await?;
/// ring.put(&key, b"new".to_vec()).await?;
/// delayed.write(Some(b"old".to_vec()), None, &options).await?;
/// assert_eq!(ring.get(&key).await?, Some(b"new".to_vec()));
/// # Ok(()) }
/// ```
pub struct PreparedWrite<'a> {
    ring: &'a Ring,
    key: &'a Key,
    versions: Versions,
    timestamp: Timestamp,
}

impl Ring {
    /// Reads a row's versions, and takes a timestamp after theirs. [`PreparedWrite`] has an example.
    pub async fn prepare_write<'a>(
        &'a self,
        key: &'a Key,
        options: &CallOptions,
    ) -> Result<PreparedWrite<'a>> {
        key.check()?;
        let versions = Box::pin(self.coordinator().read(key, options)).await?;
        let clock = self.coordinator().replica().clock();
        for sibling in versions.siblings() {
            // The write supersedes a version from the far future, even without a later timestamp.
            clock.observe(sibling.timestamp).ok();
        }
        Ok(PreparedWrite { ring: self, key, versions, timestamp: clock.now() })
    }
}

impl PreparedWrite<'_> {
    /// Puts `value`, or deletes the row if there is none. With a `token`, concurrent writes remain as siblings.
    #[boxed]
    pub async fn write(
        self,
        value: Option<Vec<u8>>,
        token: Option<&CausalToken>,
        options: &CallOptions,
    ) -> Result<()> {
        let Self { ring, key, versions, timestamp } = self;
        let seen = match token {
            Some(token) => VersionVector::from_token(token, key)?,
            None => versions.into_parts().0,
        };
        let write = match value {
            Some(value) => ring.put_write(key.clustering(), value, options),
            None => Write::delete(key.clustering()),
        };
        let (seen, timestamp) = (Some(seen), Some(timestamp));
        let write = Write { seen, timestamp, is_last_write_wins: token.is_none(), ..write };
        Ok(ring.coordinator().write(key.partition(), vec![write], options).await?)
    }

    /// Gives the row the TTL in `options`, or removes its TTL. Returns `false` if the row doesn't exist.
    ///
    /// A TTL is part of a version, so each value is written again. It keeps its timestamp and supersedes only what was read, so a
    /// concurrent write still wins.
    #[boxed]
    pub async fn set_ttl(self, options: &CallOptions) -> Result<bool> {
        let Self { ring, key, versions, .. } = self;
        let now_ms = ring.now_ms();
        if ring.resolver.resolve(key, versions.siblings(), now_ms).value().is_none() {
            return Ok(false);
        }
        let repeat = |sibling: &Sibling| Write {
            seen: Some(versions.context().clone()),
            timestamp: Some(sibling.timestamp),
            ..ring.put_write(key.clustering(), sibling.value.clone().unwrap_or_default(), options)
        };
        let writes = versions.live(now_ms).map(repeat).collect();
        ring.coordinator().write(key.partition(), writes, options).await?;
        Ok(true)
    }
}
