//! Decodes a command within a limit on its strings.
//!
//! An empty string has one byte in a command, but takes 24 in memory, and again in a reply with an item for each.

use std::cell::Cell;
use std::convert::Infallible;

use kvs_core::internal::binary;
use kvs_core::limits::at_most;
use kvs_core::{DbaError, Result};
use postcard::de_flavors::{Flavor, Slice, UnexpectedEnd};
use serde::Deserialize;

use crate::limits::COMMAND_BYTES_MAX;
use crate::registry::Command;

/// The maximum number of strings in a command. The size limits of members and of stream entries count 8 bytes for each string,
/// so a command within those is within this one. It is fixed, because every node that decodes a command must agree.
const STRINGS_MAX: usize = COMMAND_BYTES_MAX / 8;

/// Decodes the postcard bytes of a command.
pub(super) fn decode(body: &[u8]) -> Result<Command> {
    decode_within(body, STRINGS_MAX)
}

fn decode_within(body: &[u8], limit: usize) -> Result<Command> {
    let strings = Cell::new(0);
    let input = Counting { input: Slice::new(body), strings: &strings, limit };
    let mut input = postcard::Deserializer::from_flavor(input);
    let decoded = Command::deserialize(&mut input).and_then(|it| Ok((it, input.finalize()?)));
    at_most("number of strings in a command", strings.get(), limit)?;
    match decoded.map_err(|error| DbaError::decode("command", binary::Error::from(error)))? {
        (command, []) => Ok(command),
        (_, rest) => {
            Err(DbaError::decode("command", format!("{} bytes are left over", rest.len())))
        }
    }
}

/// Input that ends after `limit` strings.
struct Counting<'a> {
    input: Slice<'a>,
    strings: &'a Cell<usize>,
    limit: usize,
}

impl<'a> Flavor<'a> for Counting<'a> {
    type Remainder = &'a [u8];
    type PopError = UnexpectedEnd;
    type FinalizeError = Infallible;

    fn pop(&mut self) -> Result<u8, UnexpectedEnd> {
        self.input.pop()
    }

    fn size_hint(&self) -> Option<usize> {
        self.input.size_hint()
    }

    fn try_take_n(&mut self, length: usize) -> Result<&'a [u8], UnexpectedEnd> {
        self.strings.update(|count| count + 1);
        match self.strings.get() <= self.limit {
            true => self.input.try_take_n(length),
            false => Err(UnexpectedEnd),
        }
    }

    fn finalize(self) -> Result<&'a [u8], Infallible> {
        self.input.finalize()
    }
}

#[cfg(test)]
mod tests {
    use kvs_collections::hash::HashCommand;
    use kvs_core::codec::Bytes;

    use super::*;

    #[test]
    fn a_command_with_too_many_strings_is_refused() {
        let command = Command::Hash(HashCommand::Get { fields: vec![Bytes::default(); 9] });
        let body = binary::to_vec(&command).unwrap();
        assert_eq!(decode_within(&body, 9).unwrap(), command);
        assert!(matches!(decode_within(&body, 8), Err(DbaError::Limit(_))));
    }

    #[test]
    fn the_limit_is_the_documented_one() {
        let command = Command::Hash(HashCommand::Get { fields: vec![Bytes::default(); 2_105_345] });
        let error = decode(&binary::to_vec(&command).unwrap()).map(drop).unwrap_err();
        assert!(error.to_string().contains("2105344"), "{error}");
    }
}
