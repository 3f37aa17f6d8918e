//! The constants of the RDB format.

use crc::{CRC_64_REDIS, Crc};

/// The checksum that ends a file and a payload.
pub(super) static CHECKSUM: Crc<u64> = Crc::<u64>::new(&CRC_64_REDIS);

/// The server that wrote the data. Since version 11, Redis and Valkey use the same codes for different things.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dialect {
    /// Redis up to 8.10, and Valkey up to 8.
    Redis,
    /// Valkey 9.
    Valkey,
}

impl Dialect {
    /// Returns the dialect of an RDB version, or `None` for an unknown version.
    pub(super) fn of(version: u16) -> Option<Self> {
        match version {
            1..=15 => Some(Self::Redis),
            80..=81 => Some(Self::Valkey),
            _ => None,
        }
    }
}

/// The codes that say how a value is encoded.
pub(super) mod types {
    pub(crate) const STRING: u8 = 0;
    pub(crate) const LIST: u8 = 1;
    pub(crate) const SET: u8 = 2;
    pub(crate) const ZSET_TEXT: u8 = 3;
    pub(crate) const HASH: u8 = 4;
    pub(crate) const ZSET: u8 = 5;
    pub(crate) const MODULE: u8 = 7;
    pub(crate) const HASH_ZIPMAP: u8 = 9;
    pub(crate) const LIST_ZIPLIST: u8 = 10;
    pub(crate) const SET_INTSET: u8 = 11;
    pub(crate) const ZSET_ZIPLIST: u8 = 12;
    pub(crate) const HASH_ZIPLIST: u8 = 13;
    pub(crate) const QUICKLIST_1: u8 = 14;
    pub(crate) const STREAM_1: u8 = 15;
    pub(crate) const HASH_LISTPACK: u8 = 16;
    pub(crate) const ZSET_LISTPACK: u8 = 17;
    pub(crate) const QUICKLIST_2: u8 = 18;
    pub(crate) const STREAM_2: u8 = 19;
    pub(crate) const SET_LISTPACK: u8 = 20;
    pub(crate) const STREAM_3: u8 = 21;

    // Valkey only.
    pub(crate) const VALKEY_HASH_TTL: u8 = 22;

    // Redis only. The first two were written by the release candidates of 7.4.
    pub(crate) const HASH_TTL_RC: u8 = 22;
    pub(crate) const HASH_LISTPACK_TTL_RC: u8 = 23;
    pub(crate) const HASH_TTL: u8 = 24;
    pub(crate) const HASH_LISTPACK_TTL: u8 = 25;
    pub(crate) const STREAM_4: u8 = 26;
    pub(crate) const STREAM_5: u8 = 27;
    pub(crate) const ARRAY: u8 = 28;
    pub(crate) const TEMPLATE_LISTPACK: u8 = 29;
    pub(crate) const TEMPLATE_LISTPACK_BY_ID: u8 = 30;
    pub(crate) const TEMPLATE_ARRAY: u8 = 31;
    pub(crate) const TEMPLATE_ARRAY_BY_ID: u8 = 32;
}

/// The codes of everything else in a file.
pub(super) mod opcodes {
    /// Redis only.
    pub(crate) const HASH_TEMPLATE: u8 = 242;
    /// Redis only.
    pub(crate) const KEY_METADATA: u8 = 243;
    /// Valkey only.
    pub(crate) const SLOT_IMPORT: u8 = 243;
    pub(crate) const SLOT_INFO: u8 = 244;
    pub(crate) const FUNCTION: u8 = 245;
    pub(crate) const MODULE_AUX: u8 = 247;
    pub(crate) const IDLE: u8 = 248;
    pub(crate) const FREQUENCY: u8 = 249;
    pub(crate) const AUX: u8 = 250;
    pub(crate) const RESIZE: u8 = 251;
    pub(crate) const EXPIRY_MS: u8 = 252;
    pub(crate) const EXPIRY_SECONDS: u8 = 253;
    pub(crate) const SELECT: u8 = 254;
    pub(crate) const END: u8 = 255;
}

/// The flag of a stream entry that has been deleted.
pub(super) const ENTRY_DELETED: u64 = 1;
/// The flag of a stream entry that has the field names of its node.
pub(super) const ENTRY_SAME_FIELDS: u64 = 2;
/// The `entries-read` of a consumer group that doesn't know the number.
pub(super) const ENTRIES_READ_UNKNOWN: u64 = u64::MAX;
