//! Ships the last writes before a shutdown, and stops the ring's writes when a standby takes its place.
//!
//! A stopped primary refuses writes as a standby does, so clients try their next server. Once the standby is promoted, it
//! refuses reads too. It keeps shipping, so that writes which an unplanned promotion has missed can still be replayed.

use std::time::Duration;

use futures_util::future::join;
use kvs_macros::boxed;
use kvs_rng::layout::{Layout, Shipping};
use tokio::time::{Instant, sleep, timeout};

use super::peers::Request;
use super::shipper::Shipper;
use super::state::{Primary, WriteStop};
use crate::archive::shipping::error::{Result, refused, time};
use crate::archive::shipping::format::{SegmentId, short_id};
use crate::archive::shipping::history::{DIR, Succession};
use crate::archive::shipping::state::Fields;

/// How long the last writes may take to be shipped.
const FLUSH_MAX: Duration = Duration::from_secs(10);
/// A flush gives up once the ring has been unavailable for this long, as it is for the last node of a full stop.
const UNAVAILABLE_MAX: Duration = Duration::from_secs(3);
/// How long a starting node, or an operator who resumes writes, waits for the storage.
const CHECK_MAX: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(100);
/// The rounds that ship all earlier writes, whatever the nodes' clocks say. The first may have begun already. The second learns
/// the latest stamps of the other nodes, and the third collects the entries up to those.
const ROUNDS: usize = 3;

const NO_BASE: &str =
    "the backup's chain has no base yet, and the cluster takes one only while it accepts writes";

impl Shipper {
    /// Waits until all acknowledged writes are shipped, or logs that they may not be. Call it before the node stops.
    #[boxed]
    pub async fn flush(&self) {
        let is_shipping = self.task.ring().is_ok_and(|(_, layout)| layout.shipping().is_on);
        if !is_shipping || self.repository().is_err() {
            return;
        }
        let until = Instant::now() + FLUSH_MAX;
        match self.ship_last_writes().await {
            Ok(until_ms) => {
                tracing::info!(until = %time(until_ms), "all writes are in the continuous backup")
            }
            Err(error) => tracing::error!(
                %error,
                shipped_until = self.task.status().until_ms.map(|ms| time(ms).to_string()),
                "the last writes may be missing from the continuous backup; the cluster ships them when it runs again"
            ),
        }
        // Other nodes that are stopping may need this one as their shipper, or for a majority.
        if self.task.ring().is_ok_and(|(_, layout)| layout.members().len() > 1) {
            let _ = tokio::time::timeout_at(until, self.peers.until_unwanted()).await;
        }
    }

    /// Waits until the backup has all writes that were acknowledged before the call, and returns a time that includes them.
    async fn ship_last_writes(&self) -> Result<u64> {
        let mut problem = None;
        let ship = async {
            let (mut wanted_ms, mut available) = (self.task.kvs.now_ms(), Instant::now());
            let mut rounds = ROUNDS;
            while available.elapsed() < UNAVAILABLE_MAX {
                let start = SegmentId::start_of(&self.task.ring()?.1);
                let look = async {
                    sleep(PAUSE).await;
                    self.tail(&start).await
                };
                match join(self.peers.ask::<()>(Request::Hurry(wanted_ms)), look).await.1 {
                    Ok(Some(tail)) if tail.until_ms() >= wanted_ms && rounds == 1 => {
                        return match self.bases_of(&start).await?.is_empty() {
                            true => Err(refused(NO_BASE)),
                            false => Ok(tail.until_ms()),
                        };
                    }
                    Ok(Some(tail)) if tail.until_ms() >= wanted_ms => {
                        (wanted_ms, rounds) = (tail.header.complete_ms + 1, rounds - 1);
                    }
                    looked => problem = looked.err().map(|error| error.to_string()),
                }
                if self.task.kvs.ready().await.is_ok() {
                    available = Instant::now();
                }
            }
            Err(refused("too few nodes are running"))
        };
        let shipped = timeout(FLUSH_MAX, ship).await;
        shipped.unwrap_or_else(|_elapsed| {
            let problem = problem.or(self.task.status().error).map(|it| format!(": {it}"));
            Err(refused(format!(
                "the last writes were not shipped within {} s{}",
                FLUSH_MAX.as_secs(),
                problem.unwrap_or_default()
            )))
        })
    }

    /// Returns why the ring refuses writes, if it is a stopped primary.
    pub fn write_stop(&self) -> Option<WriteStop> {
        let (_, layout) = self.task.ring().ok()?;
        Primary::of(layout.shipping()).ok()?.write_stop.filter(|_| layout.is_stopped_primary())
    }

    /// Stops the ring's writes for a planned switch to the standby with the id `successor`, and ships the last ones. Returns a
    /// time that includes them all. The writes stay stopped after an error, and the call can be repeated.
    #[boxed]
    pub async fn stop_writes(&self, successor: &str) -> Result<u64> {
        let ((node, layout), successor) = (self.task.ring()?, short_id(successor));
        let status = self.task.status();
        let problem = match self.write_stop() {
            Some(stop) if stop.successor == successor => None,
            Some(stop) => {
                Some(format!("its writes are stopped for cluster {} already", stop.successor))
            }
            None if layout.is_standby() => Some("it is a standby".to_owned()),
            None if self.repository().is_err() => {
                Some("this node has no continuous backup".to_owned())
            }
            None if layout.saver().is_some() => {
                Some("a restore or a backup is blocking its writes".to_owned())
            }
            None if !self.has_chain() || !status.has_record_log => {
                Some("its backup is waiting for a base".to_owned())
            }
            None => status.error.map(|error| format!("its backup is failing: {error}")),
        };
        if let Some(problem) = problem {
            return Err(refused(format!(
                "the cluster can't hand over, because {problem}. Nothing was changed"
            )));
        }
        if !layout.is_stopped_primary() {
            tracing::warn!(successor, "stopping writes for a switch to a standby");
            let stop = self.new_stop(successor);
            self.change(&layout, |primary| primary.write_stop = Some(stop)).await?;
        }
        node.await_shipping_state().await?;
        let until_ms = self.ship_last_writes().await?;
        let (chain, (_, layout)) = (layout.shipping().chain, self.task.ring()?);
        let stop = Primary::of(layout.shipping())?.write_stop;
        let stop = stop.ok_or_else(|| refused("an operator has resumed the writes"))?;
        if layout.shipping().chain != chain {
            return Err(refused("the backup has had a gap, so the standby needs a new base"));
        }
        if stop.shipped_ms.is_none() {
            let stop = WriteStop { shipped_ms: Some(until_ms), ..stop };
            self.change(&layout, |primary| primary.write_stop = Some(stop)).await?;
        }
        Ok(until_ms)
    }

    /// Completes a switch: `successor` has been promoted. The backup doesn't say so if the standby has read-only credentials.
    #[boxed]
    pub async fn note_promotion(&self, successor: &str) -> Result<()> {
        let (_, layout) = self.task.ring()?;
        let stop = Primary::of(layout.shipping())?.write_stop;
        let stop = stop.filter(|it| it.successor == short_id(successor)).ok_or_else(|| {
            refused("the writes are not stopped for that cluster; nothing was changed")
        })?;
        let stop = WriteStop { is_promoted: true, ..stop };
        self.change(&layout, |primary| primary.write_stop = Some(stop)).await
    }

    /// Makes a stopped primary accept writes again. That needs `is_forced` if its successor has been promoted, or if the storage
    /// can't tell. Returns `false` if the writes weren't stopped.
    #[boxed]
    pub async fn resume_writes(&self, is_forced: bool) -> Result<bool> {
        let is_checked = matches!(timeout(CHECK_MAX, self.obey_promotion()).await, Ok(Ok(())));
        let ((_, layout), Some(stop)) = (self.task.ring()?, self.write_stop()) else {
            return Ok(false);
        };
        if !is_forced && (stop.is_promoted || !is_checked) {
            let (cause, verb) = match stop.is_promoted {
                true => ("", "has"),
                false => ("this node can't read the backup, so ", "may have"),
            };
            return Err(refused(format!(
                "{cause}cluster {} {verb} been promoted in place of this one, and the writes of two clusters can't be merged. If no client uses that cluster, add --force. Nothing was changed",
                stop.successor
            )));
        }
        tracing::warn!(successor = stop.successor, "resuming writes");
        let resume = |primary: &mut Primary| {
            primary.write_stop = None;
            if stop.is_promoted {
                primary.overruled = Some(stop.successor);
            }
        };
        self.change(&layout, resume).await?;
        self.check_promotion().await;
        Ok(true)
    }

    /// Stops the ring's writes if a standby has replaced it. Call it before the node serves clients. It doesn't wait long,
    /// because an unreachable storage must never stop writes; the shipper keeps looking.
    #[boxed]
    pub async fn check_promotion(&self) {
        let _ = timeout(CHECK_MAX, self.obey_promotion()).await;
    }

    /// Stops the ring's writes if the backup records a promotion, or deletes the record if an operator has overruled it.
    pub(super) async fn obey_promotion(&self) -> Result<()> {
        // The layout is read first, so that this fails if an operator resumes the writes concurrently.
        let (_, layout) = self.task.ring()?;
        if !layout.shipping().is_on || layout.is_replaced() {
            return Ok(());
        }
        // The layouts of release 0.1.3 don't say that a stopped primary is replaced.
        if self.write_stop().is_some_and(|it| it.is_promoted) {
            return self.change(&layout, |_| {}).await;
        }
        let (repository, cluster) = (self.repository()?, SegmentId::start_of(&layout).cluster);
        let Some(Succession { successor, .. }) = repository.succession(&cluster).await? else {
            return Ok(());
        };
        let Primary { overruled, write_stop, .. } = Primary::of(layout.shipping())?;
        if overruled.as_ref() == Some(&successor) {
            // If the storage refuses this, the next round tries again.
            let _ =
                timeout(CHECK_MAX, repository.delete(DIR, vec![Succession::file(&cluster)])).await;
            return Ok(());
        }
        tracing::error!(
            successor,
            "a standby has been promoted in place of this cluster, which now refuses reads and writes"
        );
        let stop = write_stop.unwrap_or_else(|| self.new_stop(successor.clone()));
        let stop = WriteStop { successor, is_promoted: true, ..stop };
        self.change(&layout, |primary| primary.write_stop = Some(stop)).await
    }

    fn new_stop(&self, successor: String) -> WriteStop {
        WriteStop { successor, at_ms: self.task.kvs.now_ms(), is_promoted: false, shipped_ms: None }
    }

    /// Changes the primary's state, provided that it is still that of `layout`. The layout enforces the stop.
    async fn change(&self, layout: &Layout, change: impl FnOnce(&mut Primary)) -> Result<()> {
        let (state, mut primary) = (layout.shipping(), Primary::of(layout.shipping())?);
        change(&mut primary);
        let standby_writer = primary.write_stop.as_ref().map(|stop| match stop.is_promoted {
            true => Shipping::REPLACED,
            false => Shipping::STOPPED,
        });
        let next = Shipping { standby_writer, ..state.clone() };
        Ok(self.task.ring()?.0.set_shipping(state.clone(), primary.stored_in(&next)?).await?)
    }
}
