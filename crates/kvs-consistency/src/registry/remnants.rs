//! Writes and finds the [remnants](kvs_core::internal::remnant) of entities that have an outbox.

use kvs_core::codec::Bytes;
use kvs_core::entity::{EntityName, Names, Place, Rows, header};
use kvs_core::env::Clock;
use kvs_core::internal::remnant::Remnant;
use kvs_core::{Batch, CallOptions, Database, EntityStore, Op, Result};

use super::DataType;

/// The number of entities that one page of a listing examines.
const PAGE_NAMES: usize = 256;

/// Returns the remnant of the entity with this header, if it has an entry for its feed by the time `removed_ms`.
fn remnant(header: &[u8], removed_ms: u64) -> Result<Option<Remnant>> {
    let layout = DataType::with_outbox(header).and_then(|it| it.layout);
    let is_due = DataType::due_ms_of(header).is_some_and(|due_ms| due_ms <= removed_ms);
    let Some(layout) = layout.filter(|_| is_due) else { return Ok(None) };
    let (rows, header) = ((layout.live_rows)(header)?, Bytes(header.to_vec()));
    Ok(Some(Remnant { header, rows, deleted_ms: None, waits_since_ms: None, first_row: None }))
}

/// Keeps the undelivered entries of the entity with this header. Call it before the entity is deleted or replaced.
pub(crate) async fn keep_outbox(rows: &Rows, header: &[u8], clock: &dyn Clock) -> Result<()> {
    keep_outbox_at(rows, header, || clock.agreed_ms()).await
}

/// Like [`keep_outbox`], for an entity that was deleted at the given time.
pub(crate) async fn keep_outbox_at(
    rows: &Rows,
    header: &[u8],
    deleted_ms: impl FnOnce() -> u64,
) -> Result<()> {
    if DataType::with_outbox(header).is_none() {
        return Ok(());
    }
    let deleted_ms = deleted_ms();
    let batch = match remnant(header, deleted_ms) {
        Ok(Some(it)) => Remnant { deleted_ms: Some(deleted_ms), ..it }.put(Batch::new())?,
        // An entity with a malformed header can be deleted too.
        _ => Remnant::key(header).into_iter().fold(Batch::new(), Batch::delete),
    };
    rows.write(batch.making_room()).await
}

/// Returns whether a command's `writes` may need an [`update`], or a new timer.
pub(crate) fn touches_outbox(writes: &Batch) -> bool {
    writes.ops().iter().any(|op| match op {
        Op::Put { clustering, value } if clustering.is_empty() => {
            (!writes.keeps_due_time() || header::expires_at_ms(value).is_some())
                && DataType::with_outbox(value).is_some()
        }
        op => op.value().is_some() && Remnant::is_key(op.clustering()),
    })
}

/// Adds to the `writes` of a locked entity what keeps the copy of its header up to date. Call it just before the submit.
pub(crate) async fn update(store: &dyn EntityStore, name: &[u8], writes: &mut Batch) -> Result<()> {
    let written = writes.ops().iter().rfind(|op| op.clustering().is_empty()).and_then(Op::value);
    let Some(header) = written.filter(|it| DataType::with_outbox(it).is_some()) else {
        return Ok(());
    };
    let (key, expires_at_ms) = (Remnant::key(header)?, header::expires_at_ms(header));
    if let Some(remnant) = expires_at_ms.map(|at| remnant(header, at)).transpose()?.flatten() {
        writes.extend(remnant.put(Batch::new())?);
    } else if !writes.keeps_due_time() && Rows::new(store.rows(), name).row(&key).await?.is_some() {
        writes.push(Op::Delete { clustering: key });
    }
    Ok(())
}

/// Returns the type whose outbox a name has: that of its entity, or of one that was deleted or has expired.
pub(crate) async fn type_at(
    store: &dyn EntityStore,
    name: &[u8],
) -> Result<Option<&'static DataType>> {
    let rows = Rows::new(store.rows(), name);
    if let Some(data_type) = rows.header().await?.as_deref().and_then(DataType::with_outbox) {
        return Ok(Some(data_type));
    }
    Ok(Remnant::all(&rows).await?.iter().find_map(|it| DataType::with_outbox(&it.header.0)))
}

/// Runs [`Command::Remnants`](super::Command::Remnants).
pub(crate) async fn list(
    store: &dyn EntityStore,
    place: &Place,
    options: &CallOptions,
) -> Result<Names> {
    let page = store.catalog().partitions(b"", place, PAGE_NAMES, options).await?;
    let mut names = Vec::new();
    for EntityName { name, kind } in page.names {
        if kind.is_empty()
            && Database::of(&name).is_zero()
            && let Some(data_type) = type_at(store, &name).await?
        {
            names.push(EntityName { name, kind: data_type.name.to_owned() });
        }
    }
    Ok(Names { names, next: page.next.map(Place::skip_databases), ..page })
}
