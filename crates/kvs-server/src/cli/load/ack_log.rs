//! The `--acknowledged` file, which lets a later check verify that no acknowledged record was lost.

use std::cell::RefCell;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use kvs_frontend::error::{Failure, Result};

/// A log with one acknowledged key per line. It does nothing if no file was given.
pub(super) struct AckLog {
    file: Option<(PathBuf, File)>,
    failed: RefCell<Option<io::Error>>,
}

impl AckLog {
    /// Creates or truncates the file at `path`, if given.
    pub(super) fn create(path: Option<&Path>) -> Result<Self> {
        let create = |path: &Path| match File::create(path) {
            Ok(file) => Ok((path.to_owned(), file)),
            Err(source) => Err(write_error(path, source)),
        };
        Ok(Self { file: path.map(create).transpose()?, failed: RefCell::default() })
    }

    /// Appends `key`. The write is unbuffered, so it survives if this process is killed. [`Self::check`] reports any
    /// error.
    pub(super) fn append(&self, key: &str) {
        let Some((_, mut file)) = self.file.as_ref().map(|(path, file)| (path, file)) else {
            return;
        };
        if let Err(error) = file.write_all(format!("{key}\n").as_bytes()) {
            self.failed.borrow_mut().get_or_insert(error);
        }
    }

    /// Returns the first write error, if any.
    pub(super) fn check(&self) -> Result {
        match (&self.file, self.failed.take()) {
            (Some((path, _)), Some(error)) => Err(write_error(path, error)),
            _ => Ok(()),
        }
    }
}

fn write_error(path: &Path, source: io::Error) -> Failure {
    Failure::input(format!("--acknowledged: cannot write {}", path.display()), source)
}
