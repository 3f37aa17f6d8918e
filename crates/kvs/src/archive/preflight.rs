//! Refuses a restore before anything is written: if the ring couldn't serve its keys, or if it would overwrite data unasked.

use std::future::ready;
use std::path::Path;

use futures_util::TryStreamExt;
use kvs_consistency::internal::remaining_names;
use kvs_core::{BoxStream, Database, DbaError, Key};
use kvs_macros::boxed;
use serde::Deserialize;

use super::ArchiveError;
use super::plan::Plan;
use super::selection::ExistingData;
use crate::error::Result;
use crate::kvs::{Kvs, Mode};

/// The fields of a ring's status that a restore depends on. An embedded store has none.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Destination {
    databases: Vec<ClosedDatabase>,
}

#[derive(Deserialize)]
struct ClosedDatabase {
    /// The target, if the keys of database 0 have moved or are moving.
    to: Option<u8>,
}

impl Kvs {
    /// Fails if the selected keys would arrive in a database that has moved, or if the store must be empty and isn't.
    #[boxed]
    pub(super) async fn preflight(
        &self,
        path: &Path,
        plan: &Plan,
        existing: ExistingData,
    ) -> Result<()> {
        let (ring, replaces) = (self.destination().await?, existing == ExistingData::Delete);
        // These restores also take the move back.
        let resets_settings = plan.has_redis_settings || replaces && !plan.selection.is_partial();
        let target = ring.databases.iter().find_map(|it| it.to);
        let moved = target.filter(|_| plan.has_movable_keys && !resets_settings).map(|to| {
            format!(
                "its keys belong to database 0, which has moved to database {to}, so no client would see them; replace all \
                 data instead, or reopen database 0 with `kvs ring redis-database {to}`"
            )
        });
        match moved {
            Some(problem) => Err(ArchiveError::Refused { path: path.to_owned(), problem }.into()),
            None if existing == ExistingData::Refuse && self.has_data().await? => {
                Err(ArchiveError::NotEmpty { path: path.to_owned() }.into())
            }
            None => Ok(()),
        }
    }

    /// Returns whether any database has a key or a record. Users, scripts and settings don't count. [`load`](Self::load) refuses such a store.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = kvs::Kvs::memory();
    /// assert!(!kvs.has_data().await?);
    /// kvs.increment("goals", 1).await?;
    /// assert!(kvs.has_data().await?);
    /// # Ok::<(), kvs::Error>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Fails if a cluster can't list all its keys, for example during a restore.
    #[boxed]
    pub async fn has_data(&self) -> Result<bool, DbaError> {
        self.has_data_among(self.database(Database::ZERO).keys(b"")).await
    }

    /// Like [`has_data`](Self::has_data), with the caller's listing of the records.
    pub(super) async fn has_data_among(
        &self,
        records: BoxStream<'static, Key>,
    ) -> Result<bool, DbaError> {
        // The servers' own entities have an empty key.
        let mut names = remaining_names(&self.entities().all_databases(), b"")
            .try_filter(|found| ready(!Database::split(&found.name).1.is_empty()));
        let mut records = records.try_filter(|key| ready(!crate::internal::is_script(key)));
        Ok(names.try_next().await?.is_some() || records.try_next().await?.is_some())
    }

    async fn destination(&self) -> Result<Destination, DbaError> {
        Ok(match &self.mode {
            Mode::Embedded { .. } => Destination::default(),
            #[cfg(feature = "cluster")]
            Mode::Cluster { .. } => {
                use crate::cluster::DatabaseState::{Moved, Moving};
                let to = match crate::internal::states::of(self, kvs_core::Database::ZERO) {
                    Moved { to } | Moving { to } => Some(to.number()),
                    _ => None,
                };
                Destination { databases: vec![ClosedDatabase { to }] }
            }
            #[cfg(feature = "client")]
            Mode::Client(servers) => match servers.ring_status().await {
                Ok(status) => serde_json::from_str(&status).unwrap_or_default(),
                Err(error) if error.is_retryable() => return Err(error),
                // A user who may not read the status can still restore.
                Err(_) => Destination::default(),
            },
        })
    }
}
