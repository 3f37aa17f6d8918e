//! The member's side of a backup: takes an engine snapshot, and serves its pages.

use std::sync::Arc;

use kvs_core::format::stored_key;
use kvs_core::{Order, StoredRow};
use tokio::time::{Instant, timeout_at};

use super::message::{Request, Rows};
use super::registry::Part;
use super::verdicts::Summary;
use super::{PAUSE_MAX, Snapshots};
use crate::bucket_store::BucketStoreError;
use crate::bytes::Bytes;
use crate::hash::Bucket;
use crate::layout::Layout;
use crate::log::tails::Tail;
use crate::log::{Logs, Position};
use crate::node::methods::{self, encode, faults};
use crate::peers::Layouts;
use crate::replica::Replica;
use crate::transport::Fault;

/// The maximum number of records in a page. A page also ends once it has `PAGE_BYTES`.
const PAGE_ROWS: usize = 10_000;
const PAGE_BYTES: usize = 1 << 20;

impl Snapshots {
    /// Handles another node's request. `body` is untrusted.
    pub(in crate::node) async fn handle(&self, body: &[u8]) -> Result<Vec<u8>, Fault> {
        self.serve(methods::decode(body).map_err(refused)?).await
    }

    pub(super) async fn serve(&self, request: Request) -> Result<Vec<u8>, Fault> {
        let part = |id| self.registry.renew(id).map_err(refused);
        if let Request::Tail { bucket, .. }
        | Request::Entities { bucket, .. }
        | Request::TwoPhase { bucket, .. } = request
        {
            self.logs.check_in_service(bucket).map_err(refused)?;
        }
        match request {
            Request::Probe { layout } => encode(&self.check(layout).map(drop).map_err(refused)?),
            Request::Pause { id, layout } => {
                encode(&self.pause(id, layout).await.map_err(refused)?)
            }
            Request::Resume { id } => encode(&self.registry.resume(id).map_err(refused)?),
            Request::Keep { id } => encode(&part(id).map(drop)?),
            Request::Release { id } => {
                self.registry.release(id);
                encode(&())
            }
            Request::Layout { id } => encode(&Bytes(part(id)?.layout.encode())),
            Request::Tail { id, bucket } => {
                let part = part(id)?;
                let position = Logs::tail_in(&part.rows, bucket).await.map_err(refused)?;
                encode(&Tail { position, is_in_doubt: part.in_doubt.contains(&bucket) })
            }
            Request::Entities { id, bucket, upto, after, committed } => {
                self.entities(&*part(id)?, (bucket, upto), after, &committed).await
            }
            Request::TwoPhase { id, bucket, upto } => {
                let part = part(id)?;
                let rows = self.logs.two_phase_rows_in(&part.rows, bucket, upto).await;
                encode(&Summary::of(&rows.map_err(refused)?, &part.layout))
            }
            Request::Records { id, bucket, after } => {
                let part = part(id)?;
                encode(&records(&part, bucket, after).await.map_err(refused)?)
            }
        }
    }

    async fn entities(
        &self,
        part: &Part,
        state: (Bucket, Position),
        after: Option<Bytes>,
        committed: &[u64],
    ) -> Result<Vec<u8>, Fault> {
        let after = after.as_ref().map(|Bytes(key)| key.as_slice());
        let read = self.logs.page_in(&part.rows, state, after, committed).await;
        let (rows, end) = read.map_err(refused)?;
        encode(&page(rows, end))
    }

    /// Returns the layout if this node can take part in a snapshot under that version.
    fn check(&self, version: u64) -> Result<Arc<Layout>, BucketStoreError> {
        self.registry.check_capacity()?;
        if !self.logs.take_part() {
            return Err("its data directory is stale".into());
        }
        if self.replica.is_stalled() {
            return Err("its disk has stalled".into());
        }
        let layout = self.layouts.current().filter(|layout| layout.version() == version);
        Ok(layout.ok_or("it uses another version of the layout")?)
    }

    /// Pauses writes and takes an engine snapshot. Returns false, with writes resumed, if the engine has none.
    async fn pause(&self, id: u64, version: u64) -> Result<bool, BucketStoreError> {
        let until = Instant::now() + PAUSE_MAX;
        let layout = self.check(version)?;
        let taken = timeout_at(until, async {
            let pause = self.store.pause_writes().await;
            (pause, self.store.engine_snapshot().await)
        });
        let (pause, rows) = taken.await.map_err(|_late| "its disk is too slow")?;
        let Some(rows) = rows? else { return Ok(false) };
        // The old replicas of a migrating bucket have whatever a new one still lacks.
        let counts = |bucket| self.replica.is_whole(bucket) || layout.is_joiner(bucket, self.node);
        let incomplete = layout.buckets().filter(|bucket| !counts(*bucket)).collect();
        let in_doubt = layout.buckets().filter(|it| self.logs.may_have_lost(*it)).collect();
        // The layout must have been the same when the snapshot was taken.
        self.check(version)?;
        self.registry.insert(id, Part { rows, layout, incomplete, in_doubt }, pause, until)?;
        Ok(true)
    }
}

async fn records(
    part: &Part,
    bucket: Bucket,
    after: Option<Bytes>,
) -> Result<Rows, BucketStoreError> {
    if part.incomplete.contains(&bucket) {
        return Err("it was being repaired when the snapshot was taken".into());
    }
    let after = after.map(|Bytes(key)| stored_key::decode(&key)).transpose()?.map(|(_, key)| key);
    let range = Replica::stored_range(bucket, after.as_ref());
    let rows = part.rows.scan(range, Order::Ascending, PAGE_ROWS, PAGE_BYTES).await?;
    let bytes: usize = rows.iter().map(|row| row.key.len() + row.value.len()).sum();
    let is_full = rows.len() == PAGE_ROWS || bytes >= PAGE_BYTES;
    let end = rows.last().filter(|_| is_full).map(|row| row.key.clone());
    Ok(page(rows, end))
}

fn page(rows: Vec<StoredRow>, end: Option<Vec<u8>>) -> Rows {
    let rows = rows.into_iter().map(|row| (Bytes(row.key), Bytes(row.value)));
    Rows { rows: rows.collect(), end: end.map(Bytes) }
}

fn refused(problem: impl ToString) -> Fault {
    Fault::new(faults::REFUSED, problem.to_string())
}
