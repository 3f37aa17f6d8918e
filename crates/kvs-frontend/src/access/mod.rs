//! Who may connect, and what they may use. This module applies a [`User`]'s key patterns to the things that a store holds.
//!
//! - [`users`]: users and their rights. [`auth`]: the password files. [`glob`]: patterns of names.
//! - [`token`]: read tokens. [`tls`]: encrypted client connections. [`erasures`]: rights to the log of erasures.

pub mod auth;
pub mod erasures;
#[cfg(feature = "search")]
mod indexes;
mod listing;
pub mod tls;
pub mod token;
pub mod users;

use kvs::Database;
use kvs::board::Rules;
use xxhash_rust::xxh3::xxh3_128;

use crate::access::users::{Denied, Right, User};
#[cfg(feature = "search")]
pub use indexes::{check_index, check_index_source, readable_indexes};
pub use kvs::internal::glob;
#[cfg(feature = "search")]
pub use kvs::search::index_in;
pub use listing::{names, names_from, prefixes};

/// The prefixes of the names that the store uses for itself in database 0: chunks and scripts, and change logs.
const INTERNAL_PREFIXES: [&[u8]; 2] = [b"\xffkvs/", b"\0ledger/"];

/// Returns the name of the index that a directory of files would store. This build has no indexes.
#[cfg(not(feature = "search"))]
pub fn index_in(_directory: &[u8]) -> Option<&str> {
    None
}

/// Returns whether the user may list every name in every database, including the internal ones.
pub fn sees_everything(user: &User) -> bool {
    user.is_admin() || user.is_read_only_password()
}

/// Checks that the user has `right` to `key`. In database 0, `key` may be the stored name of a key in another database.
pub fn check_key(user: &User, right: Right, database: Database, key: &[u8]) -> Result<(), Denied> {
    let (database, key) = if database.is_zero() { Database::split(key) } else { (database, key) };
    user.check_key(right, database, key)?;
    if database.is_zero() && is_internal(key) && !sees_everything(user) {
        Err(Denied::Key)
    } else {
        Ok(())
    }
}

/// Returns whether the store uses this name in database 0 for itself.
pub fn is_internal(key: &[u8]) -> bool {
    INTERNAL_PREFIXES.iter().any(|it| key.starts_with(it))
}

/// Returns whether [`check_key`] lets the user read `key`.
pub fn may_read(user: &User, database: Database, key: &[u8]) -> bool {
    check_key(user, Right::Read, database, key).is_ok()
}

/// Checks that the user has `right` to a directory of files. The files of an index may hold any key's data.
pub fn check_directory(
    user: &User,
    right: Right,
    database: Database,
    name: &[u8],
) -> Result<(), Denied> {
    check_key(user, right, database, name)?;
    if index_in(name).is_some() { user.check_all_keys(right, database) } else { Ok(()) }
}

/// Checks that the user may write the feed to which a board with these rules adds its closings.
pub fn check_closings(
    user: &User,
    database: Database,
    board: &[u8],
    rules: &Rules,
) -> Result<(), Denied> {
    if rules.has_closings() {
        check_key(user, Right::Write, database, &rules.closings_feed(board))
    } else {
        Ok(())
    }
}

/// Returns the text under which the user's idempotency key `text` is stored, so that no other user gets its reply.
pub fn idempotency_text(user: &User, text: &[u8]) -> Vec<u8> {
    let limit = kvs::IdempotencyKey::BYTES_MAX;
    // An invalid key stays invalid.
    if !user.is_stored() || text.is_empty() || text.len() > limit {
        return text.to_vec();
    }
    // A user's name contains no space.
    let scoped = [user.name().as_bytes(), b" ", text].concat();
    if scoped.len() <= limit {
        scoped
    } else {
        format!("{} {:x}", user.name(), xxh3_128(text)).into()
    }
}

/// The log target of the data writes that arrive over HTTP. Its lines have the level `debug`, so they are off by default.
pub const AUDIT_WRITES_TARGET: &str = "kvs::audit::writes";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_keys_of_database_0_include_no_reserved_names() {
        let user = User::with_rules("app", "on ~* db=0 +@all");
        let other = Database::new(1).unwrap().qualify(b"key");
        assert!(may_read(&user, Database::ZERO, b"key"));
        for name in [
            other.as_slice(),
            kvs::internal::SCRIPTS_PARTITION,
            kvs::internal::CHUNKS_PREFIX,
            b"\0ledger/7",
        ] {
            assert!(!may_read(&user, Database::ZERO, name), "{}", name.escape_ascii());
            assert!(may_read(&User::full(), Database::ZERO, name), "{}", name.escape_ascii());
        }
    }

    #[test]
    fn each_user_has_its_own_idempotency_keys_of_the_full_length() {
        let [one, other] = ["one", "other"].map(|name| User::with_rules(name, "on"));
        for text in [&b"k"[..], &[b'k'; kvs::IdempotencyKey::BYTES_MAX]] {
            assert_eq!(idempotency_text(&User::full(), text), text);
            assert_ne!(idempotency_text(&one, text), idempotency_text(&other, text));
            assert!(kvs::IdempotencyKey::new(idempotency_text(&one, text)).is_ok());
        }
    }
}
