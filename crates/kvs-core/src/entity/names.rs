//! Listing and counting entities.

use serde::{Deserialize, Serialize};

use super::header;
use crate::database::Database;
use crate::error::Result;
use crate::format::envelope::Envelope;
use crate::format::{expiry, stored_key};
use crate::heads::Heads;

/// The delay between an entity's expiry and its garbage collection. It covers a next owner whose clock is behind.
const GONE_AFTER_MS: u64 = 5 * 60_000;

/// The prefix of the registers in which `kvs import --follow` keeps its position. They are neither listed nor counted.
pub const IMPORT_PREFIX: &[u8] = b"\xFF\xFFkvs/import/";

/// An entity's name and type.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EntityName {
    /// The name.
    pub name: Vec<u8>,
    /// The type, such as `feed` or `leaderboard`.
    pub kind: String,
}

/// A cursor over entity names. The default is the start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// The part of the store, which is a bucket on a ring. An embedded store has only part 0.
    pub part: u32,
    /// The name to resume after, in bytewise order. Empty for the start of the part.
    pub after: Vec<u8>,
}

impl Place {
    /// Returns a cursor at the start of a part.
    pub fn part(part: u32) -> Self {
        Self { part, after: Vec::new() }
    }

    /// Moves a cursor that is among the keys of databases 1 to 15 past all of them, for a listing of database 0.
    #[must_use]
    pub fn skip_databases(self) -> Self {
        match Database::is_reserved(&self.after) {
            true => Self { after: Database::last_reserved(), ..self },
            false => self,
        }
    }
}

/// One page of names. A page may be empty without being the last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Names {
    /// The part of the store that the names are in.
    pub part: u32,
    /// The names, in order.
    pub names: Vec<EntityName>,
    /// The cursor of the next page, or `None` on the last page.
    pub next: Option<Place>,
}

impl Names {
    /// Builds a page from head rows, without expired entities. Each stored key follows a prefix of `prefix_len` bytes.
    pub fn of(heads: &Heads, prefix_len: usize, part: u32, now_ms: u64) -> Result<Self> {
        let name = |key: &[u8]| name(key, prefix_len);
        let mut names = Vec::with_capacity(heads.rows.len());
        for row in &heads.rows {
            let envelope = Envelope::decode(&row.value)?;
            if is_live(&envelope, now_ms) {
                names.push(EntityName {
                    name: name(&row.key)?,
                    // One malformed header must not hide the other keys.
                    kind: header::kind(envelope.payload)
                        .unwrap_or_else(|_| "unreadable".to_owned()),
                });
            }
        }
        names.retain(|found| !found.name.starts_with(IMPORT_PREFIX));
        let after = heads.next.as_deref().map(name).transpose()?;
        Ok(Self { part, names, next: after.map(|after| Place { part, after }) })
    }

    /// Returns the names of deleted or expired entities that may have left rows, with the next cursor.
    pub fn gone(heads: &Heads, prefix_len: usize, part: u32, now_ms: u64) -> Result<Gone> {
        let mut names = Vec::new();
        for key in &heads.headless {
            names.push(name(key, prefix_len)?);
        }
        for row in &heads.rows {
            let header = Envelope::decode(&row.value)?.payload;
            if header::has_ended(header, now_ms.saturating_sub(GONE_AFTER_MS)) {
                names.push(name(&row.key, prefix_len)?);
            }
        }
        let after = heads.next.as_deref().map(|key| name(key, prefix_len)).transpose()?;
        Ok((names, after.map(|after| Place { part, after })))
    }
}

/// Like [`Names::of`], but also has the names of deleted and expired entities that have left rows. Their type is empty.
pub fn partition_names(heads: &Heads, prefix_len: usize, part: u32, now_ms: u64) -> Result<Names> {
    let mut page = Names::of(heads, prefix_len, part, now_ms)?;
    for key in heads.rows.iter().map(|row| &row.key).chain(&heads.headless) {
        page.names.push(EntityName { name: name(key, prefix_len)?, kind: String::new() });
    }
    // The sort is stable, so a live entity keeps its type.
    page.names.sort_by(|a, b| a.name.cmp(&b.name));
    page.names.dedup_by(|a, b| a.name == b.name);
    Ok(page)
}

/// The number of entities on one page of [`Names`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KeyCount {
    /// The number of entities that have not expired.
    pub keys: u64,
    /// The number of those entities that have a TTL.
    pub expiring: u64,
    /// The cursor of the next page, or `None` on the last page.
    pub next: Option<Place>,
}

impl KeyCount {
    /// Counts the entities of `database` that [`Names::of`] lists.
    pub fn of(
        heads: &Heads,
        database: Database,
        prefix_len: usize,
        part: u32,
        now_ms: u64,
    ) -> Result<Self> {
        let after = heads.next.as_deref().map(|key| name(key, prefix_len)).transpose()?;
        let next = after.map(|after| Place { part, after });
        let next = if database.is_zero() { next.map(Place::skip_databases) } else { next };
        let mut count = Self { next, ..Self::default() };
        for row in &heads.rows {
            let envelope = Envelope::decode(&row.value)?;
            let name = name(&row.key, prefix_len)?;
            let is_listed = Database::of(&name) == database && !name.starts_with(IMPORT_PREFIX);
            if is_listed && is_live(&envelope, now_ms) {
                count.keys += 1;
                count.expiring += u64::from(expiry::split(envelope.payload).0.is_some());
            }
        }
        Ok(count)
    }
}

/// Returns whether the entity with this header has not expired.
fn is_live(header: &Envelope<'_>, now_ms: u64) -> bool {
    !header.is_expired(|| now_ms) && !header::has_ended(header.payload, now_ms)
}

/// One page of the garbage collector's scan of the stored entities.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Survey {
    /// Entities that exist.
    pub live: Vec<EntityName>,
    /// Those of them that have a TTL.
    pub expiring: Vec<Vec<u8>>,
    /// Deleted or expired entities that may have left rows.
    pub gone: Vec<Vec<u8>>,
    /// The cursor of the next page, or `None` on the last page.
    pub next: Option<Place>,
}

impl Survey {
    /// Combines [`Names::of`] and [`Names::gone`] for the same head rows.
    pub fn of(heads: &Heads, prefix_len: usize, part: u32, now_ms: u64) -> Result<Self> {
        let (gone, next) = Names::gone(heads, prefix_len, part, now_ms)?;
        let mut expiring = Vec::new();
        for row in &heads.rows {
            if header::expires_at_ms(Envelope::decode(&row.value)?.payload) > Some(now_ms) {
                expiring.push(name(&row.key, prefix_len)?);
            }
        }
        Ok(Self { live: Names::of(heads, prefix_len, part, now_ms)?.names, expiring, gone, next })
    }
}

/// The names of deleted or expired entities, and the cursor of the next page if there is one.
pub type Gone = (Vec<Vec<u8>>, Option<Place>);

/// Extracts the entity name from a stored key that follows a prefix of `prefix_len` bytes.
fn name(key: &[u8], prefix_len: usize) -> Result<Vec<u8>> {
    let (_, key) = stored_key::decode(key.get(prefix_len..).unwrap_or_default())?;
    Ok(key.partition().to_vec())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::dba::Dba;
    use crate::format::stored_key::RowKind;
    use crate::key::Key;
    use crate::store::Store;

    fn name() -> impl Strategy<Value = Vec<u8>> {
        prop::collection::vec(prop_oneof![Just(0), Just(1), Just(255), Just(b'a')], 1..4)
    }

    #[tokio::test]
    async fn long_shapes_do_not_hide_the_type_or_the_expiry() {
        let store = Store::memory().rows(RowKind::Entity);
        let plain = header::encode_bytes("register", &[7; 1_000]).unwrap();
        let typed = crate::format::typed::with_shapes(&plain, Some(&[0; 1_000]));
        for (name, expiry) in [("a", None), ("b", Some(1 << 50))] {
            let header = header::with_expiry(typed.clone(), expiry);
            store.put(&Key::new(name, header::CLUSTERING), header).await.unwrap();
        }
        let heads = store.heads(&[], &[], 10).await.unwrap();
        let names = Names::of(&heads, 0, 0, 1_000).unwrap().names;
        assert_eq!(Vec::from_iter(names.iter().map(|name| &*name.kind)), ["register"; 2]);
        assert_eq!(KeyCount::of(&heads, Database::ZERO, 0, 0, 1_000).unwrap().expiring, 1);
    }

    proptest! {
        /// Each entity is listed once and in order, and partitions without a header are not listed.
        #[test]
        fn all_that_have_a_header_are_listed(
            rows in prop::collection::vec((name(), 0..4_u8), 0..40),
            expired in prop::collection::btree_set(name(), 0..4),
            prefix in prop::collection::vec(prop_oneof![Just(0), Just(255), Just(b'a')], 0..2),
            limit in 1..5_usize,
        ) {
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            runtime.block_on(async {
                let store = Store::memory().rows(RowKind::Entity);
                let mut expected = BTreeSet::new();
                for (name, row) in &rows {
                    let clustering = vec![0x10; usize::from(*row)];
                    let mut value = header::encode("feed", &7_u64).unwrap();
                    if expired.contains(name) {
                        value = header::ending(&value, 1_000);
                    } else if *row == 0 && name.starts_with(&prefix) {
                        expected.insert(name.clone());
                    }
                    store.put(&Key::new(name.clone(), clustering), value).await.unwrap();
                }
                let (mut found, mut after) = (Vec::new(), Some(Vec::new()));
                while let Some(from) = after.take() {
                    let heads = store.heads(&prefix, &from, limit).await.unwrap();
                    let page = Names::of(&heads, 0, 0, 1_000).unwrap();
                    assert!(page.names.len() <= limit);
                    assert!(page.names.iter().all(|name| name.kind == "feed"));
                    found.extend(page.names.into_iter().map(|name| name.name));
                    after = page.next.map(|next| next.after);
                }
                assert_eq!(found, Vec::from_iter(expected));
            });
        }
    }
}
