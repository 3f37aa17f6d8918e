//! The size of an encrypted object.

/// The format adds a tag to each chunk of this size. An empty payload has one chunk.
pub(super) const CHUNK_BYTES: usize = 64 << 10;
const TAG_BYTES: u64 = 16;
/// The maximum size of a header, which the library doesn't limit. Ours has under 2 KiB.
pub(super) const HEADER_BYTES_MAX: u64 = 32 << 10;

/// Returns an upper bound for the size of an encrypted object.
pub(in crate::location) fn encrypted_size_max(plain_size: u64) -> u64 {
    plain_size.saturating_add(HEADER_BYTES_MAX + size_of_tags(plain_size))
}

pub(super) fn size_of_tags(plain_size: u64) -> u64 {
    plain_size.div_ceil(CHUNK_BYTES as u64).max(1) * TAG_BYTES
}
