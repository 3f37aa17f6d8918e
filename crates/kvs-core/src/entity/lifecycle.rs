//! Deletion, expiry, copying and garbage collection, for every data type.
//!
//! An entity exists as long as its [`header`] does, and the header determines which range of rows is *live*. All other
//! rows under the name are garbage that no reader looks at. So [`delete`] takes constant time, expiry takes no write at
//! all, and the name is free at once. [`sweep`] deletes the garbage later. A type takes part by providing a [`RowLayout`].
//!
//! # The garbage marker
//! Rows from [`OUTLASTING`] up belong to a [`Collection`](super::Collection), whose generation is never used twice. Feeds,
//! sorted sets, leaderboards and tables keep their rows below that, and normally start at the same keys every time. So the
//! row [`MARKER`] is written whenever such rows may outlive their header: by [`delete`], by [`expire`], and by
//! a build of a new value. While it exists,
//!
//! - a new entity must keep clear of the old rows (see [`has_marker`]), and
//! - [`sweep`] also covers the rows below [`OUTLASTING`]. Without the marker it leaves them alone.
//!
//! All functions here expect the caller to hold the entity's lock.
//!
//! ```
//! use std::sync::Arc;
//! use kvs_core::entity::{Rows, header, lifecycle};
//! use kvs_core::{Batch, RowKind, Scan, Store};
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let rows = Rows::new(Arc::new(Store::memory().rows(RowKind::Entity)), b"large");
//! let batch = Batch::new().put(header::CLUSTERING, header::encode("example", &())?);
//! rows.write((0..=255).fold(batch, |batch, n| batch.put([0x10, n], []))).await?;
//! assert_eq!(rows.scan(&lifecycle::scan(vec![0x10, 0]..vec![0x10, 3])).await?.len(), 3);
//!
//! lifecycle::delete(&rows).await?;
//! assert!(rows.header().await?.is_none() && lifecycle::has_marker(&rows).await?);
//!
//! // The first step deletes the remaining rows, and the second one the marker.
//! for _ in 0..2 {
//!     lifecycle::sweep(&rows, |_| None, None).await?;
//! }
//! assert!(rows.scan(&Scan::all()).await?.is_empty());
//! # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
//! ```

use std::ops::{Bound, Range};

use super::expiry::{Expiry, ExpiryCondition};
use super::header::{self, OUTLASTING};
use super::remnant::{self, Remnant};
use super::staging::{self, Staged};
use super::{Rows, changelog};
use crate::batch::{Batch, Op};
use crate::error::{DbaError, Result};
use crate::format::typed;
use crate::limits::{at_most, transaction_bytes_max, transaction_ops_max};
use crate::scan::{Scan, prefix_end};

/// The clustering key of the [garbage marker](self#the-garbage-marker). Its value is empty.
pub const MARKER: [u8; 1] = [0x01];

/// The lower bound of the rows that a type may use, inclusive.
const FIRST: u8 = 0x02;
/// The upper bound of those rows, exclusive.
const END: u8 = changelog::ROWS;
/// The number of rows that are deleted together with the header, so that a small entity leaves no garbage.
const DELETE_ROWS_MAX: usize = 128;
/// The number of rows that one [`sweep`] deletes.
pub(super) const SWEEP_ROWS_MAX: usize = 1_000;

/// A range of clustering keys.
pub type KeyRange = Range<Vec<u8>>;

/// Where a data type keeps its rows.
#[derive(Clone, Copy, Debug)]
pub struct RowLayout {
    /// Returns the live rows of the entity with this header.
    pub live_rows: fn(header: &[u8]) -> Result<KeyRange>,
    /// Returns the same header for a generation that is derived from a random number. `None` for a type without
    /// generations. The live rows of a type that has them must be a [`prefix_range`], or empty.
    pub with_generation: Option<WithGeneration>,
}

/// The type of [`RowLayout::with_generation`].
pub type WithGeneration = fn(header: &[u8], random: u64) -> Result<Vec<u8>>;

impl RowLayout {
    /// The layout of a type that has only a header.
    pub const HEADER_ONLY: Self = Self { live_rows: |_| Ok(no_rows()), with_generation: None };

    /// Returns whether the entity with this header keeps all its data there.
    ///
    /// ```
    /// use kvs_core::entity::{header, lifecycle::RowLayout};
    ///
    /// assert!(RowLayout::HEADER_ONLY.is_header_only(&header::encode("counter", &7)?));
    /// # Ok::<(), kvs_core::DbaError>(())
    /// ```
    pub fn is_header_only(&self, header: &[u8]) -> bool {
        (self.live_rows)(header).is_ok_and(|live| live.start == [END])
    }

    /// Returns the same header with its shapes and TTL, in another generation if the type has generations.
    #[doc(hidden)]
    pub fn regenerate(&self, header: Vec<u8>, random: u64) -> Result<Vec<u8>> {
        let Some(with_generation) = self.with_generation.filter(|_| !self.is_header_only(&header))
        else {
            return Ok(header);
        };
        let typed = typed::with_shapes(&with_generation(&header, random)?, typed::shapes(&header));
        Ok(header::with_expiry(typed, header::expires_at_ms(&header)))
    }

    /// Returns whether the entity with this header has a TTL, and rows that need the garbage marker once it expires.
    pub fn needs_marker(&self, header: &[u8]) -> Result<bool> {
        let has_ttl = header::expires_at_ms(header).is_some();
        Ok(has_ttl && is_below_collections(&(self.live_rows)(header)?.start))
    }
}

/// Returns the range of all keys that start with `prefix`.
pub fn prefix_range(prefix: Vec<u8>) -> KeyRange {
    let end = prefix_end(&prefix).unwrap_or_else(|| vec![END]);
    prefix..end
}

/// Returns whether the [garbage marker](self#the-garbage-marker) exists. If so, a new entity must not read any row below
/// [`OUTLASTING`] that it hasn't written itself.
pub async fn has_marker(rows: &Rows) -> Result<bool> {
    Ok(rows.get(MARKER.to_vec()).await?.is_some())
}

/// Deletes the entity in one small write, whatever its size. Rows that don't fit are left to [`sweep`].
pub async fn delete(rows: &Rows) -> Result<()> {
    let first_page = scan(MARKER.to_vec()..vec![END]).limit(DELETE_ROWS_MAX);
    let (mut batch, last) = rows.deletes(&first_page).await?;
    let is_cut_short = last.is_some_and(|last| is_below_collections(&last));
    if batch.ops().iter().any(|op| Remnant::is_key(op.clustering())) {
        batch = Box::pin(remnant::spare(rows, batch)).await?;
    }
    if is_cut_short {
        batch = batch.put(MARKER, []);
    }
    rows.write(batch.delete(header::CLUSTERING).making_room()).await
}

/// Like [`delete`], without a scan, for an entity that has [only a header](RowLayout::is_header_only). Any garbage of earlier
/// entities is left to [`sweep`].
///
/// ```
/// # use std::sync::Arc;
/// # use kvs_core::entity::{Rows, header, lifecycle};
/// # use kvs_core::{Batch, RowKind, Store};
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let rows = Rows::new(Arc::new(Store::memory().rows(RowKind::Entity)), b"visits");
/// rows.write(Batch::new().put(header::CLUSTERING, header::encode("counter", &7)?)).await?;
/// lifecycle::delete_header(&rows).await?;
/// assert_eq!(rows.header().await?, None);
/// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
/// ```
pub async fn delete_header(rows: &Rows) -> Result<()> {
    rows.write(Batch::new().delete(header::CLUSTERING).making_room()).await
}

/// Changes the expiry of the entity with this header. Returns `false` if `condition` isn't met. A time in the past
/// deletes the entity.
pub async fn expire(
    rows: &Rows,
    header: &[u8],
    layout: RowLayout,
    expiry: Expiry,
    condition: ExpiryCondition,
    now_ms: u64,
) -> Result<bool> {
    let before_ms = header::expires_at_ms(header);
    let after_ms = expiry.end_ms(before_ms, || now_ms);
    if !condition.is_met(before_ms, after_ms) {
        return Ok(false);
    }
    if after_ms.is_some_and(|after_ms| after_ms <= now_ms) {
        delete(rows).await?;
    } else if after_ms != before_ms {
        let batch = put_header(header::with_expiry(header.to_vec(), after_ms), layout)?;
        rows.write(batch.making_room()).await?;
    }
    Ok(true)
}

/// Replaces `target` with a copy of `source`, which has this header. The copy keeps the expiry. The cost doesn't depend on
/// the size of the replaced entity.
///
/// This takes several writes, so `target` must be [buffered](Rows::buffered).
///
/// # Errors
/// [`Limit`](DbaError::Limit) if the copy doesn't fit into one transaction.
pub async fn copy(source: &Rows, header: &[u8], layout: RowLayout, target: &Rows) -> Result<()> {
    delete(target).await?;
    let from = (layout.live_rows)(header)?;
    let mut header = header.to_vec();
    let mut to = from.clone();
    // Garbage under the marker may also be in a later generation, which the copy reaches when it is cleared.
    if layout.with_generation.is_some()
        && !from.is_empty()
        && (has_marker(target).await? || !target.scan(&scan(to.clone()).limit(1)).await?.is_empty())
    {
        header = layout.regenerate(header, target.random())?;
        to = (layout.live_rows)(&header)?;
    }

    let (mut ops, mut bytes) = (0, 0);
    let mut write = |batch: Batch| {
        (ops, bytes) = (ops + batch.len(), bytes + batch.bytes());
        at_most("operations in a transaction", ops, transaction_ops_max(1))?;
        at_most("bytes in a transaction", bytes, transaction_bytes_max())?;
        Ok::<_, DbaError>(target.write(batch))
    };
    // Garbage in the new live range would become visible.
    let mut next = Some(to.start.clone());
    while let Some(start) = next {
        let (batch, last) = target.deletes(&scan(start..to.end.clone())).await?;
        write(batch)?.await?;
        next = last;
    }
    let (mut parts, mut next) = (staging::visible(source, from.clone()).await?.into_iter(), None);
    while let Some(scan) = next.or_else(|| parts.next().map(scan)) {
        let page = source.scan(&scan).await?;
        let mut batch = Batch::new();
        batch.extend(page.rows().map(|row| {
            let clustering = match row.clustering.strip_prefix(&*from.start) {
                Some(suffix) => [&to.start, suffix].concat(),
                None => row.clustering.to_vec(),
            };
            Op::Put { clustering, value: row.value.to_vec() }
        }));
        write(batch)?.await?;
        next = page.resume.map(|token| scan.resume(token));
    }
    write(put_header(header, layout)?)?.await
}

/// Deletes one page of garbage, starting at the key `from` or else at the first row. Returns the key to continue from, or
/// `None` if there was no garbage left.
///
/// A call that starts at the first row and finds no garbage removes the marker, unless the entity is going to expire.
///
/// `layout_of` looks up a type by its name. An entity of a type without a layout is left alone.
pub async fn sweep(
    rows: &Rows,
    layout_of: fn(&str) -> Option<RowLayout>,
    from: Option<Vec<u8>>,
) -> Result<Option<Vec<u8>>> {
    let is_marked = has_marker(rows).await?;
    let is_first_step = from.is_none();
    let from = from.unwrap_or_default().max(vec![if is_marked { FIRST } else { OUTLASTING }]);
    let header = rows.header().await?;
    let live = match &header {
        None => no_rows(),
        Some(header) => match layout_of(&header::kind(header)?) {
            Some(layout) => (layout.live_rows)(header)?,
            None => return Ok(None),
        },
    };

    let (mut batch, mut builds) = (Batch::new(), Vec::new());
    if is_marked {
        builds = Staged::all(rows).await?;
        // The rows of a remnant are spared like those of a build.
        builds.extend(Remnant::all(rows).await?.into_iter().map(|it| Staged::garbage(0, it.rows)));
    }
    for range in [from.clone()..live.start, from.max(live.end)..vec![END]] {
        for part in staging::without(range, &builds) {
            if batch.is_empty() {
                (batch, _) = rows.deletes(&scan(part).limit(SWEEP_ROWS_MAX)).await?;
            }
        }
    }
    let next = batch.ops().last().map(|op| op.clustering().to_vec());
    let has_ttl = header.as_deref().and_then(header::expires_at_ms).is_some();
    if next.is_none() && is_first_step && is_marked && !has_ttl && builds.is_empty() {
        batch = batch.delete(MARKER);
    }
    if !batch.is_empty() {
        if header.is_none() {
            // The header may only be hidden by this node's clock. A next owner with a slower clock must not find it
            // without its rows.
            batch = batch.delete(header::CLUSTERING);
        }
        rows.write(batch).await?;
    }
    Ok(next)
}

/// Returns the batch that stores a header, with the marker if the entity's expiry would leave rows that need it.
fn put_header(header: Vec<u8>, layout: RowLayout) -> Result<Batch> {
    let needs_marker = layout.needs_marker(&header)?;
    let batch = Batch::new().put(header::CLUSTERING, header);
    Ok(if needs_marker { batch.put(MARKER, []) } else { batch })
}

fn is_below_collections(key: &[u8]) -> bool {
    key < [OUTLASTING].as_slice()
}

fn no_rows() -> KeyRange {
    vec![END]..vec![END]
}

/// Returns a scan of `range`.
/// See the [module](self) for an example.
pub fn scan(range: KeyRange) -> Scan {
    Scan::range((Bound::Included(range.start), Bound::Excluded(range.end)))
}
