//! A temporary copy of all rows, so that a full scan doesn't block writers.
//!
//! The copy is a sequence of rows in an unlinked file, which disappears when it is closed:
//!
//! ```text
//! ┌──────────────────────┬────────────────────────┬─────┬───────┐
//! │ key length: u64, LE  │ value length: u64, LE  │ key │ value │
//! └──────────────────────┴────────────────────────┴─────┴───────┘
//! ```

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, ErrorKind, Read, Seek, Write};
use std::path::Path;

use crate::data_dir::ok_if_missing;
use crate::engine::Visit;

/// The file's name until it is unlinked.
const NAME: &str = "fs.copy";

/// A copy that is being written.
pub(super) struct CopyWriter {
    file: BufWriter<File>,
    rows: u64,
}

impl CopyWriter {
    /// Creates an empty copy in the given directory.
    pub(super) fn begin(dir: &Path) -> io::Result<Self> {
        Ok(Self { file: BufWriter::new(unnamed(&dir.join(NAME))?), rows: 0 })
    }

    pub(super) fn add(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        for bytes in [key, value] {
            self.file.write_all(&(bytes.len() as u64).to_le_bytes())?;
        }
        self.file.write_all(key)?;
        self.file.write_all(value)?;
        self.rows += 1;
        Ok(())
    }

    /// Rewinds the copy for reading.
    pub(super) fn finish(self) -> io::Result<CopyReader> {
        let mut file = self.file.into_inner()?;
        file.rewind()?;
        Ok(CopyReader { file: BufReader::new(file), left: self.rows })
    }
}

/// A finished copy, read in insertion order.
pub(super) struct CopyReader {
    file: BufReader<File>,
    left: u64,
}

impl CopyReader {
    /// Visits the rows until `visit` breaks.
    pub(super) fn visit(mut self, visit: Visit<'_>) -> io::Result<()> {
        while let Some(left) = self.left.checked_sub(1) {
            self.left = left;
            let [key, value] = [self.length()?, self.length()?];
            let (key, value) = (self.bytes(key)?, self.bytes(value)?);
            if visit(&key, &value).is_break() {
                break;
            }
        }
        Ok(())
    }

    fn length(&mut self) -> io::Result<u64> {
        let mut length = [0; 8];
        self.file.read_exact(&mut length)?;
        Ok(u64::from_le_bytes(length))
    }

    fn bytes(&mut self, length: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        match self.file.by_ref().take(length).read_to_end(&mut bytes)? as u64 == length {
            true => Ok(bytes),
            false => Err(ErrorKind::UnexpectedEof.into()),
        }
    }
}

/// Creates an empty file at `path` and unlinks it immediately.
fn unnamed(path: &Path) -> io::Result<File> {
    loop {
        let created = File::options().create_new(true).read(true).write(true).open(path);
        // This unlinks the new file, a leftover from a crash, or a file that a concurrent scan is about to unlink.
        ok_if_missing(fs::remove_file(path))?;
        match created {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            created => return created,
        }
    }
}
