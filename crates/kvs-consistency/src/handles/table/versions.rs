//! Schema migration of a table's records.

use kvs_core::codec::Bytes;
use kvs_core::{Result, Schema, Versioned, env};
use kvs_sort::table::{Digest, FoundRecords, Replacement, TableCommand, TableError};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::{Table, decode, encode};

impl<K, T> Table<K, Versioned<T>>
where
    K: Serialize + DeserializeOwned + Send + Sync + 'static,
    T: Schema,
{
    /// Rewrites the records of older schema versions as `T`, and returns their number.
    ///
    /// Readers needn't wait for it, because older records are migrated on read. A record that is written concurrently
    /// is left alone. The upgrade runs as many small commands, and pauses after each for as long as that took. After a
    /// crash, calling it again upgrades the remaining records.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{RowKind, Store, entity::LocalEntities, env::Env};
    /// use kvs_core::codec::Initial;
    /// use kvs_core::{Schema, Versioned};
    /// use kvs_sort::table::Indexes;
    /// use serde::{Deserialize, Serialize};
    ///
    /// #[derive(Serialize, Deserialize)]
    /// struct Player { name: String }
    /// #[derive(Serialize, Deserialize)]
    /// struct PlayerV2 { name: String, caps: u32 }
    ///
    /// impl Schema for Player {
    ///     const VERSION: u32 = 1;
    ///     type Previous = Initial;
    ///     fn migrate(previous: Initial) -> Self { match previous {} }
    /// }
    /// impl Schema for PlayerV2 {
    ///     const VERSION: u32 = 2;
    ///     type Previous = Player;
    ///     fn migrate(old: Player) -> Self { Self { name: old.name, caps: 0 } }
    /// }
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    /// # let kvs = Executor::local(Arc::new(store), Env::system());
    /// let players = kvs.table::<u64, Player>("players", &Indexes::new()).await?;
    /// players.put(&7, &Player { name: "Saka".into() }).await?;
    ///
    /// let players = kvs.table::<u64, Versioned<PlayerV2>>("players", &Indexes::new()).await?;
    /// players.put(&41, &Versioned(PlayerV2 { name: "Rice".into(), caps: 64 })).await?;
    /// assert_eq!(players.versions().await?, [(1, 1), (2, 1)].into());
    /// assert_eq!(players.upgrade().await?, 1);
    /// assert_eq!(players.versions().await?, [(2, 2)].into());
    /// # Ok::<(), kvs_sort::table::TableError>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`Record`](TableError::Record) if an old record can't be read, or its new form can't be stored. Earlier records
    /// stay upgraded.
    pub async fn upgrade(&self) -> Result<u64, TableError> {
        let this = Self::new(self.entity.clone().with(self.entity.uncached()).without_command());
        let (mut upgraded, mut after) = (0, None);
        loop {
            let began = Instant::now();
            let older = TableCommand::Older { version: T::VERSION, after };
            let page: FoundRecords = this.run(older).await?;
            let is_upgraded = !page.records.is_empty();
            if is_upgraded {
                let records = page.records.into_iter().map(|(key, old)| {
                    let refused = |error| TableError::Record {
                        name: this.entity.name().escape_ascii().to_string(),
                        key: key.to_string(),
                        problem: format!("it can't be upgraded: {error}"),
                    };
                    let new = decode::<Versioned<T>>(&old).and_then(|new| encode(&new));
                    let record: Bytes = new.map_err(refused)?;
                    Ok(Replacement { key, unchanged: Digest::of(&old), record })
                });
                let records = records.collect::<Result<_, TableError>>()?;
                upgraded += this.run::<u64>(TableCommand::Replace { records }).await?;
            }
            after = page.next;
            if after.is_none() {
                return Ok(upgraded);
            }
            if is_upgraded {
                // If no timer thread can be started, skipping the pause is harmless.
                env::after(began.elapsed()).await.ok();
            }
        }
    }
}
