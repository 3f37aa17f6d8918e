//! Reads the next keys of a database in sorted order.
//!
//! Database 0 is spread over all buckets, each of which is sorted. A scan therefore reads a few names from every bucket,
//! and keeps those up to the first point at which a bucket has more. Its cost depends on the number of buckets, but not on
//! the number of keys.

use std::ops::Range;

use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt};
use kvs::entities::{Executor, Names, Place};
use kvs::limits::{CLUSTERING_BYTES_MAX, PARTITION_BYTES_MAX};
use kvs::{Database, DbaError, Key, Kvs};

/// The type of a record, and that of the other rows of its partition.
pub(super) const RECORD: &str = "record";
pub(super) const ROWS: &str = "rows";

/// The prefix of the records that hold file chunks and scripts.
const INTERNAL_RECORDS: &[u8] = b"\xffkvs/";
/// The number of names that are first read from each bucket.
const FIRST_READ: u32 = 16;
/// The number of keys that a scan aims for.
const KEYS: u32 = 1_000;
/// The maximum number of further reads from buckets that have many adjacent names, as those with a hash tag do.
const REFILLS_MAX: usize = 32;
/// The number of buckets that are read concurrently.
const CONCURRENCY: u32 = 32;

/// A key and its type. An entity and a record may have the same name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Found {
    pub(super) name: Vec<u8>,
    pub(super) kind: String,
}

/// All keys from the start of a scan up to and including `end`, in order.
pub(super) struct Scanned {
    pub(super) found: Vec<Found>,
    pub(super) end: Vec<u8>,
}

/// Returns the greatest possible name that starts with `prefix`.
pub(super) fn end_of(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    end.resize(PARTITION_BYTES_MAX.max(prefix.len()), u8::MAX);
    end
}

/// Returns whether `name` can be the key of a user's record in `database`.
pub(super) fn can_be_record(database: Database, name: &[u8]) -> bool {
    database.is_zero() && !name.starts_with(INTERNAL_RECORDS) && !Database::is_reserved(name)
}

/// Reads the next keys after `after` that start with `prefix`, and that have the type `kind` if it is given.
pub(super) async fn scan(
    kvs: &Kvs,
    prefix: &[u8],
    after: &[u8],
    kind: Option<&str>,
) -> Result<Scanned, DbaError> {
    let mut scanned = Scanned { found: Vec::new(), end: end_of(prefix) };
    let is_record = |kind: &str| kind == RECORD || kind == ROWS;
    if kind.is_none_or(|kind| !is_record(kind)) {
        scanned.add_entities(kvs, prefix, after).await?;
    }
    if kind.is_none_or(is_record) && kvs.entities().selected().is_zero() {
        scanned.add_records(kvs, prefix, after).await?;
    }
    scanned.found.retain(|it| it.name <= scanned.end && kind.is_none_or(|kind| it.kind == kind));
    scanned.found.sort_unstable();
    scanned.found.dedup();
    Ok(scanned)
}

impl Scanned {
    async fn add_entities(
        &mut self,
        kvs: &Kvs,
        prefix: &[u8],
        after: &[u8],
    ) -> Result<(), DbaError> {
        let entities = kvs.entities();
        let layout = kvs.node().and_then(|node| node.layout());
        let layout = layout.filter(|_| entities.selected().is_zero());
        let buckets = layout.map_or(1, |layout| layout.hashing().buckets());
        let share = buckets.div_ceil(CONCURRENCY);
        let reads = (0..CONCURRENCY).map(|reader| {
            first_pages(entities, reader * share..buckets.min((reader + 1) * share), prefix, after)
        });
        // The cursors of the buckets that have more names.
        let mut cursors: Vec<Place> = Vec::new();
        for page in try_join_all(reads).await?.into_iter().flatten() {
            cursors.extend(self.add_names(page));
        }
        for refills in 0.. {
            cursors.sort_unstable_by(|one, other| other.after.cmp(&one.after));
            let Some(lowest) = cursors.pop() else { break };
            let complete = self.found.iter().filter(|it| it.name <= lowest.after).count();
            if complete >= KEYS as usize || refills == REFILLS_MAX {
                self.end_at(lowest.after);
                break;
            }
            let bucket = lowest.part;
            let page = entities.names_from(prefix, lowest, KEYS).await?;
            // A bucket that has become empty returns the next one's page.
            if page.part == bucket {
                cursors.extend(self.add_names(page));
            }
        }
        Ok(())
    }

    /// Adds a page of names, and returns the cursor of the rest of its bucket, if any.
    fn add_names(&mut self, page: Names) -> Option<Place> {
        self.found.extend(page.names.into_iter().map(|it| Found { name: it.name, kind: it.kind }));
        page.next.filter(|next| next.part == page.part)
    }

    async fn add_records(
        &mut self,
        kvs: &Kvs,
        prefix: &[u8],
        after: &[u8],
    ) -> Result<(), DbaError> {
        let Some(node) = kvs.node() else { return Ok(()) };
        let last_row = (!after.is_empty() && after >= prefix)
            .then(|| Key::new(after, [u8::MAX; CLUSTERING_BYTES_MAX]));
        let keys = node.ring().keys_after(prefix, last_row).take(KEYS as usize);
        let keys: Vec<Key> = keys.try_collect().await?;
        if let Some(last) = keys.get(KEYS as usize - 1).map(Key::partition) {
            let is_internal = last.starts_with(INTERNAL_RECORDS);
            self.end_at(if is_internal { end_of(INTERNAL_RECORDS) } else { last.to_vec() });
        }
        let keys = keys.iter().filter(|key| can_be_record(Database::ZERO, key.partition()));
        self.found.extend(keys.map(|key| {
            let kind = if key.clustering().is_empty() { RECORD } else { ROWS };
            Found { name: key.partition().to_vec(), kind: kind.to_owned() }
        }));
        Ok(())
    }

    fn end_at(&mut self, end: Vec<u8>) {
        if end < self.end {
            self.end = end;
        }
    }
}

/// Reads the first names after `after` from each of `buckets` that is in use.
async fn first_pages(
    entities: &Executor,
    mut buckets: Range<u32>,
    prefix: &[u8],
    after: &[u8],
) -> Result<Vec<Names>, DbaError> {
    let mut pages = Vec::new();
    while let Some(part) = buckets.next() {
        let place = Place { part, after: after.to_vec() };
        let page = entities.names_from(prefix, place, FIRST_READ).await?;
        // An empty bucket returns the start of the next one that is in use, or bucket 0 if there is none.
        match page.part {
            found if found == part => pages.push(page),
            next if next > part => buckets.start = next,
            _ => break,
        }
    }
    Ok(pages)
}
