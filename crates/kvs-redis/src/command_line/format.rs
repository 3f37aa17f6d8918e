//! Formats a RESP2 reply as `redis-cli` prints it, except that visible Unicode characters stay as they are.

use kvs_frontend::port::command_line::{CommandFailure, CommandOutput};
use kvs_frontend::status::printable::printable;

use crate::wire::{decimal, is_error, split_line};

/// No further element is shown once the output has this size. The indentation of nested arrays could multiply it.
const OUTPUT_BYTES_MAX: usize = 1 << 20;

/// Formats `reply`, which may be cut off. If `is_text`, strings are shown without quotes.
pub(super) fn output(reply: &[u8], is_text: bool, is_script: bool) -> CommandOutput {
    let mut formatter = Formatter { rest: reply, is_text, output: String::new() };
    let is_truncated = formatter.value(0).is_none();
    let mut output = formatter.output;
    if is_truncated {
        output.push_str("\n(the rest of the reply is not shown)");
    }
    CommandOutput {
        output,
        is_error: is_error(reply),
        is_truncated,
        failure: failure(reply, is_script),
    }
}

/// Returns what the code of an error reply stands for.
fn failure(reply: &[u8], is_script: bool) -> Option<CommandFailure> {
    Some(match reply.strip_prefix(b"-")?.split(u8::is_ascii_whitespace).next()? {
        b"UNAVAILABLE" => CommandFailure::Unavailable,
        b"UNKNOWN" => CommandFailure::Unknown,
        b"PARTIAL" => CommandFailure::Partial,
        b"NOPERM" => CommandFailure::Forbidden,
        b"READONLY" => CommandFailure::Standby,
        _ if is_script => CommandFailure::Script,
        b"WRONGTYPE" => CommandFailure::WrongType,
        _ => CommandFailure::Invalid,
    })
}

struct Formatter<'a> {
    rest: &'a [u8],
    is_text: bool,
    output: String,
}

impl Formatter<'_> {
    /// Formats the next value, whose further lines start at column `indent`. Returns `None` if it is incomplete.
    fn value(&mut self, indent: usize) -> Option<()> {
        let (line, rest) =
            split_line(self.rest).filter(|_| self.output.len() < OUTPUT_BYTES_MAX)?;
        let (kind, line) = line.split_first()?;
        self.rest = rest;
        match (kind, decimal(line).and_then(|it| usize::try_from(it).ok())) {
            (b'$' | b'*', None) => self.output.push_str("(nil)"),
            (b'$', Some(length)) => {
                self.string(rest.get(..length).unwrap_or(rest));
                self.rest = rest.get(length..)?.get(2..)?;
            }
            (b'*', Some(0)) => self.output.push_str("(empty array)"),
            (b'*', Some(length)) => {
                let width = length.to_string().len();
                for number in 1..=length {
                    if number > 1 {
                        self.output.push('\n');
                        self.output.push_str(&" ".repeat(indent));
                    }
                    self.output.push_str(&format!("{number:>width$}) "));
                    self.value(indent + width + 2)?;
                }
            }
            (b':', _) => self.line("(integer) ", line),
            (b'-', _) => self.line("(error) ", line),
            _ => self.line("", line),
        }
        Some(())
    }

    fn line(&mut self, label: &str, text: &[u8]) {
        self.output.push_str(label);
        self.output.push_str(&String::from_utf8_lossy(text));
    }

    fn string(&mut self, bytes: &[u8]) {
        if self.is_text {
            self.output.push_str(&String::from_utf8_lossy(bytes).replace("\r\n", "\n"));
            return;
        }
        self.output.push('"');
        for part in bytes.split_inclusive(|byte| b"\"\n\r\t".contains(byte)) {
            let (text, escape) = match part {
                [text @ .., b'"'] => (text, "\\\""),
                [text @ .., b'\n'] => (text, "\\n"),
                [text @ .., b'\r'] => (text, "\\r"),
                [text @ .., b'\t'] => (text, "\\t"),
                text => (text, ""),
            };
            self.output.push_str(&printable(text));
            self.output.push_str(escape);
        }
        self.output.push('"');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_are_formatted_like_redis_cli() {
        let cases: [(&[u8], &str); 7] = [
            (b"+OK\r\n", "OK"),
            (b"-ERR no\r\n", "(error) ERR no"),
            (b":-7\r\n", "(integer) -7"),
            (b"$-1\r\n", "(nil)"),
            (b"$8\r\n\xc3\xa9\"\r\n\\\xff\0\r\n", r#""é\"\r\n\\\xff\x00""#),
            (b"*2\r\n*2\r\n$0\r\n\r\n*0\r\n*-1\r\n", "1) 1) \"\"\n   2) (empty array)\n2) (nil)"),
            (
                b"*10\r\n:1\r\n$9\r\ncut",
                " 1) (integer) 1\n 2) \"cut\"\n(the rest of the reply is not shown)",
            ),
        ];
        for (reply, expected) in cases {
            assert_eq!(output(reply, false, false).output, expected);
        }
        assert_eq!(output(b"$4\r\na\r\nb\r\n", true, false).output, "a\nb");
    }
}
