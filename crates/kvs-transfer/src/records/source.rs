//! Input that can be read several times, as UTF-8.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::sync::Arc;

use kvs_frontend::error::{Failure, Result};
use kvs_frontend::parse::encoding::{Encoding, UTF_8_BOM};
use parking_lot::Mutex;
use tempfile::SpooledTempFile;

use crate::progress::{Progress, Update};

/// Copies up to this size stay in memory. Larger ones go to a temporary file.
const MEMORY_BYTES_MAX: usize = 16 << 20;
const BUFFER_BYTES: usize = 64 << 10;

trait Data: Read + Seek + Send {}

impl<T: Read + Seek + Send> Data for T {}

/// The text of a file or a stream, in UTF-8 and without a byte-order mark.
#[derive(Clone)]
pub struct Source {
    name: String,
    data: Arc<Mutex<dyn Data>>,
    /// The offsets of the text within `data`. Bytes that are appended later are ignored.
    start: u64,
    end: u64,
    is_windows_1252: bool,
    progress: Progress,
}

impl Source {
    /// Uses a regular file in place, unless it has to be converted to UTF-8. `name` is for messages.
    pub fn open(name: &str, file: File) -> Result<Self> {
        Self::decoded(name, file).map_err(|error| failure(name, error))
    }

    /// Copies a stream that can be read only once, such as stdin.
    pub fn spool(name: &str, mut input: impl Read) -> Result<Self> {
        let mut copy = SpooledTempFile::new(MEMORY_BYTES_MAX);
        io::copy(&mut input, &mut copy).map_err(|error| {
            Failure::input(format!("cannot copy {name} to a temporary file"), error)
        })?;
        Self::decoded(name, copy).map_err(|error| failure(name, error))
    }

    fn decoded(name: &str, data: impl Data + 'static) -> io::Result<Self> {
        let mut source = Self::new(name, data)?;
        let encoding = Encoding::of(source.reader())?;
        if !matches!(encoding, Encoding::Utf8) {
            let mut copy = SpooledTempFile::new(MEMORY_BYTES_MAX);
            encoding.convert(source.reader(), &mut copy)?;
            source = Self::new(name, copy)?;
        }
        source.is_windows_1252 = matches!(encoding, Encoding::Windows1252);
        if source.start(UTF_8_BOM.len() as u64).as_bytes() == UTF_8_BOM {
            source.start = UTF_8_BOM.len() as u64;
        }
        Ok(source)
    }

    fn new(name: &str, mut data: impl Data + 'static) -> io::Result<Self> {
        Ok(Self {
            name: name.to_owned(),
            start: 0,
            end: data.seek(SeekFrom::End(0))?,
            data: Arc::new(Mutex::new(data)),
            is_windows_1252: false,
            progress: Progress::default(),
        })
    }

    /// Reports the position of the latest read to `progress`.
    pub fn with_progress(self, progress: Progress) -> Self {
        progress.report(Update::Total(self.end));
        Self { progress, ..self }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns a note for the user if the encoding had to be guessed.
    pub fn note(&self) -> Option<String> {
        let note = "the file is not UTF-8, so it was read as Windows-1252";
        self.is_windows_1252.then(|| note.to_owned())
    }

    /// Returns a reader at the start of the text. Readers are independent of each other.
    pub fn reader(&self) -> Reader {
        BufReader::with_capacity(BUFFER_BYTES, Cursor(self.clone()))
    }

    /// Returns whether the text ends with a line break.
    pub(crate) fn ends_with_line_break(&self) -> bool {
        let last_byte = Self { start: self.end.saturating_sub(1), ..self.clone() };
        last_byte.start(1).ends_with(['\r', '\n'])
    }

    /// Returns up to `bytes` of the start of the text. A read error shortens it, and recurs when the records are read.
    pub(super) fn start(&self, bytes: u64) -> String {
        let mut start = Vec::new();
        let _ = self.reader().take(bytes).read_to_end(&mut start);
        String::from_utf8_lossy(&start).into_owned()
    }
}

pub(crate) type Reader = BufReader<Cursor>;

/// The unread rest of a [`Source`].
pub struct Cursor(Source);

impl Read for Cursor {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Source { data, start, end, progress, .. } = &mut self.0;
        let mut data = data.lock();
        data.seek(SeekFrom::Start(*start))?;
        let length = Read::take(&mut *data, *end - *start).read(buffer)?;
        *start += length as u64;
        progress.report(Update::Position(*start));
        Ok(length)
    }
}

fn failure(name: &str, error: io::Error) -> Failure {
    match error.kind() {
        io::ErrorKind::InvalidData => Failure::Refused(format!("{name}: {error}")),
        _ => Failure::input(name, error),
    }
}
