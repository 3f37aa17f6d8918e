//! Directories that belong to another component, such as a search index.

use std::sync::Arc;

use async_trait::async_trait;

use super::access::{Access, Directories};
use super::command::{DirectoryAnswer, DirectoryCommand, Step};
use super::{FileError, Files, Result};

impl Files {
    /// Returns a handle that refuses to change files while the directory contains the file `marker`, and never writes
    /// `marker` itself. `owner` names the owning component in the error.
    ///
    /// This guards against mistakes, not races: the check and the change are separate commands.
    /// See the [module](crate::file) for an example.
    #[must_use]
    pub fn reserved_by(self, marker: &'static str, owner: String) -> Self {
        let Access { directories: inner, name } = self.directory;
        let directories = Arc::new(Reserved { inner, marker, owner });
        Self { directory: Access { directories, name }, ..self }
    }
}

struct Reserved {
    inner: Arc<dyn Directories>,
    marker: &'static str,
    owner: String,
}

#[async_trait]
impl Directories for Reserved {
    async fn run(&self, name: Arc<[u8]>, command: DirectoryCommand) -> Result<DirectoryAnswer> {
        if let Some(file) = command.0.changed_file() {
            let marker = DirectoryCommand(Step::File { name: self.marker.to_owned() });
            if file == self.marker || self.inner.run(name.clone(), marker).await?.file()?.is_some()
            {
                return Err(FileError::Reserved {
                    name: file.to_owned(),
                    owner: self.owner.clone(),
                });
            }
        }
        self.inner.run(name, command).await
    }
}
