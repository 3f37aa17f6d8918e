//! Room beside the data, for copies of what is in the store.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::Arc;

use super::Store;
use crate::data_dir;
use crate::data_dir::space::DiskReserve;
use crate::error::Result;

/// The folder in the data folder that holds the copies.
const FOLDER: &str = "copies";

/// Where a library that needs plain files keeps a copy of what is in a store: the folder `copies` in the data
/// folder.
///
/// Nothing there is the only one of its kind, so the folder may be deleted while nothing uses the store.
///
/// It doesn't keep the store open: the threads of such a library may outlast the last handle.
#[derive(Clone)]
pub struct Copies(Option<Arc<DiskReserve>>);

impl Copies {
    /// Copies that are kept in memory.
    pub fn in_memory() -> Self {
        Self(None)
    }

    /// The folder `name` for a copy, which is made if it isn't there. `None` if the copy has to be in memory, as the
    /// store is, or is elsewhere.
    pub fn folder(&self, name: &str) -> Result<Option<PathBuf>> {
        let Some(data) = self.0.as_ref().and_then(|disk| disk.folder()) else { return Ok(None) };
        let path = data.join(FOLDER).join(name);
        match fs::create_dir_all(&path) {
            Ok(()) => Ok(Some(path)),
            Err(error) => Err(data_dir::problem(&path, "it can't be created", error)),
        }
    }

    /// Removes the folders of all copies but those whose name `is_needed`.
    pub fn retain(&self, is_needed: impl Fn(&str) -> bool) -> Result<()> {
        let Some(data) = self.0.as_ref().and_then(|disk| disk.folder()) else { return Ok(()) };
        let copies = data.join(FOLDER);
        let removed = || -> io::Result<()> {
            for copy in fs::read_dir(&copies)? {
                let copy = copy?;
                if !is_needed(&copy.file_name().to_string_lossy()) {
                    fs::remove_dir_all(copy.path())?;
                }
            }
            Ok(())
        };
        match removed() {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(data_dir::problem(&copies, "what is of no use there can't be removed", error))
            }
            _ => Ok(()),
        }
    }

    /// Checks that `bytes` more leave the disk enough room for the store.
    ///
    /// # Errors
    /// [`DiskFull`](crate::DbaError::DiskFull), before anything is written.
    pub fn check_room(&self, bytes: usize) -> Result<()> {
        match &self.0 {
            Some(disk) => disk.check_external(bytes),
            None => Ok(()),
        }
    }
}

impl Store {
    /// Where copies of what is in this store may be kept.
    pub fn copies(&self) -> Copies {
        Copies(Some(self.disk.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_ends_before_the_copies_of_it() {
        let store = Store::memory();
        let (copies, engine) = (store.copies(), Arc::downgrade(&store.engine));
        drop(store);
        assert!(engine.upgrade().is_none());
        copies.check_room(1).unwrap();
    }
}
