//! A node of the primary ships its logs, and saves and prunes bases as a server does.

use futures_util::future::join4;
use kvs::archive::shipping::{Repository, Shipper, Storage};
use kvs_rng::log::RETAINED_BYTES_MAX;

use super::ContinuousBackup;
use crate::backup::Archive;
use crate::probes::Probed;
use crate::workloads::Context;
use crate::world::Phase;

/// The longest pause between two looks at the shipper, in milliseconds.
const POLL_MS_MAX: u64 = 500;
/// The pause between two bases, until the ring has healed.
const BASE_PAUSE_MS: u64 = 500;
/// The number of archives that retention keeps.
const KEPT: usize = 2;

impl ContinuousBackup {
    pub(super) async fn ship(&self, context: &Context, forces_gap: bool) {
        let (Some(node), time) = (context.kvs.node(), &context.world.time) else { return };
        let storage = self.store.connect(context);
        let shipper = Shipper::new(&context.kvs, Some(Repository::new(storage.clone())));
        let report = async {
            loop {
                let is_tiny = forces_gap && context.is_working();
                node.logs().limit_retention(if is_tiny { 1 } else { RETAINED_BYTES_MAX });
                if let Some(status) = shipper.status() {
                    let mut progress = self.progress();
                    progress.gaps.extend(status.gap.clone().map(|gap| gap.reason));
                    progress.shipper = status;
                }
                context.pause(POLL_MS_MAX).await;
            }
        };
        let bases = async {
            loop {
                context.pause(POLL_MS_MAX).await;
                let Ok(mut last_ms) = self.last_base_ms.try_lock() else { continue };
                if self.progress().may_prune() && prune(&shipper, &*storage).await.is_ok() {
                    self.progress().needs_pruning = false;
                }
                let is_due = matches!(
                    context.world.phase(),
                    Phase::Working | Phase::Serving | Phase::Healing
                ) && time.ms() >= *last_ms + BASE_PAUSE_MS;
                if is_due && shipper.has_chain() || shipper.needs_base().await {
                    match self.add_base(&shipper, &*storage, time.ms()).await {
                        Ok(()) => *last_ms = time.ms(),
                        Err(error) => self.note_failure(context, error),
                    }
                }
            }
        };
        join4(shipper.run(), report, bases, self.journal.write(context, node)).await;
    }

    async fn add_base(&self, shipper: &Shipper, storage: &dyn Storage, now_ms: u64) -> Probed {
        let (archive, name) = (Archive::new()?, format!("{now_ms:09}.zip"));
        let saved = shipper.save_base(&archive.path()).await?;
        storage.create(&name, std::fs::read(archive.path())?).await?;
        shipper.publish_base(saved, &name).await?;
        self.progress().bases += 1;
        self.progress().needs_pruning = true;
        Ok(())
    }
}

async fn prune(shipper: &Shipper, storage: &dyn Storage) -> Probed {
    let mut obsolete = storage.list("", "").await?;
    obsolete.sort();
    obsolete.truncate(obsolete.len().saturating_sub(KEPT));
    storage.delete("", obsolete).await?;
    Ok(shipper.prune().await?)
}
