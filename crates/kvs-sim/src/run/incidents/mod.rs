//! [Incidents](Incident) of the continuous backup. The journal's clients write during them, while nodes and the storage fail.

mod forks;
mod losses;
mod promotions;

use super::Driver;
use crate::check::Violation;
use crate::scenario::Incident;
use crate::world::World;

/// How long the storage is unreliable after a disturbance, and the longest outage in that time.
const DISTURBED_MS: u64 = 5_000;
const OUTAGE_MS_MAX: u64 = 2_000;
/// The longest time from the start of a step to its disturbance.
const DELAY_MS_MAX: u64 = 1_000;
/// The timeout for the clients' last calls.
const DRAINING_MS: u64 = 30_000;

impl Driver<'_> {
    /// Runs the scenario's incident.
    pub(super) fn incident(&mut self) -> Result<(), Violation> {
        let incident = self.world.scenario.shipping.unwrap_or_default().incident;
        let Some(standby) = self.standby.as_ref().map(|it| it.driver.world.clone()) else {
            return Ok(());
        };
        self.world.shipping.journal.set_resumed(incident != Incident::None);
        match incident {
            Incident::None => return Ok(()),
            Incident::Clone => return self.run_clone(&standby),
            Incident::Rollback => return self.roll_back(&standby),
            Incident::LostSegment => self.lose_segment()?,
            Incident::LostBases => self.lose_bases()?,
            Incident::Switch => self.switch(&standby)?,
            Incident::Failover | Incident::Rehearsal => self.fail_over()?,
        }
        self.check_no_fork()
    }

    /// Soon crashes a node of the primary and one of the standby, and makes the storage fail for a while.
    fn disturb(&mut self) -> Result<(), Violation> {
        self.wait(self.draw.below(DELAY_MS_MAX))?;
        let (now, outage_ms) = (self.world.time.ms(), self.draw.below(OUTAGE_MS_MAX));
        self.world.shipping.store.schedule_faults(now..now + DISTURBED_MS, now..now + outage_ms);
        self.crash_a_node();
        if let Some(standby) = &mut self.standby {
            standby.driver.crash_a_node();
        }
        Ok(())
    }

    /// Stops the clients, and waits until the ring has recovered.
    fn stop_clients(&mut self) -> Result<(), Violation> {
        self.world.shipping.journal.set_resumed(false);
        self.until("a call did not finish", DRAINING_MS, |it| it.shipping.journal.is_idle())?;
        self.until_healthy()
    }

    /// Waits until the standby has all writes that `primary` has acknowledged.
    fn until_followed(&mut self, primary: &World) -> Result<(), Violation> {
        self.until_shipped(primary)?;
        let shipped = primary.shipping.progress().shipper.clone();
        self.until_backup("the standby catches up", |it| {
            it.standby.chain == Some(shipped.chain()) && it.standby.time_ms >= shipped.until_ms
        })
    }
}
