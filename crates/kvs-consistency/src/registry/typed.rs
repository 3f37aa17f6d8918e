//! Commands that carry the type of their values.
//!
//! The [`Claim`] precedes the encoded command, which is otherwise unchanged:
//!
//! ```text
//! ┌────────┬─────────────┬───────┬─────────────┐
//! │ tag 03 │ length: u16 │ claim │ the command │
//! └────────┴─────────────┴───────┴─────────────┘
//! ```

use kvs_core::entity::typed::{Claim, TypeCheck, ValueUse};
use kvs_core::{DbaError, Result};

use super::Command;
use crate::protocol::KeyCommand;

const TAG: u8 = 0x03;

/// A command with the type of its values. Handles create it.
#[derive(Clone, Debug, PartialEq)]
pub struct Typed {
    claim: Claim,
    /// Never `Typed` itself.
    command: Command,
}

impl Command {
    /// Attaches `claim` to a command that has none.
    pub(crate) fn with_claim(self, claim: Option<Claim>) -> Self {
        match claim {
            Some(claim) => Self::Typed(Box::new(Typed { claim, command: self })),
            None => self,
        }
    }

    /// Attaches a claim that arrived from another process, if the command can have one.
    pub(crate) fn with_encoded_claim(self, claim: Option<&[u8]>) -> Result<Self> {
        let is_idempotent = matches!(self, Self::Key(KeyCommand::Idempotent { .. }));
        if claim.is_some() && !self.takes_claim() && !is_idempotent {
            return Err(DbaError::decode("command", "it has a type, but touches no values"));
        }
        Ok(self.with_claim(claim.map(Claim::from_encoded)))
    }

    /// Reverses [`with_claim`](Self::with_claim).
    pub(crate) fn split_claim(self) -> (Self, Option<Claim>) {
        match self {
            Self::Typed(typed) => (typed.command, Some(typed.claim)),
            command => (command, None),
        }
    }

    /// Returns the command without its claim.
    pub(crate) fn untyped(&self) -> &Self {
        match self {
            Self::Typed(typed) => &typed.command,
            command => command,
        }
    }

    /// Returns whether the command depends on the type of the entity's values.
    pub(crate) fn takes_claim(&self) -> bool {
        matches!(self, Self::Key(KeyCommand::Overwrite { .. }))
            || self.value_use().is_some_and(|usage| usage != ValueUse::Nothing)
    }

    /// Returns the check that the command runs under. A write needs one even without a claim, to keep the stored shapes.
    pub(crate) fn type_check(&self) -> Option<TypeCheck> {
        let claim = match self {
            Self::Typed(typed) => Some(typed.claim.clone()),
            _ if self.is_query() => return None,
            _ => None,
        };
        if let Self::Key(KeyCommand::Overwrite { .. }) = self.untyped() {
            return Some(TypeCheck { claim, usage: ValueUse::Replaces, is_empty: |_| Some(false) });
        }
        Some(TypeCheck { claim, usage: self.value_use()?, is_empty: self.data_type()?.is_empty })
    }

    /// Returns the bytes that precede the encoded command, which are none without a claim.
    pub(crate) fn encode_claim(&self) -> Result<Vec<u8>> {
        let Self::Typed(typed) = self else { return Ok(Vec::new()) };
        let claim = typed.claim.as_bytes();
        let length =
            u16::try_from(claim.len()).map_err(|error| DbaError::encode("claim", error))?;
        Ok([&[TAG][..], &length.to_be_bytes(), claim].concat())
    }
}

/// Splits an encoded command into its claim, if it has a complete one, and the rest.
pub(crate) fn split(bytes: &[u8]) -> (Option<&[u8]>, &[u8]) {
    if let [TAG, high, low, rest @ ..] = bytes
        && let Some((claim, command)) =
            rest.split_at_checked(u16::from_be_bytes([*high, *low]).into())
    {
        return (Some(claim), command);
    }
    (None, bytes)
}

#[cfg(test)]
mod tests {
    use kvs_collections::register::RegisterCommand;
    use kvs_core::Value;

    use super::*;

    #[test]
    fn a_claim_precedes_the_unchanged_command() {
        let get = || Command::Register(RegisterCommand::Get);
        for (claim, bytes) in [
            (Some(Claim::TEXT), &b"\x03\0\0\x01\x04\0"[..]),
            (
                u8::stored_shapes().as_ref().map(Claim::of),
                b"\x03\0\x08\x01\x01\x02u8\x01\x02\x08\x01\x04\0",
            ),
        ] {
            let typed = get().with_claim(claim);
            assert_eq!(typed.to_bytes().unwrap(), bytes);
            assert_eq!(Command::from_bytes(bytes).unwrap(), typed);
            assert_eq!(split(bytes).1, get().to_bytes().unwrap());
        }
        for invalid in [&[3, 0, 9, 1, 4, 0][..], &[3, 0, 0, 3, 0, 0, 1, 4, 0], &[3, 0, 0, 1, 0]] {
            assert!(Command::from_bytes(invalid).is_err(), "{invalid:?}");
        }
    }
}
