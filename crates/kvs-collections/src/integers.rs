//! Integer encodings for counters in registers and hash fields.

use kvs_core::{Result, Value};
use serde::{Deserialize, Serialize};

/// How an integer is encoded in a register or a hash field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Integers {
    /// As an `i64` encoded as a [`Value`].
    Encoded,
    /// As decimal digits without leading zeros, as Redis clients write integers.
    Decimal,
}

impl Integers {
    pub(crate) fn read(self, bytes: &[u8]) -> Option<i64> {
        match self {
            Self::Encoded => i64::from_bytes(bytes).ok(),
            Self::Decimal => {
                let is_canonical =
                    matches!(bytes, [b'0'] | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]);
                std::str::from_utf8(bytes).ok().filter(|_| is_canonical)?.parse().ok()
            }
        }
    }

    pub(crate) fn write(self, number: i64) -> Result<Vec<u8>> {
        match self {
            Self::Encoded => number.to_bytes(),
            Self::Decimal => Ok(number.to_string().into_bytes()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_canonical_decimals_are_integers() {
        for (text, expected) in [
            ("0", Some(0)),
            ("-7", Some(-7)),
            ("9223372036854775807", Some(i64::MAX)),
            ("9223372036854775808", None),
            ("007", None),
            ("+7", None),
            ("-0", None),
            (" 7", None),
            ("7.0", None),
            ("", None),
        ] {
            assert_eq!(Integers::Decimal.read(text.as_bytes()), expected, "{text:?}");
        }
        assert_eq!(Integers::Encoded.read(&7_i64.to_bytes().unwrap()), Some(7));
        assert_eq!(Integers::Encoded.read(b"7"), None);
    }
}
