//! Names of entities, bucket by bucket.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use kvs_core::entity::{KeyCount, Names, Place};
use kvs_core::store::Heads;
use kvs_core::{Outcome, Result};
use tokio::time::{Instant, timeout_at};

use crate::hash::{Bucket, Hashing};
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::log::bucket::Role;
use crate::log::disk::rows;
use crate::log::driver::Driver;
use crate::log::recovery::{HOLDS_MAX, Held};
use crate::log::{USED, error};

/// Errors are about this entity, which need not be there.
const NAME: &[u8] = b"names";
/// How many buckets are looked at first; four times as many each time after.
const LOOKS_MIN: u32 = 16;

/// A name that lies in a bucket.
pub(crate) fn name_in(bucket: Bucket, hashing: Hashing) -> Vec<u8> {
    let mut names = (0..=u32::MAX).map(u32::to_be_bytes);
    names.find(|name| hashing.bucket(name) == bucket).unwrap_or_default().to_vec()
}

impl Driver {
    /// A page of the names in a bucket that this node owns, or can own: all that were there when the call began.
    pub(crate) async fn names(
        self: &Arc<Self>,
        prefix: &[u8],
        place: &Place,
        limit: usize,
        until: Instant,
    ) -> Result<Names> {
        let heads = self.headers(prefix, place, limit, until).await?;
        Names::of(&heads, rows::PREFIX, place.part, self.env.clock.now_ms())
    }

    /// Counts the entities on a page of [`names`](Self::names).
    pub(crate) async fn count_keys(
        self: &Arc<Self>,
        place: &Place,
        limit: usize,
        until: Instant,
    ) -> Result<KeyCount> {
        let heads = self.headers(&[], place, limit, until).await?;
        KeyCount::of(&heads, rows::PREFIX, place.part, self.env.clock.now_ms())
    }

    /// A page of the bucket's committed entity headers.
    async fn headers(
        self: &Arc<Self>,
        prefix: &[u8],
        place: &Place,
        limit: usize,
        until: Instant,
    ) -> Result<Heads> {
        let id = Bucket(place.part);
        let is_ours = |layout: Arc<Layout>| layout.replicas(id).contains(&self.id);
        if !self.layouts.current().is_some_and(is_ours) {
            return Err(error::not_owner(NAME, self.likely_owner(id)));
        }
        let mut bucket = self.bucket(id).await?;
        self.own(&mut bucket, NAME, until).await?;
        let late = |_elapsed| {
            let voters = bucket.lock().voters.all().len();
            error::no_majority(voters, "names", Outcome::NotApplied)
        };
        match timeout_at(until, self.confirm(&bucket)).await.map_err(late)? {
            Ok(Ok(_)) => self.counters.confirmed(),
            _ => return Err(error::lost(Outcome::NotApplied)),
        }
        // What is committed is in the log, and only has to be put among the rows.
        let upto = {
            let mut state = bucket.lock();
            self.checkpoint(&bucket, &mut state);
            state.head.commit
        };
        let applied = bucket.progress.until(|it| it.applied >= upto || it.role == Role::Dead);
        timeout_at(until, applied).await.map_err(late)?;
        loop {
            let generation = bucket.now().generation;
            let heads =
                rows::heads(&self.rows, id, generation, prefix, &place.after, limit).await?;
            if bucket.is_dead() {
                return Err(error::lost(Outcome::NotApplied));
            }
            // A snapshot that was put in place meanwhile has taken the rows away.
            if bucket.now().generation == generation {
                return Ok(heads);
            }
        }
    }

    /// The first bucket from `from` on that may have entities, and a name that lies there. What a majority holds
    /// nothing of has none, and need not be owned by anybody to know that.
    pub(crate) async fn first_used(&self, mut from: u32) -> Result<Option<(u32, Vec<u8>)>> {
        let Some(layout) = self.layouts.current() else {
            return Err(error::elsewhere("it has no layout of a ring yet"));
        };
        let (hashing, mut looks) = (layout.hashing(), LOOKS_MIN);
        while from < hashing.buckets() {
            let end = from.saturating_add(looks).min(hashing.buckets());
            let (mut found, mut unsure) = (None, Vec::new());
            for id in (from..end).map(Bucket) {
                let held = self.held_for_sure(id, &layout).await?;
                if held > Held::Nothing {
                    found = Some(id);
                    break;
                }
                unsure.push((id, held));
            }
            if let Some(id) = self.first_not_empty(&unsure, &layout).await.or(found) {
                return Ok(Some((id.0, name_in(id, hashing))));
            }
            (from, looks) = (end, (looks * 4).min(HOLDS_MAX as u32));
        }
        Ok(None)
    }

    /// What this node holds of a bucket, if it can't have lost anything of it.
    async fn held_for_sure(&self, id: Bucket, layout: &Layout) -> Result<Held> {
        let is_ours = layout.replica_sets(id).0.nodes.contains(&self.id);
        match is_ours && !self.buckets.doubts.is_in_doubt(id) {
            true => self.held_of(id).await,
            false => Ok(Held::Unknown),
        }
    }

    /// The first of these buckets that isn't known to be empty: with what this node holds of each.
    async fn first_not_empty(&self, unsure: &[(Bucket, Held)], layout: &Layout) -> Option<Bucket> {
        let mut said: BTreeMap<Bucket, Vec<Held>> =
            unsure.iter().map(|(id, held)| (*id, vec![*held])).collect();
        let is_empty = |id: Bucket, said: &[Held]| {
            let nothing = said.iter().filter(|held| **held == Held::Nothing).count();
            said.iter().all(|held| *held <= Held::Nothing)
                && nothing * 2 > layout.replica_sets(id).0.nodes.len()
        };
        let mut asked: BTreeMap<NodeId, Vec<Bucket>> = BTreeMap::new();
        for (id, _) in said.iter().filter(|(id, said)| !is_empty(**id, said)) {
            let replicas = layout.replica_sets(*id).0.nodes;
            let others = replicas.iter().filter(|node| **node != self.id);
            others.for_each(|node| asked.entry(*node).or_default().push(*id));
        }
        let asked = asked.iter().filter(|(node, _)| self.seems_up(**node));
        let answers = join_all(asked.map(|(node, ids)| self.ask_held(*node, ids, USED))).await;
        for (id, held) in answers.into_iter().flatten() {
            said.entry(id).or_default().push(held);
        }
        said.into_iter().find(|(id, said)| !is_empty(*id, said)).map(|(id, _)| id)
    }
}
