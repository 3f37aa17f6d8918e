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

    /// Returns what runs the commands of directories.
    #[doc(hidden)]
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
