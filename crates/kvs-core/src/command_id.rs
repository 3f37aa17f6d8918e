//! Idempotency keys for commands.

use std::fmt;

use uuid::{Builder, Uuid};

use crate::env::Env;
use crate::error::{DbaError, Result};

/// An idempotency key: a command on an entity is applied once, however often it is sent with this id.
///
/// It is a version 7 UUID (RFC 9562), so ids sort by creation time. Create one before the first attempt and reuse it
/// for every retry. An entity keeps the results of at least its last 1,024 commands.
///
/// ```
/// use kvs_core::CommandId;
/// use kvs_core::env::Env;
///
/// let id = CommandId::new(&Env::system());
/// assert_eq!(id, id.to_string().parse()?);
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CommandId(Uuid);

impl CommandId {
    /// Creates an id from the current time and random bytes.
    pub fn new(env: &Env) -> Self {
        let mut random = [0; 10];
        env.random.fill(&mut random);
        Self(Builder::from_unix_timestamp_millis(env.clock.now_ms(), &random).into_uuid())
    }

    /// Returns the creation time by the creator's clock, in milliseconds since 1970 UTC.
    pub fn made_ms(&self) -> u64 {
        // The first 48 bits (RFC 9562, section 5.7).
        u64::try_from(self.0.as_u128() >> 80).unwrap_or(u64::MAX)
    }

    /// Returns the id's 16 bytes.
    pub fn as_bytes(&self) -> &[u8; 16] {
        self.0.as_bytes()
    }

    /// Creates an id from its bytes.
    pub fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(Uuid::from_bytes(bytes))
    }
}

impl fmt::Display for CommandId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl std::str::FromStr for CommandId {
    type Err = DbaError;

    fn from_str(text: &str) -> Result<Self> {
        text.parse().map(Self).map_err(|error| DbaError::decode("command id", error))
    }
}
