//! The encoding of causal tokens.
//!
//! ```text
//! ┌──────────┬──────────────┬─────────────────────────────────┬───────────────┐
//! │ tag 0x43 │ version 0x01 │ vector: nodes: varint │ node …  │ checksum: u64 │
//! └──────────┴──────────────┴─────────────────────────────────┴───────────────┘
//! node: id: 16 bytes │ counter: varint
//! ```
//!
//! The checksum is XXH3-64 over the key and the preceding bytes, so corrupt tokens and tokens of other keys are
//! rejected. It doesn't prevent forgery. However, a forged token can only supersede what any writer could, and never a
//! later write (see [`Versions::write`](super::Versions::write)).

use kvs_core::{CausalToken, DbaError, Key, Result};
use xxhash_rust::xxh3::Xxh3;

use super::bytes::Reader;
use super::vector::VersionVector;

const WHAT: &str = "causal token";
const TAG: u8 = 0x43;
const VERSION: u8 = 1;

impl VersionVector {
    /// Creates the token for a client that has seen these writes of `key`.
    pub fn to_token(&self, key: &Key) -> CausalToken {
        let mut bytes = Vec::with_capacity(2 + self.put_len() + 8);
        bytes.extend_from_slice(&[TAG, VERSION]);
        self.put(&mut bytes);
        let checksum = checksum(key, &bytes);
        bytes.extend_from_slice(&checksum.to_be_bytes());
        CausalToken::from_bytes(bytes)
    }

    /// Decodes the writes of `key` that the client has seen. Fails if the token is malformed, belongs to another key,
    /// or has more than [`NODES_MAX`](super::NODES_MAX) nodes.
    pub fn from_token(token: &CausalToken, key: &Key) -> Result<Self> {
        // Check the tag first, so that another format isn't reported as corruption.
        Reader::open(WHAT, token.as_bytes(), TAG, VERSION)?;
        let Some((body, checksum_found)) = token.as_bytes().split_last_chunk() else {
            return Err(DbaError::decode(WHAT, "truncated"));
        };
        if u64::from_be_bytes(*checksum_found) != checksum(key, body) {
            let problem = format!("corrupt, or not a token of the key {key}");
            return Err(DbaError::decode(WHAT, problem));
        }
        let mut reader = Reader::open(WHAT, body, TAG, VERSION)?;
        let seen = Self::read(&mut reader)?;
        reader.end()?;
        Ok(seen)
    }
}

fn checksum(key: &Key, body: &[u8]) -> u64 {
    let mut hash = Xxh3::new();
    hash.update(&(key.partition().len() as u64).to_be_bytes());
    hash.update(key.partition());
    hash.update(&(key.clustering().len() as u64).to_be_bytes());
    hash.update(key.clustering());
    hash.update(body);
    hash.digest()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::samples::{dot, vector};
    use super::*;

    /// Appends a valid checksum.
    fn sealed(key: &Key, body: &[u8]) -> CausalToken {
        CausalToken::from_bytes([body, &checksum(key, body).to_be_bytes()].concat())
    }

    #[test]
    fn the_format_is_stable() {
        let key = Key::new("partition", "clustering");
        let token = VersionVector::from_iter([dot(7, 200)]).to_token(&key);
        let body = [&[0x43, 0x01, 1], &[7; 16][..], &[0xC8, 0x01]].concat();
        let checksum = [0xDC, 0x14, 0x08, 0xD9, 0x1A, 0x92, 0x97, 0x9D];
        assert_eq!(token.as_bytes(), [&body[..], &checksum].concat());
    }

    proptest! {
        #[test]
        fn encoding_round_trips(seen in vector()) {
            let key = Key::from("a");
            let token = seen.to_token(&key);
            prop_assert_eq!(VersionVector::from_token(&token, &key).unwrap(), seen);
        }

        #[test]
        fn bytes_are_read_exactly_or_refused(body in prop::collection::vec(any::<u8>(), 0..100)) {
            let key = Key::from("a");
            prop_assert!(VersionVector::from_token(&CausalToken::from_bytes(&body[..]), &key).is_err());
            let body = [&[TAG, VERSION], &body[..]].concat();
            let token = sealed(&key, &body);
            if let Ok(seen) = VersionVector::from_token(&token, &key) {
                prop_assert_eq!(seen.to_token(&key), token);
            }
        }

        #[test]
        fn a_changed_token_is_refused(seen in vector(), at: prop::sample::Index, by in 1..=255_u8) {
            let key = Key::from("a");
            let mut bytes = seen.to_token(&key).as_bytes().to_vec();
            let at = at.index(bytes.len());
            bytes[at] ^= by;
            prop_assert!(VersionVector::from_token(&CausalToken::from_bytes(bytes), &key).is_err());
        }
    }

    #[test]
    fn fuzz_token() {
        let key = Key::from("a");
        bolero::check!().with_iterations(1000).for_each(|bytes: &[u8]| {
            let _ = VersionVector::from_token(&CausalToken::from_bytes(bytes), &key);
            let token = sealed(&key, &[&[TAG, VERSION, 1], bytes].concat());
            if let Ok(seen) = VersionVector::from_token(&token, &key) {
                assert_eq!(seen.to_token(&key), token);
            }
        });
    }

    #[test]
    fn wrong_tokens_are_refused_and_named() {
        let key = Key::new("ab", "c");
        let token = VersionVector::from_iter([dot(7, 200)]).to_token(&key);
        let error =
            VersionVector::from_token(&token, &Key::new("a", "bc")).unwrap_err().to_string();
        assert!(error.contains("not a token of the key a:bc"), "{error}");

        let cases = [
            (CausalToken::from_bytes([]), "0 bytes"),
            (CausalToken::from_bytes([TAG, VERSION]), "truncated"),
            (CausalToken::from_bytes([1, 2, 3]), "unknown tag 0x01"),
            (CausalToken::from_bytes([TAG, 9, 0]), "format version 9"),
            (sealed(&key, &[TAG, VERSION, 0, 0]), "trailing bytes"),
            (sealed(&key, &[TAG, VERSION, 2]), "truncated"),
            (sealed(&key, &[TAG, VERSION, 0x81, 0x20]), "4097 nodes"),
        ];
        for (token, expected) in cases {
            let error = VersionVector::from_token(&token, &key).unwrap_err().to_string();
            assert!(error.contains(expected), "{token:?}: {error}");
        }
    }
}
