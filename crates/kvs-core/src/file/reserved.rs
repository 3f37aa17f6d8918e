//! Directories that belong to another component, such as a search index.

use std::sync::Arc;

use super::access::Access;
use super::command::{DirectoryCommand, Step};
use super::{FileError, Files, Result};

impl Files {
    /// Returns a handle that refuses to change files while the directory contains the file `marker`, and never writes
    /// `marker` itself. `owner` names the owning component in the error.
    ///
    /// This guards against mistakes, not races: the check and the change are separate commands.
    /// See the [module](crate::file) for an example.
    #[must_use]
    pub fn reserved_by(self, marker: &'static str, owner: String) -> Self {
        let reservation = Some(Arc::new(Reservation { marker, owner }));
        Self { directory: Access { reservation, ..self.directory }, ..self }
    }
}

pub(super) struct Reservation {
    marker: &'static str,
    owner: String,
}

impl Reservation {
    /// Refuses a change to `file` if the directory is reserved.
    pub(super) async fn check(&self, directory: &Access, file: &str) -> Result<()> {
        let marker = DirectoryCommand(Step::File { name: self.marker.to_owned() });
        let Access { directories, name, .. } = directory;
        if file == self.marker || directories.run(name.clone(), marker).await?.file()?.is_some() {
            return Err(FileError::Reserved { name: file.to_owned(), owner: self.owner.clone() });
        }
        Ok(())
    }
}
