//! Reads and applies the [`RedisSettings`].

use kvs_consistency::RedisSettings;
use kvs_core::Result;
use kvs_core::codec::Raw;

use crate::kvs::Kvs;

#[doc(hidden)]
impl Kvs {
    /// Reads the settings of the store's Redis ports.
    pub async fn redis_settings(&self) -> Result<RedisSettings> {
        let register = self.entities().all_databases().register::<Raw>(RedisSettings::NAME);
        RedisSettings::decode(register.get().await?.as_ref())
    }

    /// Deletes the stored settings, so that the defaults apply.
    #[cfg(any(feature = "cluster", feature = "client"))]
    pub(crate) async fn reset_redis_settings(&self) -> Result<()> {
        let register = self.entities().all_databases().register::<Raw>(RedisSettings::NAME);
        register.delete().await.map(drop)
    }

    /// Makes the ring's Redis ports apply the stored settings. A port that misses the request applies them at its next poll.
    #[cfg(feature = "cluster")]
    pub async fn refresh_redis_ports(&self) {
        crate::internal::REDIS_SETTINGS.refresh_members(self).await;
    }
}
