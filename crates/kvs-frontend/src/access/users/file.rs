//! The file with a node's copy of the users.
//!
//! One flipped bit in it could open the ports to everyone, so it has a checksum, in a second file.

use std::fs;
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use xxhash_rust::xxh3::xxh3_64;

const CHECKSUM_EXTENSION: &str = "sum";

/// Returns the content of `file`, and whether it has a checksum. Fails if the checksum is wrong.
pub(super) fn read(file: &Path) -> io::Result<(Vec<u8>, bool)> {
    let bytes = fs::read(file)?;
    match fs::read(file.with_extension(CHECKSUM_EXTENSION)) {
        Ok(checksum) if checksum == xxh3_64(&bytes).to_be_bytes() => Ok((bytes, true)),
        Ok(_) => Err(io::Error::new(ErrorKind::InvalidData, "the checksum is wrong")),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok((bytes, false)),
        Err(error) => Err(error),
    }
}

/// Replaces `file` and its checksum. A crash leaves the old or the new content, possibly without a checksum.
pub(super) fn write(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let checksum = file.with_extension(CHECKSUM_EXTENSION);
    // Without its checksum, a damaged file would be trusted.
    if read(file).is_ok_and(|(_, has_checksum)| has_checksum) {
        fs::remove_file(&checksum)?;
    }
    write_privately(file, bytes)?;
    write_privately(&checksum, &xxh3_64(bytes).to_be_bytes())
}

/// Replaces `file` atomically. Like every temporary file, it gets the mode 0600.
fn write_privately(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let directory = file.parent().ok_or(ErrorKind::NotFound)?;
    let mut new = tempfile::NamedTempFile::new_in(directory)?;
    new.write_all(bytes)?;
    new.as_file().sync_all()?;
    new.persist(file)?;
    fs::File::open(directory)?.sync_all()
}
