//! Saves archives under load, and reads them after the run.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use kvs::Kvs;
use kvs_core::Key;
use kvs_rng::node::Node;
use tempfile::TempDir;
use tokio::time::sleep;

use super::{PERIOD, check_transfers};
use crate::entities::{Answer, ENTITIES, read_whole};
use crate::history::{Event, Id, id_of};
use crate::probes::Probed;
use crate::world::{Machine, Phase, World};

/// The place for an archive on the real file system. It is deleted with the last clone.
#[derive(Clone, Debug)]
pub(crate) struct Archive(Arc<TempDir>);

impl Archive {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self(Arc::new(tempfile::tempdir()?)))
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.0.path().join("backup.zip")
    }
}

/// An archive that was saved under load.
#[derive(Clone, Debug)]
pub struct Snapshot {
    node: usize,
    start_ms: u64,
    /// The events from the request to the first page, or to the last one if writes were blocked.
    taken: Range<Event>,
    /// Whether another backup had blocked writes at the first page.
    pub blocked_writes: bool,
    archive: Archive,
}

/// What a [`Snapshot`] holds of the clients' data.
pub(crate) struct Saved {
    pub(crate) node: usize,
    pub(crate) start_ms: u64,
    pub(crate) taken: Range<Event>,
    /// The records. Those with a TTL may be absent.
    pub(crate) records: BTreeMap<Key, Option<Id>>,
    pub(crate) entities: Vec<(&'static str, Answer)>,
}

impl Snapshot {
    /// Loads the archive into an embedded store, and reads that. It uses threads, so call it after the simulation.
    pub(crate) fn read(&self, world: &World) -> Probed<Saved> {
        tokio::runtime::Builder::new_current_thread().enable_time().build()?.block_on(async {
            let (kvs, mut records, mut entities) = (Kvs::memory(), BTreeMap::new(), Vec::new());
            kvs.load(self.archive.path(), |_| {}).await?;
            for key in world.keys() {
                let value = kvs.records().get(&key).await?;
                records.insert(key, value.as_deref().and_then(id_of));
            }
            let home = kvs.entities().database(world.scenario.home());
            for (name, kind) in ENTITIES {
                entities.push((name, read_whole(&home, name, kind).await?));
            }
            check_transfers(&kvs).await?;
            world.operations.check_backup(&kvs, self.start_ms).await;
            let Self { node, start_ms, taken, .. } = self.clone();
            Ok(Saved { node, start_ms, taken, records, entities })
        })
    }
}

/// Saves an archive through `node` whenever one is requested, and retries until the faults end. Never returns.
pub(crate) async fn take_snapshots(world: &World, machine: &Machine, node: usize, kvs: &Kvs) {
    loop {
        sleep(PERIOD).await;
        if !machine.takes_snapshot.load(Ordering::SeqCst) || world.phase() != Phase::Working {
            continue;
        }
        match take_snapshot(world, node, kvs).await {
            Ok(()) => machine.takes_snapshot.store(false, Ordering::SeqCst),
            Err(error) => tracing::info!(node, %error, "a snapshot failed"),
        }
    }
}

/// Saves an archive through `node`, and keeps it for the checks.
pub(crate) async fn take_snapshot(world: &World, node: usize, kvs: &Kvs) -> Probed {
    let (archive, start_ms, start) = (Archive::new()?, world.time.ms(), world.history.event());
    let is_blocked = || kvs.node().and_then(Node::layout).is_some_and(|it| it.saver().is_some());
    let (mut end, mut blocked_writes) = (None, false);
    // A blocking backup reads live replicas. Until its last page, it may find a failed write of a node that was cut off.
    let progress = |_| {
        if end.is_none() {
            (end, blocked_writes) = (Some(world.history.event()), is_blocked());
        } else if blocked_writes {
            end = Some(world.history.event());
        }
    };
    // A save may continue while the cluster recovers, but must not delay the final reads.
    let too_late = async {
        while matches!(world.phase(), Phase::Working | Phase::Serving) {
            sleep(PERIOD).await;
        }
    };
    kvs.save_until(archive.path(), progress, too_late).await?;
    let taken = start..end.unwrap_or_else(|| world.history.event());
    world.backups.add_snapshot(Snapshot { node, start_ms, taken, blocked_writes, archive });
    Ok(())
}
