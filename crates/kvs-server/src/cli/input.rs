//! Texts and files from outside.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use kvs::limits::VALUE_BYTES_MAX;

use crate::common::error::{Failure, Result};

const STDIN: &str = "standard input";

/// A value as the command line gives it: itself, or for `-` all of the standard input.
pub(crate) fn text(value: String) -> Result<String> {
    if value != "-" {
        return Ok(value);
    }
    let mut bytes = Vec::new();
    let read = io::stdin().take(VALUE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes);
    read.map_err(|source| Failure::input(STDIN, source))?;
    if bytes.len() > VALUE_BYTES_MAX {
        let limit = format!("{STDIN} has more than {VALUE_BYTES_MAX} bytes, the limit of a value");
        return Err(Failure::Refused(limit));
    }
    String::from_utf8(bytes).map_err(|error| {
        let position = error.utf8_error().valid_up_to();
        Failure::Refused(format!("{STDIN} is no text: byte {position} begins no UTF-8 character"))
    })
}

/// A file, or for `-` the standard input, for reading; and its length, where that is known.
pub(crate) fn open(path: &Path) -> Result<(Box<dyn Read + Send>, Option<u64>)> {
    if path == Path::new("-") {
        return Ok((Box::new(io::stdin()), None));
    }
    let failed = |source| Failure::input(path.display().to_string(), source);
    let file = File::open(path).map_err(failed)?;
    let metadata = file.metadata().map_err(failed)?;
    if metadata.is_dir() {
        return Err(failed(io::ErrorKind::IsADirectory.into()));
    }
    let length = metadata.is_file().then_some(metadata.len());
    Ok((Box::new(file), length))
}

/// All of a file, or for `-` of the standard input, if it has no more bytes than `most`.
pub(crate) fn bytes(path: &Path, most: u64) -> Result<Vec<u8>> {
    let (file, _) = open(path)?;
    let mut bytes = Vec::new();
    let read = file.take(most + 1).read_to_end(&mut bytes);
    read.map_err(|source| Failure::input(path.display().to_string(), source))?;
    if bytes.len() as u64 > most {
        let (path, most) = (path.display(), most >> 20);
        return Err(Failure::Refused(format!("{path} has more than {most} MiB: load it in parts")));
    }
    Ok(bytes)
}
