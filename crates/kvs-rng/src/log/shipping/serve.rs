//! Handles the requests of log shipping.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::join_all;
use kvs_core::{CallOptions, Result};
use tokio::task::coop::consume_budget;
use tokio::time::timeout;

use super::entries::{Offset, Offsets, ShippedEntry};
use super::message::{Fetched, LogEnd, Refusal, Request, Rest, WHAT, Wanted};
use crate::hash::Bucket;
use crate::layout::Layout;
use crate::log::bucket::Role;
use crate::log::disk::format;
use crate::log::disk::writes::Writes;
use crate::log::driver::Driver;
use crate::log::entry::Entry;
use crate::log::network::CALL_TIMEOUT;
use crate::log::tails::Tail;
use crate::log::{Logs, Owners, error};

/// A reply with entries ends once it has this size.
const REPLY_BYTES: usize = 1 << 20;

impl Logs {
    /// Handles another node's request. `body` is untrusted.
    pub(crate) async fn handle_shipping(&self, body: &[u8]) -> Result<Vec<u8>> {
        self.serve(&format::decode(WHAT, body)?).await
    }

    pub(super) async fn serve(&self, request: &Request) -> Result<Vec<u8>> {
        let (driver, mut options) = (&self.driver, CallOptions::default());
        match request {
            Request::Stamp => format::encode(WHAT, &()),
            Request::Release { chain, shipped, complete_ms } => {
                driver.layout_shipping(*chain)?;
                driver.release_shipped(shipped, *complete_ms);
                format::encode(WHAT, &())
            }
            Request::Ends { chain, layout, buckets } => {
                format::encode(WHAT, &driver.ends(*chain, *layout, buckets).await?)
            }
            Request::Fetch { until_ms, wanted } => {
                format::encode(WHAT, &driver.fetch(wanted, *until_ms).await?)
            }
            Request::Append { restore, copy } => {
                options.restore = *restore;
                let bucket = copy.records().and_then(|it| self.bucket_of(it.entity().ok()?));
                let appended = self.entities.append_records(copy.clone(), &options).await;
                format::encode(WHAT, &driver.owner_reply(bucket, appended))
            }
            Request::Apply { writer, bucket, step } => {
                options.restore = Some(*writer);
                let applied = self.entities.apply(*bucket, step, &options).await;
                format::encode(WHAT, &driver.owner_reply(Some(*bucket), applied))
            }
            Request::OpenTransactions { writer, bucket } => {
                options.restore = Some(*writer);
                let rows = self.entities.open_transactions(*bucket, &options).await;
                format::encode(WHAT, &driver.owner_reply(Some(*bucket), rows))
            }
            Request::CopyRecords { buckets } => format::encode(WHAT, &self.queue_copies(buckets)),
            Request::ClearDirty { cursors } => {
                self.dirty_records()?.clear(cursors).await;
                format::encode(WHAT, &())
            }
            Request::Drain { chain, layout } => {
                format::encode(WHAT, &self.drain_dirty(*chain, *layout).await?)
            }
        }
    }
}

impl Driver {
    fn owner_reply<T>(&self, bucket: Option<Bucket>, result: Result<T>) -> Result<T, Refusal> {
        result.map_err(|error| Refusal {
            reason: error.to_string(),
            is_retryable: error.is_retryable(),
            owner: bucket.and_then(|bucket| self.likely_owner(bucket)),
        })
    }

    /// Returns the layout, if this node holds its entries for `chain`.
    pub(super) fn layout_shipping(&self, chain: u64) -> Result<Arc<Layout>> {
        let layout =
            self.layouts.current().filter(|it| it.shipping().chain == chain && self.stamps.is_on());
        layout.ok_or_else(|| {
            error::unavailable("the continuous backup has stopped, or has started again")
        })
    }

    fn release_shipped(&self, shipped: &Offsets, complete_ms: u64) {
        for log in self.buckets.all() {
            if let Some(seq) = &mut log.lock().retained.shipped {
                *seq = shipped.get(log.id).seq;
            }
        }
        self.shipped_ms.store(complete_ms, Ordering::Relaxed);
    }

    async fn ends(
        self: &Arc<Self>,
        chain: u64,
        version: u64,
        buckets: &[Bucket],
    ) -> Result<Vec<LogEnd>> {
        let (layout, mut logs, mut writes) = (self.layout_shipping(chain)?, Vec::new(), Vec::new());
        for &bucket in buckets.iter().filter(|it| it.0 < layout.hashing().buckets()) {
            if layout.is_holder(bucket, self.id) && layout.moved(bucket) <= Some(version) {
                consume_budget().await;
                let log = match self.bucket_in(&layout, bucket).await {
                    Err(_) if self.quarantine.is_damaged(bucket) => continue,
                    log => log?,
                };
                let mut state = log.lock();
                self.update_hold(&log, &mut state);
                if state.core.is_alone() && state.retained.shipped == Some(0) && state.last > 0 {
                    writes.push(self.written(bucket));
                }
                drop(state);
                logs.push(log);
            }
        }
        // A chain starts at these ends. Until the writes that bypassed a log and their head are on disk, a base or a restart would
        // find an earlier end, and the chain would need entries that were never stored.
        if !writes.is_empty()
            && (timeout(CALL_TIMEOUT, join_all(writes)).await.is_err()
                || self.participation.is_closed())
        {
            return Err(error::unavailable("its disk is too slow, or has failed"));
        }
        let mut ends = Vec::with_capacity(logs.len());
        for log in logs {
            let state = log.lock();
            if !log.is_dead() {
                let stored = state.core.log();
                let tail = Tail { position: stored.tail(), is_in_doubt: stored.doubt.is_some() };
                ends.push(LogEnd { bucket: log.id, tail, commit: stored.committed() });
            }
        }
        Ok(ends)
    }

    pub(super) async fn fetch(&self, wanted: &[Wanted], until_ms: u64) -> Result<Vec<Fetched>> {
        let (mut reply, mut bytes) = (Vec::new(), 0);
        for wanted in wanted {
            consume_budget().await;
            let fetched = self.fetch_one(wanted, until_ms).await?;
            bytes += fetched.entries.iter().map(ShippedEntry::size).sum::<usize>();
            reply.push(fetched);
            if bytes >= REPLY_BYTES {
                break;
            }
        }
        Ok(reply)
    }

    async fn fetch_one(&self, wanted: &Wanted, until_ms: u64) -> Result<Fetched> {
        let (found, commit) = self.committed_after(wanted.bucket, wanted.after.seq).await?;
        let (mut entries, mut last) = (Vec::with_capacity(found.len()), wanted.after);
        for Entry { position, prev, payload, .. } in found {
            let time_ms = payload.as_ref().and_then(Writes::stamp_ms).unwrap_or(0);
            let prev = Offset::from(prev);
            if prev != last && prev.seq == last.seq {
                return Ok(Fetched { entries, rest: Rest::Diverged });
            }
            if prev != last || time_ms > until_ms && !self.stamps.is_plausible(time_ms) {
                return Ok(Fetched { entries, rest: Rest::Missing });
            }
            if time_ms > until_ms || last >= wanted.upto.into() {
                return Ok(Fetched { entries, rest: Rest::None });
            }
            last = position.into();
            entries.push(ShippedEntry { offset: last, time_ms, writes: payload });
        }
        let is_replica =
            self.layouts.current().is_some_and(|it| it.is_holder(wanted.bucket, self.id));
        let rest = if last >= wanted.upto.into() {
            Rest::None
        } else if last.seq < commit.seq && !entries.is_empty() {
            Rest::More
        } else if commit <= last && is_replica {
            Rest::Uncommitted
        } else {
            Rest::Missing
        };
        Ok(Fetched { entries, rest })
    }

    /// Returns the first committed entries after `seq` that this node has, and the last committed offset. The bucket may have
    /// moved to other nodes.
    async fn committed_after(
        &self,
        bucket: Bucket,
        seq: u64,
    ) -> Result<(Vec<Entry<Writes>>, Offset)> {
        self.quarantine.check(bucket)?;
        let commit = if let Some(log) = self.buckets.get(bucket) {
            let (commit, issued) = {
                let state = log.lock();
                (state.core.log().committed(), state.issued)
            };
            // Until then, the disk may hold uncommitted entries with the same seqs.
            let written = log.progress.until(|it| it.persisted >= issued || it.role == Role::Dead);
            if timeout(CALL_TIMEOUT, written).await.is_err() || log.is_dead() {
                return Err(error::unavailable("its disk is too slow, or has failed"));
            }
            commit.into()
        } else {
            let head = format::head(&self.rows, bucket).await?.unwrap_or_default();
            Offset { seq: head.commit, ..head.floor.into() }
        };
        Ok((format::entries(&self.rows, bucket, (seq, commit.seq), REPLY_BYTES).await?, commit))
    }
}
