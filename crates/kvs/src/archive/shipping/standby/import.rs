//! Rewrites the rows of a live import, so that a standby can be promoted at any time without an importer.
//!
//! Keys get their real TTLs instead of [suspended](suspended_ttl) ones. A key may then expire before its `PERSIST` arrives. That is
//! harmless on a standby, which collects no garbage and receives the whole header again. After a promotion it would lose the key, so
//! the standby keeps none of the import's checkpoints, without which the import can't resume.

use std::borrow::Cow;
use std::sync::Arc;

use kvs_core::codec::Bytes;
use kvs_core::entity::header;
use kvs_core::internal::two_phase::Row;
use kvs_core::{Batch, Result, Value};
use kvs_rng::log::Writes;

use crate::internal::{IMPORT_PREFIX, suspended_ttl};

/// Returns `writes` with real TTLs, and with deletes in place of an import's checkpoints.
pub(super) fn resume_ttls(writes: Writes) -> Result<Writes> {
    let mut is_imported = Ok(false);
    for part in writes.parts() {
        let name = part.entity()?;
        part.for_each(|clustering, value| {
            if let (Ok(false), Some(value)) = (&is_imported, value) {
                is_imported = rewrite(name, clustering, value)
                    .map(|it| !matches!(it, Some(Cow::Borrowed(_))));
            }
        })?;
    }
    // A primary's flush has no rows of entities and no intents, so it is never rewritten.
    if !is_imported? {
        return Ok(writes);
    }
    let mut batches = Vec::new();
    for part in writes.parts() {
        let (name, mut rows) = (part.entity()?, Vec::new());
        part.for_each(|clustering, value| rows.push((clustering, value)))?;
        let mut batch = Batch::new();
        for (clustering, value) in rows {
            batch = match value.map_or(Ok(None), |it| rewrite(name, clustering, it))? {
                None => batch.delete(clustering),
                Some(value) => batch.put(clustering, value.into_owned()),
            };
        }
        batches.push((Arc::<[u8]>::from(name), batch));
    }
    Writes::group(&batches)
}

/// Returns the value that the standby stores in a row, which is borrowed if it is unchanged, or `None` to delete the row.
fn rewrite<'a>(name: &[u8], clustering: &[u8], value: &'a [u8]) -> Result<Option<Cow<'a, [u8]>>> {
    if is_checkpoint(name) {
        return Ok(None);
    }
    if let at_ms @ Some(_) = real_expiry_ms(clustering, value) {
        return Ok(Some(header::with_expiry(value.to_vec(), at_ms).into()));
    }
    // After a promotion, the standby itself applies the rows of an intent.
    let Some(Row::Intent(_, Some(mut intent))) = Row::decode(name, clustering, Some(value))? else {
        return Ok(Some(value.into()));
    };
    let mut is_changed = false;
    for entity in &mut intent.entities {
        for (key, row) in &mut entity.rows {
            let Some(old) = row.as_ref() else { continue };
            *row = match rewrite(&entity.name.0, &key.0, &old.0)? {
                Some(Cow::Borrowed(_)) => continue,
                new => new.map(|it| Bytes(it.into_owned())),
            };
            is_changed = true;
        }
    }
    Ok(Some(if is_changed { intent.to_bytes()?.into() } else { value.into() }))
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

#[cfg(test)]
mod tests {
    use kvs_core::entity::changelog;
    use kvs_core::internal::two_phase::{BranchId, Intent, Prepared};

    use super::*;

    /// Returns the prepare of a key that expires at `at_ms`, and of a write to a checkpoint.
    fn prepare(at_ms: u64, checkpoint: Batch) -> Writes {
        let home = BranchId { log: Bytes(changelog::name(1).to_vec()), id: 1 };
        let header = header::with_expiry(header::encode("counter", &9_u64).unwrap(), Some(at_ms));
        let entities = vec![
            Prepared::new(b"wallet", false, Batch::new().put([], header).put("row", "9")),
            Prepared::new(&[IMPORT_PREFIX, &[0; 4][..]].concat(), false, checkpoint),
        ];
        let log = home.log();
        let intent = Intent { home, intents: 1, time_ms: 0, entities, events: vec![] };
        Writes::group(&[(log, Batch::new().put(Intent::key(2), intent.to_bytes().unwrap()))])
            .unwrap()
    }

    #[test]
    fn the_rows_of_an_intent_are_rewritten() {
        let at_ms = 1_800_000_000_000;
        let imported = prepare(suspended_ttl::suspended(at_ms), Batch::new().put([], "offset"));
        let expected = prepare(at_ms, Batch::new().delete([]));
        for writes in [imported, expected.clone()] {
            assert_eq!(resume_ttls(writes).unwrap().as_bytes(), expected.as_bytes());
        }
    }
}
