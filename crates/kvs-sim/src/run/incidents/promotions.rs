//! The standby is promoted while its primary is running and has clients.

use std::collections::BTreeMap;

use kvs_core::Key;

use super::DISTURBED_MS;
use crate::check::Violation;
use crate::probes::Probe;
use crate::retry::eventually;
use crate::run::Driver;
use crate::shipping::{REFUSED_KEY, Times};
use crate::world::World;

/// The timeout for the primary to see a promotion. A standby that couldn't record it tries again after 15 s.
const NOTICING_MS: u64 = 60_000;

impl Driver<'_> {
    /// Makes a planned switch. The operator may repeat its first step, not knowing that it has succeeded.
    pub(super) fn switch(&mut self, standby: &World) -> Result<(), Violation> {
        self.until_followed(&self.world.clone())?;
        let successor = standby.newest_layout().map(|layout| layout.cluster().to_string());
        for _ in 0..self.draw.between(1, 2) {
            self.world.shipping.progress().successor.clone_from(&successor);
            self.disturb()?;
            self.until_backup("a primary stops its writes", |it| it.successor.is_none())?;
            self.check_refusal()?;
        }
        self.promote()?;
        self.stop_clients()?;
        self.check_refusal()
    }

    /// Promotes the standby without telling the primary, which learns of it only from the storage.
    pub(super) fn fail_over(&mut self) -> Result<(), Violation> {
        let shipping = self.world.scenario.shipping.unwrap_or_default();
        self.until_followed(&self.world.clone())?;
        self.promote()?;
        if shipping.is_rehearsal() || shipping.has_read_only_standby {
            // The shipper looks for a promotion before each round.
            self.until_shipped(&self.world.clone())?;
            self.stop_clients()?;
            let home = self.world.scenario.home();
            let write = Probe::new(move |_, kvs| async move {
                let key = kvs.database(home).register::<u64>(REFUSED_KEY);
                Ok(eventually(|| key.set(&1)).await?)
            });
            return self.probe(write, "a primary that isn't replaced accepts writes");
        }
        self.until("the primary did not see the promotion", NOTICING_MS, |world| {
            let reports = world.all_reports();
            reports.is_some_and(|all| all.values().all(|it| it.layout.is_replaced()))
        })?;
        self.check_refusal()?;
        self.crash_a_node();
        self.stop_clients()?;
        self.check_refusal()?;
        let home = self.world.scenario.home();
        let read = Probe::new(move |_, kvs| async move {
            let record = kvs.records().get(&Key::from(REFUSED_KEY)).await;
            let entity = kvs.database(home).register::<u64>(REFUSED_KEY).get().await;
            match record.is_ok() || entity.is_ok() {
                true => Err(format!("a record gave {record:?}, and an entity {entity:?}").into()),
                false => Ok(()),
            }
        });
        self.probe(read, "a replaced primary refuses reads")
    }

    /// Returns a probe for the promoted standby, which must have every write that the journal's clients were promised.
    pub(in crate::run) fn all_writes_probe(&self) -> Probe {
        let (journal, home) = (self.world.shipping.journal.clone(), self.world.scenario.home());
        let probe = Probe::new(move |_, kvs| {
            let (journal, times) =
                (journal.clone(), Times { time_ms: u64::MAX, records_ms: u64::MAX });
            async move { journal.check(&kvs.database(home), times, &BTreeMap::new()).await }
        });
        probe.at(0)
    }

    fn promote(&mut self) -> Result<(), Violation> {
        self.world.shipping.progress().wants_promotion = true;
        self.disturb()?;
        self.until_backup("a promotion finishes", |it| it.promotion.is_some())?;
        self.wait(DISTURBED_MS)
    }

    fn check_refusal(&mut self) -> Result<(), Violation> {
        let home = self.world.scenario.home();
        let write = Probe::new(move |_, kvs| async move {
            let record = kvs.records().put(&Key::from(REFUSED_KEY), vec![1]).await;
            let entity = kvs.database(home).register::<u64>(REFUSED_KEY).set(&1).await;
            match record.is_ok() || entity.is_ok() {
                true => Err(format!("a record got {record:?}, and an entity {entity:?}").into()),
                false => Ok(()),
            }
        });
        self.probe(write, "a replaced primary refuses writes")
    }
}
