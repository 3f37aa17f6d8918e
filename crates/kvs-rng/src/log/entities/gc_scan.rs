//! Scans this node's buckets for garbage and timers.

use std::sync::Arc;

use kvs_core::entity::{Place, Survey, changelog};
use kvs_core::{Order, Result, Scan};
use tokio::time::Instant;

use super::names::name_in;
use super::{COMMAND_TIMEOUT, intents};
use crate::hash::Bucket;
use crate::layout::Layout;
use crate::log::bucket::Role;
use crate::log::disk::format::{self, Head};
use crate::log::disk::rows;
use crate::log::driver::Driver;

impl Driver {
    /// Returns a page of the stored entities in the next bucket that this node is [responsible
    /// for](Self::is_responsible).
    pub(crate) async fn survey(self: &Arc<Self>, cursor: &Place, limit: usize) -> Result<Survey> {
        let Some(layout) = self.layouts.current() else { return Ok(Survey::default()) };
        for id in (cursor.part..layout.hashing().buckets()).map(Bucket) {
            if !self.is_responsible(id, &layout) {
                continue;
            }
            let Some(head) = format::head(&self.rows, id).await? else { continue };
            let after = if id.0 == cursor.part { &cursor.after[..] } else { &[] };
            if after.is_empty() && self.has_orphaned_entries(id, &head).await? {
                // Applying them may leave garbage, which the next scan finds. If another node owns the bucket, that
                // node applies them.
                let (mut bucket, name) = (self.bucket(id).await?, name_in(id, layout.hashing()));
                self.own(&mut bucket, &name, Instant::now() + self.stretch(COMMAND_TIMEOUT))
                    .await
                    .ok();
            }
            let heads = rows::heads(&self.rows, id, head.generation, &[], after, limit).await?;
            let mut survey = Survey::of(&heads, rows::PREFIX, id.0, self.env.clock.confirmed_ms())?;
            survey.next.get_or_insert(Place::part(id.0.saturating_add(1)));
            return Ok(survey);
        }
        Ok(Survey::default())
    }

    /// Returns whether the change log `log` may have timers, intents or decisions. If so, this node becomes the bucket's owner or fails.
    pub(super) async fn open_timers(self: &Arc<Self>, log: &[u8]) -> Result<bool> {
        let Some(id) = self.layouts.current().map(|it| it.bucket_of(log)) else { return Ok(false) };
        let intents = self.enforces_intents().then(intents::scan);
        let scans = [Some(Scan::prefix([changelog::TIMERS])), intents];
        if !self.serves(id) && !self.may_have_rows(id, log, scans.into_iter().flatten()).await? {
            return Ok(false);
        }
        self.adopt(id, log).await.map(|()| true)
    }

    /// Returns whether one of the `scans` finds a row in this replica of the change log `log`, or may do so after a take-over.
    pub(super) async fn may_have_rows(
        &self,
        id: Bucket,
        log: &[u8],
        scans: impl IntoIterator<Item = Scan>,
    ) -> Result<bool> {
        let Some(head) = format::head(&self.rows, id).await? else { return Ok(false) };
        for scan in scans {
            let (clock, first) = (&*self.env.clock, scan.limit(1));
            if !rows::scan(&self.rows, clock, id, head.generation, log, &first).await?.is_empty() {
                return Ok(true);
            }
        }
        self.has_orphaned_entries(id, &head).await
    }

    /// Becomes the owner of the bucket with the change log `log`, and loads its intents.
    pub(super) async fn adopt(self: &Arc<Self>, id: Bucket, log: &[u8]) -> Result<()> {
        let mut bucket = self.bucket(id).await?;
        let until = Instant::now() + self.stretch(COMMAND_TIMEOUT);
        let epoch = self.own(&mut bucket, log, until).await?;
        self.load_intents(&bucket, epoch).await
    }

    /// Returns whether this node owns the bucket, or is its first live replica. After a restart or a failover, a bucket
    /// has no owner until it is used. On a standby, the primary runs the timers and collects the garbage.
    pub(super) fn is_responsible(&self, id: Bucket, layout: &Layout) -> bool {
        let first_up = layout.replicas(id).iter().find(|node| self.seems_up(**node));
        !layout.is_standby() && (first_up == Some(&self.id) || self.serves(id))
    }

    fn serves(&self, id: Bucket) -> bool {
        self.buckets.get(id).is_some_and(|it| matches!(it.now().role, Role::Serving { .. }))
    }

    /// Returns whether the log has unapplied entries, and this node is not an owner that would apply them.
    async fn has_orphaned_entries(&self, id: Bucket, head: &Head) -> Result<bool> {
        let entries = format::entries_after(id, head.commit);
        Ok(!self.serves(id) && !self.rows.scan(entries, Order::Ascending, 1, 1).await?.is_empty())
    }
}
