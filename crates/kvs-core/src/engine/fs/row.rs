//! The format of a row's file.
//!
//! The body, [checksummed](super::checksum) with the tag `KVSR`:
//!
//! ```text
//! ┌─────────────────────┬─────┬───────┐
//! │ key length: u64, LE │ key │ value │
//! └─────────────────────┴─────┴───────┘
//! ```
//!
//! The path is the hexadecimal BLAKE3 hash of the key: the first byte names the directory, and the rest, with `.row`,
//! the file.

use super::checksum::{put_prefixed, seal, take_prefixed, unseal};

const TAG: [u8; 4] = *b"KVSR";

/// Encodes a row's file.
pub(super) fn encode(key: &[u8], value: &[u8]) -> Vec<u8> {
    seal(TAG, |out| {
        put_prefixed(out, key);
        out.extend_from_slice(value);
    })
}

/// Decodes a row's file into key and value, or describes its corruption.
pub(super) fn decode(bytes: &[u8]) -> Result<(&[u8], &[u8]), String> {
    let mut body = unseal(TAG, bytes)?;
    let key = take_prefixed(&mut body).ok_or("key is truncated")?;
    Ok((key, body))
}

/// Returns the directory and the file stem for a key.
pub(super) fn name(key: &[u8]) -> (String, String) {
    let name = blake3::hash(key).to_hex();
    let (dir, file) = name.split_at(2);
    (dir.to_owned(), file.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_round_trip() {
        for (key, value) in [(&b"key"[..], &b"value"[..]), (b"", b""), (b"k", &[7; 5000])] {
            assert_eq!(decode(&encode(key, value)), Ok((key, value)));
        }
    }

    /// Pins the on-disk format shown in the module docs.
    #[test]
    fn the_format_is_fixed() {
        let bytes = encode(b"key", b"value");
        let (sealed, checksum) = bytes.split_at(bytes.len() - 32);
        assert_eq!(sealed, b"KVSR\x01\x03\0\0\0\0\0\0\0keyvalue");
        assert_eq!(checksum, blake3::hash(sealed).as_bytes());
    }

    #[test]
    fn every_corruption_is_detected() {
        let whole = encode(b"key", b"value");
        for at in 0..whole.len() {
            let mut damaged = whole.clone();
            damaged[at] ^= 0x10;
            assert!(decode(&damaged).is_err(), "byte {at}");
            assert!(decode(&whole[..at]).is_err(), "cut at {at}");
        }
        let with_more = [whole.as_slice(), b"x"].concat();
        assert!(decode(&with_more).is_err());
    }

    #[test]
    fn errors_describe_the_corruption() {
        let newer = {
            let mut bytes = b"KVSR\x02".to_vec();
            bytes.extend_from_slice(blake3::hash(&bytes).as_bytes());
            bytes
        };
        let cases = [
            (Vec::new(), "truncated after 0 bytes"),
            (vec![0; 100], "checksum mismatch"),
            (newer, "version 2, this release reads 1"),
            (seal(*b"KVSJ", |_| {}), "unexpected file type"),
            (seal(TAG, |_| {}), "key is truncated"),
            (
                seal(TAG, |out| out.extend_from_slice(&[9, 0, 0, 0, 0, 0, 0, 0, 1])),
                "key is truncated",
            ),
        ];
        for (bytes, expected) in cases {
            let wrong = decode(&bytes).unwrap_err();
            assert!(wrong.contains(expected), "{wrong:?} does not say {expected:?}");
        }
    }
}
