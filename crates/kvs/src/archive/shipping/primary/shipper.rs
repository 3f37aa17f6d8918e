//! Stores the ring's committed entries as segments.
//!
//! The last segment has all that is needed to continue, so any node can take over. A segment is created only if its name is free, so
//! two shippers can't fork a chain. Commands never wait for the shipper: if it falls too far behind, the nodes drop its entries, and
//! it starts a new chain. A round without entries only overwrites the chain's watermark.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::blocking;
use kvs_macros::boxed;
use kvs_rng::layout::{Format, Layout, Shipping};
use kvs_rng::log::shipping::{Round, RoundError, Run, ShippedEntry};
use kvs_rng::node::Node;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};

use super::chain::{Break, Tail};
use super::peers::{Peers, Request};
use super::status::ShippingStatus;
use crate::archive::shipping::error::{Result, ShippingError, refused};
use crate::archive::shipping::format::{self, BaseId, Extension, Header, SEGMENT_BYTES, SegmentId};
use crate::archive::shipping::repository::Repository;
use crate::jobs::singleton::Singleton;
use crate::kvs::Kvs;

/// The interval between rounds. With the take-over by another node, less than ten seconds are unshipped.
pub(super) const INTERVAL: Duration = Duration::from_secs(3);
/// The shortest interval, while a node is waiting for the shipper.
const HURRIED_INTERVAL: Duration = Duration::from_millis(100);
/// A storage with versioning keeps every watermark. There, each one waits for half of the idle time so far, up to this long.
const VERSIONED_INTERVAL_MAX: Duration = Duration::from_secs(900);
/// The status has an error once the time of the records has stood still for this long.
const RECORDS_STALL: Duration = Duration::from_secs(8);
/// A node without a repository switches shipping off once no node has shipped for this long.
const ABANDONED: Duration = Duration::from_secs(60);

/// A node's part in the ring's continuous backup. Clones share it.
#[derive(Clone)]
pub struct Shipper {
    pub(super) task: Singleton<ShippingStatus>,
    repository: Option<Repository>,
    pub(super) peers: Arc<Peers>,
    started: Instant,
    /// The ring's chain when this node started.
    pub(super) first_chain: u64,
    /// When this node last listed the chain's segments, and how many it found.
    pub(super) audited: Arc<Mutex<(Instant, usize)>>,
}

/// Decides when an idle ring stores its next watermark.
struct Idle {
    since: Instant,
    due: Instant,
    is_versioned: bool,
}

impl Shipper {
    /// Creates the node's only shipper. Without a repository, it observes the other nodes.
    pub fn new(kvs: &Kvs, repository: Option<Repository>) -> Self {
        let (task, started) = (Singleton::new(kvs), Instant::now());
        let first_chain = task.ring().map_or(0, |(_, layout)| layout.shipping().chain);
        let (peers, audited) =
            (Peers::new(task.clone(), repository.clone()), Arc::new(Mutex::new((started, 0))));
        Self { task, repository, peers, started, first_chain, audited }
    }

    /// Ships whenever no other node does, unless the ring is a standby. Returns only in an embedded store.
    #[boxed]
    pub async fn run(&self) {
        while let Ok((node, layout)) = self.task.ring() {
            let state = layout.shipping();
            if self.should_ship(&layout) {
                return self.task.run(|| Box::pin(self.attempt())).await;
            }
            if state.is_on
                && !layout.is_standby()
                && self.task.silence() >= ABANDONED
                && self.is_abandoned().await
            {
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

    fn should_ship(&self, layout: &Layout) -> bool {
        self.repository.is_some() && (!layout.is_standby() || layout.is_stopped_primary())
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
        let lag_ms = match status.checked_ms.max(status.until_ms) {
            Some(until_ms) => self.task.kvs.now_ms().saturating_sub(until_ms),
            None => self.started.elapsed().as_secs() * 1_000,
        };
        let records_ms = match status.has_record_log {
            true => status.until_ms,
            false => status.base_ms.or(status.records_ms),
        };
        (self.should_ship(&layout) || layout.shipping().is_on).then_some(ShippingStatus {
            lag_ms,
            records_ms,
            error: status.error.clone().or(status.audit_error.clone()).or(status.scrub.error()),
            ..status
        })
    }

    /// Returns whether segments can't be stored for lack of space.
    pub fn is_destination_full(&self) -> bool {
        let status = self.task.status();
        status.is_full && status.error.is_some()
    }

    /// Returns whether the ring's chain has segments, so that a [base can be saved](Self::save_base).
    pub fn has_chain(&self) -> bool {
        let last = self.task.status().last;
        last.number > 0
            && self.task.ring().is_ok_and(|(_, it)| {
                it.shipping().is_on && SegmentId::start_of(&it).is_in_chain_of(&last)
            })
    }

    /// Returns whether the chain has no base yet, or has lost an object since its newest one.
    #[boxed]
    pub async fn needs_base(&self) -> bool {
        let status = self.task.status();
        // The status may be older than the newest base.
        self.has_chain()
            && (status.from_ms.is_none() || status.outdated.is_some())
            && self
                .bases_of(&status.last)
                .await
                .is_ok_and(|it| it.last() <= status.outdated.as_ref())
    }

    pub(super) fn repository(&self) -> Result<&Repository> {
        self.repository.as_ref().ok_or_else(|| refused("this node has no continuous backup"))
    }

    pub(super) async fn bases_of(&self, chain: &SegmentId) -> Result<Vec<BaseId>> {
        let mut bases = self.repository()?.bases(Some(&chain.cluster)).await?;
        bases.retain(|base| base.after.is_in_chain_of(chain));
        Ok(bases)
    }

    /// Returns what the objects of this node add to their headers.
    pub(super) fn extension(
        &self,
        earlier_records_ms: u64,
        records_ms: u64,
        due_ms: u64,
    ) -> Extension {
        let (format, writer) = (Format::LATEST.number(), self.peers.writer);
        Extension { format, writer, records_ms, due_ms, earlier_records_ms }
    }

    async fn attempt(&self) -> Result<()> {
        let shipped = self.ship().await;
        if let Err(error) = &shipped {
            let kind = if let ShippingError::Storage { cause, .. } = error {
                Some(cause.kind())
            } else {
                None
            };
            self.task.update(|status| status.is_full = kind == Some(ErrorKind::StorageFull));
            if kind.is_some() {
                self.report_dropped_entries().await;
            }
        }
        shipped
    }

    /// Continues the ring's chain. Returns once it has begun another, or has to look at the chain's end again.
    async fn ship(&self) -> Result<()> {
        let Some(tail) = self.take_over().await? else { return Ok(()) };
        let start = tail.header.id.at(0);
        let found_damage = Notify::new();
        let cause = tokio::select! {
            biased;
            cause = self.ship_rounds(tail) => cause?,
            cause = self.audit(&start, &found_damage) => Some(cause),
            never = self.scrub(&start, &found_damage) => match never {},
        };
        let (_, layout) = self.task.ring()?;
        match cause.filter(|_| layout.shipping().chain == start.chain) {
            Some(cause) => self.begin_chain(&layout, cause).await,
            None => Ok(()),
        }
    }

    /// Returns why the chain can't be continued, or `None` if it has to be taken over again.
    async fn ship_rounds(&self, mut tail: Tail) -> Result<Option<Break>> {
        let mut idle = Idle { since: Instant::now(), due: Instant::now(), is_versioned: false };
        let mut records_advanced = Instant::now();
        loop {
            let began = Instant::now();
            self.obey_promotion().await?;
            if !self.is_writer()? {
                return Ok(None);
            }
            let (mut round, records_ms) = match begin_round(self.task.ring()?.0, &tail).await {
                Ok(begun) => begun,
                Err(error) => return self.round_failed(&tail, error).await,
            };
            if Some(records_ms) > tail.records_ms {
                records_advanced = Instant::now();
            }
            let mut is_empty = tail.header.ends_round
                && tail.records_ms.is_some()
                && self.peers.wanted_ms() <= tail.segment_ms;
            while !round.is_complete() {
                let runs = match next_segment(&mut round).await {
                    Ok(runs) => runs,
                    Err(error) => return self.round_failed(&tail, error).await,
                };
                is_empty &= runs.is_empty();
                let is_stored = match is_empty {
                    true => self.store_watermark(&mut tail, &round, records_ms, &mut idle).await?,
                    false => self.store_segment(&mut tail, &round, records_ms, runs).await?,
                };
                if !is_stored {
                    // Another node is shipping too, or a retry has found its own first attempt.
                    sleep(INTERVAL / 3).await;
                    return Ok(None);
                }
                // A directory may have been unmounted or replaced without any error.
                let earlier = tail.header.id.at(tail.header.id.number - u64::from(!is_empty));
                if earlier.number > 0 && !self.repository()?.exists(&earlier.name()).await? {
                    return self.vanished(&earlier).await.map(Some);
                }
            }
            tail.checked_ms = records_ms;
            if !is_empty {
                (idle.since, idle.due) = (began, began);
            }
            let stall = (began.saturating_duration_since(records_advanced) >= RECORDS_STALL).then(|| {
                "the changes to records aren't being shipped, because too few replicas can report them; see `kvs ring status`".to_owned()
            });
            self.task.update(|it| {
                (it.last, it.writer) = (tail.header.id.clone(), self.peers.writer);
                (it.until_ms, it.checked_ms, it.error) =
                    (Some(tail.until_ms()), Some(records_ms), stall);
            });
            let _ = timeout_at(began + INTERVAL, self.peers.until_wanted(tail.segment_ms)).await;
            tokio::time::sleep_until(began + HURRIED_INTERVAL).await;
        }
    }

    async fn round_failed(&self, tail: &Tail, error: RoundError) -> Result<Option<Break>> {
        let cause = match error {
            RoundError::Unavailable(error) => return Err(error.into()),
            RoundError::Gap(reason) => Break::Gap(reason),
            RoundError::Diverged(_) => {
                Break::Fork { reason: error.to_string(), is_contested: false }
            }
        };
        // Another shipper may have stored the missing entries, and the nodes have deleted them since.
        let is_overtaken = self.repository()?.last_after(&tail.header.id).await?.is_some();
        Ok((!is_overtaken).then_some(cause))
    }

    /// Stores the segment after `tail`, and advances that. Returns `false` if the segment exists, or the round must be repeated.
    async fn store_segment(
        &self,
        tail: &mut Tail,
        round: &Round,
        records_ms: u64,
        runs: Vec<Run>,
    ) -> Result<bool> {
        let (complete_ms, records_ms) = match round.is_complete() {
            true => (round.until_ms, records_ms),
            false => (tail.header.complete_ms, tail.until_ms()),
        };
        let header = Header {
            id: tail.header.id.next(),
            previous: tail.checksum,
            complete_ms,
            ends_round: round.is_complete(),
            offsets: round.offsets.clone(),
        };
        let extension =
            Some(self.extension(tail.checked_ms, records_ms, round.until_ms + millis(INTERVAL)));
        // Otherwise a power failure could take shipped entries from the ring, which would fork its history.
        if header.ends_round && !runs.is_empty() {
            self.peers.ask::<()>(Request::Sync).await;
        }
        let (encoded, header) =
            blocking(move || (format::encode(&header, extension, &runs), header)).await;
        let (bytes, checksum) = encoded?;
        if !self.repository()?.create(&header.id.name(), bytes).await? {
            return Ok(false);
        }
        *tail = Tail::new(header, checksum, extension);
        self.task.update(|it| {
            it.last = tail.header.id.clone();
            // The end of a round sets its own error.
            it.error.take_if(|_| !round.is_complete());
        });
        Ok(true)
    }

    /// Records that `round` has no entries, unless the last watermark is recent enough. Returns `false` if `tail` has a successor.
    async fn store_watermark(
        &self,
        tail: &mut Tail,
        round: &Round,
        records_ms: u64,
        idle: &mut Idle,
    ) -> Result<bool> {
        let (repository, id) = (self.repository()?, &tail.header.id);
        if repository.exists(&id.next().name()).await? {
            return Ok(false);
        }
        if Instant::now() < idle.due {
            if !repository.has_probe(&id.cluster, tail.header.complete_ms).await? {
                return Ok(true);
            }
            idle.since = Instant::now();
        }
        let pause = if idle.is_versioned {
            (idle.since.elapsed() / 2).min(VERSIONED_INTERVAL_MAX)
        } else {
            Duration::ZERO
        };
        let header = Header {
            id: id.clone(),
            previous: tail.checksum,
            complete_ms: round.until_ms,
            ends_round: true,
            ..Header::default()
        };
        // Without entries, the time of the records holds for the whole round.
        let extension =
            Some(self.extension(records_ms, records_ms, round.until_ms + millis(pause + INTERVAL)));
        let (bytes, _) = format::encode(&header, extension, &[])?;
        idle.is_versioned = repository.replace(&id.watermark_name(), bytes).await?;
        idle.due = Instant::now() + pause;
        tail.extend(&header, extension);
        Ok(true)
    }
}

pub(super) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Begins the round after `tail`, and returns it with the time up to which it has the records.
async fn begin_round(node: &Node, tail: &Tail) -> Result<(Round, u64), RoundError> {
    let (logs, header) = (node.logs(), &tail.header);
    let copied_ms = logs.copy_records().await?.unwrap_or(0);
    let shipped = (header.id.number > 0).then(|| header.offsets.clone());
    let round = logs.begin_round(header.id.chain, shipped, header.complete_ms).await?;
    // The next base has the records that were written before the chain had their copies.
    let records_ms = tail.records_ms.map_or(u64::MAX, |ms| ms.max(copied_ms)).min(round.until_ms);
    Ok((round, records_ms))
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
