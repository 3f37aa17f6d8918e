//! The place where an engine keeps its files, as a repair sees it.

use std::io;
use std::path::{Path, PathBuf};

use super::{Engine, EngineError, EngineResult};
use crate::data_dir::repair;
use crate::data_dir::sync_position::{self, Loss};
use crate::error::Result;

/// A data directory, or a simulated one. It outlives its engine, so that a store can replace a damaged engine with a *spare*
/// that holds a copy of the readable rows. All methods may block.
pub trait Volume: Send + Sync {
    /// Returns what was found missing when the engine was opened.
    fn loss(&self) -> Loss;

    /// Resets [`loss`](Self::loss), once the caller has handled it.
    fn forget_loss(&self) -> io::Result<()>;

    /// Returns the second copy of the vital rows, if there is one.
    fn read_vital(&self) -> Option<Vec<u8>>;

    /// Durably appends to that copy, or replaces it atomically.
    fn write_vital(&self, bytes: &[u8], appends: bool) -> io::Result<()>;

    /// Creates an empty spare engine, in place of any earlier one.
    fn create_spare(&self) -> EngineResult<Box<dyn Engine>>;

    /// Deletes a closed spare.
    fn remove_spare(&self) -> io::Result<()>;

    /// Atomically sets the engine's files aside, and puts those of the spare in their place. Both must be closed.
    fn install_spare(&self) -> io::Result<()>;

    /// Opens the engine again.
    fn open(&self) -> EngineResult<Box<dyn Engine>>;

    /// Deletes the files that were set aside.
    fn remove_damaged(&self) -> io::Result<()>;
}

/// Opens an engine in a data directory.
type Open = dyn Fn(&Path) -> Result<Box<dyn Engine>> + Send + Sync;

/// The volume of a real engine.
pub(super) struct Directory {
    pub(super) path: PathBuf,
    pub(super) engine: &'static str,
    /// `None` for an engine that can't be rebuilt.
    pub(super) open: Option<Box<Open>>,
}

impl Directory {
    /// Returns the volume of an `engine` in `path`, which `open` can open again.
    #[cfg(any(feature = "fjall", feature = "rocksdb"))]
    pub(super) fn of<E: Engine>(
        engine: &E,
        path: &Path,
        open: impl Fn(&Path) -> Result<E> + Send + Sync + 'static,
    ) -> Box<dyn Volume> {
        let open: Box<Open> = Box::new(move |path| Ok(Box::new(open(path)?)));
        Box::new(Self { path: path.to_owned(), engine: engine.name(), open: Some(open) })
    }

    fn open_in(&self, path: &Path) -> EngineResult<Box<dyn Engine>> {
        let unsupported = || EngineError::read("this engine can't be rebuilt");
        self.open.as_ref().ok_or_else(unsupported)?(path).map_err(EngineError::read)
    }
}

impl Volume for Directory {
    fn loss(&self) -> Loss {
        sync_position::loss(&self.path)
    }

    fn forget_loss(&self) -> io::Result<()> {
        sync_position::forget_loss(&self.path)
    }

    fn read_vital(&self) -> Option<Vec<u8>> {
        repair::read_vital(&self.path)
    }

    fn write_vital(&self, bytes: &[u8], appends: bool) -> io::Result<()> {
        repair::write_vital(&self.path, bytes, appends)
    }

    fn create_spare(&self) -> EngineResult<Box<dyn Engine>> {
        self.remove_spare().map_err(EngineError::read)?;
        self.open_in(&repair::spare(&self.path))
    }

    fn remove_spare(&self) -> io::Result<()> {
        repair::remove_spare(&self.path)
    }

    fn install_spare(&self) -> io::Result<()> {
        repair::install_spare(&self.path, self.engine)
    }

    fn open(&self) -> EngineResult<Box<dyn Engine>> {
        self.open_in(&self.path)
    }

    fn remove_damaged(&self) -> io::Result<()> {
        repair::remove_damaged(&self.path)
    }
}
