//! Reply encoding for RESP2 and RESP3.
//!
//! RESP2 lacks some RESP3 types, and uses the same substitutes as Redis:
//!
//! | reply | RESP3 | RESP2 |
//! |---|---|---|
//! | null | `_` | `$-1`, a null bulk string, or `*-1`, a null array |
//! | map | `%2` | `*4`, an array of alternating keys and values |
//! | set | `~2` | `*2`, an array |
//! | push | `>3` | `*3`, an array |
//! | double | `,1.5` | `$3` `1.5`, a bulk string |
//! | verbatim string | `=7` `txt:abc` | `$3` `abc`, a bulk string |

use std::fmt::Display;
use std::io::Write as _;
use std::mem;

use kvs::memory::Pool;
use kvs_frontend::port::reply_buffer::{Overflow, ReplyBuffer};

use super::error::ErrorReply;
use super::request::RESERVED_BYTES;
use super::response::Response;

/// The protocol version of a connection's replies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// The version of a new connection.
    #[default]
    Resp2,
    /// Selected with `HELLO 3`.
    Resp3,
}

impl Protocol {
    /// Returns the version number that `HELLO` uses.
    pub(crate) fn number(self) -> i64 {
        match self {
            Self::Resp2 => 2,
            Self::Resp3 => 3,
        }
    }
}

/// The line break after each part of a reply.
const END: &[u8] = b"\r\n";
/// The maximum length of a header: a type, a number and a line break.
const HEAD_BYTES: usize = 23;
/// The capacity that a reply starts with for each of its elements, and in total.
const ELEMENT_BYTES: usize = 48;
const INITIAL_BYTES_MAX: usize = 1_024;

/// Returns the size of the largest reply that a connection can send.
fn bytes_max() -> usize {
    Pool::Replies.bytes() + RESERVED_BYTES
}

/// A buffer for the encoded reply to one command. If that gets [too large](ReplyBuffer), an error replaces it.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) protocol: Protocol,
    buffer: ReplyBuffer,
    /// The errors that `buffer` encodes.
    errors: Vec<ErrorReply>,
}

impl Default for Reply {
    fn default() -> Self {
        Self::new(Protocol::default())
    }
}

impl From<ErrorReply> for Response {
    fn from(error: ErrorReply) -> Self {
        let mut reply = Reply::default();
        reply.error(error);
        reply.finish()
    }
}

impl Reply {
    pub(crate) fn new(protocol: Protocol) -> Self {
        Self { protocol, buffer: ReplyBuffer::new(bytes_max()), errors: Vec::new() }
    }

    /// Creates a buffer that encodes requests, which have limits of their own.
    pub(crate) fn for_requests() -> Self {
        Self { protocol: Protocol::Resp2, buffer: ReplyBuffer::unlimited(), errors: Vec::new() }
    }

    /// Writes a simple string such as `OK`.
    pub(crate) fn simple(&mut self, text: &str) {
        self.line(b'+', text);
    }

    /// Replaces the buffer's contents with an error.
    pub(crate) fn error(&mut self, error: ErrorReply) {
        self.buffer.take();
        self.line(b'-', error.text());
        self.errors = vec![error];
    }

    pub(crate) fn integer(&mut self, number: i64) {
        self.head(b':', number);
    }

    /// Writes an unsigned integer. No count in the store exceeds `i64::MAX`.
    pub(crate) fn count(&mut self, number: u64) {
        self.head(b':', number);
    }

    pub(crate) fn double(&mut self, number: f64) {
        self.double_text(&number.to_string());
    }

    /// Writes a double that is already formatted.
    pub(crate) fn double_text(&mut self, number: &str) {
        match self.protocol {
            Protocol::Resp2 => self.bulk(number),
            Protocol::Resp3 => self.line(b',', number),
        }
    }

    /// Writes a bulk string.
    pub(crate) fn bulk(&mut self, bytes: impl AsRef<[u8]>) {
        let bytes = bytes.as_ref();
        if let Some(out) = self.buffer.reserve(HEAD_BYTES + bytes.len() + END.len()) {
            write_head(out, b'$', bytes.len());
            out.extend_from_slice(bytes);
            out.extend_from_slice(END);
        }
    }

    /// Writes a value's text as a bulk string. A short one needs no allocation.
    pub(crate) fn bulk_display(&mut self, value: impl Display) {
        let mut text = std::io::Cursor::new([0_u8; 64]);
        match write!(text, "{value}") {
            Ok(()) => self.bulk(text.get_ref().get(..text.position() as usize).unwrap_or_default()),
            Err(_too_long) => self.bulk(value.to_string()),
        }
    }

    /// Writes the header of a bulk string, which `length` bytes and a line break must follow.
    pub(crate) fn bulk_head(&mut self, length: usize) {
        self.head(b'$', length);
    }

    pub(crate) fn null(&mut self) {
        match self.protocol {
            Protocol::Resp2 => self.head(b'$', -1),
            Protocol::Resp3 => self.line(b'_', ""),
        }
    }

    /// Writes a null in place of an array.
    pub(crate) fn null_array(&mut self) {
        match self.protocol {
            Protocol::Resp2 => self.head(b'*', -1),
            Protocol::Resp3 => self.null(),
        }
    }

    /// Appends a finished reply, and keeps its errors.
    pub(crate) fn append_response(&mut self, response: Response) {
        self.append(&response);
        self.errors.extend(response.errors);
    }

    /// Appends bytes that are already encoded.
    pub(crate) fn append(&mut self, reply: &[u8]) {
        if let Some(out) = self.buffer.reserve(reply.len()) {
            out.extend_from_slice(reply);
        }
    }

    pub(crate) fn bulk_or_null(&mut self, bytes: Option<impl AsRef<[u8]>>) {
        match bytes {
            Some(bytes) => self.bulk(bytes),
            None => self.null(),
        }
    }

    /// Writes an array header, which `length` elements must follow.
    pub(crate) fn array(&mut self, length: usize) {
        self.expect_elements(length);
        self.head(b'*', length);
    }

    /// Writes the header of a push message, which `length` elements must follow.
    pub(crate) fn push(&mut self, length: usize) {
        match self.protocol {
            Protocol::Resp2 => self.head(b'*', length),
            Protocol::Resp3 => self.head(b'>', length),
        }
    }

    /// Writes an array of bulk strings.
    pub(crate) fn strings(
        &mut self,
        strings: impl IntoIterator<Item: AsRef<[u8]>, IntoIter: ExactSizeIterator>,
    ) {
        let strings = strings.into_iter();
        self.array(strings.len());
        strings.for_each(|string| self.bulk(string));
    }

    /// Writes a map header, which `length` key-value pairs must follow.
    pub(crate) fn map(&mut self, length: usize) {
        self.expect_elements(length.saturating_mul(2));
        match self.protocol {
            Protocol::Resp2 => self.head(b'*', length * 2),
            Protocol::Resp3 => self.head(b'%', length),
        }
    }

    /// Writes a set header, which `length` elements must follow.
    pub(crate) fn set(&mut self, length: usize) {
        match self.protocol {
            Protocol::Resp2 => self.head(b'*', length),
            Protocol::Resp3 => self.head(b'~', length),
        }
    }

    /// Writes human-readable text.
    pub(crate) fn verbatim(&mut self, text: &str) {
        match self.protocol {
            Protocol::Resp2 => self.bulk(text),
            Protocol::Resp3 => {
                self.head(b'=', text.len() + 4);
                [b"txt:", text.as_bytes(), END].into_iter().for_each(|part| self.append(part));
            }
        }
    }

    /// Inserts a map header before the `length` pairs that were written from the offset `start` on.
    pub(super) fn map_from(&mut self, start: usize, length: usize) {
        let end = self.len();
        self.map(length);
        if let Some(map) = self.buffer.reserve(0).and_then(|bytes| bytes.get_mut(start..)) {
            map.rotate_left(end - start);
        }
    }

    /// Returns the number of bytes written.
    pub(crate) fn len(&self) -> usize {
        self.buffer.len()
    }

    /// Fails if the reply has become too large. A handler calls this only to stop early.
    pub(crate) fn check(&self) -> Result<(), Overflow> {
        self.buffer.check()
    }

    /// Returns the reply and empties the buffer.
    pub(crate) fn finish(&mut self) -> Response {
        if let Err(overflow) = self.check() {
            self.error(overflow.into());
        }
        Response { bytes: self.buffer.take(), errors: mem::take(&mut self.errors) }
    }

    /// Like [`finish`](Self::finish), after a handler has returned `result`.
    pub(crate) fn conclude(&mut self, result: Result<(), ErrorReply>) -> Response {
        if let Err(error) = result {
            self.error(error);
        }
        self.finish()
    }

    /// Like [`finish`](Self::finish), but returns only the bytes.
    pub(crate) fn take(&mut self) -> Vec<u8> {
        self.finish().into_bytes()
    }

    /// Sizes an empty buffer for a reply with this many elements, so that it needn't grow in small steps.
    fn expect_elements(&mut self, elements: usize) {
        if self.len() == 0 {
            self.buffer.reserve(elements.saturating_mul(ELEMENT_BYTES).min(INITIAL_BYTES_MAX));
        }
    }

    fn head(&mut self, kind: u8, number: impl itoa::Integer) {
        if let Some(out) = self.buffer.reserve(HEAD_BYTES) {
            write_head(out, kind, number);
        }
    }

    /// Writes a single line. Line breaks in `text` would end the reply early, so they become spaces.
    fn line(&mut self, kind: u8, text: &str) {
        if let Some(out) = self.buffer.reserve(text.len() + HEAD_BYTES) {
            let unbroken = |byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { byte };
            out.push(kind);
            out.extend(text.bytes().map(unbroken));
            out.extend_from_slice(END);
        }
    }
}

fn write_head(out: &mut Vec<u8>, kind: u8, number: impl itoa::Integer) {
    out.push(kind);
    out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
    out.extend_from_slice(END);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_text_is_not_truncated() {
        let (mut reply, text) = (Reply::default(), "7".repeat(65));
        reply.bulk_display(&text);
        assert_eq!(reply.take(), format!("$65\r\n{text}\r\n").into_bytes());
    }

    #[test]
    fn replies_are_encoded_for_each_protocol_version() {
        type Write = fn(&mut Reply);
        let cases: [(Write, &str, &str); 13] = [
            (|r| r.bulk_display(-7), "$2\r\n-7\r\n", "$2\r\n-7\r\n"),
            (|r| r.simple("OK"), "+OK\r\n", "+OK\r\n"),
            (|r| r.error(ErrorReply::new("ERR a\r\nb")), "-ERR a  b\r\n", "-ERR a  b\r\n"),
            (|r| r.integer(-7), ":-7\r\n", ":-7\r\n"),
            (|r| r.double(-1.5), "$4\r\n-1.5\r\n", ",-1.5\r\n"),
            (|r| r.bulk("a\r\nb"), "$4\r\na\r\nb\r\n", "$4\r\na\r\nb\r\n"),
            (|r| r.bulk(""), "$0\r\n\r\n", "$0\r\n\r\n"),
            (|r| r.null(), "$-1\r\n", "_\r\n"),
            (|r| r.bulk_or_null(None::<&str>), "$-1\r\n", "_\r\n"),
            (|r| r.array(2), "*2\r\n", "*2\r\n"),
            (|r| r.map(2), "*4\r\n", "%2\r\n"),
            (|r| r.set(2), "*2\r\n", "~2\r\n"),
            (|r| r.verbatim("é"), "$2\r\né\r\n", "=6\r\ntxt:é\r\n"),
        ];
        for (write, resp2, resp3) in cases {
            for (protocol, expected) in [(Protocol::Resp2, resp2), (Protocol::Resp3, resp3)] {
                let mut reply = Reply::new(protocol);
                write(&mut reply);
                assert_eq!(String::from_utf8(reply.take()).unwrap(), expected);
            }
        }
    }
}
