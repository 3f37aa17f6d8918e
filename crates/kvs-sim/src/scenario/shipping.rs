//! Scenarios with [log shipping](crate::shipping).

use std::time::Duration;

use super::{Fault, Scenario};
use crate::operations::Operation;
use crate::random::Draw;

/// The settings of a continuous backup and its standby. Times count from the start of the clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shipping {
    /// Whether the clients start before the backup has a base.
    pub starts_under_load: bool,
    /// The start and the end of the storage's outage, in milliseconds.
    pub outage_ms: (u64, u64),
    /// Whether the storage keeps earlier versions, so that an idle primary and the standby write to it less often.
    pub is_versioned: bool,
    /// Whether the nodes have no disk budget for unshipped entries during the faults.
    pub forces_gap: bool,
    /// Whether a standby follows the backup.
    pub has_standby: bool,
    /// How far the standby stays behind on purpose.
    pub delay: Duration,
    /// When the standby is promoted during the faults. Otherwise it is promoted after the drill.
    pub promotes_at_ms: Option<u64>,
    /// Whether this scenario is that of the standby itself.
    pub is_standby: bool,
}

impl Shipping {
    /// Returns whether `seed` ships its logs in a run during any operations.
    pub fn is_drawn(seed: u64) -> bool {
        Draw::new(seed, "ships").chance(30)
    }

    /// Returns whether the standby is promoted while the primary stays in service.
    pub(crate) fn is_rehearsal(&self) -> bool {
        self.promotes_at_ms.is_some()
    }
}

impl Scenario {
    /// Returns this scenario with a continuous backup, and with the workloads whose data the replays check.
    #[must_use]
    pub fn with_shipping(mut self) -> Self {
        let draw = Draw::new(self.seed, "shipping");
        let (forces_gap, outage_ms) = (draw.chance(20), draw.below(self.lasts_ms / 2));
        let promotes_at_ms = draw.chance(40).then(|| self.lasts_ms - draw.below(self.lasts_ms / 3));
        let is_delayed = promotes_at_ms.is_some() && draw.chance(50);
        self.shipping = Some(Shipping {
            // Shipping needs the latest feature level.
            starts_under_load: draw.chance(20) || self.operations.contains(&Operation::Upgrade),
            outage_ms: (outage_ms, outage_ms + draw.below(self.lasts_ms / 2)),
            is_versioned: Draw::new(self.seed, "versioned storage").chance(30),
            forces_gap,
            has_standby: true,
            delay: Duration::from_secs(if is_delayed { 6 } else { 0 }),
            promotes_at_ms,
            is_standby: false,
        });
        self.short_logs |= forces_gap;
        // A new chain changes the layout, which must not happen while a node runs on an old directory.
        self.faults.retain(|(_, it)| !matches!(it, Fault::PutBack(_)));
        self.workloads.extend(["transfers", "directory", "redis-closings"]);
        self
    }

    /// Returns the scenario of the standby, if there is one. It has the crashes and partitions of another seed, and all its
    /// nodes lose power once.
    pub(crate) fn standby(&self) -> Option<Self> {
        use Fault::{Break, Continue, Cut, Kill, Mend, Pause, PowerLoss, Start};

        let shipping = self.shipping.filter(|it| it.has_standby && !it.is_standby)?;
        let draw = Draw::new(self.seed, "standby");
        let calm = Self::calm(draw.number());
        let mut faults = Self::new(calm.seed, Some(calm.nodes)).faults;
        faults.retain(|(_, it)| {
            matches!(it, Kill(_) | PowerLoss(_) | Start(_) | Pause(_) | Continue(_))
                || matches!(it, Cut(..) | Mend(..) | Break(..))
        });
        let at = draw.below(self.lasts_ms);
        faults.extend((0..calm.nodes).flat_map(|it| [(at, PowerLoss(it)), (at + 300, Start(it))]));
        // A suspend stands for time that passes in both regions.
        faults.extend(self.faults.iter().filter(|(_, it)| matches!(it, Fault::Sleep(_))).cloned());
        faults.retain(|(at, _)| *at < self.lasts_ms);
        faults.sort_by_key(|(at, _)| *at);
        let shipping = Some(Shipping { is_standby: true, ..shipping });
        Some(Self { durable: true, short_logs: self.short_logs, shipping, faults, ..calm })
    }
}
