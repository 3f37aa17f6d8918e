//! A node of the primary ships its logs, and saves and prunes bases as a server does.

use futures_util::future::join5;
use kvs::archive::shipping::{Repository, Shipper, Storage};
use kvs_rng::log::RETAINED_BYTES_MAX;
use kvs_rng::node::Node;

use super::ContinuousBackup;
use crate::backup::Archive;
use crate::probes::Probed;
use crate::scenario::Incident;
use crate::workloads::Context;
use crate::world::Phase;

/// The longest pause between two looks at the shipper, in milliseconds.
const POLL_MS_MAX: u64 = 500;
/// The pause between two bases, until the ring has healed.
const BASE_PAUSE_MS: u64 = 500;
/// The number of bases that retention keeps.
pub(crate) const KEPT: usize = 2;

impl ContinuousBackup {
    pub(super) async fn ship(&self, context: &Context, forces_gap: bool) {
        let (Some(node), time) = (context.kvs.node(), &context.world.time) else { return };
        let storage = self.store.connect(context);
        let repository = Repository::new(storage.clone());
        let shipper = Shipper::new(&context.kvs, Some(repository.clone()));
        let report = async {
            loop {
                let is_tiny = forces_gap && context.is_working();
                node.logs().limit_retention(if is_tiny { 1 } else { RETAINED_BYTES_MAX });
                if let Some(status) = shipper.status() {
                    let mut progress = self.progress();
                    progress.gaps.extend(status.gap.clone().map(|gap| gap.reason));
                    progress.forks.extend(status.fork.clone());
                    progress.shipper = status;
                }
                context.pause(POLL_MS_MAX).await;
            }
        };
        let bases = async {
            loop {
                context.pause(POLL_MS_MAX).await;
                let Ok(mut last_ms) = self.last_base_ms.try_lock() else { continue };
                if self.progress().may_prune() && prune(node, &repository, &*storage).await.is_ok()
                {
                    self.progress().needs_pruning = false;
                }
                let is_due = matches!(
                    context.world.phase(),
                    Phase::Working | Phase::Serving | Phase::Healing
                ) && time.ms() >= *last_ms + BASE_PAUSE_MS;
                let wanted_bases = self.progress().wanted_bases;
                let is_due = is_due || self.progress().bases < wanted_bases;
                if is_due && shipper.has_chain() || shipper.needs_base().await {
                    match self.add_base(context, &shipper, &*storage).await {
                        Ok(()) => *last_ms = time.ms(),
                        Err(error) => self.note_failure(context, error),
                    }
                }
            }
        };
        let (switch, journal) = (self.switch(context, &shipper), self.journal.write(context, node));
        join5(shipper.run(), report, bases, journal, switch).await;
    }

    /// Stops the ring's writes on request. All nodes try, so their calls compete.
    async fn switch(&self, context: &Context, shipper: &Shipper) {
        if context.world.scenario.shipping.is_none_or(|it| it.incident != Incident::Switch) {
            return;
        }
        loop {
            context.pause(POLL_MS_MAX).await;
            let Some(successor) = self.progress().successor.clone() else { continue };
            match shipper.stop_writes(&successor).await {
                Ok(_) => self.progress().successor = None,
                Err(error) => self.note_failure(context, error),
            }
        }
    }

    async fn add_base(
        &self,
        context: &Context,
        shipper: &Shipper,
        storage: &dyn Storage,
    ) -> Probed {
        // A copy of the ring has another seed.
        let (now_ms, seed) = (context.world.time.ms(), context.world.scenario.seed);
        let (archive, name) = (Archive::new()?, format!("{now_ms:09}-{seed}.zip"));
        let saved = shipper.save_base(&archive.path()).await?;
        storage.create(&name, std::fs::read(archive.path())?).await?;
        shipper.publish_base(saved, &name).await?;
        self.progress().bases += 1;
        self.progress().needs_pruning = true;
        Ok(())
    }
}

/// Deletes the ring's bases before the newest ones that have their archives, unless they are protected.
async fn prune(node: &Node, repository: &Repository, storage: &dyn Storage) -> Probed {
    let (ring, now_ms) = (node.layout().ok_or("the node has no ring")?, node.env().clock.now_ms());
    let retention = repository.retention(&ring, now_ms).await?;
    let files = storage.list("", "").await?;
    let mut obsolete = Vec::from_iter(retention.bases.into_iter().map(|base| base.archive));
    let existing = obsolete.iter().enumerate().filter(|(_, archive)| files.contains(archive));
    let oldest_kept = existing.rev().nth(KEPT - 1).map_or(0, |(index, _)| index);
    obsolete.truncate(oldest_kept);
    obsolete.retain(|archive| !retention.protected.contains(archive));
    Ok(repository.prune(&ring, now_ms, obsolete, &[]).await?)
}
