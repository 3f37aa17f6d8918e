//! Reports the progress of an import to its caller.

use std::io::{self, Read};
use std::sync::Arc;

/// A change in the progress of an import.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Update {
    /// The amount of work in each pass over the input, in bytes or records.
    Total(u64),
    /// The amount that the current pass has done.
    Position(u64),
    /// The pass that checks the records has started.
    Checking,
    /// The pass that stores the records has started.
    Importing,
}

/// A callback for [`Update`]s. It may be called often and from any thread, and must not block. The default ignores them.
#[derive(Clone)]
pub struct Progress(Arc<dyn Fn(Update) + Send + Sync>);

impl Progress {
    /// Wraps `callback`.
    pub fn new(callback: impl Fn(Update) + Send + Sync + 'static) -> Self {
        Self(Arc::new(callback))
    }

    pub(crate) fn report(&self, update: Update) {
        (self.0)(update);
    }

    /// Returns a reader that reports how many bytes have been read from `inner`.
    pub(crate) fn reader<R: Read>(self, inner: R) -> Reader<R> {
        Reader { inner, position: 0, progress: self }
    }
}

impl Default for Progress {
    fn default() -> Self {
        Self::new(|_| {})
    }
}

/// See [`Progress::reader`].
pub(crate) struct Reader<R> {
    inner: R,
    position: u64,
    progress: Progress,
}

impl<R: Read> Read for Reader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.inner.read(buffer)?;
        self.position += length as u64;
        self.progress.report(Update::Position(self.position));
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn a_reader_reports_its_position() {
        let (sender, updates) = mpsc::channel();
        let progress = Progress::new(move |update| sender.send(update).unwrap());
        let mut reader = progress.reader(&b"hello"[..]);
        reader.read_exact(&mut [0; 2]).unwrap();
        reader.read_exact(&mut [0; 3]).unwrap();
        assert_eq!(Vec::from_iter(updates.try_iter()), [2, 5].map(Update::Position));
    }
}
