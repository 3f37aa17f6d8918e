//! The snapshots that a node holds, and when it drops them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use kvs_core::env::Background;
use kvs_core::store::{EngineSnapshot, WritePause};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use crate::hash::Bucket;
use crate::layout::Layout;

/// The maximum number of snapshots on a node.
const SNAPSHOTS_MAX: usize = 4;
/// The maximum age of a snapshot.
const AGE_MAX: Duration = Duration::from_secs(24 * 3600);

const ABSENT: &str = "it doesn't hold the snapshot: it didn't take part, it has restarted, or the snapshot has expired";

/// This node's part of a ring's snapshot.
pub(super) struct Part {
    pub(super) rows: EngineSnapshot,
    pub(super) layout: Arc<Layout>,
    /// Buckets in which the replica may lack records that it acknowledged.
    pub(super) incomplete: BTreeSet<Bucket>,
    /// Buckets whose log may lack entries that it acknowledged.
    pub(super) in_doubt: BTreeSet<Bucket>,
}

/// Snapshots by their ids.
pub(in crate::node) struct Registry {
    /// How long a snapshot is kept without a heartbeat from its reader.
    silence_max: Duration,
    entries: Mutex<BTreeMap<u64, Entry>>,
    is_draining: AtomicBool,
}

struct Entry {
    part: Arc<Part>,
    /// Present until the coordinator resumes writes. The snapshot is valid only after that.
    pause: Option<WritePause>,
    taken: Instant,
    expires: Instant,
    _expiry: Background,
}

impl Registry {
    pub(in crate::node) fn new(silence_max: Duration) -> Arc<Self> {
        let (entries, is_draining) = Default::default();
        Arc::new(Self { silence_max: silence_max.min(AGE_MAX), entries, is_draining })
    }

    pub(super) fn len(&self) -> usize {
        self.entries.lock().len()
    }

    /// Fails if no further snapshot may be taken.
    pub(super) fn check_capacity(&self) -> Result<(), String> {
        if self.is_draining.load(Ordering::Relaxed) {
            return Err(
                "it is repairing its disk; retry when earlier backups have finished".to_owned()
            );
        }
        check_capacity(&self.entries.lock())
    }

    /// Refuses new snapshots while a repair waits for the current ones, so that a series of backups can't starve it.
    pub(in crate::node) fn set_draining(&self, is_draining: bool) {
        self.is_draining.store(is_draining, Ordering::Relaxed);
    }

    /// Holds a new snapshot and its pause. Both are dropped at `until`, unless writes are [resumed](Self::resume).
    pub(super) fn insert(
        self: &Arc<Self>,
        id: u64,
        part: Part,
        pause: WritePause,
        until: Instant,
    ) -> Result<(), String> {
        let mut entries = self.entries.lock();
        check_capacity(&entries)?;
        let entry = Entry {
            part: Arc::new(part),
            pause: Some(pause),
            taken: Instant::now(),
            expires: until,
            _expiry: Background::run(expire(Arc::downgrade(self), id, until)),
        };
        entries.insert(id, entry);
        Ok(())
    }

    /// Ends the pause, and keeps the snapshot.
    pub(super) fn resume(&self, id: u64) -> Result<(), String> {
        let mut entries = self.entries.lock();
        let entry = entries.get_mut(&id).ok_or("its pause had already timed out")?;
        entry.pause = None;
        entry.expires = Instant::now() + self.silence_max;
        Ok(())
    }

    /// Returns a snapshot, and extends its lifetime.
    pub(super) fn renew(&self, id: u64) -> Result<Arc<Part>, String> {
        let mut entries = self.entries.lock();
        let entry = entries.get_mut(&id).filter(|entry| entry.pause.is_none()).ok_or(ABSENT)?;
        entry.expires = (Instant::now() + self.silence_max).min(entry.taken + AGE_MAX);
        Ok(entry.part.clone())
    }

    pub(super) fn release(&self, id: u64) {
        self.entries.lock().remove(&id);
    }

    /// Drops all snapshots, as a restart would. Their backups continue with the other replicas if they can.
    pub(in crate::node) fn release_all(&self) {
        self.entries.lock().clear();
    }
}

fn check_capacity(entries: &BTreeMap<u64, Entry>) -> Result<(), String> {
    if entries.len() < SNAPSHOTS_MAX {
        return Ok(());
    }
    Err(format!("it holds {SNAPSHOTS_MAX} snapshots already; wait for another backup to finish"))
}

/// Drops a snapshot when it expires.
async fn expire(registry: Weak<Registry>, id: u64, mut expires: Instant) {
    loop {
        sleep_until(expires).await;
        let Some(registry) = registry.upgrade() else { return };
        let mut entries = registry.entries.lock();
        let Some(entry) = entries.get(&id) else { return };
        if entry.expires <= expires {
            let was_paused = entry.pause.is_some();
            tracing::warn!(
                was_paused,
                "dropped a snapshot because its backup has stopped or has run too long"
            );
            entries.remove(&id);
            return;
        }
        expires = entry.expires;
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::{Dba, Key, RowKind, Store};
    use tokio::time::{pause, sleep};

    use super::super::PAUSE_MAX;
    use super::*;
    use crate::layout::tests::third_joins;

    const SILENCE: Duration = Duration::from_secs(3600);

    /// Returns a registry in which snapshot 7 has paused the store. The clock is simulated from then on.
    async fn paused(store: &Store) -> Arc<Registry> {
        let rows = store.engine_snapshot().await.unwrap().unwrap();
        let (layout, none) = (Arc::new(third_joins(4).0), BTreeSet::new());
        let part = Part { rows, layout, incomplete: none.clone(), in_doubt: none };
        let registry = Registry::new(SILENCE);
        pause();
        registry.insert(7, part, store.pause_writes().await, Instant::now() + PAUSE_MAX).unwrap();
        registry
    }

    #[tokio::test]
    async fn writes_resume_if_the_coordinator_dies_during_the_pause() {
        let store = Store::memory();
        let (registry, start) = (paused(&store).await, Instant::now());
        assert!(registry.renew(7).is_err());
        store.rows(RowKind::Plain).put(&Key::from("cup"), Vec::new()).await.unwrap();
        assert!((PAUSE_MAX..Duration::from_secs(2)).contains(&start.elapsed()));
        assert!(registry.resume(7).is_err());
    }

    #[tokio::test]
    async fn a_snapshot_that_is_in_use_is_kept_up_to_its_maximum_age() {
        let (registry, start) = (paused(&Store::memory()).await, Instant::now());
        registry.resume(7).unwrap();
        while registry.renew(7).is_ok() {
            sleep(SILENCE / 2).await;
        }
        assert!((AGE_MAX..AGE_MAX + SILENCE).contains(&start.elapsed()));
    }
}
