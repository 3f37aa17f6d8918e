//! All data of a cluster, read without the backup code.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::{StreamExt, TryFutureExt, TryStreamExt, stream};
use kvs::Kvs;
use kvs::internal::{ERASURES, Erasure};
use kvs_core::entity::{EntityName, header};
use kvs_core::{Batch, CallOptions, Database, Dba, Key, RecordPlace, Result, RowKind, Store};
use kvs_feed::Feed;

use crate::clock::SKEW_MAX_MS;
use crate::probes::Probed;

/// The start of the keys of a directory's extents, which its garbage markers follow.
const EXTENTS: &[u8] = &[0x11];
/// The feed that the finals of the workload `redis-closings` share.
const FINALS: &[u8] = b"finals";
/// One read at a time would take a minute for a few thousand entities.
const CONCURRENT_READS: usize = 8;

/// The entities of all databases and the records, by a readable name.
pub(crate) struct Contents(BTreeMap<String, Stored>);

/// An entity or a record.
#[derive(Clone)]
struct Stored {
    /// The clustering keys and values.
    rows: Vec<(Vec<u8>, Vec<u8>)>,
    expires_at_ms: Option<u64>,
}

impl Stored {
    fn rows_not_in(&self, other: &Self) -> Vec<String> {
        let rows = self.rows.iter().filter(|row| !other.rows.contains(row));
        rows.map(|(key, value)| format!("{}={}", key.escape_ascii(), value.escape_ascii()))
            .collect()
    }
}

impl Contents {
    /// Reads an idle cluster.
    pub(crate) async fn read(kvs: &Kvs) -> Result<Self> {
        let (mut all, entities) = (BTreeMap::new(), kvs.entities().all_databases());
        let names: Vec<EntityName> = entities.names("").try_collect().await?;
        let reads = names.into_iter().map(|entity| {
            entities.rows_of(entity.name.clone()).try_concat().map_ok(|rows| (entity, rows))
        });
        let mut reads = stream::iter(reads).buffered(CONCURRENT_READS);
        while let Some((EntityName { name, kind }, mut rows)) = reads.try_next().await? {
            // An entity without rows has just expired.
            let Some((_, first)) = rows.first_mut() else { continue };
            let expires_at_ms = header::expires_at_ms(first);
            // A restored feed gets a new epoch in its header.
            if kind == "feed" {
                first.clear();
            }
            // A restore merges the log of erasures, which gives the same entries other rows.
            if name == ERASURES {
                let log = Erasure::all(&entities).await?;
                rows = Vec::from_iter(
                    log.iter().map(|it| (format!("{it:?}").into_bytes(), Vec::new())),
                );
                rows.sort();
            }
            all.insert(format!("{kind} {}", name.escape_ascii()), Stored { rows, expires_at_ms });
        }
        let mut next = Some(RecordPlace::default());
        while let Some(place) = next {
            let page = kvs.record_page(place, &CallOptions::default()).await?;
            for record in page.records {
                let (rows, expires_at_ms) =
                    (vec![(Vec::new(), record.value)], record.expires_at_ms);
                all.insert(format!("record {}", record.key), Stored { rows, expires_at_ms });
            }
            next = page.next;
        }
        Ok(Self(all))
    }

    /// Like [`read`](Self::read), but has the contents of files instead of chunks, extents and garbage markers. A restore cleans up
    /// those that deleted files and failed uploads have left behind. It also lists the closings of the finals, without their ids.
    pub(crate) async fn read_with_files(kvs: &Kvs) -> Probed<Self> {
        let mut all = Self::read(kvs).await?.filter(|name| !name.contains("kvs/chunk/"));
        let names: Vec<EntityName> = kvs.entities().all_databases().names("").try_collect().await?;
        for EntityName { name, .. } in &names {
            if let (database, FINALS) = Database::split(name) {
                let closings = read_feed(kvs, name).await?.into_iter();
                let mut rows = Vec::from_iter(closings.map(|it| (it.into_bytes(), Vec::new())));
                rows.sort();
                let key = format!("finals of database {database}");
                all.0.insert(key, Stored { rows, expires_at_ms: None });
            }
        }
        for EntityName { name, .. } in names.into_iter().filter(|it| it.kind == "directory") {
            if let Some(directory) = all.0.get_mut(&format!("directory {}", name.escape_ascii())) {
                directory.rows.retain(|(key, _)| key.as_slice() < EXTENTS);
            }
            let files = Stored { rows: read_files(kvs, &name).await?, expires_at_ms: None };
            all.0.insert(format!("files {}", name.escape_ascii()), files);
        }
        Ok(all)
    }

    /// Returns the name of the record `key`, if it has this `value`. `None` stands for an absent record.
    pub(crate) fn record_with(&self, key: &Key, value: Option<&Vec<u8>>) -> Option<String> {
        let name = format!("record {key}");
        let found = self.0.get(&name).and_then(|it| Some(&it.rows.first()?.1));
        (found == value).then_some(name)
    }

    /// Returns the part whose names are selected. A name starts with its type.
    pub(crate) fn filter(&self, is_selected: impl Fn(&str) -> bool) -> Self {
        let mut selected = self.0.clone();
        selected.retain(|name, _| is_selected(name));
        Self(selected)
    }

    /// Describes how `found` differs from these contents, apart from what has expired by `now_ms`.
    pub(crate) fn differences(&self, found: &Self, now_ms: u64) -> Vec<String> {
        let has_expired =
            |it: &Stored| it.expires_at_ms.is_some_and(|at| at <= now_ms + SKEW_MAX_MS);
        let changed = self.0.iter().filter_map(|(name, saved)| match found.0.get(name) {
            None => (!has_expired(saved)).then(|| format!("{name} is missing")),
            Some(found) if found.expires_at_ms.is_some() != saved.expires_at_ms.is_some() => {
                Some(format!("{name} has gained or lost a TTL"))
            }
            Some(found) => {
                let (lost, new) = (saved.rows_not_in(found), found.rows_not_in(saved));
                (found.rows != saved.rows)
                    .then(|| format!("{name} lost {lost:?}, and gained {new:?}"))
            }
        });
        let added =
            found.0.iter().filter(|(name, it)| !self.0.contains_key(*name) && !has_expired(it));
        changed.chain(added.map(|(name, _)| format!("{name} was not saved"))).collect()
    }

    /// Describes the records that expire at another time in `found`. They are copied with their remaining TTL, so it isn't exact.
    pub(crate) fn moved_expiries(&self, found: &Self) -> Vec<String> {
        let records = self.0.iter().filter(|(name, _)| name.starts_with("record "));
        let moved = records.filter_map(|(name, saved)| {
            let (saved_ms, found_ms) = (saved.expires_at_ms?, found.0.get(name)?.expires_at_ms?);
            (saved_ms.abs_diff(found_ms) > SKEW_MAX_MS)
                .then(|| format!("{name} expires at {found_ms} instead of {saved_ms}"))
        });
        moved.collect()
    }
}

/// Decodes the rows of the feed with the stored name `name`. A standby that was promoted during a move refuses its commands.
async fn read_feed(kvs: &Kvs, name: &[u8]) -> Result<Vec<String>> {
    let rows = kvs.entities().all_databases().rows_of(name).try_concat().await?;
    let batch = rows.into_iter().fold(Batch::new(), |batch, (key, value)| batch.put(key, value));
    let copy = Arc::new(Store::memory().rows(RowKind::Entity));
    copy.write(FINALS, batch).await?;
    Feed::<String>::new(copy, FINALS).all(None).map_ok(|it| it.value).try_collect().await
}

/// Reads the name and the contents of each file in the directory with the stored name `directory`.
pub(crate) async fn read_files(kvs: &Kvs, directory: &[u8]) -> Probed<Vec<(Vec<u8>, Vec<u8>)>> {
    let (database, name) = Database::split(directory);
    let (files, mut all) = (kvs.database(database).files(name), Vec::new());
    for file in files.list("").await?.try_collect::<Vec<_>>().await? {
        let contents = files.read(&file.name).await?.try_concat().await?;
        all.push((file.name.into_bytes(), contents));
    }
    Ok(all)
}
