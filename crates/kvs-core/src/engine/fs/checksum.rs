//! File framing with a type tag, a version and a checksum.
//!
//! ```text
//! ┌────────┬──────────────┬──────┬───────────────────────────────────┐
//! │ tag: 4 │ version 0x01 │ body │ BLAKE3 of everything before it: 32 │
//! └────────┴──────────────┴──────┴───────────────────────────────────┘
//! ```

const VERSION: u8 = 1;
const CHECKSUM_BYTES: usize = blake3::OUT_LEN;

/// Frames the body that `write_body` appends.
pub(super) fn seal(tag: [u8; 4], write_body: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = tag.to_vec();
    bytes.push(VERSION);
    write_body(&mut bytes);
    let checksum = blake3::hash(&bytes);
    bytes.extend_from_slice(checksum.as_bytes());
    bytes
}

/// Verifies the frame and returns its body, or describes the corruption.
pub(super) fn unseal(tag: [u8; 4], bytes: &[u8]) -> Result<&[u8], String> {
    let (sealed, checksum) = bytes
        .split_last_chunk::<CHECKSUM_BYTES>()
        .ok_or_else(|| format!("truncated after {} bytes", bytes.len()))?;
    if blake3::hash(sealed) != *checksum {
        return Err("checksum mismatch".to_owned());
    }
    match sealed.split_first_chunk::<4>() {
        Some((found, [VERSION, body @ ..])) if *found == tag => Ok(body),
        Some((found, [version, ..])) if *found == tag => {
            Err(format!("unsupported version {version}, this release reads {VERSION}"))
        }
        _ => Err("unexpected file type".to_owned()),
    }
}

/// Removes a length-prefixed byte string from the front of `bytes`.
pub(super) fn take_prefixed<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, rest) = bytes.split_first_chunk::<8>()?;
    let length = usize::try_from(u64::from_le_bytes(*length)).ok()?;
    let (field, rest) = rest.split_at_checked(length)?;
    *bytes = rest;
    Some(field)
}

/// Appends `field`, prefixed with its length as a little-endian `u64`.
pub(super) fn put_prefixed(out: &mut Vec<u8>, field: &[u8]) {
    out.extend_from_slice(&(field.len() as u64).to_le_bytes());
    out.extend_from_slice(field);
}
