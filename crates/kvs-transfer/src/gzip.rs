//! Decompresses gzip, which is recognized by its first bytes and not by a file's name.

use std::io::{self, Cursor, ErrorKind, Read};

use flate2::read::MultiGzDecoder;

const MAGIC: [u8; 2] = [0x1F, 0x8B];

/// Returns whether `input` is compressed, and a reader of its uncompressed contents. That reader reports damage as
/// [`ErrorKind::InvalidData`].
pub(crate) fn open<'a>(mut input: impl Read + 'a) -> io::Result<(bool, Box<dyn Read + 'a>)> {
    let mut start = Vec::new();
    input.by_ref().take(MAGIC.len() as u64).read_to_end(&mut start)?;
    let is_compressed = start == MAGIC;
    let input = Cursor::new(start).chain(input);
    match is_compressed {
        true => Ok((true, Box::new(Decoder(MultiGzDecoder::new(input))))),
        false => Ok((false, Box::new(input))),
    }
}

struct Decoder<R>(MultiGzDecoder<R>);

impl<R: Read> Read for Decoder<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| match error.kind() {
            ErrorKind::InvalidInput | ErrorKind::UnexpectedEof => {
                let problem = "the gzip file is truncated or damaged; download or compress it again; nothing was changed";
                io::Error::new(ErrorKind::InvalidData, problem)
            }
            _ => error,
        })
    }
}
