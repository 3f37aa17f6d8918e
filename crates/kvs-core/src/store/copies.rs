//! Disk space next to the store for local file copies of its data.

use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use super::Store;
use crate::data_dir;
use crate::data_dir::space::DiskReserve;
use crate::env::private;
use crate::error::Result;

/// The subdirectory of the data directory that holds the copies.
const DIRECTORY: &str = "copies";

/// The `copies` subdirectory of the data directory, where a library that needs plain files caches data from the store.
///
/// Everything in it can be rebuilt, so it may be deleted while the store is closed.
///
/// This handle doesn't keep the store open, because such a library's threads may outlive the last store handle.
#[derive(Clone)]
pub struct Copies(Option<Arc<DiskReserve>>);

impl Copies {
    /// Creates a handle whose copies must be kept in memory.
    pub fn in_memory() -> Self {
        Self(None)
    }

    /// Returns the directory for the copy `name`, creating it if necessary. Returns `None` if the copy must be kept in
    /// memory because the store is in memory or remote.
    pub fn folder(&self, name: &str) -> Result<Option<PathBuf>> {
        let Some(data) = self.0.as_ref().and_then(|disk| disk.folder()) else { return Ok(None) };
        let path = data.join(DIRECTORY).join(name);
        match private::create_dir_all(&path) {
            Ok(()) => Ok(Some(path)),
            Err(error) => Err(data_dir::problem(&path, "can't be created", error)),
        }
    }

    /// Returns whether the copies are in the data directory of a node.
    #[doc(hidden)]
    pub fn are_of_node(&self) -> bool {
        self.0.as_ref().and_then(|disk| disk.folder()).is_some_and(data_dir::repair::is_of_node)
    }

    /// Removes every copy for whose name `is_needed` returns false.
    pub fn retain(&self, is_needed: impl Fn(&str) -> bool) -> Result<()> {
        let Some(data) = self.0.as_ref().and_then(|disk| disk.folder()) else { return Ok(()) };
        let copies = data.join(DIRECTORY);
        let removed = || -> io::Result<()> {
            for copy in fs::read_dir(&copies)? {
                let copy = copy?;
                if !is_needed(&copy.file_name().to_string_lossy()) {
                    fs::remove_dir_all(copy.path())?;
                }
            }
            Ok(())
        };
        data_dir::ok_if_missing(removed())
            .map_err(|error| data_dir::problem(&copies, "can't remove unused copies", error))
    }

    /// Checks that writing `bytes` more would leave the store's disk reserve intact.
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
    /// Returns the location for copies of this store's data.
    pub fn copies(&self) -> Copies {
        Copies(Some(self.disk.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_do_not_keep_the_store_open() {
        let store = Store::memory();
        let (copies, engine) = (store.copies(), Arc::downgrade(&store.engine));
        drop(store);
        assert!(engine.upgrade().is_none());
        copies.check_room(1).unwrap();
    }
}
