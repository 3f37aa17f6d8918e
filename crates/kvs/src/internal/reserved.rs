//! The names under which kvs stores its own data.

use kvs_core::Key;

/// The stored name of the register in which a cluster keeps its users: the empty key of database 15, which no client can name
/// and no listing of a database includes.
pub const USERS: &[u8] = b"\xFF\xFFkvsdb\x0F";

/// The partition prefix of file chunks. A ring has no row kinds, so only this prefix separates them from records.
pub const CHUNKS_PREFIX: &[u8] = kvs_core::internal::CHUNKS_PREFIX;

/// The partition in which Redis servers store their scripts. [`Kvs::keys`](crate::Kvs::keys) doesn't list them.
pub const SCRIPTS_PARTITION: &[u8] = kvs_core::internal::ESSENTIAL_PARTITION;

/// Returns whether a row holds a script. A script always has a clustering key, so a record may have any name.
pub fn is_script(key: &Key) -> bool {
    key.partition() == SCRIPTS_PARTITION && !key.clustering().is_empty()
}

/// The stored name of the register in which servers coordinate scheduled backups: the empty key of database 14, which no
/// client can name and no listing of a database includes. Archives leave it out.
pub const BACKUP_STATE: &[u8] = b"\xFF\xFFkvsdb\x0E";
