//! Splits a replication stream into commands, and counts their bytes.

use std::mem;
use std::str::FromStr;

use kvs_frontend::error::{Failure, Result};

/// The memory that one command may take. Redis' largest argument has 512 MiB.
const COMMAND_BYTES_MAX: usize = 1 << 30;
const WORD_OVERHEAD_BYTES: usize = 32;
const HEADER_BYTES_MAX: usize = 32;

/// The name and the arguments of a command.
pub(super) type Words = Vec<Vec<u8>>;

#[derive(Default)]
pub(super) struct Parser {
    buffer: Vec<u8>,
    /// The number of bytes of `buffer` that have been parsed.
    parsed: usize,
    /// The current command: its words so far, the number that it announced, and its length in the stream so far.
    words: Words,
    count: usize,
    bytes: usize,
}

impl Parser {
    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.buffer.drain(..mem::take(&mut self.parsed));
        self.buffer.extend_from_slice(bytes);
    }

    /// Returns the next complete command, with its name in uppercase, and its length in the stream.
    pub(super) fn command(&mut self) -> Result<Option<(Words, u64)>> {
        while self.count == 0 || self.words.len() < self.count {
            let rest = self.buffer.get(self.parsed..).unwrap_or_default();
            let Some(end) = rest.iter().take(HEADER_BYTES_MAX).position(|byte| *byte == b'\n')
            else {
                return if rest.len() < HEADER_BYTES_MAX { Ok(None) } else { Err(damaged()) };
            };
            let (header, body) = rest.split_at(end + 1);
            let mut length = header.len();
            match (header.trim_ascii_end(), self.count) {
                ([], 0) => {}
                ([b'*', digits @ ..], 0) => self.count = number(digits).ok_or_else(damaged)?,
                ([b'$', digits @ ..], 1..) => {
                    let size: usize = number(digits).ok_or_else(damaged)?;
                    let used = self.bytes + self.words.len() * WORD_OVERHEAD_BYTES;
                    if used.saturating_add(size) > COMMAND_BYTES_MAX {
                        let problem = "the source has sent a command of more than 1 GiB";
                        return Err(Failure::Refused(problem.to_owned()));
                    }
                    let Some(line) = body.get(..size + 2) else { return Ok(None) };
                    self.words.push(line.strip_suffix(b"\r\n").ok_or_else(damaged)?.to_vec());
                    length += line.len();
                }
                _ => return Err(damaged()),
            }
            self.parsed += length;
            self.bytes += length;
        }
        if let Some(name) = self.words.first_mut() {
            name.make_ascii_uppercase();
        }
        self.count = 0;
        Ok(Some((mem::take(&mut self.words), mem::take(&mut self.bytes) as u64)))
    }
}

pub(super) fn number<T: FromStr>(digits: &[u8]) -> Option<T> {
    str::from_utf8(digits).ok()?.parse().ok()
}

pub(super) fn damaged() -> Failure {
    Failure::Refused("the source's replication stream is damaged".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_may_be_cut_anywhere() {
        let stream = b"*1\r\n$4\r\nping\r\n\n*3\r\n$3\r\nset\r\n$0\r\n\r\n$2\r\n\r\n\r\n";
        for size in 1..=stream.len() {
            let (mut parser, mut found) = (Parser::default(), Vec::new());
            for chunk in stream.chunks(size) {
                parser.push(chunk);
                while let Some((words, length)) = parser.command().unwrap() {
                    found.push((words.join(&b'|'), length));
                }
            }
            assert_eq!(found, [(b"PING".to_vec(), 14), (b"SET||\r\n".to_vec(), 28)]);
        }
    }

    #[test]
    fn damage_is_an_error() {
        let endless = "*".repeat(HEADER_BYTES_MAX);
        for stream in ["+OK\r\n", "*-1\r\n", "*1\r\n$1\r\nabc", "*1\r\n$9999999999\r\n", &endless] {
            let mut parser = Parser::default();
            parser.push(stream.as_bytes());
            assert!(parser.command().is_err(), "{stream}");
        }
    }
}
