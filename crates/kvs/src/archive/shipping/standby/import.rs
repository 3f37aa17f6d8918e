//! Rewrites the rows of a live import, so that a standby can be promoted at any time without an importer.
//!
//! Keys get their real TTLs instead of [suspended](suspended_ttl) ones. A key may then expire before its `PERSIST` arrives. That is
//! harmless on a standby, which collects no garbage and receives the whole header again. After a promotion it would lose the key, so
//! the standby keeps none of the import's checkpoints, without which the import can't resume.

use std::sync::Arc;

use kvs_core::entity::header;
use kvs_core::{Batch, Result};
use kvs_rng::log::Writes;

use crate::internal::{IMPORT_PREFIX, suspended_ttl};

/// Returns `writes` with real TTLs, and with deletes in place of an import's checkpoints.
pub(super) fn resume_ttls(writes: Writes) -> Result<Writes> {
    let mut is_imported = false;
    for part in writes.parts() {
        is_imported |= is_checkpoint(part.entity()?);
        part.for_each(|clustering, value| {
            is_imported |= value.and_then(|it| real_expiry_ms(clustering, it)).is_some();
        })?;
    }
    // A primary's flush has no rows of entities, so it is never rewritten.
    if !is_imported {
        return Ok(writes);
    }
    let mut batches = Vec::new();
    for part in writes.parts() {
        let (name, mut rows) = (part.entity()?, Vec::new());
        part.for_each(|clustering, value| rows.push((clustering, value)))?;
        let mut batch = Batch::new();
        for (clustering, value) in rows {
            batch = match value.filter(|_| !is_checkpoint(name)) {
                None => batch.delete(clustering),
                Some(value) => match real_expiry_ms(clustering, value) {
                    None => batch.put(clustering, value),
                    at_ms => batch.put(clustering, header::with_expiry(value.to_vec(), at_ms)),
                },
            };
        }
        batches.push((Arc::<[u8]>::from(name), batch));
    }
    Writes::group(&batches)
}

/// Returns the real expiry time if the row is a header with a suspended one.
fn real_expiry_ms(clustering: &[u8], value: &[u8]) -> Option<u64> {
    if !clustering.is_empty() {
        return None;
    }
    header::expires_at_ms(value).and_then(suspended_ttl::original)
}

/// A checkpoint's name ends with its number. The import's state is kept, so that `kvs import --finish` still succeeds.
fn is_checkpoint(name: &[u8]) -> bool {
    name.strip_prefix(IMPORT_PREFIX).is_some_and(|number| number.len() == size_of::<u32>())
}
