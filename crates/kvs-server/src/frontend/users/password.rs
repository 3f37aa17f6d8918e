//! The passwords of stored users.

use std::fmt;

use kvs::env::Env;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

/// The strength of a generated password, unless the client asks for another.
pub(crate) const PASSWORD_BITS: usize = 256;

/// Returns random hex digits from the operating system, with at least `bits` bits.
pub(crate) fn generate_password(bits: usize) -> String {
    let mut bytes = vec![0; bits.div_ceil(8)];
    Env::system().random.fill(&mut bytes);
    let mut password = hex(&bytes);
    password.truncate(bits.div_ceil(4));
    password
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The SHA-256 of a password, as in Redis. Its `Debug` output is redacted.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PasswordHash(pub(super) [u8; 32]);

impl PasswordHash {
    pub(crate) fn of(password: &[u8]) -> Self {
        let mut hash = [0; 32];
        hash.copy_from_slice(digest(&SHA256, password).as_ref());
        Self(hash)
    }

    /// Parses 64 lowercase hex digits.
    pub(super) fn from_hex(text: &[u8]) -> Option<Self> {
        let digit = |digit: u8| match digit {
            b'0'..=b'9' => Some(digit - b'0'),
            b'a'..=b'f' => Some(digit - b'a' + 10),
            _ => None,
        };
        let (pairs, []) = text.as_chunks::<2>() else { return None };
        let bytes = pairs.iter().map(|[high, low]| Some((digit(*high)? << 4) | digit(*low)?));
        bytes.collect::<Option<Vec<u8>>>()?.try_into().ok().map(Self)
    }

    pub(crate) fn to_hex(&self) -> String {
        hex(&self.0)
    }
}

impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHash(…)")
    }
}
