//! Dumps and restores the rows of an entity of any type, at its owner.

use std::ops::Bound;

use kvs_core::codec::Bytes;
use kvs_core::entity::header::{self, LOADING};
use kvs_core::entity::lifecycle::{self, MARKER};
use kvs_core::entity::operation::Context;
use kvs_core::entity::{Rows, changelog};
use kvs_core::internal::remnant::Remnant;
use kvs_core::internal::staging::Staged;
use kvs_core::internal::{staging, two_phase};
use kvs_core::limits::{PAGE_BYTES_MAX, PAGE_ROWS_MAX};
use kvs_core::{Batch, CallOptions, Dba, DbaError, Key, Result, RowRef, Scan};

use crate::protocol::{EntityRows, WholeCommand};
use crate::registry::{DataType, Failure, check_header, is_dumped_in_one_page};
use crate::reply::Answer;

/// The maximum number of rows in a page, [for most types](is_dumped_in_one_page). A page also ends after 4 MiB.
const PAGE_ROWS: usize = 1_000;
/// The lowest clustering key of a data row. The stored replies below it are not dumped.
pub(crate) const FIRST_ROW: u8 = 0x01;

impl WholeCommand {
    pub(crate) async fn apply(self, context: Context<'_>) -> Result<Answer, Failure> {
        let Context { rows, name, env, .. } = context.clone();
        if let Self::Write { rows }
        | Self::Put { rows }
        | Self::Replace { rows }
        | Self::Add { rows, .. } = &self
        {
            check_loaded(name, rows)?;
        }
        let (new, may_put) = match self {
            Self::Read { after } => {
                return Ok(Answer::value(read(&Rows::new(rows, name), after).await?));
            }
            Self::Clear => return Ok(Answer::value(clear(&*rows, name, None).await?)),
            Self::Begin { load } => {
                if load.is_some() && loading(&*rows, name).await? != Some(load) {
                    return Ok(Answer::value(None::<(u64, bool)>));
                }
                let load = load.unwrap_or_else(|| env.random.next_u64());
                return Ok(Answer::value(Some((load, clear(&*rows, name, Some(load)).await?))));
            }
            Self::Write { rows: new } => match loading(&*rows, name).await? {
                Some(load) => (new, load.is_none()),
                None => (new, is_vacant(&*rows, name).await?),
            },
            Self::Put { rows: new } => (new, is_vacant(&*rows, name).await?),
            Self::Replace { rows: new } => (new, clear_if_small(&*rows, name).await?),
            Self::Add { load, rows: new } => {
                (new, loading(&*rows, name).await? == Some(Some(load)))
            }
        };
        if may_put {
            // The sender's right to write a remnant's feed is unknown. A header that needs a copy gets a new one.
            let batch = new.into_iter().filter(|(key, _)| !Remnant::is_key(&key.0));
            let batch = batch.fold(Batch::new(), |batch, (key, value)| batch.put(key.0, value.0));
            rows.write(name, batch).await?;
            let kind = header::type_of(&*rows, name).await?;
            if let Some(data_type) = kind.as_deref().and_then(DataType::named) {
                (data_type.after_copy)(context).await?;
            }
        }
        Ok(Answer::value(may_put))
    }
}

/// Refuses the rows that code for all keys would fail on. Any user who may write a key can load rows into it.
fn check_loaded(name: &[u8], rows: &[(Bytes, Bytes)]) -> Result<()> {
    rows.iter().try_for_each(|(Bytes(clustering), Bytes(value))| match clustering.first() {
        None => check_header(value),
        Some(first)
            if *first < FIRST_ROW
                || Staged::is_key(clustering)
                || two_phase::Row::is_key(name, clustering) =>
        {
            Err(DbaError::decode("a loaded row", "its key is reserved"))
        }
        Some(_) => Ok(()),
    })
}

/// Returns `None` if the entity isn't being loaded, and otherwise the id of the load, if it has one.
async fn loading(rows: &dyn Dba, name: &[u8]) -> Result<Option<Option<u64>>> {
    match header::load(rows, name, LOADING, &CallOptions::default()).await {
        Err(DbaError::WrongType { .. }) => Ok(None),
        found => found,
    }
}

/// Returns whether the name has neither a header nor any data rows.
async fn is_vacant(rows: &dyn Dba, name: &[u8]) -> Result<bool> {
    Ok(header::type_of(rows, name).await?.is_none()
        && rows.scan(name, &scan_after(name, None).limit(1)).await?.is_empty())
}

/// Deletes a page of rows and assigns the entity to `load`. Returns whether more rows remain.
async fn clear(rows: &dyn Dba, name: &[u8], load: Option<u64>) -> Result<bool> {
    let page = rows.scan(name, &scan_after(name, None)).await?;
    let batch = page.rows().fold(Batch::new(), |batch, row| batch.delete(row.clustering));
    rows.write(name, batch.put(header::CLUSTERING, header::encode(LOADING, &load)?)).await?;
    Ok(page.resume.is_some())
}

/// Deletes all rows but the header if they fit on one page. Returns whether they did.
async fn clear_if_small(rows: &dyn Dba, name: &[u8]) -> Result<bool> {
    let page = rows.scan(name, &scan_after(name, None)).await?;
    if page.resume.is_none() && !page.is_empty() {
        rows.write(name, page.rows().fold(Batch::new(), |batch, row| batch.delete(row.clustering)))
            .await?;
    }
    Ok(page.resume.is_none())
}

/// Scans the data rows of the entity `name`, but not on into a change log that shares its partition.
fn scan_after(name: &[u8], after: Option<Bytes>) -> Scan {
    let change_log = vec![changelog::ROWS];
    let is_before = after.as_ref().is_none_or(|after| after.0 < change_log);
    let end = match is_before && changelog::is_name(name) {
        true => Bound::Excluded(change_log),
        false => Bound::Unbounded,
    };
    let start = after.map_or(Bound::Included(vec![FIRST_ROW]), |after| Bound::Excluded(after.0));
    Scan::range((start, end)).limit(PAGE_ROWS)
}

/// Reads a page of the entity, starting with its header. Garbage from earlier entities of this name is left out.
async fn read(rows: &Rows, after: Option<Bytes>) -> Result<EntityRows> {
    let (dba, name, mut found) = (rows.dba(), rows.name(), EntityRows::default());
    let is_first_page = after.is_none();
    // The scans that remain, the last one first.
    let (mut scans, mut is_one_page) = (vec![scan_after(name, after.clone())], false);
    match dba.get(&Key::new(name, header::CLUSTERING)).await? {
        // Without a header, only the rows of a change log are live.
        None if is_first_page => {
            let change_log = (Bound::Included(vec![changelog::ROWS]), Bound::Unbounded);
            scans = vec![Scan::range(change_log).limit(PAGE_ROWS)];
        }
        None => {}
        Some(header) => {
            let mut needs_marker = false;
            is_one_page = is_dumped_in_one_page(&header::kind(&header)?);
            if let Some(layout) = DataType::layout_of(&header::kind(&header)?) {
                let live = (layout.live_rows)(&header)?;
                let parts = staging::visible(rows, live).await?.into_iter().rev();
                let remaining = parts.filter_map(|part| match &after {
                    Some(Bytes(after)) if *after >= part.end => None,
                    Some(Bytes(after)) if *after >= part.start => Some(Scan::range((
                        Bound::Excluded(after.clone()),
                        Bound::Excluded(part.end),
                    ))),
                    _ => Some(lifecycle::scan(part)),
                });
                scans = remaining.map(|scan| scan.limit(PAGE_ROWS)).collect();
                needs_marker = layout.needs_marker(&header)?;
            }
            if is_first_page {
                found.rows.push((Bytes::default(), Bytes(header)));
                found.rows.extend(needs_marker.then(|| (Bytes(MARKER.to_vec()), Bytes::default())));
            }
        }
    }
    let mut bytes = 0;
    while let Some(scan) = scans.pop() {
        let page = dba.scan(name, &scan).await?;
        let row = |row: RowRef<'_>| (Bytes(row.clustering.to_vec()), Bytes(row.value.to_vec()));
        // An intent has the values of other keys.
        let own = page.rows().filter(|row| !two_phase::Row::is_key(name, row.clustering));
        found.rows.extend(own.map(row));
        bytes += page.bytes();
        // Loaded rows may exceed the limits of their type.
        let continues = is_one_page && found.rows.len() < PAGE_ROWS_MAX && bytes < PAGE_BYTES_MAX;
        scans.extend(page.resume.map(|token| scan.resume(token)));
        if !continues && !found.rows.is_empty() {
            break;
        }
    }
    found.more = !scans.is_empty();
    Ok(found)
}
