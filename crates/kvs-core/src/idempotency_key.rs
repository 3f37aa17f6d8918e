//! The keys that callers choose to make a write idempotent.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use crate::codec::Bytes;
use crate::error::{DbaError, Outcome, Result};
use crate::limits::{LimitError, at_most};

/// The start of a [timed](IdempotencyKey::timed) key.
const TIMED_PREFIX: &str = "kvs-";
/// How far the clock that dates a timed key may be from the store's.
const SKEW_MS_MAX: u64 = 60_000;

/// A caller's name for one write. The write is applied once, however often it is sent with this key.
///
/// A retry with the same arguments returns the first reply. A write with other arguments fails with
/// [`CommandReused`](crate::DbaError::CommandReused). Each entity has its own keys, and remembers each one for at least its
/// [window](Self::with_window). After that, the key counts as new, unless it is [timed](Self::timed).
///
/// Unlike a [`CommandId`](crate::CommandId), a key can be derived from the application's data, such as a match number. It
/// then also covers a retry after the application has restarted.
///
/// ```
/// use std::time::Duration;
/// use kvs_core::{CallOptions, IdempotencyKey};
///
/// let key = IdempotencyKey::new("match-7/ann")?.with_window(Duration::from_secs(86_400))?;
/// let options = CallOptions::default().idempotency_key(key);
/// assert!(IdempotencyKey::new("").is_err());
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
// One pointer, because the options of every call have space for a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdempotencyKey(Arc<KeyParts>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyParts {
    pub(crate) text: Bytes,
    pub(crate) window_ms: u64,
}

impl IdempotencyKey {
    /// The maximum length of a key in bytes.
    pub const BYTES_MAX: usize = 255;
    /// The default window: one hour.
    pub const WINDOW_DEFAULT: Duration = Duration::from_secs(3_600);
    /// The longest window: 30 days.
    pub const WINDOW_MAX: Duration = Duration::from_secs(30 * 86_400);

    /// Creates a key with the default window.
    ///
    /// # Errors
    /// [`Limit`](crate::DbaError::Limit) unless `text` has 1 to 255 bytes.
    pub fn new(text: impl Into<Vec<u8>>) -> Result<Self> {
        Self::checked(Bytes(text.into()), Self::WINDOW_DEFAULT)
    }

    /// Creates a key that carries its creation time, which must be within a minute of the store's. Once its window has passed, a
    /// write with it is refused instead of counting as new. Its text is `kvs-`, the time, `-`, and 32 hex digits.
    ///
    /// ```
    /// let key = kvs_core::IdempotencyKey::timed(1_800_000_000_000, 0x5eed);
    /// let lifetime = key.lifetime_ms().unwrap();
    /// assert!(lifetime.contains(&1_800_003_600_000) && !lifetime.contains(&1_800_007_200_000));
    /// ```
    pub fn timed(now_ms: u64, random: u128) -> Self {
        let text = Bytes(format!("{TIMED_PREFIX}{now_ms}-{random:032x}").into());
        Self(Arc::new(KeyParts { text, window_ms: Self::WINDOW_DEFAULT.as_secs() * 1_000 }))
    }

    /// Returns the Unix times at which a write with a [timed](Self::timed) key may be applied, or `None` for any other key.
    pub fn lifetime_ms(&self) -> Option<RangeInclusive<u64>> {
        self.0.lifetime_ms()
    }

    /// Sets how long the key is remembered at least, counted from the first time that the write is applied.
    ///
    /// # Errors
    /// [`Limit`](crate::DbaError::Limit) for more than 30 days.
    pub fn with_window(self, window: Duration) -> Result<Self> {
        Self::checked(Arc::unwrap_or_clone(self.0).text, window)
    }

    /// Pairs the key with the `arguments` of a request, in any encoding that is the same for every retry.
    pub fn request(&self, arguments: &[u8]) -> IdempotentRequest {
        IdempotentRequest { key: KeyParts::clone(&self.0), digest: xxh3_64(arguments) }
    }

    fn checked(text: Bytes, window: Duration) -> Result<Self> {
        let window_ms = u64::try_from(window.as_millis()).unwrap_or(u64::MAX);
        let parts = KeyParts { text, window_ms };
        parts.check()?;
        Ok(Self(Arc::new(parts)))
    }
}

impl KeyParts {
    pub(crate) fn lifetime_ms(&self) -> Option<RangeInclusive<u64>> {
        // A server puts the user's name and a space before the key.
        let word = self.text.0.rsplit(|byte| *byte == b' ').next()?;
        let rest = str::from_utf8(word.strip_prefix(TIMED_PREFIX.as_bytes())?).ok()?;
        let is_random = |it: &str| it.len() == 32 && it.bytes().all(|it| it.is_ascii_hexdigit());
        let (time, _) = rest.split_once('-').filter(|(_, random)| is_random(random))?;
        let made_ms: u64 = time.parse().ok()?;
        let last_ms = made_ms.saturating_add(self.window_ms).saturating_add(SKEW_MS_MAX);
        Some(made_ms.saturating_sub(SKEW_MS_MAX)..=last_ms)
    }

    /// Returns when a reply that is stored at `now_ms` expires. That of a timed key outlasts its lifetime on every node's clock.
    pub(crate) fn expiry_ms(&self, now_ms: u64) -> u64 {
        let outlasting = self.lifetime_ms().map_or(0, |it| it.end().saturating_add(SKEW_MS_MAX));
        now_ms.saturating_add(self.window_ms).max(outlasting)
    }

    pub(crate) fn check(&self) -> Result<(), LimitError> {
        if self.text.0.is_empty() {
            let what = "length in bytes of an empty idempotency key";
            return Err(LimitError { what, found: 0, limit: 1 });
        }
        let (length, length_max) = (self.text.0.len(), IdempotencyKey::BYTES_MAX);
        at_most("length in bytes of an idempotency key", length, length_max)?;
        let window = usize::try_from(self.window_ms.div_ceil(1_000)).unwrap_or(usize::MAX);
        let window_max = IdempotencyKey::WINDOW_MAX.as_secs() as usize;
        at_most("window in seconds of an idempotency key", window, window_max)
    }
}

/// An [`IdempotencyKey`] with a digest of the request that it was sent with. See
/// [`idempotency`](crate::entity::idempotency) for an example.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdempotentRequest {
    pub(crate) key: KeyParts,
    pub(crate) digest: u64,
}

/// Identifies the attempt that has claimed a request's idempotency key. The token is valid until a retry takes the claim over.
///
/// ```
/// use kvs_core::entity::idempotency::{FencingToken, IdempotencyKey};
///
/// let request = IdempotencyKey::new("save-1")?.request(b"PUT /save");
/// let token = FencingToken { request, claim: b"attempt 1".to_vec() };
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencingToken {
    /// The request that was claimed.
    pub request: IdempotentRequest,
    /// What the key stores as its reply while the attempt holds the claim.
    pub claim: Vec<u8>,
}

impl FencingToken {
    /// Returns the error of a write whose token is no longer valid.
    ///
    /// ```
    /// assert!(kvs_core::entity::idempotency::FencingToken::revoked().is_retryable());
    /// ```
    pub fn revoked() -> DbaError {
        DbaError::Ring {
            operation: "write",
            reason: "this attempt has lost the claim to its idempotency key".to_owned(),
            outcome: Outcome::NotApplied,
            is_retryable: true,
        }
    }
}

impl IdempotentRequest {
    /// Returns a request with the same key and other `arguments`.
    ///
    /// ```
    /// let key = kvs_core::IdempotencyKey::new("order-7")?;
    /// assert_eq!(key.request(b"2.0").with_arguments(b"2"), key.request(b"2"));
    /// # Ok::<(), kvs_core::DbaError>(())
    /// ```
    #[must_use]
    pub fn with_arguments(&self, arguments: &[u8]) -> Self {
        Self { key: self.key.clone(), digest: xxh3_64(arguments) }
    }

    /// Derives a request with a key of its own from this one's key and from `meaning`, the canonical form of its arguments.
    /// Requests that spell the same arguments differently get the same alias, so they can find each other under it.
    ///
    /// ```
    /// let key = kvs_core::IdempotencyKey::new("order-7")?;
    /// let (first, retry) = (key.request(b"2"), key.request(b"2.0"));
    /// assert_eq!(first.alias(b"two"), retry.alias(b"two"));
    /// assert_ne!(first.alias(b"two"), first.alias(b"ten"));
    /// # Ok::<(), kvs_core::DbaError>(())
    /// ```
    #[must_use]
    pub fn alias(&self, meaning: &[u8]) -> Self {
        let mut text = vec![0_u8];
        text.extend(xxh3_128(&self.key.text.0).to_be_bytes());
        text.extend(xxh3_128(meaning).to_be_bytes());
        Self { key: KeyParts { text: Bytes(text), window_ms: self.key.window_ms }, digest: 0 }
    }

    /// Replaces the text of the key, so that each caller can be given its own namespace.
    #[doc(hidden)]
    pub fn map_text(&mut self, map: impl FnOnce(&[u8]) -> Vec<u8>) {
        self.key.text.0 = map(&self.key.text.0);
    }
}
