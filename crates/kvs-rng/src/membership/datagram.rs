//! Datagram encryption and authentication.
//!
//! With a cluster key, every datagram is encrypted and authenticated with XChaCha20-Poly1305 (Bernstein's
//! ChaCha20-Poly1305, RFC 8439, with a nonce long enough to be random: draft-irtf-cfrg-xchacha):
//!
//! ```text
//!  0      1                    25                              n-16        n
//! ┌──────┬────────────────────┬───────────────────────────────┬───────────┐
//! │ 0x01 │ nonce, 24 random   │ message, encrypted            │ tag, 16   │
//! └──────┴────────────────────┴───────────────────────────────┴───────────┘
//!    associated data: the byte 0x01, then the cluster's name
//! ```
//!
//! A dedicated key is derived from the cluster key with BLAKE3. Without a key the message is plaintext, and anyone who
//! can reach the port can forge it:
//!
//! ```text
//!  0      1                    9                                           n
//! ┌──────┬────────────────────┬───────────────────────────────────────────┐
//! │ 0x02 │ check, 8           │ message                                   │
//! └──────┴────────────────────┴───────────────────────────────────────────┘
//! ```
//!
//! The check is a prefix of the message's BLAKE3 hash, keyed by the cluster name. It only separates clusters and
//! detects corruption.
//!
//! The first byte is the format version. n is at most 1400.
//!
//! Encryption doesn't prevent replay within a cluster. Failure reports name an identity, so an old one has no effect on
//! a later incarnation. A replayed ack may make a dead node appear up for a while, but no decision depends on that
//! alone.

use std::fmt;

use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use chacha20poly1305::{XChaCha20Poly1305, XNonce};
use kvs_core::env::Random;
use thiserror::Error;

use super::limits::DATAGRAM_MAX;

const SEALED: u8 = 1;
const PLAIN: u8 = 2;
const NONCE_BYTES: usize = 24;
const TAG_BYTES: usize = 16;
const CHECK_BYTES: usize = 8;

const KEY_CONTEXT: &str = "kvs 2026 membership datagram key";
const FINGERPRINT_CONTEXT: &str = "kvs 2026 cluster key fingerprint";
const NAME_CONTEXT: &str = "kvs 2026 membership cluster name";

/// The maximum size of a message that fits in a datagram, encrypted or not.
pub(super) const MESSAGE_MAX: usize = DATAGRAM_MAX - 1 - NONCE_BYTES - TAG_BYTES;

/// The datagram encryption key. It is derived from the cluster key by a one-way function.
#[derive(Clone)]
pub struct GossipKey([u8; 32]);

impl GossipKey {
    /// Derives the key from the secret `cluster_key`, which may have any length but needs at least 16 bytes of entropy.
    /// It must not be a guessable password.
    pub fn derive(cluster_key: &[u8]) -> Self {
        Self(blake3::derive_key(KEY_CONTEXT, cluster_key))
    }

    /// Returns a hash that identifies the key without revealing it.
    pub(crate) fn fingerprint(&self) -> [u8; 8] {
        let mut fingerprint = [0; 8];
        let mut hasher = blake3::Hasher::new_derive_key(FINGERPRINT_CONTEXT);
        hasher.update(&self.0).finalize_xof().fill(&mut fingerprint);
        fingerprint
    }
}

impl fmt::Debug for GossipKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("GossipKey(..)")
    }
}

/// The reason why a datagram could not be opened. The sender is not notified.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub(crate) enum OpenError {
    #[error("longer than {DATAGRAM_MAX} bytes")]
    Long,
    #[error("truncated")]
    Short,
    #[error("unknown format {0}")]
    Format(u8),
    #[error("not encrypted, but this node has a cluster key")]
    NotSealed,
    #[error("encrypted, but this node has no cluster key")]
    NoKey,
    #[error("encrypted with another key or for another cluster, or corrupt")]
    Seal,
    #[error("from another cluster, or corrupt")]
    Check,
}

/// Encrypts and decrypts the datagrams of one cluster.
pub(super) struct Envelope {
    /// The first cipher encrypts, and any of them decrypts. If there are none, datagrams are plaintext.
    ciphers: Vec<XChaCha20Poly1305>,
    associated: Vec<u8>,
    name_key: [u8; 32],
}

impl Envelope {
    pub(super) fn new(cluster: &str, keys: &[GossipKey]) -> Self {
        Self {
            ciphers: ciphers(keys),
            associated: [&[SEALED], cluster.as_bytes()].concat(),
            name_key: blake3::derive_key(NAME_CONTEXT, cluster.as_bytes()),
        }
    }

    pub(super) fn set_keys(&mut self, keys: &[GossipKey]) {
        self.ciphers = ciphers(keys);
    }

    /// Wraps `message` in a datagram. Returns `None` if it is longer than [`MESSAGE_MAX`].
    pub(super) fn seal(&self, message: &[u8], random: &dyn Random) -> Option<Vec<u8>> {
        if message.len() > MESSAGE_MAX {
            return None;
        }
        let Some(cipher) = self.ciphers.first() else {
            return Some([&[PLAIN], self.check(message).as_slice(), message].concat());
        };
        let mut nonce = [0; NONCE_BYTES];
        random.fill(&mut nonce);
        let payload = Payload { msg: message, aad: &self.associated };
        let sealed = cipher.encrypt(&XNonce::from(nonce), payload).ok()?;
        Some([&[SEALED], nonce.as_slice(), &sealed].concat())
    }

    /// Verifies `datagram` and returns its message.
    pub(super) fn open(&self, datagram: &[u8]) -> Result<Vec<u8>, OpenError> {
        if datagram.len() > DATAGRAM_MAX {
            return Err(OpenError::Long);
        }
        let (&format, body) = datagram.split_first().ok_or(OpenError::Short)?;
        match (format, self.ciphers.is_empty()) {
            (SEALED, false) => self.open_sealed(body),
            (PLAIN, true) => self.open_plain(body),
            (SEALED, true) => Err(OpenError::NoKey),
            (PLAIN, false) => Err(OpenError::NotSealed),
            (other, _) => Err(OpenError::Format(other)),
        }
    }

    fn open_sealed(&self, body: &[u8]) -> Result<Vec<u8>, OpenError> {
        let (nonce, sealed) = body.split_first_chunk::<NONCE_BYTES>().ok_or(OpenError::Short)?;
        if sealed.len() < TAG_BYTES {
            return Err(OpenError::Short);
        }
        let nonce = &XNonce::from(*nonce);
        let open = |cipher: &XChaCha20Poly1305| {
            cipher.decrypt(nonce, Payload { msg: sealed, aad: &self.associated }).ok()
        };
        self.ciphers.iter().find_map(open).ok_or(OpenError::Seal)
    }

    fn open_plain(&self, body: &[u8]) -> Result<Vec<u8>, OpenError> {
        let (check, message) = body.split_first_chunk().ok_or(OpenError::Short)?;
        if *check != self.check(message) {
            return Err(OpenError::Check);
        }
        Ok(message.to_vec())
    }

    fn check(&self, message: &[u8]) -> [u8; CHECK_BYTES] {
        let mut check = [0; CHECK_BYTES];
        blake3::Hasher::new_keyed(&self.name_key).update(message).finalize_xof().fill(&mut check);
        check
    }
}

fn ciphers(keys: &[GossipKey]) -> Vec<XChaCha20Poly1305> {
    keys.iter().map(|key| XChaCha20Poly1305::new((&key.0).into())).collect()
}

#[cfg(test)]
mod tests {
    use kvs_core::env::SeededRandom;
    use proptest::prelude::*;

    use super::*;

    fn envelope(cluster: &str, keys: &[&str]) -> Envelope {
        let keys: Vec<_> = keys.iter().map(|key| GossipKey::derive(key.as_bytes())).collect();
        Envelope::new(cluster, &keys)
    }

    fn seal(envelope: &Envelope, message: &[u8]) -> Vec<u8> {
        envelope.seal(message, &SeededRandom::new(1)).unwrap()
    }

    proptest! {
        #[test]
        fn datagrams_round_trip_and_tampering_is_detected(
            message in prop::collection::vec(any::<u8>(), 0..MESSAGE_MAX),
            sealed in any::<bool>(),
            at in any::<prop::sample::Index>(),
            flip in 1..=255_u8,
        ) {
            let envelope = envelope("cluster", if sealed { &["key"] } else { &[] });
            let mut datagram = seal(&envelope, &message);
            prop_assert!(datagram.len() <= DATAGRAM_MAX);
            prop_assert_eq!(envelope.open(&datagram).unwrap(), message);
            let at = at.index(datagram.len());
            prop_assert!(envelope.open(&datagram[..at]).is_err());
            datagram[at] ^= flip;
            prop_assert!(envelope.open(&datagram).is_err());
        }
    }

    #[test]
    fn other_keys_and_clusters_stay_out() {
        let ours = envelope("ours", &["key"]);
        let datagram = seal(&ours, b"message");
        assert_eq!(envelope("ours", &["other"]).open(&datagram), Err(OpenError::Seal));
        assert_eq!(envelope("theirs", &["key"]).open(&datagram), Err(OpenError::Seal));
        assert_eq!(envelope("ours", &[]).open(&datagram), Err(OpenError::NoKey));

        let plain = seal(&envelope("ours", &[]), b"message");
        assert_eq!(envelope("theirs", &[]).open(&plain), Err(OpenError::Check));
        assert_eq!(ours.open(&plain), Err(OpenError::NotSealed));
    }

    #[test]
    fn a_key_is_changed_without_a_gap() {
        // All nodes first accept the new key, then encrypt with it, then drop the old one.
        let steps = [&["old"] as &[_], &["old", "new"], &["new", "old"], &["new"]];
        for pair in steps.windows(2) {
            let (behind, ahead) = (envelope("c", pair[0]), envelope("c", pair[1]));
            assert_eq!(ahead.open(&seal(&behind, b"a")).unwrap(), b"a");
            assert_eq!(behind.open(&seal(&ahead, b"b")).unwrap(), b"b");
        }
    }

    #[test]
    fn sizes_are_limited() {
        let envelope = envelope("c", &["key"]);
        let random = SeededRandom::new(1);
        assert_eq!(envelope.seal(&[0; MESSAGE_MAX], &random).unwrap().len(), DATAGRAM_MAX);
        assert!(envelope.seal(&[0; MESSAGE_MAX + 1], &random).is_none());
        assert_eq!(envelope.open(&[SEALED; DATAGRAM_MAX + 1]), Err(OpenError::Long));
        assert_eq!(envelope.open(&[]), Err(OpenError::Short));
        assert_eq!(envelope.open(&[9, 9]), Err(OpenError::Format(9)));
    }

    #[test]
    fn the_format_stays() {
        // The wire format must not change: the first release encrypted these bytes.
        let sealed = seal(&envelope("cluster", &["key"]), b"hello");
        let plain = seal(&envelope("cluster", &[]), b"hello");
        let hex = |bytes: &[u8]| bytes.iter().map(|b| format!("{b:02x}")).collect::<String>();
        assert_eq!(
            hex(&sealed),
            concat!(
                "01c15c0289ec2d0a9167ec8e65a18debbe5e5532fbeea293f8",
                "7adf8c1f6914e6f8a218f9f1f63bf094e3668f06ad"
            )
        );
        assert_eq!(hex(&plain), "02dcf43c5b9c10614968656c6c6f");
    }

    #[test]
    fn fuzz_open() {
        let (sealed, plain) = (envelope("c", &["key", "old"]), envelope("c", &[]));
        bolero::check!().with_max_len(DATAGRAM_MAX + 8).for_each(|bytes: &[u8]| {
            assert!(sealed.open(bytes).is_err(), "forged");
            if let Ok(message) = plain.open(bytes) {
                assert!(message.len() < bytes.len());
            }
        });
    }
}
