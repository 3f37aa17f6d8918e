//! Routes the commands of directories of files.

use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::env::Env;
use kvs_core::file::{Directories, DirectoryAnswer, DirectoryCommand, FileError, Files};
use kvs_core::{CallOptions, Dba};

use crate::executor::Executor;
use crate::registry::Command;
use crate::routing::Entities;

impl Executor {
    /// Returns a handle to the directory `name`, whose files keep their chunks in `chunks`.
    pub fn files(&self, name: impl Into<Vec<u8>>, chunks: Arc<dyn Dba>, env: Env) -> Files {
        Files::over(self.directories(), chunks, name, env)
    }

    /// Returns what runs the commands of directories. With that of a transaction, a write to a file commits together with the
    /// transaction's other commands.
    ///
    /// ```
    /// # use std::sync::Arc;
    /// # use kvs_consistency::Executor;
    /// # use kvs_core::{CallOptions, RowKind, Store, entity::LocalEntities, env::Env, file::FileError};
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// # let store = Store::memory();
    /// # let kvs = Executor::local(Arc::new(LocalEntities::new(Arc::new(store.rows(RowKind::Entity)))), Env::system());
    /// let files = kvs.files("saves", Arc::new(store.rows(RowKind::Chunk)), Env::system());
    /// let step = kvs.transaction(["saves"], &CallOptions::default()).await?;
    /// files.clone().committing_through(step.directories()).create("ann").await?;
    /// step.commit().await?;
    /// assert_eq!(files.size("ann").await?, 0);
    /// # Ok::<(), FileError>(()) }).unwrap();
    /// ```
    pub fn directories(&self) -> Arc<dyn Directories> {
        Arc::new(EntityDirectories(self.router()))
    }
}

struct EntityDirectories(Arc<dyn Entities>);

#[async_trait]
impl Directories for EntityDirectories {
    async fn run(
        &self,
        name: Arc<[u8]>,
        command: DirectoryCommand,
    ) -> Result<DirectoryAnswer, FileError> {
        let command = Command::Directory(command);
        Ok(self.0.run(&name, command, &CallOptions::default()).await?.take()?)
    }
}
