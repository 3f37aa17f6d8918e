//! The header: an entity's first row, which stores its type and state.
//!
//! ```text
//! ┌────────┬──────────────────┬──────┬───────┐
//! │ tag 01 │ length: u8       │ type │ state │
//! └────────┴──────────────────┴──────┴───────┘
//! ```
//!
//! All entities share one namespace, so a name belongs to the type that used it first. Each type defines its own state,
//! which mostly consists of counters.
//!
//! The header of an entity with a TTL is [wrapped](with_expiry) in a second one. Once it has expired, the entity reads
//! as absent ([`unless_expired`]) and any type can reuse the name. Another wrapper holds the [shapes](super::typed) of the
//! entity's values.

use std::ops::Bound;

use super::lifecycle::MARKER;
use crate::binary;
use crate::codec::Value;
use crate::dba::{Dba, get_row};
use crate::error::{DbaError, Result};
use crate::format::{expiry, typed};
use crate::key::Key;
use crate::options::CallOptions;
use crate::scan::Scan;

pub use crate::format::expiry::ending;

const TAG: u8 = 0x01;
/// The initial capacity for a state, which is enough for most types.
const STATE_BYTES: usize = 64;
/// The clustering key of the header.
pub const CLUSTERING: [u8; 0] = [];

/// The lowest key prefix of [collection](super::Collection) rows. They may outlive their entity without a [garbage
/// marker](super::lifecycle#the-garbage-marker).
pub const OUTLASTING: u8 = 0x80;

/// The placeholder type of an entity that is being restored. The entity rejects all other commands until the restore
/// ends.
pub const LOADING: &str = "loading";

/// Reads the header of the entity `name`; `None` if it doesn't exist or has expired.
pub(super) async fn get(
    dba: &dyn Dba,
    name: &[u8],
    options: &CallOptions,
) -> Result<Option<Vec<u8>>> {
    let header = get_row(dba, name, &CLUSTERING, options).await?;
    Ok(unless_expired(header, || dba.unchecked_ttl_now_ms().unwrap_or(0)))
}

/// Reads the state of the entity `name`; `None` if it doesn't exist.
///
/// # Errors
/// [`DbaError::WrongType`] unless the entity's type is `expected`.
pub async fn load<S: Value>(
    dba: &dyn Dba,
    name: &[u8],
    expected: &'static str,
    options: &CallOptions,
) -> Result<Option<S>> {
    Ok(load_with_end(dba, name, expected, options).await?.map(|(state, _)| state))
}

/// Like [`load`], but also returns the expiry time.
///
/// # Errors
/// Same as [`load`].
pub async fn load_with_end<S: Value>(
    dba: &dyn Dba,
    name: &[u8],
    expected: &'static str,
    options: &CallOptions,
) -> Result<Option<(S, Option<u64>)>> {
    let header = get(dba, name, options).await?;
    header.map(|header| read(&header, name, expected)).transpose()
}

/// Decodes a header into its state and its expiry time, in milliseconds since 1970 UTC.
///
/// # Errors
/// Same as [`load`].
pub fn read<S: Value>(
    header: &[u8],
    name: &[u8],
    expected: &'static str,
) -> Result<(S, Option<u64>)> {
    let (state, end) = read_bytes(header, name, expected)?;
    Ok((S::from_bytes(state)?, end))
}

/// Like [`read`], but returns the state as raw bytes.
///
/// # Errors
/// Same as [`load`].
pub fn read_bytes<'a>(
    header: &'a [u8],
    name: &[u8],
    expected: &'static str,
) -> Result<(&'a [u8], Option<u64>)> {
    let (found, state) = decode(header)?;
    if found != expected.as_bytes() {
        return Err(DbaError::WrongType {
            name: name.escape_ascii().to_string(),
            found: found.escape_ascii().to_string(),
            expected,
        });
    }
    Ok((state, expires_at_ms(header)))
}

/// Decodes the state in a header whose type the caller has checked.
pub fn state<S: Value>(header: &[u8]) -> Result<S> {
    S::from_bytes(decode(header)?.1)
}

/// Returns the generation in the header of a [collection](super::Collection).
pub(super) fn generation(header: &[u8]) -> Result<u64> {
    // The state is a typed value, whose first field follows two bytes of tags.
    let fields = decode(header)?.1.get(2..).unwrap_or_default();
    let first = binary::take(fields);
    first
        .map(|(generation, _)| generation)
        .map_err(|error| DbaError::decode("entity header", error))
}

/// Returns the expiry time in a header, in milliseconds since 1970 UTC.
pub fn expires_at_ms(header: &[u8]) -> Option<u64> {
    expiry::split(header).0
}

/// Returns the same header with another expiry time, or without one.
///
/// ```
/// use kvs_core::entity::header;
///
/// let plain = header::encode("counter", &7_u64)?;
/// let expiring = header::with_expiry(plain.clone(), Some(5_000));
/// assert_eq!(header::expires_at_ms(&expiring), Some(5_000));
/// assert_eq!((&*header::kind(&expiring)?, header::state(&expiring)?), ("counter", 7_u64));
/// assert_eq!(header::with_expiry(expiring, None), plain);
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
pub fn with_expiry(header: Vec<u8>, expires_at_ms: Option<u64>) -> Vec<u8> {
    match (expiry::split(&header), expires_at_ms) {
        ((None, _), None) => header,
        ((Some(_), plain), None) => plain.to_vec(),
        ((_, plain), Some(expires_at_ms)) => ending(plain, expires_at_ms),
    }
}

/// Returns whether the entity with this header has expired.
pub(crate) fn has_ended(header: &[u8], now_ms: u64) -> bool {
    expires_at_ms(header).is_some_and(|at_ms| at_ms <= now_ms)
}

/// Returns the header unless it has expired. Every entity store applies this when it reads a header, so data types don't have
/// to.
pub fn unless_expired(header: Option<Vec<u8>>, now_ms: impl FnOnce() -> u64) -> Option<Vec<u8>> {
    header.filter(|header| expires_at_ms(header).is_none_or(|at_ms| now_ms() < at_ms))
}

/// Encodes a header without a TTL.
pub fn encode<S: Value>(kind: &'static str, state: &S) -> Result<Vec<u8>> {
    let mut bytes = encode_type(kind, STATE_BYTES)?;
    state.encode_into(&mut bytes)?;
    Ok(bytes)
}

/// Like [`encode`], for a state of raw bytes.
///
/// # Errors
/// Fails if the type name is longer than 255 bytes.
pub fn encode_bytes(kind: &'static str, state: &[u8]) -> Result<Vec<u8>> {
    let mut bytes = encode_type(kind, state.len())?;
    bytes.extend_from_slice(state);
    Ok(bytes)
}

/// Encodes the tag and the type name, and reserves capacity for the state.
fn encode_type(kind: &'static str, state_bytes: usize) -> Result<Vec<u8>> {
    let length =
        u8::try_from(kind.len()).map_err(|error| DbaError::encode("entity type", error))?;
    let mut bytes = Vec::with_capacity(2 + kind.len() + state_bytes);
    bytes.extend_from_slice(&[TAG, length]);
    bytes.extend_from_slice(kind.as_bytes());
    Ok(bytes)
}

/// Reads the type name of the entity `name`, such as `feed`; `None` if it doesn't exist.
pub async fn type_of(dba: &dyn Dba, name: &[u8]) -> Result<Option<String>> {
    let Some(bytes) = get(dba, name, &CallOptions::default()).await? else { return Ok(None) };
    Ok(Some(kind(&bytes)?))
}

/// Returns whether a header's type is `kind`.
pub fn is_kind(header: &[u8], kind: &str) -> bool {
    decode(header).is_ok_and(|(found, _)| found == kind.as_bytes())
}

/// Returns the type name in a header. The header may be truncated after the name.
pub fn kind(header: &[u8]) -> Result<String> {
    let (found, _) = decode(header)?;
    Ok(found.escape_ascii().to_string())
}

/// Frees the name of an empty entity by deleting its header. Returns `false` if the entity's type isn't `expected`, or
/// if it has rows other than command results.
pub async fn vacate(dba: &dyn Dba, name: &[u8], expected: &str) -> Result<bool> {
    let own = (Bound::Excluded(MARKER.to_vec()), Bound::Excluded(vec![OUTLASTING]));
    if type_of(dba, name).await?.as_deref() != Some(expected)
        || !dba.scan(name, &Scan::range(own).limit(1)).await?.is_empty()
    {
        return Ok(false);
    }
    dba.delete(&Key::new(name, CLUSTERING)).await?;
    Ok(true)
}

fn decode(bytes: &[u8]) -> Result<(&[u8], &[u8])> {
    let [TAG, length, rest @ ..] = typed::split(bytes).1 else {
        return Err(DbaError::decode("entity header", "unknown tag"));
    };
    let split = rest.split_at_checked(usize::from(*length));
    split.ok_or_else(|| DbaError::decode("entity header", "truncated type name"))
}
