//! Decides whether a shipper continues the ring's chain, and begins the next one if it can't.
//!
//! A copy of the ring's disks has the ring's id and chain, so it must be told apart in other ways. The chain's end isn't the
//! ring's own in three cases:
//!
//! - Its writer is unknown. Each process adds a random number to the layout before it ships, and puts it in its objects.
//! - Its writer is known and still writing, although no member has heard from it.
//! - It has entries that the logs lack. The first round finds that out.

use std::collections::BTreeSet;
use std::time::Duration;

use kvs_core::DbaError;
use kvs_rng::hash::Bucket;
use kvs_rng::layout::{Layout, Shipping};
use tokio::time::{Instant, sleep, timeout};

use super::peers::Request;
use super::shipper::{INTERVAL, Shipper, millis};
use super::state::Primary;
use super::status::{Gap, ShippingStatus};
use crate::archive::shipping::error::{Result, ShippingError};
use crate::archive::shipping::format::{Checksum, Extension, Header, SegmentId};
use crate::archive::shipping::history::Origin;
use crate::archive::shipping::state::Fields;

/// A writer that stores nothing for this long has stopped.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// Why a chain can't be continued.
pub(super) enum Break {
    /// It has no segment, so nothing is lost.
    Unused,
    /// The ring has writes that the chain lacks.
    Gap(String),
    /// The chain has writes that the ring lacks, or another copy of the ring is shipping to it.
    Fork { reason: String, is_contested: bool },
}

/// The end of a chain: its last segment, extended by the watermark.
#[derive(Default, PartialEq)]
pub(super) struct Tail {
    pub(super) header: Header,
    pub(super) checksum: Checksum,
    /// The time up to which the segment has all writes, without the watermark.
    pub(super) segment_ms: u64,
    /// `None` for a segment of version 1.
    pub(super) records_ms: Option<u64>,
    /// The time of the records in the last round, which an idle ring may not have stored.
    pub(super) checked_ms: u64,
    writer: Option<u64>,
    due_ms: u64,
}

impl Tail {
    pub(super) fn new(header: Header, checksum: Checksum, extension: Option<Extension>) -> Self {
        let mut tail = Self { checksum, ..Self::default() };
        tail.extend(&header, extension);
        Self { segment_ms: tail.until_ms(), header, ..tail }
    }

    /// Takes the times of a watermark.
    pub(super) fn extend(&mut self, watermark: &Header, extension: Option<Extension>) {
        self.header.complete_ms = watermark.complete_ms;
        self.records_ms = extension.map(|it| it.records_ms);
        self.checked_ms = self.records_ms.unwrap_or(0);
        (self.writer, self.due_ms) =
            (extension.map(|it| it.writer), extension.map_or(0, |it| it.due_ms));
    }

    /// Returns the time up to which the chain has all writes, including those of records.
    pub(super) fn until_ms(&self) -> u64 {
        self.records_ms.unwrap_or(self.header.complete_ms).min(self.header.complete_ms)
    }
}

impl Shipper {
    /// Reads the end of the chain that begins after `start`.
    pub(super) async fn tail(&self, start: &SegmentId) -> Result<Option<Tail>> {
        let (repository, known) = (self.repository()?, self.task.status().last);
        let known = match known.is_in_chain_of(start) {
            true => known.number,
            false => self.bases_of(start).await?.pop().map_or(0, |base| base.after.number),
        };
        let Some(last) = repository.last_after(&start.at(known.saturating_sub(1))).await? else {
            return Ok(None);
        };
        let Some(segment) = repository.segment(&last).await? else { return Ok(None) };
        let watermark = repository.watermark_of(&segment).await?;
        let mut tail = Tail::new(segment.header, segment.checksum, segment.extension);
        watermark.iter().for_each(|it| tail.extend(&it.header, it.extension));
        Ok(Some(tail))
    }

    /// Returns the end of the ring's chain if this node can continue it. Otherwise it begins another, or has to look again.
    pub(super) async fn take_over(&self) -> Result<Option<Tail>> {
        let (node, layout) = self.task.ring()?;
        let (state, start) = (layout.shipping(), SegmentId::start_of(&layout));
        let begin = async |cause| self.begin_chain(&layout, cause).await.map(|()| None);
        if !state.is_on {
            let was_on =
                (state.chain > 0).then(|| Break::Gap("log shipping was switched off".to_owned()));
            return begin(was_on.unwrap_or(Break::Unused)).await;
        }
        self.obey_promotion().await?;
        let mut primary = Primary::of(state)?;
        if let Some(origin) = primary.origin.clone().filter(|it| it.chain == state.chain)
            && !self.repository()?.record_origin(&start.cluster, &origin).await?
        {
            let highest =
                self.repository()?.history_of(&start.cluster).await?.lineage.chains().next_back();
            let chain = highest.unwrap_or(0).max(state.chain) + 1;
            return self
                .enter_chain(&layout, Origin { chain, writer: self.peers.writer, ..origin })
                .await
                .map(|()| None);
        }
        let tail = match self.tail(&start).await {
            Ok(Some(tail)) => tail,
            Ok(None) if self.task.status().last == start && self.is_writer()? => {
                return Ok(Some(Tail {
                    header: Header { id: start, ..Header::default() },
                    ..Tail::default()
                }));
            }
            Ok(None) => {
                // The node that began the chain may have stopped before its first segment. A node that has started since can't tell.
                let last = self.task.status().last;
                let had_segments = state.chain <= self.first_chain
                    || last.is_in_chain_of(&start) && last.number > 0
                    || !self.bases_of(&start).await?.is_empty();
                return begin(if had_segments {
                    self.vanished(&last).await?
                } else {
                    Break::Unused
                })
                .await;
            }
            Err(ShippingError::Unusable { name, problem }) => {
                return begin(Break::Gap(format!("{name} {problem}"))).await;
            }
            Err(error) => return Err(error),
        };
        let earlier = tail.header.id.at(tail.header.id.number.saturating_sub(1));
        if earlier.number > 0
            && !self.repository()?.exists(&earlier.name()).await?
            && self.bases_of(&start).await?.first().is_none_or(|it| it.after <= earlier)
        {
            return begin(self.vanished(&earlier).await?).await;
        }
        if let Some(writer) = tail.writer {
            let is_known = primary.writers.contains(&writer);
            let is_own = async || is_known && self.is_member(writer).await;
            // A busy member may miss the first question.
            let is_contested = !is_own().await && self.is_writing(&tail).await? && !is_own().await;
            if is_contested || !is_known {
                let reason = "another copy of this cluster has shipped to its chain".to_owned();
                return begin(Break::Fork { reason, is_contested }).await;
            }
        }
        if !self.is_writer()? {
            // Attempts that store nothing must not displace the writer of the chain's end.
            tail.writer
                .into_iter()
                .chain([self.peers.writer])
                .for_each(|it| primary.add_writer(it));
            node.set_shipping(state.clone(), primary.stored_in(state)?).await?;
        }
        Ok(Some(tail))
    }

    /// Returns whether the ring knows this process as a writer.
    pub(super) fn is_writer(&self) -> Result<bool> {
        let (_, layout) = self.task.ring()?;
        Ok(Primary::of(layout.shipping())?.writers.contains(&self.peers.writer))
    }

    /// Returns whether a member is `writer`, or has heard from it since that member started.
    async fn is_member(&self, writer: u64) -> bool {
        [self.peers.writer, self.task.status().writer].contains(&writer)
            || self.peers.ask::<bool>(Request::Knows(writer)).await.values().any(|knows| *knows)
    }

    /// Returns whether the writer of `tail` is still running. It must store two more objects, because one may have been in flight.
    /// No clock is trusted here, since a copy of the ring may have a wrong one.
    async fn is_writing(&self, tail: &Tail) -> Result<bool> {
        let (repository, id) = (self.repository()?, &tail.header.id);
        let is_resting = tail.due_ms > tail.header.complete_ms + millis(INTERVAL);
        if is_resting {
            repository.send_probe(&id.cluster, tail.header.complete_ms).await?;
        }
        let (mut until, mut first, mut is_writing) = (Instant::now() + SILENCE_MAX, None, false);
        while !is_writing && Instant::now() < until {
            sleep(INTERVAL / 6).await;
            let now = self.tail(&id.at(0)).await?;
            let Some(now) = now.filter(|it| it.writer == tail.writer && it != tail) else {
                continue;
            };
            match &first {
                Some(first) => is_writing = *first != now,
                None => (first, until) = (Some(now), Instant::now() + SILENCE_MAX),
            }
        }
        if is_resting {
            // A probe that stays behind means nothing after the next watermark.
            let _ =
                timeout(INTERVAL, repository.delete_probe(&id.cluster, tail.header.complete_ms))
                    .await;
        }
        Ok(is_writing)
    }

    /// Returns the gap after a missing segment. If another node has the segment, the fault is this node's.
    pub(super) async fn vanished(&self, id: &SegmentId) -> Result<Break> {
        let (replies, me) =
            (self.peers.ask::<bool>(Request::Sees(id.clone())).await, self.task.ring()?.0.id());
        if replies.iter().any(|(node, sees)| *sees && *node != me) {
            return Err(ShippingError::NotShared(self.repository()?.location()));
        }
        Ok(Break::Gap("a recent segment is not at the destination".to_owned()))
    }

    /// Begins the chain after that of `layout`. It fails if the ring's state of log shipping has changed since.
    pub(super) async fn begin_chain(&self, layout: &Layout, cause: Break) -> Result<()> {
        let origin = Origin {
            chain: layout.shipping().chain + 1,
            parent: layout.shipping().chain,
            began_ms: self.task.kvs.env.clock.agreed_ms(),
            writer: self.peers.writer,
            is_fork: matches!(cause, Break::Fork { .. }),
            is_contested: matches!(cause, Break::Fork { is_contested: true, .. }),
        };
        self.enter_chain(layout, origin).await?;
        match cause {
            Break::Unused => {}
            Break::Gap(reason) | Break::Fork { reason, .. } => self.report_gap(reason),
        }
        Ok(())
    }

    async fn enter_chain(&self, layout: &Layout, origin: Origin) -> Result<()> {
        let state = layout.shipping();
        if layout.is_following() {
            return Err(DbaError::Standby.into());
        }
        let next = Shipping { chain: origin.chain, is_on: true, ..state.clone() };
        let start = SegmentId { chain: origin.chain, ..SegmentId::start_of(layout) };
        let mut primary = Primary { origin: Some(origin), ..Primary::of(state)? };
        primary.add_writer(self.peers.writer);
        let next = primary.stored_in(&next)?;
        self.task.update(|status| status.last = start);
        self.task.ring()?.0.set_shipping(state.clone(), next).await?;
        self.task.update(|it| {
            let ShippingStatus { node, until_ms, error, gap, fork, last, .. } = std::mem::take(it);
            *it = ShippingStatus {
                node,
                until_ms,
                error,
                gap,
                fork,
                last,
                ..ShippingStatus::default()
            };
        });
        Ok(())
    }

    pub(super) fn report_gap(&self, reason: String) {
        tracing::error!(%reason, "the continuous backup has a gap, and needs a new base");
        self.task.update(|status| status.gap = Some(Gap { at_ms: self.task.kvs.now_ms(), reason }));
    }

    /// Reports a gap while the destination is unavailable, once all replicas of a bucket have dropped entries.
    pub(super) async fn report_dropped_entries(&self) {
        let Ok((_, layout)) = self.task.ring() else { return };
        if self.task.status().has_dropped_entries {
            return;
        }
        let dropped = self.peers.ask::<BTreeSet<Bucket>>(Request::Dropped).await;
        let is_lost = |bucket: &Bucket| {
            layout
                .replicas(*bucket)
                .iter()
                .all(|node| dropped.get(node).is_some_and(|it| it.contains(bucket)))
        };
        if dropped.values().flatten().any(is_lost) {
            let reason = "the nodes have dropped entries while the destination was unavailable";
            self.report_gap(reason.to_owned());
            self.task.update(|status| status.has_dropped_entries = true);
        }
    }
}
