//! Determines how the previous run ended, and whether the replica needs recovery.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use kvs_core::engine::WriteSet;
use kvs_core::store::StoredRows;
use kvs_core::{DbaError, Result, RowKind, Store};
use parking_lot::Mutex;

use super::error::ReplicaError;
use crate::hash::Bucket;
use crate::identity::NodeId;

const WHAT: &str = "running marker";
const NAME: &[u8] = b"replica/running";
const VERSION: u8 = 1;
const FLAG_DURABLE: u8 = 0x01;
const FLAG_RECOVERING: u8 = 0x02;
const FLAG_STALE_DIRECTORY: u8 = 0x04;
const FLAG_CATCHING_UP: u8 = 0x08;

/// A replica's recovery state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// The replica has every write that it acknowledged.
    Clean,
    /// The replica may lack writes that it or its predecessor acknowledged, after a power loss or a damaged or lost
    /// disk. Unrepaired buckets only accept versions from other replicas.
    Recovering,
    /// The replica has every write that it acknowledged, but lost power before syncing the last writes that it
    /// versioned. Peers may have acknowledged those. It assigns no versions in unrepaired buckets, because they would
    /// appear to supersede the lost writes.
    CatchingUp,
    /// The data directory is a stale copy. The replica only accepts versions from other replicas.
    OldFolder,
}

/// The marker that is on disk while a node runs. It remains after an unclean stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RunningMarker {
    pub(super) boot_id: Option<String>,
    /// Each write was synced before it was acknowledged.
    pub(super) durable: bool,
    pub(super) recovering: bool,
    pub(super) catching_up: bool,
    pub(super) stale_directory: bool,
}

impl RunningMarker {
    pub(super) fn encode(&self) -> Vec<u8> {
        let flag = |is: bool, flag: u8| if is { flag } else { 0 };
        let flags = flag(self.durable, FLAG_DURABLE)
            | flag(self.recovering, FLAG_RECOVERING)
            | flag(self.catching_up, FLAG_CATCHING_UP)
            | flag(self.stale_directory, FLAG_STALE_DIRECTORY);
        let boot_id = self.boot_id.as_deref().unwrap_or_default();
        [&[VERSION, flags], boot_id.as_bytes()].concat()
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self> {
        const FLAGS: u8 = FLAG_DURABLE | FLAG_RECOVERING | FLAG_STALE_DIRECTORY | FLAG_CATCHING_UP;
        let problem = match bytes {
            [VERSION, flags, boot_id @ ..] if flags & !FLAGS == 0 => {
                let boot_id = str::from_utf8(boot_id)
                    .map_err(|error| DbaError::decode(WHAT, error))?
                    .to_owned();
                return Ok(Self {
                    boot_id: Some(boot_id).filter(|id| !id.is_empty()),
                    durable: flags & FLAG_DURABLE != 0,
                    recovering: flags & FLAG_RECOVERING != 0,
                    catching_up: flags & FLAG_CATCHING_UP != 0,
                    stale_directory: flags & FLAG_STALE_DIRECTORY != 0,
                });
            }
            [VERSION, flags, ..] => format!("unknown flags {flags:#04x}"),
            [VERSION] | [] => "truncated".to_owned(),
            [version, ..] => {
                format!("unsupported format version {version} (expected {VERSION})")
            }
        };
        Err(DbaError::decode(WHAT, problem))
    }

    /// Returns whether the marker must survive a clean stop.
    fn needs_repair(&self) -> bool {
        self.recovering || self.catching_up || self.stale_directory
    }

    /// Returns whether the system may have rebooted, given its current `boot_id`.
    fn has_rebooted(&self, boot_id: Option<&str>) -> bool {
        boot_id.is_none() || self.boot_id.as_deref() != boot_id
    }

    /// Returns whether a node that finds this marker may have lost acknowledged writes, given the current `boot_id`.
    fn may_have_lost(&self, boot_id: Option<&str>) -> bool {
        self.recovering || (!self.durable && self.has_rebooted(boot_id))
    }

    /// Returns whether the node may have lost writes that it versioned.
    fn may_have_lost_mints(&self, boot_id: Option<&str>) -> bool {
        self.catching_up || self.has_rebooted(boot_id)
    }
}

/// Records that the replica in `store` had synced everything when its node stopped, cleanly or not, and so has lost
/// nothing. Call this before opening the replica.
pub async fn ended_synced(store: &Store) -> Result<()> {
    let raw = store.vital().raw();
    let found = raw.get(key()).await?.map(|bytes| RunningMarker::decode(&bytes)).transpose()?;
    match found {
        Some(mark) if !mark.needs_repair() => remove_marker(&raw).await,
        _ => Ok(()),
    }
}

async fn remove_marker(raw: &StoredRows) -> Result<()> {
    let mut writes = WriteSet::default();
    writes.stored(&key(), None);
    raw.write(writes).await
}

/// The recovery state since startup.
pub(super) struct Start {
    node: NodeId,
    /// A store handle that syncs every write.
    raw: StoredRows,
    /// A copy of the marker on disk.
    mark: tokio::sync::Mutex<RunningMarker>,
    recovering: AtomicBool,
    catching_up: AtomicBool,
    /// Whether recovery or catching up has finished in this run.
    recovered: AtomicBool,
    /// Whether the run began with a recovery, which covers every earlier loss.
    began_recovering: bool,
    /// Whether silent data loss was detected in this run.
    found_loss: AtomicBool,
    /// The buckets that have been repaired.
    repaired: Mutex<BTreeSet<Bucket>>,
    /// How often damaged buckets were reset in this run.
    resets: AtomicU64,
    stale_directory: AtomicBool,
    closed: AtomicBool,
}

impl Start {
    /// Reads the previous run's marker, and adds the new one to `writes`. `has_lost` says whether the store has found
    /// signs of lost writes.
    pub(super) async fn open(
        node: NodeId,
        raw: StoredRows,
        boot_id: Option<String>,
        durable: bool,
        has_lost: bool,
        writes: &mut WriteSet,
    ) -> Result<Self> {
        let found = raw.get(key()).await?.map(|bytes| RunningMarker::decode(&bytes)).transpose()?;
        let found = found.as_ref();
        let recovering =
            has_lost || found.is_some_and(|found| found.may_have_lost(boot_id.as_deref()));
        let catching_up =
            !recovering && found.is_some_and(|found| found.may_have_lost_mints(boot_id.as_deref()));
        // After a kill, this run is durable only if the previous one was, because its writes may still be in the page
        // cache.
        let durable = durable && found.is_none_or(|found| found.durable);
        let stale_directory = found.is_some_and(|found| found.stale_directory);
        let mark = RunningMarker { boot_id, durable, recovering, catching_up, stale_directory };
        writes.stored(&key(), Some(&mark.encode()));
        Ok(Self {
            node,
            raw,
            mark: tokio::sync::Mutex::new(mark),
            recovering: AtomicBool::new(recovering),
            catching_up: AtomicBool::new(catching_up),
            recovered: AtomicBool::new(false),
            began_recovering: recovering,
            found_loss: AtomicBool::new(false),
            repaired: Mutex::default(),
            resets: AtomicU64::new(0),
            stale_directory: AtomicBool::new(stale_directory),
            closed: AtomicBool::new(false),
        })
    }

    pub(super) fn condition(&self) -> Condition {
        if self.stale_directory.load(Ordering::Acquire) {
            Condition::OldFolder
        } else if self.recovering.load(Ordering::Acquire) {
            Condition::Recovering
        } else if self.catching_up.load(Ordering::Acquire) {
            Condition::CatchingUp
        } else {
            Condition::Clean
        }
    }

    /// Fails unless the bucket has every acknowledged write.
    pub(super) fn check(&self, bucket: Bucket) -> Result<(), ReplicaError> {
        self.check_open()?;
        match self.condition() {
            Condition::Clean | Condition::CatchingUp => Ok(()),
            Condition::OldFolder => Err(ReplicaError::OldFolder { node: self.node }),
            Condition::Recovering if self.is_repaired(bucket) => Ok(()),
            Condition::Recovering => Err(ReplicaError::Recovering { bucket }),
        }
    }

    /// Fails unless the bucket also has every write that this node versioned.
    pub(super) fn check_mint(&self, bucket: Bucket) -> Result<(), ReplicaError> {
        self.check(bucket)?;
        if self.condition() == Condition::CatchingUp && !self.is_repaired(bucket) {
            return Err(ReplicaError::Recovering { bucket });
        }
        Ok(())
    }

    pub(super) fn check_open(&self) -> Result<(), ReplicaError> {
        if self.closed.load(Ordering::Acquire) { Err(ReplicaError::Closed) } else { Ok(()) }
    }

    fn is_repaired(&self, bucket: Bucket) -> bool {
        self.repaired.lock().contains(&bucket)
    }

    pub(super) fn repaired(&self, bucket: Bucket) {
        self.repaired.lock().insert(bucket);
    }

    pub(super) fn resets(&self) -> u64 {
        self.resets.load(Ordering::Acquire)
    }

    /// Marks the `damaged` ones among `all` buckets as needing recovery.
    pub(super) async fn reset(
        &self,
        damaged: &BTreeSet<Bucket>,
        all: impl Iterator<Item = Bucket>,
    ) -> Result<()> {
        let mut mark = self.mark.lock().await;
        self.write(&mut mark, |mark| mark.recovering = true).await?;
        let mut repaired = self.repaired.lock();
        if self.condition() == Condition::Clean {
            repaired.extend(all);
        }
        repaired.retain(|bucket| !damaged.contains(bucket));
        self.recovering.store(true, Ordering::Release);
        self.resets.fetch_add(1, Ordering::AcqRel);
        Ok(())
    }

    /// Ends the recovery, unless there have been more than these `resets`.
    pub(super) async fn all_repaired(&self, resets: u64) -> Result<()> {
        let mut mark = self.mark.lock().await;
        if self.resets() != resets {
            return Ok(());
        }
        // Keep the flag if the loss was detected after the entity logs opened, so that they see it at the next start.
        let is_found = self.has_found_loss();
        self.write(&mut mark, |mark| {
            mark.recovering = is_found;
            mark.catching_up = false;
        })
        .await?;
        self.recovered.store(true, Ordering::Release);
        self.recovering.store(false, Ordering::Release);
        self.catching_up.store(false, Ordering::Release);
        Ok(())
    }

    /// Marks all buckets as needing recovery.
    pub(super) async fn begin_with_nothing(&self) -> Result<()> {
        let mut mark = self.mark.lock().await;
        self.write(&mut mark, |mark| mark.recovering = true).await?;
        self.repaired.lock().clear();
        self.recovered.store(false, Ordering::Release);
        self.recovering.store(true, Ordering::Release);
        Ok(())
    }

    /// Marks the directory as stale, because peers know a write `counter` beyond this node's counter.
    pub(super) async fn found_stray(&self, counter: u64) -> Result<()> {
        if !self.stale_directory.swap(true, Ordering::AcqRel) {
            let node = self.node;
            tracing::error!(%node, counter, "peers have a write beyond this node's counter, so its data directory \
                is a stale copy; it no longer coordinates writes or serves reads");
        }
        let mut mark = self.mark.lock().await;
        self.write(&mut mark, |mark| mark.stale_directory = true).await
    }

    /// Marks the directory as stale, because peers know later incarnations of this node.
    pub(super) async fn found_old_folder(&self, reason: &str) -> Result<()> {
        if !self.stale_directory.swap(true, Ordering::AcqRel) {
            let node = self.node;
            tracing::error!(%node, reason, "peers report that this node's data directory is a stale copy; it no \
                longer coordinates writes or serves reads");
        }
        let mut mark = self.mark.lock().await;
        self.write(&mut mark, |mark| mark.stale_directory = true).await
    }

    /// Starts recovery because peers have a write by this node that it silently lost, as after restoring a copy of its
    /// directory. This happens once per run, because writes found after that were never acknowledged. Neither were
    /// those that a node lacks while catching up.
    pub(super) async fn found_loss(&self, bucket: Bucket) -> Result<()> {
        if self.recovered.load(Ordering::Acquire)
            || self.catching_up.load(Ordering::Acquire)
            || self.check(bucket).is_err()
            || self.recovering.swap(true, Ordering::AcqRel)
        {
            return Ok(());
        }
        self.found_loss.store(true, Ordering::Release);
        tracing::error!(
            node = %self.node, %bucket,
            "peers have a write by this node that is missing here, so its data directory may be a stale copy; \
             each bucket is repaired from the other replicas before it serves reads"
        );
        let mut mark = self.mark.lock().await;
        self.write(&mut mark, |mark| mark.recovering = true).await
    }

    /// Starts recovery because peers know that this node has synced more than its directory holds. Unlike
    /// [`found_loss`](Self::found_loss), that can't be the result of a power failure, so catching up is not enough.
    pub(super) async fn found_rollback(&self) -> Result<()> {
        let mut mark = self.mark.lock().await;
        if self.began_recovering {
            return Ok(());
        }
        if !self.found_loss.swap(true, Ordering::AcqRel) {
            tracing::error!(
                node = %self.node,
                "peers know that this node has synced writes that are missing here, so its data directory is an old \
                 copy; each bucket is repaired from the other replicas before it serves reads"
            );
            let mut repaired = self.repaired.lock();
            repaired.clear();
            self.recovering.store(true, Ordering::Release);
            self.resets.fetch_add(1, Ordering::AcqRel);
        }
        self.write(&mut mark, |mark| mark.recovering = true).await
    }

    pub(super) fn has_found_loss(&self) -> bool {
        self.found_loss.load(Ordering::Acquire)
    }

    /// Rejects all further requests.
    pub(super) fn close(&self) {
        self.closed.store(true, Ordering::Release);
    }

    /// Removes the marker, unless recovery is pending.
    pub(super) async fn ended(&self) -> Result<()> {
        let mark = self.mark.lock().await;
        if mark.needs_repair() {
            return Ok(());
        }
        remove_marker(&self.raw).await
    }

    async fn write(
        &self,
        mark: &mut RunningMarker,
        change: impl FnOnce(&mut RunningMarker),
    ) -> Result<()> {
        let mut changed = mark.clone();
        change(&mut changed);
        if changed == *mark {
            return Ok(());
        }
        let mut writes = WriteSet::default();
        writes.stored(&key(), Some(&changed.encode()));
        self.raw.write(writes).await?;
        *mark = changed;
        Ok(())
    }
}

fn key() -> Vec<u8> {
    [&[RowKind::Meta as u8], NAME].concat()
}
