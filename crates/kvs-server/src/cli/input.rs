//! Reads values from arguments, local files and stdin.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use kvs::limits::VALUE_BYTES_MAX;
use kvs_frontend::error::{Failure, Result};
use kvs_transfer::records::Source;

const STDIN: &str = "standard input";

/// Returns the argument itself, or all of stdin if the argument is `-`.
pub(crate) fn text(value: String) -> Result<String> {
    if value != "-" {
        return Ok(value);
    }
    let mut bytes = Vec::new();
    let read = io::stdin().take(VALUE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes);
    read.map_err(|source| Failure::input(STDIN, source))?;
    if bytes.len() > VALUE_BYTES_MAX {
        let limit = format!("{STDIN} exceeds the value size limit of {VALUE_BYTES_MAX} bytes");
        return Err(Failure::Refused(limit));
    }
    String::from_utf8(bytes).map_err(|error| {
        let position = error.utf8_error().valid_up_to();
        Failure::Refused(format!("{STDIN} is not valid UTF-8 (at byte {position})"))
    })
}

/// Opens a file, or stdin for `-`. Also returns its length, if known.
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

/// Opens a file of records, or stdin for `-`. A pipe is copied, because it can be read only once.
pub(crate) fn source(path: &Path) -> Result<Source> {
    let name = path.display().to_string();
    match open(path)? {
        (_, Some(_)) => {
            Source::open(&name, File::open(path).map_err(|error| Failure::input(&name, error))?)
        }
        (stream, None) => Source::spool(&name, stream),
    }
}

/// Reads a whole file, or stdin for `-`. Fails if it is larger than `bytes_max`.
pub(crate) fn bytes(path: &Path, bytes_max: u64) -> Result<Vec<u8>> {
    let (file, _) = open(path)?;
    let mut bytes = Vec::new();
    let read = file.take(bytes_max + 1).read_to_end(&mut bytes);
    read.map_err(|source| Failure::input(path.display().to_string(), source))?;
    if bytes.len() as u64 > bytes_max {
        let (path, mib) = (path.display(), bytes_max >> 20);
        return Err(Failure::Refused(format!(
            "{path} is larger than {mib} MiB; split it and load the parts separately"
        )));
    }
    Ok(bytes)
}
