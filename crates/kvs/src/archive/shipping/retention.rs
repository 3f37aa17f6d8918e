//! Says which bases a ring may delete, and deletes the segments that nothing needs.
//!
//! A ring owns its line of chains, and the chains of the clusters that it has replaced. It keeps what a standby still needs, and
//! all that the other side of a fork has or shares.

use std::collections::BTreeSet;

use kvs_macros::boxed;
use kvs_rng::layout::Layout;

use super::error::Result;
use super::format::{BASES, BaseId, SegmentId};
use super::positions::Position;
use super::repository::{Repository, intact};

/// What the continuous backups in a storage allow a ring to delete.
#[derive(Clone, Debug, Default)]
pub struct Retention {
    /// The bases of the ring and of the clusters that it has replaced, oldest first. Their archives may be missing.
    pub bases: Vec<OwnBase>,
    /// The archives that a standby needs, or that belong to the other side of a fork.
    pub protected: Vec<String>,
    /// The short ids of the clusters that the ring has replaced.
    pub predecessors: Vec<String>,
    /// Whether a copy of the ring uses the storage too, so that only the archives in `bases` are known to be the ring's.
    pub is_forked: bool,
}

/// A base that a ring owns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnBase {
    /// The name of its archive.
    pub archive: String,
    /// Whether it is the oldest base of its chain.
    pub is_first_of_chain: bool,
}

/// The bases of a ring and of its predecessors, and who has a claim on them.
#[derive(Default)]
struct Claims {
    /// In order, each with its archive unless it is damaged.
    bases: Vec<(BaseId, Option<String>)>,
    /// The start of each chain that the ring owns.
    owned: BTreeSet<SegmentId>,
    positions: Vec<Position>,
    predecessors: Vec<String>,
    is_forked: bool,
}

impl Claims {
    fn owns(&self, id: &SegmentId) -> bool {
        self.owned.contains(&id.at(0))
    }

    /// Returns whether a standby needs a segment.
    fn is_needed(&self, id: &SegmentId) -> bool {
        self.positions.iter().any(|it| it.segment.cluster == id.cluster && it.segment <= *id)
    }

    fn may_delete(&self, base: &BaseId) -> bool {
        let needs = |it: &Position| {
            let is_after_gap =
                it.segment.cluster == base.after.cluster && it.segment.chain < base.after.chain;
            is_after_gap || it.base.as_ref() == Some(base)
        };
        self.owns(&base.after) && !self.positions.iter().any(needs)
    }
}

impl Repository {
    /// Returns what the ring may delete at the ring's time `now_ms`.
    #[boxed]
    pub async fn retention(&self, ring: &Layout, now_ms: u64) -> Result<Retention> {
        let claims = self.claims(ring, now_ms).await?;
        let (predecessors, is_forked) = (claims.predecessors.clone(), claims.is_forked);
        let (mut retention, mut chain) =
            (Retention { predecessors, is_forked, ..Retention::default() }, None);
        for (id, archive) in &claims.bases {
            let Some(archive) = archive.clone() else { continue };
            if !claims.may_delete(id) {
                retention.protected.push(archive.clone());
            }
            if claims.owns(&id.after) {
                let is_first_of_chain = chain.replace(id.after.at(0)) != Some(id.after.at(0));
                retention.bases.push(OwnBase { archive, is_first_of_chain });
            }
        }
        Ok(retention)
    }

    /// Deletes `archives` and their bases, the bases of the `unpublished` archives, and then the segments that nothing needs. A
    /// protected archive stays. The caller sets the time limit.
    #[boxed]
    pub async fn prune(
        &self,
        ring: &Layout,
        now_ms: u64,
        mut archives: Vec<String>,
        unpublished: &[String],
    ) -> Result<()> {
        let claims = self.claims(ring, now_ms).await?;
        let (mut kept, mut obsolete) = (Vec::new(), Vec::new());
        for (id, archive) in &claims.bases {
            let is_unwanted = match archive {
                Some(archive) => archives.contains(archive) || unpublished.contains(archive),
                // A base that can't be read goes once it is the oldest.
                None => kept.is_empty(),
            };
            if is_unwanted && claims.may_delete(id) {
                obsolete.push(id.file());
            } else {
                archives.retain(|it| Some(it) != archive.as_ref());
                kept.push(id.after.clone());
            }
        }
        // In this order, a base without its archive is always a loss.
        self.delete(BASES, obsolete).await?;
        self.delete("", archives).await?;

        let current = SegmentId::start_of(ring);
        let is_obsolete =
            |segment: &SegmentId| match kept.iter().find(|it| it.is_in_chain_of(segment)) {
                Some(oldest) => segment < oldest,
                // The first base of the current chain may be in progress.
                None => !(segment.is_in_chain_of(&current) && ring.shipping().is_on),
            };
        // A chain of version 1 without a base is not in the history.
        let is_own = |it: &SegmentId| {
            claims.owns(it) || !claims.is_forked && (it.cluster != current.cluster || *it < current)
        };
        for cluster in claims.predecessors.iter().chain([&current.cluster]) {
            let any = SegmentId { cluster: cluster.clone(), ..SegmentId::default() };
            let mut files = Vec::new();
            for chain in self.all_segments(&any).await?.chunk_by(SegmentId::is_in_chain_of) {
                let is_deleted =
                    |it: &&SegmentId| is_own(it) && is_obsolete(it) && !claims.is_needed(it);
                files.extend(chain.iter().filter(is_deleted).map(SegmentId::file));
                files.extend(chain.last().filter(is_deleted).map(SegmentId::watermark_file));
            }
            self.delete(&any.dir(), files).await?;
        }
        Ok(())
    }

    async fn claims(&self, ring: &Layout, now_ms: u64) -> Result<Claims> {
        let (current, mut history) = (SegmentId::start_of(ring), self.history(None).await?);
        let mut claims = Claims { positions: self.positions(now_ms).await?, ..Claims::default() };
        let is_replaced = |id: &&String| {
            **id != current.cluster && history.successors(id).any(|it| it == current.cluster)
        };
        claims.predecessors = history.0.keys().filter(is_replaced).cloned().collect();
        // A ring that was rolled back may own no chain at all, and one that had no base may not be in the history.
        if current.chain > 0 {
            history.0.entry(current.cluster.clone()).or_default().lineage.add_own(current.chain);
        }
        for (id, cluster) in &history.0 {
            let owned = match &cluster.succession {
                _ if *id == current.cluster => cluster.lineage.owned_by(current.chain),
                Some(succession) if claims.predecessors.contains(id) => {
                    let head = cluster.lineage.head_of(succession.last.chain);
                    head.map(|head| cluster.lineage.owned_by(head)).unwrap_or_default()
                }
                _ => continue,
            };
            claims.is_forked |=
                cluster.lineage.fork(id).is_some() || *id == current.cluster && owned.is_empty();
            // A standby on the other side of a fork will never read the later chains.
            claims.positions.retain(|it| {
                it.segment.cluster != *id
                    || cluster
                        .lineage
                        .head_of(it.segment.chain)
                        .is_none_or(|head| owned.contains(&head))
            });
            claims.owned.extend(owned.into_iter().map(|chain| SegmentId {
                cluster: id.clone(),
                chain,
                number: 0,
            }));
            for base in &cluster.bases {
                let archive = intact(self.base(base).await)?.map(|it| it.header.archive);
                claims.bases.push((base.clone(), archive));
            }
        }
        // A predecessor's bases are older than the ring's.
        claims.bases.sort_by_key(|(id, _)| {
            std::cmp::Reverse(history.successors(&id.after.cluster).count())
        });
        Ok(claims)
    }
}
