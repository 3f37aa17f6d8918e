//! Local reads on a replica: an entity's rows at one log position, without a network round trip.
//!
//! The rows keep changing while a query reads them. So the query overlays the stored rows with a mirror of the
//! committed entries that may be unapplied. That is harmless if they are applied already, because a write replaces
//! whole rows. The result is valid if no write to the entity was committed during the query.
//!
//! If the owner has no uncommitted write to the entity, the end of its log is the committed state. The query then reads
//! what a command would, and can use the owner's header cache and rank counts. Its result is valid if no write to the
//! entity was submitted during the query.
//!
//! A log index (`seq`) is enough to identify a position, because at most one entry is ever committed at each index.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::entity::{Validity, View, header};
use kvs_core::session::Reached;
use kvs_core::{CallOptions, Consistency, Key, Result, Session};
use tokio::time::{Instant, timeout_at};

use super::mirror::MirrorRows;
use super::tail::{CommittedRows, ExpiryFilter, TailRows, stored};
use crate::hash::Bucket;
use crate::layout::Layout;
use crate::log::bucket::{BucketLog, State};
use crate::log::core::Core;
use crate::log::disk::writes::{Writes, Written};
use crate::log::driver::Driver;

/// How long to wait for a replica to catch up with a session. Forwarding the read to the owner takes no longer.
const WAIT: Duration = Duration::from_millis(5);

/// Records that a session has seen a bucket up to `seq`.
pub(crate) fn advance(session: &Session, bucket: Bucket, seq: u64) {
    session.advance(bucket.0, &seq.to_be_bytes());
}

/// Returns whether every acknowledged write to the entity `name` is committed here. That needs a single voter.
fn has_all_writes(driver: &Driver, bucket: &BucketLog, name: &[u8]) -> bool {
    bucket.serves_alone() && driver.has_no_intent(bucket, name)
}

/// Returns the commit index that a replica needs for a read with these options, or `None` if the read must go to the
/// owner.
fn at_least(
    driver: &Driver,
    bucket: &BucketLog,
    name: &[u8],
    options: &CallOptions,
) -> Option<u64> {
    match (options.consistency, &options.session) {
        (Consistency::Eventual, _) => Some(0),
        _ if has_all_writes(driver, bucket, name) => Some(0),
        (Consistency::Session, Some(session)) => match session.reached(bucket.id.0) {
            Reached::Nothing => Some(0),
            Reached::Position(position) => Some(u64::from_be_bytes(position.try_into().ok()?)),
            Reached::Forgotten => None,
        },
        _ => None,
    }
}

/// See [`Snapshots::view`](kvs_core::entity::capability::Snapshots::view).
pub(crate) async fn begin(
    driver: &Arc<Driver>,
    name: &[u8],
    options: &CallOptions,
) -> Result<Option<View>> {
    // A node that isn't a working replica can't serve the read.
    let Ok(bucket) = driver.bucket_of(name).await else { return Ok(None) };
    let is_joiner = |layout: Arc<Layout>| layout.is_joiner(bucket.id, driver.id);
    if driver.layouts.current().is_some_and(is_joiner) {
        // A new replica may lack the data from before it joined.
        return Ok(None);
    }
    let Some(at_least) = at_least(driver, &bucket, name, options) else { return Ok(None) };
    if let Some(view) = of_tail(driver, &bucket, name, at_least, options) {
        return Ok(Some(view));
    }
    if bucket.serves_alone() && bucket.lock().batched(name).is_some() {
        // The batch is about to be written. Joining it is cheaper than a view that this write would invalidate.
        return Ok(None);
    }
    let until = Instant::now() + options.deadline.map_or(WAIT, |deadline| deadline.min(WAIT));
    loop {
        let (_, seen) = bucket.progress.seen();
        if let Some((seq, rows)) = mirror(driver, &bucket, at_least)? {
            let (name, session): (Arc<[u8]>, _) = (name.into(), options.session.clone());
            return Ok(Some(View::validated_by(rows.clone(), move || {
                let is_unchanged = {
                    let state = bucket.lock();
                    // A single replica applies writes before it marks them as committed.
                    let is_alone = state.core.is_alone();
                    let upto = if is_alone { u64::MAX } else { state.core.log().commit };
                    rows.is_valid(&state) && is_untouched(&bucket, &state, &name, seq, upto)
                };
                end(is_unchanged, &rows.stored.expiry, session, (bucket.id, seq))
            })));
        }
        if timeout_at(until, bucket.progress.changed(seen)).await.is_err() {
            return Ok(None);
        }
    }
}

/// Returns a view of the end of the log, if this node is the owner and that is the entity's committed state.
fn of_tail(
    driver: &Arc<Driver>,
    bucket: &Arc<BucketLog>,
    name: &[u8],
    at_least: u64,
    options: &CallOptions,
) -> Option<View> {
    let (epoch, seq) = {
        let state = bucket.lock();
        let (epoch, log) = (bucket.now().serving()?, state.core.log());
        // On a single replica, an uncommitted write invalidates either kind of view, and this one is cheaper.
        let is_committed =
            state.core.is_alone() || is_untouched(bucket, &state, name, log.commit, u64::MAX);
        (is_committed
            && state.batched(name).is_none()
            && log.doubt.is_none()
            && log.commit >= at_least)
            .then_some((epoch, log.commit))?
    };
    let rows = Arc::new(TailRows::new(driver, Some(bucket.clone())));
    let (bucket, name, session) = (bucket.clone(), name.to_vec(), options.session.clone());
    Some(View::validated_by(rows.clone(), move || {
        let is_unchanged = {
            let state = bucket.lock();
            state.core.serving() == Some(epoch)
                && state.batched(&name).is_none()
                && is_untouched(&bucket, &state, &name, seq, u64::MAX)
        };
        end(is_unchanged, &rows.expiry, session, (bucket.id, seq))
    }))
}

/// Ends a view of a bucket at `seq`, and advances the reader's session if the view is valid.
fn end(
    is_unchanged: bool,
    expiry: &ExpiryFilter,
    session: Option<Session>,
    (bucket, seq): (Bucket, u64),
) -> Validity {
    if !is_unchanged {
        return Validity::Changed;
    }
    if let Some(session) = session {
        advance(&session, bucket, seq);
    }
    if expiry.has_hidden() { Validity::Expired } else { Validity::Valid }
}

/// See [`Snapshots::header`](kvs_core::entity::capability::Snapshots::header). This works only with a
/// single voter, where every acknowledged write is committed locally.
pub(crate) async fn header(
    driver: &Arc<Driver>,
    name: &[u8],
    options: &CallOptions,
) -> Result<Option<Option<Vec<u8>>>> {
    let Ok(bucket) = driver.bucket_of(name).await else { return Ok(None) };
    if !has_all_writes(driver, &bucket, name) {
        return Ok(None);
    }
    let header = match driver.buckets.cache.get(name) {
        Some(header) => header,
        None => {
            let Some((seq, mut over)) = committed(&bucket, name)? else { return Ok(None) };
            let header = match over.remove(&header::CLUSTERING[..]) {
                Some(header) => header,
                None => stored(driver, &bucket, &Key::new(name, header::CLUSTERING)).await?,
            };
            let state = bucket.lock();
            if is_untouched(&bucket, &state, name, seq, u64::MAX) {
                driver.buckets.cache.keep(name, header.as_deref());
            }
            header
        }
    };
    Ok(seen(driver, &bucket, header, options))
}

/// Like [`header`], but only from the cache.
pub(crate) fn try_header(
    driver: &Driver,
    name: &[u8],
    options: &CallOptions,
) -> Option<Option<Vec<u8>>> {
    let (bucket, _) =
        driver.owned(name).filter(|(bucket, _)| has_all_writes(driver, bucket, name))?;
    seen(driver, &bucket, driver.buckets.cache.get(name)?, options)
}

/// Advances the reader's session, and returns the result of [`header`]. A linearizable read of an expired header needs the lock,
/// whose holder may be extending the TTL.
fn seen(
    driver: &Driver,
    bucket: &BucketLog,
    header: Option<Vec<u8>>,
    options: &CallOptions,
) -> Option<Option<Vec<u8>>> {
    if let Some(session) = &options.session {
        advance(session, bucket.id, bucket.lock().core.log().commit);
    }
    let expiry = ExpiryFilter::default();
    let header = expiry.apply(driver, &header::CLUSTERING, header);
    let needs_lock = expiry.has_hidden() && options.consistency.is_linearizable();
    (!needs_lock).then_some(header)
}

/// Returns whether the stored rows and the committed entries add up to the state at the commit index.
fn is_readable(bucket: &BucketLog, state: &State) -> bool {
    let (log, applied) = (state.core.log(), bucket.now().applied);
    // A floor beyond the applied index means that a snapshot is being installed.
    !bucket.is_dead()
        && log.doubt.is_none()
        && log.floor.seq <= applied
        && !between(&state.core, applied, log.commit).any(Writes::is_flush)
}

/// Returns the commit index and the committed rows, or `None` if the replica can't serve `at_least`.
fn mirror(
    driver: &Arc<Driver>,
    bucket: &Arc<BucketLog>,
    at_least: u64,
) -> Result<Option<(u64, Arc<MirrorRows>)>> {
    let mut state = bucket.lock();
    let seq = state.core.log().commit;
    if seq < at_least || !is_readable(bucket, &state) {
        return Ok(None);
    }
    let counts = state.mirror_to_read(bucket.now().applied, &driver.buckets.ranks)?.counts.clone();
    let (stored, bucket) = (CommittedRows::new(driver), bucket.clone());
    Ok(Some((seq, Arc::new(MirrorRows { stored, bucket, counts }))))
}

/// Returns the commit index, and the committed writes to `name` that may be unapplied.
fn committed(bucket: &BucketLog, name: &[u8]) -> Result<Option<(u64, Written)>> {
    let state = bucket.lock();
    let (log, applied) = (state.core.log(), bucket.now().applied);
    if !is_readable(bucket, &state) {
        return Ok(None);
    }
    let mut over = Written::new();
    for part in between(&state.core, applied, log.commit).filter_map(|it| it.to(name)) {
        part.for_each(|clustering, value| {
            over.insert(clustering.to_vec(), value.map(<[u8]>::to_vec));
        })?;
    }
    Ok(Some((log.commit, over)))
}

/// Returns whether no entry in `(seq, upto]` writes to `name`.
fn is_untouched(bucket: &BucketLog, state: &State, name: &[u8], seq: u64, upto: u64) -> bool {
    let floor = state.core.log().floor.seq;
    let is_known = floor <= seq || state.unlogged.is_unchanged(name, seq, floor);
    !bucket.is_dead()
        && is_known
        && !between(&state.core, seq, upto).any(|it| it.is_flush() || it.to(name).is_some())
}

/// Iterates over the writes of the entries in `(after, upto]`.
fn between(core: &Core<Writes>, after: u64, upto: u64) -> impl Iterator<Item = &Writes> {
    let entries = core.log().entries_from(after.saturating_add(1));
    let entries = entries.take_while(move |entry| entry.position.seq <= upto);
    entries.filter_map(|entry| entry.payload.as_ref())
}
