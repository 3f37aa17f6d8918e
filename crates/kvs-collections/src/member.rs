//! The form of a set's or sorted set's member in row keys, which are limited to 1 KiB.
//!
//! A member is *long* if it has more than 128 bytes. Its keys hold those first bytes, the *head*, and its BLAKE3 digest.
//! The remaining bytes, the *tail*, are in a row's value.

/// The maximum length of a member in bytes.
pub const MEMBER_BYTES_MAX: usize = 8 << 20;
/// The number of a member's bytes that are stored in keys.
pub(crate) const HEAD_BYTES: usize = 128;

/// Splits a member into its head and its tail, which is empty unless the member is long.
pub(crate) fn split_head(member: &[u8]) -> (&[u8], &[u8]) {
    member.split_at(member.len().min(HEAD_BYTES))
}

/// The member itself, or the head and digest of a long one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MemberId(pub(crate) Vec<u8>);

impl MemberId {
    pub(crate) fn of(member: &[u8]) -> Self {
        match split_head(member) {
            (_, []) => Self(member.to_vec()),
            (head, _) => Self([head, blake3::hash(member).as_bytes()].concat()),
        }
    }

    /// Like [`of`](Self::of), without a copy. Returns the member as well if it is long.
    pub(crate) fn take(member: Vec<u8>) -> (Self, Option<Vec<u8>>) {
        match member.len() <= HEAD_BYTES {
            true => (Self(member), None),
            false => (Self::of(&member), Some(member)),
        }
    }

    pub(crate) fn is_long(&self) -> bool {
        self.0.len() > HEAD_BYTES
    }

    /// Returns the member, given its tail.
    pub(crate) fn into_member(mut self, tail: &[u8]) -> Vec<u8> {
        self.0.truncate(HEAD_BYTES);
        self.0.extend_from_slice(tail);
        self.0
    }
}
