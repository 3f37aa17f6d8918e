//! Shows a script's own writes in its `KEYS` and `SCAN` replies, which list committed keys.

use std::collections::BTreeSet;

use kvs::Database;
use kvs::entities::LockSet;
use kvs_frontend::access::glob;

use crate::script::Host;
use crate::wire::{Decoder, Item, Protocol, Reply, Response, is};

/// The transaction of a script.
pub(super) struct Transaction<'a> {
    pub(super) host: &'a dyn Host,
    pub(super) locks: &'a LockSet,
    /// The database that the script has selected.
    pub(super) database: Database,
}

impl Transaction<'_> {
    /// Removes the keys that the transaction has deleted from `reply`. If the listing is complete, it also adds those that the
    /// transaction has created. Other replies are returned unchanged.
    pub(super) fn with_own_writes(&self, request: &[Vec<u8>], reply: Response) -> Response {
        self.corrected(request, &reply).unwrap_or(reply)
    }

    fn corrected(&self, request: &[Vec<u8>], reply: &[u8]) -> Option<Response> {
        let [name, first, options @ ..] = request else { return None };
        let option = |keyword| {
            let mut pairs = options.as_chunks::<2>().0.iter();
            pairs.rfind(|[word, _]| is(word, keyword)).map(|[_, value]| value)
        };
        let (mut decoder, mut corrected) = (Decoder(reply), Reply::default());
        let (mut pattern, mut is_complete) = (Some(first), true);
        if is(name, "SCAN") {
            let Item::Bulk(cursor) = decoder.nth(1)? else { return None };
            corrected.array(2);
            corrected.bulk(cursor);
            (pattern, is_complete) = (option("MATCH"), cursor == b"0");
        }
        let Item::Array(_) = decoder.next()? else { return None };
        let listed = decoder.filter_map(|item| match item {
            Item::Bulk(key) => Some(key),
            _ => None,
        });
        let mut keys: BTreeSet<&[u8]> = listed.collect();

        let database = self.database;
        let locked = if is_complete { self.locks.names() } else { Vec::new() };
        for (key_database, key) in locked.iter().map(|stored| Database::split(stored)) {
            if key_database == database && pattern.is_none_or(|it| glob::matches(it, key, false)) {
                keys.insert(key);
            }
        }
        keys.retain(|key| {
            !self.locks.contains(&database.qualify(key)) || self.exists(key, option("TYPE"))
        });
        corrected.strings(keys);
        Some(corrected.finish())
    }

    /// Returns whether `key` exists in the transaction, with the type `kind` if one is given.
    fn exists(&self, key: &[u8], kind: Option<&Vec<u8>>) -> bool {
        let reply = self.host.execute(vec![b"TYPE".to_vec(), key.to_vec()], Protocol::Resp2);
        match Decoder(&reply).next() {
            Some(Item::Status(found)) => {
                found != b"none" && kind.is_none_or(|kind| kind.eq_ignore_ascii_case(found))
            }
            _ => false,
        }
    }
}
