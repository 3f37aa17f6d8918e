//! A pending disk write for one bucket.

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs_core::engine::WriteSet;
use kvs_core::{Result, StoredRow};

use super::format::{self, Head};
use super::rows;
use super::writes::Writes;
use crate::log::bucket::BucketLog;
use crate::log::core::Install;
use crate::log::entry::Entry;

/// The approximate size of a change, excluding its rows.
const OVERHEAD: usize = 256;

/// One atomic change of one bucket.
pub(crate) struct Changes {
    pub(crate) bucket: Arc<BucketLog>,
    /// The core's number for this change; 0 if it didn't come from the core.
    pub(crate) number: u64,
    pub(crate) sync: bool,
    /// The head after this change, and whether it differs from the previous one.
    pub(crate) head: Head,
    pub(crate) is_head_new: bool,
    /// Whether the head must be stored. A single-replica bucket without entries can keep an older one.
    pub(crate) is_head_stored: bool,
    /// The range `(after, upto]` of entries to delete before appending. Each gets a tombstone, so that the engine
    /// reclaims their disk space.
    pub(crate) cut: Option<(u64, u64)>,
    pub(crate) append: Vec<Entry<Writes>>,
    /// The newly committed writes, in log order.
    pub(crate) apply: Vec<Writes>,
    /// The range of recent entries to delete after applying, with one range tombstone if the engine has those.
    pub(crate) trim: Option<(u64, u64)>,
    pub(crate) install: Option<(Install, Vec<StoredRow>)>,
}

impl Changes {
    /// Returns a change that writes only the head.
    pub(crate) fn new(bucket: &Arc<BucketLog>, head: Head) -> Self {
        Self {
            bucket: bucket.clone(),
            number: 0,
            sync: false,
            head,
            is_head_new: true,
            is_head_stored: true,
            cut: None,
            append: Vec::new(),
            apply: Vec::new(),
            trim: None,
            install: None,
        }
    }

    pub(crate) fn size(&self) -> usize {
        let entries = self.append.iter().filter_map(|entry| entry.payload.as_ref());
        let rows = entries.chain(&self.apply).map(|writes| writes.as_bytes().len());
        let page = self.install.iter().flat_map(|(_, rows)| rows);
        let page = page.map(|row| row.key.len() + row.value.len());
        rows.sum::<usize>() + page.sum::<usize>() + OVERHEAD
    }

    /// Returns the generation that a snapshot's page is written to.
    pub(crate) fn other_generation(&self, install: &Install) -> u8 {
        // The last page makes that generation the live one.
        if install.last { self.head.generation } else { self.head.spare_generation() }
    }

    /// Returns whether the change applies a flush. The head then names a new, empty generation.
    pub(crate) fn is_flush(&self) -> bool {
        self.apply.first().is_some_and(Writes::is_flush)
    }

    /// Returns whether the change switches the bucket's generations, or starts to fill the spare one.
    pub(crate) fn changes_generations(&self) -> bool {
        self.is_flush() || self.begins_or_ends_snapshot()
    }

    pub(crate) fn begins_or_ends_snapshot(&self) -> bool {
        self.install.as_ref().is_some_and(|(install, _)| install.is_first() || install.last)
    }

    /// Takes over the rows of the `next` change in the same write, if both only apply rows to one bucket. A row that
    /// every command rewrites, such as a feed's header, is then stored once. Returns whether `next` can be dropped.
    pub(crate) fn absorb(&mut self, next: &mut Self) -> bool {
        let only_applies = |it: &Self| {
            let changes_log = it.cut.is_some() || !it.append.is_empty() || it.trim.is_some();
            !changes_log && it.install.is_none() && !it.is_flush()
        };
        let can_absorb =
            Arc::ptr_eq(&self.bucket, &next.bucket) && only_applies(self) && only_applies(next);
        if can_absorb {
            self.apply.append(&mut next.apply);
            self.sync |= next.sync;
        }
        can_absorb
    }

    /// Returns the rows to apply, with the last value of each.
    pub(crate) fn rows(&self) -> Result<Rows<'_>> {
        let mut rows = Rows::new();
        for part in self.apply.iter().flat_map(Writes::parts) {
            let entity = part.entity()?;
            part.for_each(|clustering, value| {
                rows.insert((entity, clustering), value);
            })?;
        }
        Ok(rows)
    }

    /// Adds everything except the head to `writes`. Entries are encoded in `buffer`.
    pub(crate) fn add_to(&self, writes: &mut WriteSet, buffer: &mut Vec<u8>) -> Result<()> {
        let bucket = self.bucket.id;
        let keys = |range: Option<(u64, u64)>| {
            let seqs = range.into_iter().flat_map(|(after, upto)| after.saturating_add(1)..=upto);
            seqs.map(move |seq| format::entry_key(bucket, seq))
        };
        if let Some((install, page)) = &self.install {
            let generation = self.other_generation(install);
            for row in page {
                let key = rows::in_generation(bucket, generation, &row.key);
                // A real envelope is never empty, so this row was deleted after an earlier page.
                writes.stored(&key, Some(&row.value[..]).filter(|value| !value.is_empty()));
            }
        }
        keys(self.cut).for_each(|key| writes.stored(&key, None));
        for entry in &self.append {
            *buffer = format::encode_in(std::mem::take(buffer), "entry of a log", entry)?;
            writes.stored(&format::entry_key(bucket, entry.position.seq), Some(buffer.as_slice()));
        }
        let generation = self.head.generation;
        if let [apply] = &self.apply[..] {
            for part in apply.parts() {
                let entity = part.entity()?;
                part.for_each(|clustering, value| {
                    rows::write(writes, bucket, generation, entity, clustering, value);
                })?;
            }
        } else {
            for ((entity, clustering), value) in self.rows()? {
                rows::write(writes, bucket, generation, entity, clustering, value);
            }
        }
        writes.delete_run(keys(self.trim));
        Ok(())
    }
}

/// Values by entity and clustering key; `None` for a deleted row.
pub(crate) type Rows<'a> = BTreeMap<(&'a [u8], &'a [u8]), Option<&'a [u8]>>;
