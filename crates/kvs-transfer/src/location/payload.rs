//! The bytes that are stored for an archive.

use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::path::Path;

use xxhash_rust::xxh3::Xxh3;

use super::KeyFile;
use super::local::{COPY_BUFFER_BYTES, detached};

/// Why a copy doesn't count as stored.
pub(super) const ALTERED: &str =
    "the new archive was damaged when it was read back, so it was discarded; check the destination";

/// A stream of known size, which can be read once. Reading it blocks.
pub struct Payload {
    pub size: u64,
    pub(super) reader: Box<dyn Read + Send>,
}

impl Payload {
    /// Opens a local archive. With a key, it is encrypted while it is read, which needs no disk space.
    pub async fn open(archive: &Path, keys: Option<&KeyFile>) -> io::Result<Self> {
        let (archive, keys) = (archive.to_owned(), keys.cloned());
        detached(move || {
            let file = File::open(archive)?;
            let plain = Self { size: file.metadata()?.len(), reader: Box::new(file) };
            match keys {
                Some(keys) => keys.encrypt(plain),
                None => Ok(plain),
            }
        })
        .await
    }

    /// Writes all bytes to `output`.
    pub fn copy_to(self, output: &mut impl Write) -> io::Result<()> {
        io::copy(&mut BufReader::with_capacity(COPY_BUFFER_BYTES, self.reader), output).map(drop)
    }
}

impl From<Vec<u8>> for Payload {
    fn from(bytes: Vec<u8>) -> Self {
        Self { size: bytes.len() as u64, reader: Box::new(io::Cursor::new(bytes)) }
    }
}

/// A stream that keeps the checksum of what has been read, so that a copy can be compared with its source.
pub(super) struct Checksummed {
    reader: Box<dyn Read + Send>,
    hasher: Box<Xxh3>,
}

impl Checksummed {
    pub(super) fn new(reader: Box<dyn Read + Send>) -> Self {
        Self { reader, hasher: Box::default() }
    }

    pub(super) fn checksum(&self) -> u128 {
        self.hasher.digest128()
    }

    /// Writes the remaining bytes to `output`, and returns the checksum.
    pub(super) fn copy_to(mut self, output: &mut dyn Write) -> io::Result<u128> {
        io::copy(&mut BufReader::with_capacity(COPY_BUFFER_BYTES, &mut self), output)?;
        Ok(self.checksum())
    }
}

impl Read for Checksummed {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.reader.read(buffer)?;
        self.hasher.update(buffer.get(..count).unwrap_or_default());
        Ok(count)
    }
}
