//! The passwords of stored users, and their hashes.
//!
//! A password that kvs gets in plain text is stored salted: as PBKDF2-HMAC-SHA512 of its SHA-256. Starting from the SHA-256
//! lets the rules `#hash` and `!hash` find a salted password. Once a password has matched, its salted hash remembers the
//! SHA-256 in memory, so that later checks are cheap, whether they succeed or not.

use std::fmt;
use std::num::NonZeroU32;
use std::sync::{Arc, OnceLock};

use kvs::env::Env;
use ring::digest::{SHA256, digest};
use ring::pbkdf2::{self, PBKDF2_HMAC_SHA512};
use serde::{Deserialize, Serialize};

use crate::parse::secret::constant_time_eq;

/// The iterations of a new hash. Each hash stores its own number. Unoptimized code is too slow for the full count.
const ITERATIONS: NonZeroU32 =
    NonZeroU32::new(if cfg!(debug_assertions) { 2_100 } else { 210_000 }).unwrap();
/// The maximum iterations of a hash in a rule, which bounds the work of a login.
const ITERATIONS_MAX: u32 = 2_000_000;
/// The start of a salted hash in a rule.
const SCHEME: &str = "pbkdf2:";

/// The strength of a generated password, unless the client asks for another.
pub const PASSWORD_BITS: usize = 256;

/// Returns random hex digits from the operating system, with at least `bits` bits.
pub fn generate_password(bits: usize) -> String {
    let mut bytes = vec![0; bits.div_ceil(8)];
    Env::system().random.fill(&mut bytes);
    let mut password = hex(&bytes);
    password.truncate(bits.div_ceil(4));
    password
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Parses lowercase hex digits.
fn from_hex<const N: usize>(text: &str) -> Option<[u8; N]> {
    let digit = |digit: u8| match digit {
        b'0'..=b'9' => Some(digit - b'0'),
        b'a'..=b'f' => Some(digit - b'a' + 10),
        _ => None,
    };
    let (pairs, []) = text.as_bytes().as_chunks::<2>() else { return None };
    let bytes = pairs.iter().map(|[high, low]| Some((digit(*high)? << 4) | digit(*low)?));
    bytes.collect::<Option<Vec<u8>>>()?.try_into().ok()
}

/// The SHA-256 of a password.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest(pub(super) [u8; 32]);

impl Digest {
    pub fn of(password: &[u8]) -> Self {
        let mut hash = [0; 32];
        hash.copy_from_slice(digest(&SHA256, password).as_ref());
        Self(hash)
    }
}

/// A stored password. Its `Debug` output is redacted.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PasswordHash {
    /// As in Redis.
    Unsalted(Digest),
    Salted(SaltedHash),
}

/// A slow hash of a [`Digest`].
#[derive(Clone, Eq, Serialize, Deserialize)]
pub struct SaltedHash {
    iterations: NonZeroU32,
    salt: [u8; 16],
    hash: [u8; 32],
    /// The digest that has matched. Clones share it.
    #[serde(skip)]
    verified: Arc<OnceLock<Digest>>,
}

impl PartialEq for SaltedHash {
    fn eq(&self, other: &Self) -> bool {
        (self.iterations, self.salt, self.hash) == (other.iterations, other.salt, other.hash)
    }
}

impl PasswordHash {
    /// Hashes a password with a new salt. This is slow.
    pub fn salted(password: Digest) -> Self {
        let (mut salt, mut hash) = ([0; 16], [0; 32]);
        Env::system().random.fill(&mut salt);
        pbkdf2::derive(PBKDF2_HMAC_SHA512, ITERATIONS, &salt, &password.0, &mut hash);
        let verified = Arc::new(password.into());
        Self::Salted(SaltedHash { iterations: ITERATIONS, salt, hash, verified })
    }

    pub(super) fn is_salted(&self) -> bool {
        matches!(self, Self::Salted(_))
    }

    /// Returns the password's digest, unless this is a salted hash that no password has matched on this node.
    pub(super) fn digest(&self) -> Option<&Digest> {
        match self {
            Self::Unsalted(digest) => Some(digest),
            Self::Salted(salted) => salted.verified.get(),
        }
    }

    /// Returns whether `given` is the known [digest](Self::digest). This is fast.
    pub(super) fn has_digest(&self, given: &Digest) -> bool {
        self.digest().is_some_and(|digest| constant_time_eq(&digest.0, &given.0))
    }

    /// Returns whether this is a hash of the `given` password. This is slow until the [digest](Self::digest) is known.
    pub fn matches(&self, given: &Digest) -> bool {
        if let Self::Salted(SaltedHash { iterations, salt, hash, verified }) = self
            && verified.get().is_none()
            && pbkdf2::verify(PBKDF2_HMAC_SHA512, *iterations, salt, &given.0, hash).is_ok()
        {
            verified.get_or_init(|| *given);
        }
        self.has_digest(given)
    }

    /// Parses the result of [`to_text`](Self::to_text).
    pub fn parse(text: &str) -> Option<Self> {
        let Some(salted) = text.strip_prefix(SCHEME) else {
            return from_hex(text).map(Digest).map(Self::Unsalted);
        };
        let (iterations, rest) = salted.split_once(':')?;
        let (salt, hash) = rest.split_once(':')?;
        Some(Self::Salted(SaltedHash {
            iterations: iterations
                .parse()
                .ok()
                .filter(|it: &NonZeroU32| it.get() <= ITERATIONS_MAX)?,
            salt: from_hex(salt)?,
            hash: from_hex(hash)?,
            verified: Arc::default(),
        }))
    }

    /// Returns the hash as the rules `#hash` and `!hash` take it: 64 hex digits, or `pbkdf2:ITERATIONS:SALT:HASH`.
    pub fn to_text(&self) -> String {
        match self {
            Self::Unsalted(digest) => hex(&digest.0),
            Self::Salted(it) => {
                format!("{SCHEME}{}:{}:{}", it.iterations, hex(&it.salt), hex(&it.hash))
            }
        }
    }
}

impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHash(…)")
    }
}

/// Encodes only a user's unsalted passwords. The list of users stores the salted ones separately.
pub(super) mod unsalted_only {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{Digest, PasswordHash};

    pub(crate) fn serialize<S: Serializer>(all: &[PasswordHash], to: S) -> Result<S::Ok, S::Error> {
        let unsalted = all.iter().filter(|hash| !hash.is_salted());
        Vec::from_iter(unsalted.filter_map(PasswordHash::digest)).serialize(to)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Vec<PasswordHash>, D::Error> {
        Ok(Vec::<Digest>::deserialize(from)?.into_iter().map(PasswordHash::Unsalted).collect())
    }
}
