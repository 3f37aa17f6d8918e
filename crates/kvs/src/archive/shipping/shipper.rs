//! Stores the ring's committed entries as segments.
//!
//! The last segment has all that is needed to continue, so any node can take over. A segment is created only if its name is free, so
//! two shippers can't fork a chain. Commands never wait for the shipper: if it falls too far behind, the nodes drop its entries, and
//! it starts a new chain.

use std::time::Duration;

use kvs_core::env::blocking;
use kvs_macros::boxed;
use kvs_rng::layout::Shipping;
use kvs_rng::log::shipping::{Round, RoundError, Run, ShippedEntry};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, sleep_until};

use super::error::{Result, ShippingError, refused};
use super::format::{self, BaseId, Checksum, Header, SEGMENT_BYTES, Segment, SegmentId};
use super::repository::Repository;
use crate::jobs::singleton::{Singleton, Status};
use crate::kvs::Kvs;

/// The interval between rounds. With the take-over by another node, less than ten seconds are unshipped.
const INTERVAL: Duration = Duration::from_secs(3);
/// The bases are listed once in this many rounds, and in every round while the chain has none.
const ROUNDS_PER_LISTING: u64 = 5;
/// A node without a repository switches shipping off once no node has shipped for this long.
const ABANDONED: Duration = Duration::from_secs(60);

const VANISHED: &str = "a recent segment is not at the destination";

/// The status of a ring's continuous backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ShippingStatus {
    /// The name of the node that ships.
    pub node: Option<String>,
    /// The earliest time that the current chain can restore, or `None` until it has a base.
    pub from_ms: Option<u64>,
    /// The time up to which all entries are stored.
    pub until_ms: Option<u64>,
    /// The time of the newest base, which is that of the records.
    pub records_ms: Option<u64>,
    /// The time since `until_ms`, or else since this node started.
    pub lag_ms: u64,
    /// Why the last attempt failed.
    pub error: Option<String>,
    /// The last gap since the ring started.
    pub gap: Option<Gap>,
    /// The last stored segment. Its number is 0 in a chain that has just begun.
    last: SegmentId,
}

/// The end of a chain, after which nothing can be restored until the next base.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// When it was noticed.
    pub at_ms: u64,
    /// Its cause.
    pub reason: String,
}

impl Status for ShippingStatus {
    type Error = ShippingError;
    const FAILURE: &str = "log shipping has failed";
    const SERVICE: &str = "shipping/shipper";

    fn node(&mut self) -> &mut Option<String> {
        &mut self.node
    }

    fn error(&mut self) -> &mut Option<String> {
        &mut self.error
    }
}

/// A node's part in the ring's continuous backup. Clones share it.
#[derive(Clone)]
pub struct Shipper {
    pub(super) task: Singleton<ShippingStatus>,
    repository: Option<Repository>,
    started: Instant,
    /// The ring's chain when this node started.
    first_chain: u64,
}

impl Shipper {
    /// Creates the node's only shipper. Without a repository, it observes the other nodes.
    pub fn new(kvs: &Kvs, repository: Option<Repository>) -> Self {
        let task = Singleton::new(kvs);
        let first_chain = task.ring().map_or(0, |(_, layout)| layout.shipping().chain);
        Self { task, repository, started: Instant::now(), first_chain }
    }

    /// Ships whenever no other node does, unless the ring is a standby. Returns only in an embedded store.
    #[boxed]
    pub async fn run(&self) {
        while let Ok((node, layout)) = self.task.ring() {
            let state = layout.shipping();
            if self.repository.is_some() && !layout.is_standby() {
                return self.task.run(|| Box::pin(self.ship())).await;
            }
            if state.is_on && self.task.silence() >= ABANDONED && self.is_abandoned().await {
                let stopped = node
                    .set_shipping(state.clone(), Shipping { is_on: false, ..state.clone() })
                    .await;
                tracing::info!(
                    ?stopped,
                    "no node has a continuous backup, so log shipping is switched off"
                );
            }
            sleep(INTERVAL).await;
        }
    }

    /// Returns whether the silence lasts while the ring is healthy. This node may only have been cut off.
    async fn is_abandoned(&self) -> bool {
        let is_ready = self.task.kvs.ready().await.is_ok();
        sleep(INTERVAL).await;
        is_ready && self.task.silence() >= ABANDONED
    }

    /// Returns the status, or `None` if the ring has no continuous backup.
    pub fn status(&self) -> Option<ShippingStatus> {
        let (_, layout) = self.task.ring().ok()?;
        let status = self.task.status();
        let lag_ms = match status.until_ms {
            Some(until_ms) => self.task.kvs.now_ms().saturating_sub(until_ms),
            None => self.started.elapsed().as_secs() * 1_000,
        };
        let is_wanted = self.repository.is_some() && !layout.is_standby();
        (is_wanted || layout.shipping().is_on).then_some(ShippingStatus { lag_ms, ..status })
    }

    /// Returns whether the ring's chain has segments, so that a [base can be saved](Self::save_base).
    pub fn has_chain(&self) -> bool {
        let last = self.task.status().last;
        last.number > 0
            && self.task.ring().is_ok_and(|(_, it)| {
                it.shipping().is_on && SegmentId::start_of(&it).is_in_chain_of(&last)
            })
    }

    /// Returns whether the chain has no base yet.
    #[boxed]
    pub async fn needs_base(&self) -> bool {
        let status = self.task.status();
        // The status may be a round old.
        self.has_chain()
            && status.from_ms.is_none()
            && self.bases_of(&status.last).await.is_ok_and(|it| it.is_empty())
    }

    pub(super) fn repository(&self) -> Result<&Repository> {
        self.repository.as_ref().ok_or_else(|| refused("this node has no continuous backup"))
    }

    async fn bases_of(&self, chain: &SegmentId) -> Result<Vec<BaseId>> {
        let mut bases = self.repository()?.bases(Some(&chain.cluster)).await?;
        bases.retain(|base| base.after.is_in_chain_of(chain));
        Ok(bases)
    }

    /// Reads the last stored segment of the chain that begins after `start`.
    pub(super) async fn last_segment(&self, start: &SegmentId) -> Result<Option<Segment>> {
        let (repository, known) = (self.repository()?, self.task.status().last);
        let known = match known.is_in_chain_of(start) {
            true => known.number,
            false => self.bases_of(start).await?.pop().map_or(0, |base| base.after.number),
        };
        match repository.last_after(&start.at(known.saturating_sub(1))).await? {
            Some(last) => repository.segment(&last).await,
            None => Ok(None),
        }
    }

    /// Continues the ring's chain. Returns once it has begun another, or a segment turns out to exist.
    async fn ship(&self) -> Result<()> {
        let (node, layout) = self.task.ring()?;
        let (state, start) = (layout.shipping(), SegmentId::start_of(&layout));
        if !state.is_on {
            let gap = (state.chain > 0).then(|| "log shipping was switched off".to_owned());
            return self.begin_chain(state, gap).await;
        }
        let mut last = match self.last_segment(&start).await {
            Ok(Some(segment)) if self.follows_hole(&segment.header.id).await? => {
                return self.begin_chain(state, Some(VANISHED.to_owned())).await;
            }
            Ok(Some(segment)) => (segment.header, segment.checksum),
            Ok(None) if self.task.status().last == start => {
                (Header { id: start, ..Header::default() }, Checksum::default())
            }
            Ok(None) => {
                // The node that began the chain may have stopped before its first segment. A node that has started since can't tell.
                let had_segments = state.chain <= self.first_chain
                    || self.task.status().last.is_in_chain_of(&start)
                    || !self.bases_of(&start).await?.is_empty();
                return self.begin_chain(state, had_segments.then(|| VANISHED.to_owned())).await;
            }
            Err(ShippingError::Unusable { name, problem }) => {
                return self.begin_chain(state, Some(format!("{name} {problem}"))).await;
            }
            Err(error) => return Err(error),
        };
        for count in 0_u64.. {
            let (next_round, header) = (Instant::now() + INTERVAL, &last.0);
            let shipped = (header.id.number > 0).then(|| header.offsets.clone());
            let mut round =
                match node.logs().begin_round(state.chain, shipped, header.complete_ms).await {
                    Ok(round) => round,
                    Err(error) => return self.round_failed(state, &last.0.id, error).await,
                };
            while !round.is_complete() {
                let runs = match next_segment(&mut round).await {
                    Ok(runs) => runs,
                    Err(error) => return self.round_failed(state, &last.0.id, error).await,
                };
                let Some(stored) = self.store(&last, &round, runs).await? else {
                    // Another node is shipping too, or a retry has found its own first attempt.
                    sleep(INTERVAL / 3).await;
                    return Ok(());
                };
                if self.follows_hole(&stored.0.id).await? {
                    return self.begin_chain(state, Some(VANISHED.to_owned())).await;
                }
                last = stored;
            }
            if count.is_multiple_of(ROUNDS_PER_LISTING) || self.task.status().from_ms.is_none() {
                let times = Vec::from_iter(
                    self.bases_of(&last.0.id).await?.iter().map(|base| base.time_ms),
                );
                self.task.update(|it| {
                    (it.from_ms, it.records_ms) = (times.first().copied(), times.last().copied())
                });
            }
            sleep_until(next_round).await;
        }
        Ok(())
    }

    /// Returns whether the segment before `id` is missing. A directory may have been unmounted or replaced without any error.
    async fn follows_hole(&self, id: &SegmentId) -> Result<bool> {
        Ok(id.number > 1 && !self.repository()?.exists(&id.at(id.number - 1).name()).await?)
    }

    async fn round_failed(
        &self,
        state: &Shipping,
        last: &SegmentId,
        error: RoundError,
    ) -> Result<()> {
        match error {
            // Another shipper has stored the missing entries, and the nodes have deleted them since.
            RoundError::Gap(_) if self.repository()?.last_after(last).await?.is_some() => Ok(()),
            RoundError::Gap(reason) => self.begin_chain(state, Some(reason)).await,
            RoundError::Unavailable(error) => Err(error.into()),
        }
    }

    /// Stores the segment after `last`. Returns `None` if that exists.
    async fn store(
        &self,
        (last, previous): &(Header, Checksum),
        round: &Round,
        runs: Vec<Run>,
    ) -> Result<Option<(Header, Checksum)>> {
        let header = Header {
            id: last.id.next(),
            previous: *previous,
            complete_ms: if round.is_complete() { round.until_ms } else { last.complete_ms },
            ends_round: round.is_complete(),
            offsets: round.offsets.clone(),
        };
        let (encoded, header) = blocking(move || (format::encode(&header, &runs), header)).await;
        let (bytes, checksum) = encoded?;
        if !self.repository()?.create(&header.id.name(), bytes).await? {
            return Ok(None);
        }
        self.task.update(|it| {
            (it.last, it.until_ms, it.error) = (header.id.clone(), Some(header.complete_ms), None)
        });
        Ok(Some((header, checksum)))
    }

    /// Begins the chain after that of `state`. `gap` says why that one has ended.
    async fn begin_chain(&self, state: &Shipping, gap: Option<String>) -> Result<()> {
        if state.standby_writer.is_some() {
            return Err(kvs_core::DbaError::Standby.into());
        }
        let next = Shipping { chain: state.chain + 1, is_on: true, ..state.clone() };
        let (node, layout) = self.task.ring()?;
        self.task.update(|status| {
            status.last = SegmentId { chain: next.chain, ..SegmentId::start_of(&layout) }
        });
        node.set_shipping(state.clone(), next).await?;
        self.task.update(|status| (status.from_ms, status.records_ms) = (None, None));
        if let Some(reason) = gap {
            tracing::error!(%reason, "the continuous backup has a gap, and starts again from a new base");
            self.task
                .update(|status| status.gap = Some(Gap { at_ms: self.task.kvs.now_ms(), reason }));
        }
        Ok(())
    }
}

/// Collects the entries of one segment.
async fn next_segment(round: &mut Round) -> Result<Vec<Run>, RoundError> {
    let (mut runs, mut bytes) = (Vec::new(), 0);
    while bytes < SEGMENT_BYTES && !round.is_complete() {
        let more = round.next_runs().await?;
        bytes += more.iter().flat_map(|run| &run.entries).map(ShippedEntry::size).sum::<usize>();
        runs.extend(more);
    }
    Ok(runs)
}
