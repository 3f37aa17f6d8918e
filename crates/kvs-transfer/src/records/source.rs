//! Input that can be read several times, as UTF-8.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::sync::Arc;

use kvs::ReserveGuard;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::parse::encoding::{Encoding, UTF_8_BOM, ambiguous_word};
use parking_lot::Mutex;
use tempfile::SpooledTempFile;

use crate::gzip;
use crate::progress::{Progress, Update};

/// Copies up to this size stay in memory. Larger ones go to a temporary file.
const MEMORY_BYTES_MAX: usize = 16 << 20;
const BUFFER_BYTES: usize = 64 << 10;
/// A tar archive has these bytes at this offset.
const TAR_MAGICS: [&str; 2] = ["ustar\0", "ustar  \0"];
const TAR_MAGIC_OFFSET: u64 = 257;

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
    /// The first word that another code page would read differently, with its line.
    ambiguous_word: Option<(u64, String)>,
    progress: Progress,
}

impl Source {
    /// Uses a regular file in place, unless it has to be decompressed from gzip or converted to UTF-8. `name` is for messages.
    pub fn open(name: &str, file: File) -> Result<Self> {
        Self::open_within(name, file, u64::MAX, None)
    }

    /// Like [`open`](Self::open), but `data` may decompress to at most `bytes_max`, and `guard` limits temporary files.
    #[doc(hidden)]
    pub fn open_within(
        name: &str,
        data: impl Read + Seek + Send + 'static,
        bytes_max: u64,
        guard: Option<ReserveGuard>,
    ) -> Result<Self> {
        let open = || Self::new(name, data)?.decompressed(bytes_max, guard)?.decoded(guard);
        open().map_err(|error| failure(name, error))
    }

    /// Copies a stream that can be read only once, such as stdin.
    pub fn spool(name: &str, mut input: impl Read) -> Result<Self> {
        let mut copy = SpooledTempFile::new(MEMORY_BYTES_MAX);
        io::copy(&mut input, &mut copy).map_err(|error| {
            Failure::input(format!("cannot copy {name} to a temporary file"), error)
        })?;
        Self::open_within(name, copy, u64::MAX, None)
    }

    fn decompressed(self, bytes_max: u64, guard: Option<ReserveGuard>) -> io::Result<Self> {
        let (true, contents) = gzip::open(self.reader())? else { return Ok(self) };
        let mut contents = contents.take(bytes_max.saturating_add(1));
        let source = self.rewritten(guard, |copy| io::copy(&mut contents, copy).map(drop))?;
        let problem = if source.end > bytes_max {
            format!("the file decompresses to more than {} MiB; split it", bytes_max >> 20)
        } else if source.is_tar() {
            "the file is a tar archive; unpack it first".to_owned()
        } else {
            return Ok(source);
        };
        Err(io::Error::new(io::ErrorKind::InvalidData, problem + "; nothing was changed"))
    }

    fn is_tar(&self) -> bool {
        let found = Self { start: TAR_MAGIC_OFFSET.min(self.end), ..self.clone() }.start(8);
        TAR_MAGICS.iter().any(|magic| found.starts_with(magic))
    }

    fn decoded(mut self, guard: Option<ReserveGuard>) -> io::Result<Self> {
        let encoding = Encoding::of(self.reader())?;
        let is_windows_1252 = matches!(encoding, Encoding::Windows1252);
        let word = if is_windows_1252 { ambiguous_word(self.reader())? } else { None };
        if !matches!(encoding, Encoding::Utf8) {
            self = self.rewritten(guard, |mut copy| encoding.convert(self.reader(), &mut copy))?;
        }
        (self.is_windows_1252, self.ambiguous_word) = (is_windows_1252, word);
        if self.start(UTF_8_BOM.len() as u64).as_bytes() == UTF_8_BOM {
            self.start = UTF_8_BOM.len() as u64;
        }
        Ok(self)
    }

    /// Returns a temporary source with the same name, and the contents that `write` produces.
    fn rewritten(
        &self,
        guard: Option<ReserveGuard>,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<Self> {
        if let Some(guard) = guard {
            let mut copy = guard.guard(tempfile::tempfile()?);
            write(&mut copy)?;
            return Self::new(&self.name, copy.into_inner());
        }
        let mut copy = SpooledTempFile::new(MEMORY_BYTES_MAX);
        write(&mut copy)?;
        Self::new(&self.name, copy)
    }

    fn new(name: &str, mut data: impl Data + 'static) -> io::Result<Self> {
        Ok(Self {
            name: name.to_owned(),
            start: 0,
            end: data.seek(SeekFrom::End(0))?,
            data: Arc::new(Mutex::new(data)),
            is_windows_1252: false,
            ambiguous_word: None,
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

    /// Fails if the text depends on a code page, unless the user has said that it `is_windows_1252`.
    pub(crate) fn check_encoding(&self, is_windows_1252: bool) -> Result {
        match self.ambiguous_word.as_ref().filter(|_| !is_windows_1252) {
            Some((line, word)) => Err(Failure::Refused(format!(
                "{}: line {line}: the file is not UTF-8; if {word:?} is spelled correctly, pass --encoding windows-1252, \
                 and otherwise save the file as UTF-8; nothing was changed",
                self.name
            ))),
            None => Ok(()),
        }
    }

    /// Returns a note for the user if the file isn't Unicode.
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
