//! The file that an archive is written to.

use std::fs::File;
use std::io::{self, BufWriter, Seek, SeekFrom, Write};

/// A file that takes all that comes after its first error, and keeps nothing of it: the zip library finishes an
/// archive that is given up as well, and would tell the standard error that it can't.
pub(super) struct Outlet {
    file: BufWriter<File>,
    has_failed: bool,
    /// Where the next byte goes, and where the file ends: devices don't know.
    position: u64,
    end: u64,
}

impl Outlet {
    pub(super) fn new(file: File) -> Self {
        Self { file: BufWriter::new(file), has_failed: false, position: 0, end: 0 }
    }

    /// The file, if all is in it.
    pub(super) fn into_file(self) -> io::Result<File> {
        if self.has_failed {
            return Err(io::Error::other("it could not be written"));
        }
        self.file.into_inner().map_err(io::Error::from)
    }

    fn unless_failed<T>(
        &mut self,
        work: impl FnOnce(&mut BufWriter<File>) -> io::Result<T>,
    ) -> io::Result<()> {
        if self.has_failed {
            return Ok(());
        }
        work(&mut self.file).map(drop).inspect_err(|_| self.has_failed = true)
    }
}

impl Write for Outlet {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.unless_failed(|file| file.write_all(bytes))?;
        self.position += bytes.len() as u64;
        self.end = self.end.max(self.position);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.unless_failed(Write::flush)
    }
}

impl Seek for Outlet {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(position) => position,
            SeekFrom::End(by) => self.end.saturating_add_signed(by),
            SeekFrom::Current(by) => self.position.saturating_add_signed(by),
        };
        if position != self.position {
            self.unless_failed(|file| file.seek(SeekFrom::Start(position)))?;
            self.position = position;
        }
        Ok(position)
    }
}
