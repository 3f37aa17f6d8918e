//! The bytes that are stored for an archive.

use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::path::Path;

use super::KeyFile;
use super::local::{COPY_BUFFER_BYTES, detached};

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
