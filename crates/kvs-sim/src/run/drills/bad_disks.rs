//! Clients see one bad disk for at most 10 s, and its node recovers without an operator.

use std::time::Duration;

use futures_util::future::{join, join_all, try_join_all};
use kvs::Kvs;
use kvs_core::Key;
use kvs_core::engine::Io;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use crate::check::Violation;
use crate::disk::{DiskFault, Hang, ReadError};
use crate::probes::{KEYS, Probe, Probed};
use crate::retry::{RETRY, eventually};
use crate::run::Driver;
use crate::scenario::Fault;

/// The longest time for which clients may see a bad disk.
const OUTAGE_MAX: Duration = Duration::from_secs(10);

impl Driver<'_> {
    /// Applies `fault` to one disk.
    pub(super) fn break_disk(&mut self, fault: DiskFault) -> Result<(), Violation> {
        let [bad, other, ..] = *self.shuffled_nodes() else { return Ok(()) };
        self.probe(Probe::on_keys(store).at(other), "keys are stored")?;
        self.apply(Fault::Disk(bad, fault));
        if self.draw.chance(30) {
            self.apply(Fault::Disk(bad, DiskFault::FailCompaction));
        }
        if self.can_spare_a_node() {
            let served = Probe::new(move |node, kvs| async move {
                if node != bad {
                    try_join_all((0..KEYS).map(|key| expect_short_outage(node, key, &kvs))).await?;
                }
                Ok(())
            });
            self.probe(served, "a bad disk is hidden within 10 s")?;
            if matches!(fault, DiskFault::Hang(Some(hang)) if hang.affects(Io::Write))
                || matches!(fault, DiskFault::FailReads(Some(ReadError::Other)))
            {
                self.probe(Probe::new(expect_step_down).at(bad), "a stalled node steps down")?;
            }
        } else {
            self.wait(OUTAGE_MAX.as_millis() as u64)?;
        }
        self.until_disks_recover()?;
        if self.can_spare_a_node() {
            self.apply(Fault::Kill(other));
            self.probe(
                Probe::on_keys(read_and_write).at(bad),
                "a repaired node is a full replica",
            )?;
            self.heal();
        }
        self.until_healthy()
    }

    pub(super) fn hang_all_disks(&mut self, hang: Hang) -> Result<(), Violation> {
        self.probe(Probe::on_keys(store), "keys are stored")?;
        for node in self.shuffled_nodes() {
            self.apply(Fault::Disk(node, DiskFault::Hang(Some(hang))));
        }
        self.probe(Probe::new(expect_no_step_down), "no node steps down if all disks hang")?;
        self.until_disks_recover()
    }

    fn until_disks_recover(&mut self) -> Result<(), Violation> {
        self.heal();
        // A node whose disk has hung may not have reported since.
        self.world.reports().into_keys().for_each(|node| self.world.forget(node));
        self.until_healthy()?;
        self.probe(Probe::on_keys(read_and_write), "every node serves after a bad disk")
    }
}

fn name(key: usize) -> String {
    format!("disk/{key}")
}

async fn store(_: usize, key: usize, kvs: Kvs) -> Probed<bool> {
    kvs.register::<u64>(name(key)).set(&1).await?;
    kvs.records().put(&Key::from(name(key)), vec![1]).await?;
    Ok(true)
}

/// Returns whether the stored register and record exist, and overwrites them if so.
async fn read_and_write(node: usize, key: usize, kvs: Kvs) -> Probed<bool> {
    Ok(kvs.register::<u64>(name(key)).get().await? == Some(1)
        && kvs.records().get(&Key::from(name(key))).await?.is_some()
        && store(node, key, kvs).await?)
}

/// Checks that a key is served within [`OUTAGE_MAX`], and without a retry after that time.
async fn expect_short_outage(node: usize, key: usize, kvs: &Kvs) -> Probed {
    let (end, attempt) = (Instant::now() + OUTAGE_MAX, || read_and_write(node, key, kvs.clone()));
    let check = |when, served: Probed<bool>| match served {
        Ok(true) => Ok(()),
        Ok(false) => Err(format!("key {key} is lost")),
        Err(error) => Err(format!("key {key} is not served {when} {OUTAGE_MAX:?}: {error}")),
    };
    let first = timeout_at(end, eventually(attempt)).await;
    check("within", first.unwrap_or_else(|elapsed| Err(elapsed.into())))?;
    sleep_until(end).await;
    Ok(check("after", attempt().await)?)
}

async fn expect_step_down(_: usize, kvs: Kvs) -> Probed {
    let node = kvs.node().ok_or("the store has no node")?;
    let (disk, ready) = (node.disk(), node.ready().await);
    if disk.has_stepped_down && disk.stall.is_some() && ready.is_err() {
        return Ok(());
    }
    Err(format!("its readiness is {ready:?}, with {disk:?}").into())
}

/// Uses all keys for [`OUTAGE_MAX`], and watches the node during that time.
async fn expect_no_step_down(index: usize, kvs: Kvs) -> Probed {
    let (node, end) = (kvs.node().ok_or("the store has no node")?, Instant::now() + OUTAGE_MAX);
    let load =
        join_all((0..KEYS).map(|key| timeout_at(end, read_and_write(index, key, kvs.clone()))));
    let stepped_down = timeout_at(end, async {
        while !node.disk().has_stepped_down {
            sleep(RETRY).await;
        }
        node.disk()
    });
    let (_, stepped_down) = join(load, stepped_down).await;
    node.disk().stall.ok_or("no stall is reported")?;
    stepped_down.map_or(Ok(()), |disk| Err(format!("{disk:?}").into()))
}
