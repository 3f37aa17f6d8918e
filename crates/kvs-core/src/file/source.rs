//! Sources of upload data.
//!
//! A [`Source`] is a stream of pieces of any size. [`bytes`] and [`reader`] create the common ones. Others, such as a
//! request body, are already streams.

use std::io::{self, Read};

use crate::dba::BoxStream;
use crate::env::blocking;
use crate::stream;

/// A stream of byte pieces of any size, including empty ones.
pub type Source<'a> = BoxStream<'a, Vec<u8>, io::Error>;

/// The piece size of [`bytes`] and [`reader`].
const PIECE_BYTES: usize = 256 << 10;

/// Creates a source from bytes in memory.
pub fn bytes(bytes: &[u8]) -> Source<'_> {
    stream::pages(bytes, |bytes| {
        let (piece, rest) = bytes.split_at_checked(PIECE_BYTES).unwrap_or((bytes, &[]));
        let rest = (!rest.is_empty()).then_some(rest);
        Box::pin(std::future::ready(Ok((vec![piece.to_vec()], rest))))
    })
}

/// Creates a source that reads `reader` to its end, such as an open file or standard input.
///
/// Reads pieces of 256 KiB on the blocking pool. See [`blocking`].
pub fn reader(reader: impl Read + Send + 'static) -> Source<'static> {
    stream::pages(reader, |mut reader| {
        Box::pin(blocking(move || {
            let mut piece = Vec::new();
            let read = reader.by_ref().take(PIECE_BYTES as u64).read_to_end(&mut piece)?;
            Ok((vec![piece], (read > 0).then_some(reader)))
        }))
    })
}
