//! Refuses a restore whose keys the ring couldn't serve, before anything is written.

use std::path::Path;

use kvs_core::DbaError;
use kvs_macros::boxed;
use serde::Deserialize;

use super::ArchiveError;
use super::plan::Plan;
use crate::error::Result;
use crate::kvs::{Kvs, Mode};

/// The fields of a ring's status that a restore depends on. An embedded store has none.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Destination {
    cluster_id: Option<String>,
    databases: Vec<ClosedDatabase>,
}

#[derive(Deserialize)]
struct ClosedDatabase {
    /// The target, if the keys of database 0 have moved or are moving.
    to: Option<u8>,
}

impl Kvs {
    /// Fails if the selected keys would arrive in a database that has moved. Returns the id of the
    /// cluster, if there is one and the user may read it.
    #[boxed]
    pub(super) async fn preflight(
        &self,
        path: &Path,
        plan: &Plan,
        replaces: bool,
    ) -> Result<Option<String>> {
        let ring = self.destination().await?;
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
            None => Ok(ring.cluster_id),
        }
    }

    /// Returns the id of the cluster, if the user may read it.
    #[cfg(any(feature = "cluster", feature = "client"))]
    #[boxed]
    pub(super) async fn cluster_id(&self) -> Result<Option<String>, DbaError> {
        Ok(self.destination().await?.cluster_id)
    }

    async fn destination(&self) -> Result<Destination, DbaError> {
        Ok(match &self.mode {
            Mode::Embedded { .. } => Destination::default(),
            #[cfg(feature = "cluster")]
            Mode::Cluster { node, .. } => {
                use crate::cluster::DatabaseState::{Moved, Moving};
                let to = match crate::internal::states::of(self, kvs_core::Database::ZERO) {
                    Moved { to } | Moving { to } => Some(to.number()),
                    _ => None,
                };
                let cluster_id = node.layout().map(|layout| layout.cluster().to_string());
                Destination { cluster_id, databases: vec![ClosedDatabase { to }] }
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
