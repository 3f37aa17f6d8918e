//! Opens an RDB file, and reads it on a thread of its own.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::mem;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use kvs::env::in_background;
use kvs_frontend::error::{Failure, Result};
use tokio::sync::mpsc;

use super::error::RdbError;
use super::file::{self, HEADER_BYTES, Preamble};
use super::input::Input;
use super::record::Record;
use crate::gzip;
use crate::progress::Progress;

/// A batch ends at this number of records, or once its elements reach either of the next two limits.
const BATCH_RECORDS: usize = 1_024;
const BATCH_ELEMENTS: usize = 20_000;
const BATCH_BYTES: usize = 1 << 20;
const BUFFER_BYTES: usize = 256 << 10;

const SAVE_INSTEAD: &str = "start Redis on it, run SAVE, and import dump.rdb";

/// An RDB file that can be read several times. It stays open, so Redis may replace it with a newer one at any time.
#[doc(hidden)]
pub struct Source {
    pub name: String,
    pub bytes: u64,
    file: Arc<File>,
}

/// Returns whether `path` is a regular file that starts like an RDB file.
pub fn is_rdb_file(path: &Path) -> bool {
    path.is_file() && File::open(path).is_ok_and(|mut file| header("", &mut file).is_ok())
}

impl Source {
    /// Opens a file, or stdin for `-`. A pipe or a gzip file is copied to a temporary file.
    ///
    /// # Errors
    /// If it isn't an RDB file, the error says what it seems to be.
    pub fn open(path: &Path) -> Result<Self> {
        let is_stdin = path == Path::new("-");
        let name = if is_stdin { "standard input".to_owned() } else { path.display().to_string() };
        let failed = |error| Failure::input(format!("cannot read the RDB file {name}"), error);
        if path.is_dir() {
            return Err(Failure::Refused(format!(
                "{name} is a directory, not an RDB file. If it is an appendonlydir, {SAVE_INSTEAD}"
            )));
        }
        let file = match is_stdin {
            true => spool(&name, io::stdin())?,
            false if is_rdb_file(path) => File::open(path).map_err(failed)?,
            false => spool(&name, File::open(path).map_err(failed)?)?,
        };
        let bytes = file.metadata().map_err(failed)?.len();
        Ok(Self { name, bytes, file: Arc::new(file) })
    }

    pub(super) fn of_file(name: String, bytes: u64, file: Arc<File>) -> Self {
        Self { name, bytes, file }
    }

    fn reader(&self) -> Reader {
        Reader { file: self.file.clone(), offset: 0 }
    }

    pub(super) fn preamble(&self) -> Result<Preamble> {
        let mut reader = BufReader::new(self.reader());
        let mut input = Input::new(&mut reader);
        file::preamble(&mut input).map_err(|error| failure(&self.name, error, input.offset))
    }

    /// Starts reading from the beginning. `progress` counts bytes.
    pub(super) fn batches(&self, now_ms: u64, progress: &Progress) -> Batches {
        let (sender, receiver) = mpsc::channel(2);
        let (name, file, progress) = (self.name.clone(), self.reader(), progress.clone());
        in_background(move || {
            let mut reader = BufReader::with_capacity(BUFFER_BYTES, progress.reader(file));
            let mut input = Input::new(&mut reader);
            let (mut batch, mut elements, mut bytes) = (Vec::new(), 0, 0);
            let mut sink = |record: Record| {
                match &record {
                    Record::Part(part) => {
                        (elements, bytes) = (
                            elements + part.elements.len(),
                            bytes + part.bytes + part.key.name.len(),
                        )
                    }
                    Record::Loss(_, name) => bytes += name.len(),
                }
                batch.push(record);
                if batch.len() < BATCH_RECORDS && elements < BATCH_ELEMENTS && bytes < BATCH_BYTES {
                    return Ok(());
                }
                (elements, bytes) = (0, 0);
                sender.blocking_send(Ok((mem::take(&mut batch), false))).or(Err(RdbError::Stopped))
            };
            let read = file::read(&mut input, now_ms, &mut sink);
            let last = read.map(|()| (batch, true));
            // The receiver may have stopped.
            let _ = sender.blocking_send(last.map_err(|error| failure(&name, error, input.offset)));
        });
        Batches { receiver, is_done: false }
    }
}

/// Reads at its own offset, so that the thread of an abandoned pass can't disturb the next one.
struct Reader {
    file: Arc<File>,
    offset: u64,
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.file.read_at(buffer, self.offset)?;
        self.offset += length as u64;
        Ok(length)
    }
}

/// The records of one pass over a file.
pub(super) struct Batches {
    /// Each batch says whether it is the last one.
    receiver: mpsc::Receiver<Result<(Vec<Record>, bool)>>,
    is_done: bool,
}

impl Batches {
    pub(super) async fn next(&mut self) -> Result<Option<Vec<Record>>> {
        if self.is_done {
            return Ok(None);
        }
        let stopped = || Failure::Refused("the thread that reads the file has stopped".to_owned());
        let (batch, is_last) = self.receiver.recv().await.ok_or_else(stopped)??;
        self.is_done = is_last;
        Ok(Some(batch))
    }
}

/// Reads the first bytes, which must be those of an RDB file.
fn header(name: &str, input: &mut dyn Read) -> Result<Vec<u8>> {
    let mut start = Vec::new();
    let read = input.take(HEADER_BYTES as u64).read_to_end(&mut start);
    read.map_err(|error| Failure::input(format!("cannot read {name}"), error))?;
    if file::version(&start).is_some() { Ok(start) } else { Err(other_format(name, &start)) }
}

fn spool(name: &str, input: impl Read) -> Result<File> {
    let failed = |error| Failure::input(format!("cannot copy {name} to a temporary file"), error);
    let (_, mut input) = gzip::open(input).map_err(failed)?;
    let start = header(name, &mut input)?;
    let mut copy = tempfile::tempfile().map_err(failed)?;
    io::copy(&mut start.as_slice().chain(input), &mut copy).map_err(failed)?;
    Ok(copy)
}

fn other_format(name: &str, start: &[u8]) -> Failure {
    let compressed =
        |tool| format!("is compressed; unpack it first, or run `{tool} -dc FILE | kvs import -`");
    let problem = match start {
        [] => "is empty".to_owned(),
        [0x1F, 0x8B, ..] => compressed("gzip"),
        [0x28, 0xB5, 0x2F, 0xFD, ..] => compressed("zstd"),
        [0xFD, b'7', b'z', b'X', b'Z', ..] => compressed("xz"),
        [b'B', b'Z', b'h', ..] => compressed("bzip2"),
        [b'P', b'K', 3, 4, ..] => {
            "is a zip file; unpack it first, or use `kvs dump load` for a backup of kvs".to_owned()
        }
        [b'*', b'0'..=b'9', ..] | [b'#', b'T', b'S', b':', ..] => {
            format!("is an append-only file (AOF), not an RDB file; {SAVE_INSTEAD}")
        }
        _ if start.starts_with(b"file ") => {
            format!("is the manifest of an appendonlydir; {SAVE_INSTEAD}")
        }
        _ if start.starts_with(b"REDIS") || start.starts_with(b"VALKEY") => {
            "has a truncated or damaged header".to_owned()
        }
        _ => {
            return Failure::Usage(format!(
                "{name} is not an RDB file; to import CSV or JSON, name the destination: kvs import NAME PATH"
            ));
        }
    };
    Failure::Refused(format!("{name} {problem}"))
}

fn failure(name: &str, error: RdbError, offset: u64) -> Failure {
    Failure::Refused(match error {
        RdbError::Io(error) => return Failure::input(format!("cannot read {name}"), error),
        RdbError::Truncated | RdbError::Stopped => {
            format!("{name} is truncated or damaged: it ends unexpectedly at byte {offset}")
        }
        RdbError::Corrupt(problem) => {
            format!("{name} is damaged: {problem} (before byte {offset})")
        }
        RdbError::Unsupported(what) => {
            format!("{name} can't be read beyond byte {offset}: it has {what}")
        }
    })
}
