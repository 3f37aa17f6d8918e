//! The errors of the reader.

use std::io;

pub(super) type Result<T = ()> = std::result::Result<T, RdbError>;

/// The reason that a file or a payload can't be read to its end.
#[derive(Debug)]
pub(super) enum RdbError {
    /// The operating system failed to read the file.
    Io(io::Error),
    /// The input ends in the middle of a value.
    Truncated,
    /// The input breaks this rule of the format.
    Corrupt(&'static str),
    /// The input contains this, which the reader can't even skip.
    Unsupported(String),
    /// The consumer of the records wants no more of them.
    Stopped,
}

impl From<io::Error> for RdbError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof => Self::Truncated,
            _ => Self::Io(error),
        }
    }
}

/// Fails with [`RdbError::Corrupt`] unless `holds`.
pub(super) fn ensure(holds: bool, problem: &'static str) -> Result {
    if holds { Ok(()) } else { Err(RdbError::Corrupt(problem)) }
}
