//! Calls on the store as a whole: compaction, shutdown and readiness.

use kvs_core::{Compact, Ready};
use kvs_macros::boxed;

use crate::error::Result;
use crate::kvs::{Kvs, Mode};

impl Kvs {
    /// Reclaims disk space from deleted and overwritten data. A cluster node compacts only itself, and a client
    /// connection compacts the first node that it can reach. This may take minutes; reads and writes continue. Dropping
    /// the future stops the compaction after the part in progress.
    ///
    /// It first garbage-collects the rows of deleted entities, and removes deleted documents from the files of search indexes. A
    /// cluster node does that for the buckets and indexes that it owns.
    #[boxed]
    pub async fn compact(&self) -> Result<()> {
        #[cfg(feature = "search")]
        if !self.is_client() {
            self.purge_indexes().await;
        }
        match &self.mode {
            Mode::Embedded { store, entities, .. } => {
                kvs_consistency::collect_garbage(entities, &self.env).await;
                Ok(store.compact().await?)
            }
            #[cfg(feature = "cluster")]
            Mode::Cluster { node, .. } => {
                kvs_consistency::collect_garbage(&*node.entities(), &self.env).await;
                Ok(node.compact().await?)
            }
            #[cfg(feature = "client")]
            Mode::Client(servers) => Ok(servers.compact().await?),
        }
    }

    /// Shuts down a cluster node gracefully, and stops background work on full-text indexes. Apart from that work,
    /// embedded stores and client connections need no shutdown: they close when their last handle is dropped.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let kvs = kvs::Kvs::memory();
    /// kvs.shutdown().await;
    /// # });
    /// ```
    #[boxed]
    pub async fn shutdown(&self) {
        #[cfg(feature = "search")]
        if let Mode::Embedded { .. } = self.mode {
            for database in kvs_core::Database::all() {
                self.indexes.of(database).close().await;
            }
        }
        #[cfg(feature = "cluster")]
        if let Some(node) = self.node() {
            node.shutdown().await;
        }
    }

    /// Returns `Ok` if the store serves reads and writes, and otherwise the error that they would get. A cluster node
    /// is ready only once it has also received all the data assigned to it.
    pub async fn ready(&self) -> Result<()> {
        match &self.mode {
            Mode::Embedded { store, .. } => Ok(store.ready().await?),
            #[cfg(feature = "cluster")]
            Mode::Cluster { node, .. } => {
                Ok(node.ready().await.map_err(kvs_core::DbaError::from)?)
            }
            #[cfg(feature = "client")]
            Mode::Client(servers) => Ok(servers.ready().await?),
        }
    }

    /// Returns the name of the storage backend, such as `rocksdb`, or `cluster` for a cluster node or a client
    /// connection.
    pub fn backend_name(&self) -> &'static str {
        match &self.mode {
            Mode::Embedded { store, .. } => store.engine_name(),
            #[cfg(feature = "cluster")]
            Mode::Cluster { .. } => "cluster",
            #[cfg(feature = "client")]
            Mode::Client(_) => "cluster",
        }
    }
}
