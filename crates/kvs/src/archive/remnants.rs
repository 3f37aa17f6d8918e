//! Restores the [remnants](kvs_core::internal::remnant) of deleted and expired boards, so that their closings still reach their feeds.
//!
//! This takes a pass of its own. Loading an entity deletes all other rows under its name, and a feed must be loaded before it
//! gets a closing.

use std::collections::BTreeSet;
use std::pin::{Pin, pin};

use futures_util::stream::{Peekable, iter, unfold};
use futures_util::{Stream, StreamExt, TryStreamExt};
use kvs_consistency::Executor;
use kvs_consistency::internal::load_remnant;
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::internal::remnant::Remnant;
use kvs_core::{BoxStream, Result, RowKind, StoredRow, Value};

/// The stored keys of remnants.
pub(super) type RemnantKeys = BTreeSet<Vec<u8>>;

/// Loads the remnants with these `keys` from an archive's `pages`.
pub(super) async fn load(
    entities: &Executor,
    mut keys: RemnantKeys,
    pages: BoxStream<'static, Vec<StoredRow>>,
) -> Result<()> {
    let mut rows = pin!(pages.map_ok(|page| iter(page).map(Ok)).try_flatten().peekable());
    // The remnants of a name come before all their rows.
    let mut pending = Vec::new();
    while !keys.is_empty()
        && let Some(row) = rows.try_next().await?
    {
        if !keys.remove(&row.key) {
            continue;
        }
        let name = stored_key::decode(&row.key)?.1.partition().to_vec();
        pending.push(Remnant::from_bytes(Envelope::decode(&row.value)?.payload)?);
        let header = stored_key::encode(RowKind::Entity, &name, b"");
        if keys.range(row.key..).next().is_some_and(|next| next.starts_with(&header)) {
            continue;
        }
        pending.sort_by(|a, b| a.rows.start.cmp(&b.rows.start));
        // One transaction can delete several boards of a name, and those must not replace each other.
        let mut times = BTreeSet::new();
        for remnant in std::mem::take(&mut pending) {
            let own = rows_before(rows.as_mut(), &header, &remnant.rows.end);
            let replaces = times.insert(remnant.removed_ms());
            load_remnant(entities, name.clone(), &remnant, replaces, own).await?;
        }
    }
    Ok(())
}

/// Takes the next rows of the entity with the stored key `header`, up to the clustering key `end`.
fn rows_before<'a>(
    rows: Pin<&'a mut Peekable<impl Stream<Item = Result<StoredRow>> + Send>>,
    header: &'a [u8],
    end: &'a [u8],
) -> BoxStream<'a, Vec<(Vec<u8>, Vec<u8>)>> {
    let is_before = move |row: &StoredRow| row.key.strip_prefix(header).is_some_and(|it| it < end);
    let taken = unfold(rows, move |mut rows| async move {
        let row = rows.as_mut().next_if(|it| it.as_ref().map_or(true, is_before)).await?;
        Some((row, rows))
    });
    Box::pin(taken.map(|row| {
        let StoredRow { mut key, value } = row?;
        Ok(vec![(key.split_off(header.len()), Envelope::decode(&value)?.payload.to_vec())])
    }))
}
