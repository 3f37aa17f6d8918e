//! Checks the quotation marks and row lengths of CSV before it is parsed.
//!
//! The `csv` crate never rejects its input: a quoted cell that isn't closed swallows the rows that follow.

use std::io::{self, BufRead};

use super::RECORD_BYTES_MAX;

/// How a file uses quotation marks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Quoting {
    /// They enclose whole cells, or are in the middle of one, as in `5" TV`.
    Regular,
    /// Some cell continues after its closing mark, as in `"Kit" Marlow`. That loses no rows.
    Stray,
    /// The mark at this byte offset is never closed, or is closed in the middle of a cell on a later line.
    Unclosed(u64),
    /// The row at this byte offset is longer than [`RECORD_BYTES_MAX`].
    TooLong(u64),
}

/// The position within a cell. Quoted states have the offset of the opening mark, and whether a line break followed.
#[derive(Clone, Copy)]
enum State {
    Start,
    Unquoted,
    Quoted(u64, bool),
    /// After a mark that closes the cell, unless another one follows.
    Closing(u64, bool),
    /// In spaces after the closing mark.
    Closed(u64, bool),
}

/// Scans a whole file. Unless `has_quotes`, quotation marks are ordinary characters.
pub(super) fn scan(
    mut input: impl BufRead,
    delimiter: u8,
    has_quotes: bool,
) -> io::Result<Quoting> {
    use State::*;
    let (mut state, mut found, mut at, mut row) = (Start, Quoting::Regular, 0, 0);
    loop {
        let bytes = input.fill_buf()?;
        for &byte in bytes {
            let ends_line = matches!(byte, b'\r' | b'\n');
            state = match (state, byte) {
                (Quoted(start, is_multiline), b'"') => Closing(start, is_multiline),
                (Quoted(start, is_multiline), _) => Quoted(start, is_multiline || ends_line),
                _ if ends_line => {
                    row = at + 1;
                    Start
                }
                _ if byte == delimiter => Start,
                (Start, b'"') if has_quotes => Quoted(at, false),
                (Start | Unquoted, _) => Unquoted,
                (Closing(start, is_multiline), b'"') => Quoted(start, is_multiline),
                (Closing(start, is_multiline) | Closed(start, is_multiline), b' ') => {
                    Closed(start, is_multiline)
                }
                (Closing(start, true) | Closed(start, true), _) => {
                    return Ok(Quoting::Unclosed(start));
                }
                (Closing(..) | Closed(..), _) => {
                    found = Quoting::Stray;
                    Unquoted
                }
            };
            at += 1;
        }
        let length = bytes.len();
        let is_too_long = at - row > RECORD_BYTES_MAX as u64;
        match state {
            Quoted(start, _) if length == 0 || is_too_long => return Ok(Quoting::Unclosed(start)),
            _ if is_too_long => return Ok(Quoting::TooLong(row)),
            _ if length == 0 => return Ok(found),
            _ => input.consume(length),
        }
    }
}
