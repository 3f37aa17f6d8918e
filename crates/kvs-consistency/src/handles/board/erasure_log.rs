//! The log of erasures, which lets a restore repeat those that came after its backup.
//!
//! The log is one set, so backups and standbys carry it like any other key. Flushes and restores never remove an entry.

use kvs_collections::set::SetCommand;
use kvs_core::codec::Bytes;
use kvs_core::{CallOptions, Database, Result, Value};
use kvs_macros::boxed;
use serde::{Deserialize, Serialize};

use crate::executor::Executor;
use crate::registry::Command;

/// The stored name of the log: the empty key of database 12, which no client can name.
pub const ERASURES: &[u8] = b"\xFF\xFFkvsdb\x0C";

/// The number of entries that one request reads.
const PAGE: usize = 1_000;

pub(super) type Hash = [u8; 16];

/// The erasure of one member from a key, or from all keys under a prefix. It has only a hash of the member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Erasure {
    /// Random, so that the second erasure of a member who has returned is a new entry.
    pub id: u64,
    /// The database of the keys.
    pub database: Database,
    /// The key, or the prefix of the keys.
    pub name: Vec<u8>,
    /// Whether `name` is a prefix.
    pub is_prefix: bool,
    /// A glob pattern that the keys must match too, because the user could write no others.
    pub pattern: Option<Vec<u8>>,
    /// Random. The entries of a log share it, so that a restore needn't hash each member once for each erasure.
    pub(super) salt: Hash,
    pub(super) hash: Hash,
}

impl Erasure {
    /// Describes the erasure of `member`, as text, from keys in the database of `executor`.
    #[boxed]
    pub async fn new(
        executor: &Executor,
        name: &[u8],
        is_prefix: bool,
        member: &str,
    ) -> Result<Self> {
        // The handles of database 0 also take the stored names of other databases.
        let stored = executor.selected().qualify(name);
        let (database, name) = Database::split(&stored);
        let random = executor.router().env().cloned().unwrap_or_default().random;
        let mut salt = Hash::default();
        match Self::read(executor, 1).await?.first() {
            Some(earlier) => salt = earlier.salt,
            None => random.fill(&mut salt),
        }
        let (id, hash) = (random.next_u64(), hash(&salt, member.as_bytes()));
        Ok(Self { id, database, name: name.to_vec(), is_prefix, pattern: None, salt, hash })
    }

    /// Returns the erasure of the same member from other keys.
    #[must_use]
    pub fn narrowed(&self, name: &[u8], is_prefix: bool, pattern: Option<&[u8]>) -> Self {
        Self {
            name: name.to_vec(),
            is_prefix,
            pattern: pattern.map(<[u8]>::to_vec),
            ..self.clone()
        }
    }

    /// Adds `erasures` to the log. Call this after the erasing, because a backup that has an entry is taken to lack its member.
    pub async fn record(
        executor: &Executor,
        erasures: &[Self],
        options: &CallOptions,
    ) -> Result<()> {
        const AT_ONCE: usize = 256;
        let log = executor.without_events().all_databases().entity(ERASURES);
        let log = log.with(options.clone()).without_command().unchecked();
        for erasures in erasures.chunks(AT_ONCE) {
            let members = erasures.iter().map(|it| it.to_bytes().map(Bytes));
            // Unlike an add, this works on a full disk, as erasing does.
            let add = SetCommand::PutBack { members: members.collect::<Result<_>>()? };
            log.run::<u64>(Command::Set(add)).await?;
        }
        Ok(())
    }

    /// Reads the log.
    pub async fn all(executor: &Executor) -> Result<Vec<Self>> {
        Self::read(executor, usize::MAX).await
    }

    /// Reads the log until it has at least `count` entries. A user gets only those of its own keys, so a page may be empty.
    #[boxed]
    async fn read(executor: &Executor, count: usize) -> Result<Vec<Self>> {
        let log = executor.all_databases().set::<Vec<u8>>(ERASURES);
        let (mut erasures, mut cursor, mut limit) = (Vec::new(), Some(0), count.min(PAGE));
        // The log only grows, so its pages need no snapshot.
        while let Some(from) = cursor.filter(|_| erasures.len() < count) {
            let (entries, next) = log.scan(from, limit).await?;
            for entry in entries {
                erasures.push(Self::from_bytes(&entry)?);
            }
            (cursor, limit) = (next, PAGE);
        }
        Ok(erasures)
    }
}

pub(super) fn hash(salt: &Hash, bytes: &[u8]) -> Hash {
    let (mut hasher, mut hash) = (blake3::Hasher::new(), Hash::default());
    hasher.update(salt).update(bytes).finalize_xof().fill(&mut hash);
    hash
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kvs_core::entity::LocalEntities;
    use kvs_core::env::Env;
    use kvs_core::{RowKind, Store};

    use super::*;

    #[tokio::test]
    async fn each_log_has_one_random_salt() {
        let mut salts = Vec::new();
        for _store in 0..2 {
            let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
            let kvs = Executor::local(Arc::new(store), Env::system());
            for prefix in ["a/", "b/"] {
                kvs.boards::<String, i64>().erase_all(prefix, "ann").await.unwrap();
            }
            let log = Erasure::all(&kvs).await.unwrap();
            assert_eq!(log[0].salt, log[1].salt);
            salts.push(log[0].salt);
        }
        assert_ne!(salts[0], salts[1]);
    }

    #[test]
    fn the_format_is_frozen() {
        let (database, salt) = (Database::new(3).unwrap(), [9; 16]);
        let hash = hash(&salt, b"ann");
        let erasure = Erasure {
            id: 7,
            database,
            name: b"g/".to_vec(),
            is_prefix: true,
            pattern: Some(b"*".to_vec()),
            salt,
            hash,
        };
        let bytes = [&[1, 1, 7, 3, 2, b'g', b'/', 1, 1, 1, b'*'][..], &salt, &hash].concat();
        assert_eq!(erasure.to_bytes().unwrap(), bytes);
        assert_eq!(Erasure::from_bytes(&bytes).unwrap(), erasure);
        assert_eq!(hash[..], blake3::hash(&[&salt[..], b"ann"].concat()).as_bytes()[..16]);
    }
}
