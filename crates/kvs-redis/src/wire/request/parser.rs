//! The request parser, a state machine.

use std::fmt;
use std::mem;

use super::limits::{ARGUMENT_OVERHEAD_BYTES, HEADER_BYTES_MAX, INLINE_BYTES_MAX};
use super::{Limits, Request, inline};

/// A protocol violation, with Redis' message. The connection must be closed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ProtocolError(String);

impl ProtocolError {
    fn new(message: impl Into<String>) -> Self {
        Self(message.into())
    }
}

impl fmt::Display for ProtocolError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Protocol error: {}", self.0)
    }
}

/// The number of leading bytes of an inline request that are checked for binary data.
const SNIFF_BYTES: usize = 8;

/// Turns a stream of bytes into requests.
#[derive(Debug, Default)]
pub(crate) struct Parser {
    state: State,
    /// The partial header or inline request.
    line: Vec<u8>,
    /// The arguments read so far.
    arguments: Request,
    /// The size of the request so far, including the full declared length of the current argument.
    request_bytes: usize,
    /// Whether the current request is being discarded.
    skipping: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    /// Expects the first byte of a request.
    #[default]
    Start,
    /// Reads the array header, which has the argument count.
    Count,
    /// Reads an inline request.
    Inline,
    /// Reads a bulk string header. `left` arguments remain, including this one.
    Length { left: usize },
    /// Reads the contents of the last element of `arguments`.
    Argument { left: usize, bytes_left: usize },
    /// Expects the CRLF after an argument.
    End { left: usize, seen_return: bool },
}

impl Parser {
    /// Consumes `input` up to the end of the next request and returns that request, or `None` if more input is needed.
    /// A [discarded](Self::skip) request is returned empty.
    ///
    /// # Errors
    /// Fails on malformed input or a request that exceeds `limits`. The parser can't be used afterwards.
    pub(crate) fn next(
        &mut self,
        input: &mut &[u8],
        limits: &Limits,
    ) -> Result<Option<Request>, ProtocolError> {
        while let Some(&first) = input.first() {
            let done = match self.state {
                State::Start => {
                    self.state = if first == b'*' { State::Count } else { State::Inline };
                    false
                }
                State::Inline => self.inline(input)?,
                State::Count => self.count(input, limits)?,
                State::Length { left } => self.length(left, input, limits)?,
                State::Argument { left, bytes_left } => self.argument(left, bytes_left, input),
                State::End { left, seen_return } => self.end(left, seen_return, input)?,
            };
            if done {
                self.state = State::Start;
                self.request_bytes = 0;
                self.skipping = false;
                return Ok(Some(mem::take(&mut self.arguments)));
            }
        }
        Ok(None)
    }

    /// Discards the current request, if at least one argument header has been read. Its memory is freed, and it will be
    /// returned empty.
    pub(crate) fn skip(&mut self) {
        if self.request_bytes > 0 {
            self.skipping = true;
            self.arguments = Vec::new();
            self.request_bytes = 0;
        }
    }

    /// Returns whether a request has been partly read.
    pub(crate) fn is_midway(&self) -> bool {
        self.state != State::Start
    }

    /// Returns the declared size of the current request so far; see [`Limits::request_bytes`].
    pub(crate) fn request_bytes(&self) -> usize {
        self.request_bytes
    }

    /// Returns the approximate memory in use.
    #[cfg(test)]
    pub(crate) fn held_bytes(&self) -> usize {
        let arguments = self.arguments.iter().map(|a| a.capacity() + size_of_val(a)).sum::<usize>();
        self.line.capacity() + arguments
    }

    /// Buffers input up to the next `
    /// `, which is dropped. Returns whether the line is complete.
    fn line(&mut self, input: &mut &[u8], max: usize, what: &str) -> Result<bool, ProtocolError> {
        let end = input.iter().position(|byte| *byte == b'\n');
        let (part, rest) = input.split_at(end.unwrap_or(input.len()));
        if self.line.len() + part.len() > max {
            return Err(ProtocolError::new(format!("too big {what}")));
        }
        self.line.extend_from_slice(part);
        *input = rest.get(1..).unwrap_or_default();
        Ok(end.is_some())
    }

    fn inline(&mut self, input: &mut &[u8]) -> Result<bool, ProtocolError> {
        let is_complete = self.line(input, INLINE_BYTES_MAX, "inline request")?;
        // A peer node or a TLS client starts with such bytes, and would otherwise wait forever for a reply.
        let mut prefix = self.line.iter().take(SNIFF_BYTES);
        if let Some(byte) = prefix.find(|byte| **byte < b'\x07') {
            let found = byte.escape_ascii();
            return Err(ProtocolError::new(format!("expected a line of text, got '{found}'")));
        }
        if !is_complete {
            return Ok(false);
        }
        let line = mem::take(&mut self.line);
        let words = inline::words(&line);
        self.arguments = words.ok_or_else(|| ProtocolError::new("unbalanced quotes in request"))?;
        self.state = State::Start;
        Ok(!self.arguments.is_empty())
    }

    /// Parses the number that follows the type byte of a complete header line.
    fn number(&mut self) -> Option<i64> {
        let number = self.line.get(1..).and_then(|line| line.strip_suffix(b"\r"));
        let number = number.and_then(decimal);
        self.line.clear();
        number
    }

    fn count(&mut self, input: &mut &[u8], limits: &Limits) -> Result<bool, ProtocolError> {
        if !self.line(input, HEADER_BYTES_MAX, "mbulk count string")? {
            return Ok(false);
        }
        let count = self.number().ok_or_else(|| ProtocolError::new("invalid multibulk length"))?;
        self.state = match usize::try_from(count) {
            // An empty or null array is ignored, and gets no reply.
            Err(_) | Ok(0) => State::Start,
            Ok(left) if left <= limits.arguments => State::Length { left },
            Ok(_) if limits.before_auth => {
                return Err(ProtocolError::new("unauthenticated multibulk length"));
            }
            Ok(_) => return Err(ProtocolError::new("invalid multibulk length")),
        };
        Ok(false)
    }

    fn length(
        &mut self,
        left: usize,
        input: &mut &[u8],
        limits: &Limits,
    ) -> Result<bool, ProtocolError> {
        if let (true, Some(&first)) = (self.line.is_empty(), input.first())
            && first != b'$'
        {
            let found = first.escape_ascii();
            return Err(ProtocolError::new(format!("expected '$', got '{found}'")));
        }
        if !self.line(input, HEADER_BYTES_MAX, "bulk count string")? {
            return Ok(false);
        }
        let length = self.number().and_then(|length| usize::try_from(length).ok());
        let bytes_left = match length {
            Some(length) if length <= limits.argument_bytes => length,
            Some(_) if limits.before_auth => {
                return Err(ProtocolError::new("unauthenticated bulk length"));
            }
            _ => return Err(ProtocolError::new("invalid bulk length")),
        };
        self.state = State::Argument { left, bytes_left };
        if self.skipping {
            return Ok(false);
        }
        self.request_bytes += bytes_left + ARGUMENT_OVERHEAD_BYTES;
        if self.request_bytes > limits.request_bytes {
            let limit = limits.request_bytes;
            return Err(ProtocolError::new(format!("request exceeds {limit} bytes")));
        }
        self.arguments.push(Vec::new());
        Ok(false)
    }

    fn argument(&mut self, left: usize, bytes_left: usize, input: &mut &[u8]) -> bool {
        let (part, rest) = input.split_at(bytes_left.min(input.len()));
        *input = rest;
        if let Some(argument) = self.arguments.last_mut() {
            argument.extend_from_slice(part);
        }
        self.state = match bytes_left - part.len() {
            0 => State::End { left, seen_return: false },
            bytes_left => State::Argument { left, bytes_left },
        };
        false
    }

    fn end(
        &mut self,
        left: usize,
        seen_return: bool,
        input: &mut &[u8],
    ) -> Result<bool, ProtocolError> {
        let expected = if seen_return { b'\n' } else { b'\r' };
        match input.split_first() {
            Some((byte, rest)) if *byte == expected => *input = rest,
            _ => return Err(ProtocolError::new("expected CRLF after an argument")),
        }
        self.state = match left {
            _ if !seen_return => State::End { left, seen_return: true },
            0 | 1 => return Ok(true),
            _ => State::Length { left: left - 1 },
        };
        Ok(false)
    }
}

/// Parses an integer in Redis' canonical form: no plus sign, leading zeros or spaces.
pub(crate) fn decimal(text: &[u8]) -> Option<i64> {
    let digits = text.strip_prefix(b"-").unwrap_or(text);
    let canonical = match digits {
        [b'0'] => digits.len() == text.len(),
        [b'1'..=b'9', rest @ ..] => rest.iter().all(u8::is_ascii_digit),
        _ => false,
    };
    if !canonical {
        return None;
    }
    // Accumulate a negative number, because `i64::MIN` has no positive counterpart.
    let negative = digits.iter().try_fold(0_i64, |number, digit| {
        number.checked_mul(10)?.checked_sub(i64::from(digit - b'0'))
    });
    if digits.len() < text.len() { negative } else { negative?.checked_neg() }
}
