//! Scenarios with [log shipping](crate::shipping).

use std::time::Duration;

use clap::ValueEnum;

use super::{Fault, Scenario};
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
    /// Whether the standby can't write to the storage, so that neither retention nor the primary knows of it.
    pub has_read_only_standby: bool,
    /// What happens to the backup after the final reads.
    pub incident: Incident,
    /// Whether this scenario is that of the standby itself.
    pub is_standby: bool,
}

/// An event in the life of a continuous backup, which takes the place of the drill.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Incident {
    /// Nothing happens.
    #[default]
    None,
    /// A segment after the newest base is deleted.
    LostSegment,
    /// All bases are deleted or damaged, or lose their archives.
    LostBases,
    /// A copy of the primary's disks runs at the same time, and ships to the same storage.
    Clone,
    /// The primary is replaced with an earlier copy of its disks.
    Rollback,
    /// The primary stops its writes, and then the standby is promoted.
    Switch,
    /// The standby is promoted while the primary takes writes.
    Failover,
    /// The same, but the primary is to stay in service.
    Rehearsal,
}

impl Incident {
    /// Returns the incident that `seed` selects. Half of the seeds have none.
    pub fn of_seed(seed: u64) -> Self {
        let (draw, all) = (Draw::new(seed, "incident"), Self::value_variants());
        all.get(1 + draw.index(2 * (all.len() - 1))).copied().unwrap_or_default()
    }
}

impl Shipping {
    /// Returns whether `seed` ships its logs in a run during any operations.
    pub fn is_drawn(seed: u64) -> bool {
        Draw::new(seed, "ships").chance(30)
    }

    /// Returns whether `seed` selects a read-only standby.
    pub fn draws_read_only_standby(seed: u64) -> bool {
        Draw::new(seed, "read-only standby").chance(25)
    }

    /// Returns whether the standby is promoted while the primary stays in service.
    pub(crate) fn is_rehearsal(&self) -> bool {
        self.promotes_at_ms.is_some() || self.incident == Incident::Rehearsal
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
            starts_under_load: draw.chance(20),
            outage_ms: (outage_ms, outage_ms + draw.below(self.lasts_ms / 2)),
            is_versioned: Draw::new(self.seed, "versioned storage").chance(30),
            forces_gap,
            has_standby: true,
            delay: Duration::from_secs(if is_delayed { 6 } else { 0 }),
            promotes_at_ms,
            ..Shipping::default()
        });
        self.short_logs |= forces_gap;
        // A new chain changes the layout, which must not happen while a node runs on an old directory.
        self.faults.retain(|(_, it)| !matches!(it, Fault::PutBack(_)));
        self.workloads.extend(["transfers", "directory", "redis-closings"]);
        self
    }

    /// Adds an incident to a scenario [with shipping](Self::with_shipping). The standby is not promoted before it.
    #[must_use]
    pub fn with_incident(mut self, incident: Incident) -> Self {
        if let Some(shipping) = self.shipping.as_mut().filter(|_| incident != Incident::None) {
            (shipping.delay, shipping.promotes_at_ms) = (Duration::ZERO, None);
            (shipping.incident, self.drill) = (incident, None);
        }
        self
    }

    /// Makes the standby of a scenario [with shipping](Self::with_shipping) read-only. It has no delay, because retention keeps
    /// only seconds here, and doesn't wait for it.
    #[must_use]
    pub fn with_read_only_standby(mut self) -> Self {
        if let Some(shipping) = &mut self.shipping {
            (shipping.has_read_only_standby, shipping.delay) = (true, Duration::ZERO);
        }
        self
    }

    /// Returns the scenario of a ring that starts from a copy of this one's disks. It has its own randomness, and no clients.
    pub(crate) fn copy(&self) -> Self {
        let seed = Draw::new(self.seed, "copy").number();
        let shipping = self.shipping.map(|it| Shipping { has_standby: false, ..it });
        Self { seed, shipping, workloads: Vec::new(), ..self.clone() }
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
        let Self { short_logs, .. } = *self;
        Some(Self { durable: true, short_logs, shipping, faults, ..calm })
    }
}
