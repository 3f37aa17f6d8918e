//! Objects of the span disappear from the storage. The primary must notice, and make the backup restorable again.

use crate::check::Violation;
use crate::run::Driver;
use crate::shipping::View;

/// The timeout for the next segments.
const SHIPPING_MS: u64 = 60_000;
/// The number of segments that follow the lost one. The shipper itself checks the last two, and only its audit the others.
const FOLLOWING: usize = 2;

impl Driver<'_> {
    pub(super) fn lose_segment(&mut self) -> Result<(), Violation> {
        let store = self.world.shipping.store.clone();
        let old = store.names(".segment");
        let new = || Vec::from_iter(store.names(".segment").difference(&old).cloned());
        self.disturb()?;
        self.until("no segments were stored", SHIPPING_MS, |_| new().len() > FOLLOWING)?;
        self.lose(new().into_iter().take(1), false)
    }

    pub(super) fn lose_bases(&mut self) -> Result<(), Violation> {
        // Only a verification reads the archives, so damage to them is no case for the primary.
        let (suffix, leaves_garbage) =
            self.draw.pick([(".zip", false), (".base", false), (".base", true)]);
        self.until_shipped(&self.world.clone())?;
        let names = self.world.shipping.store.names(suffix);
        self.lose(names, leaves_garbage)
    }

    /// Loses objects without which the present can't be restored.
    fn lose(
        &mut self,
        names: impl IntoIterator<Item = String>,
        leaves_garbage: bool,
    ) -> Result<(), Violation> {
        let backup = self.world.shipping.clone();
        let gaps = backup.progress().gaps.len();
        let old_base_ms = backup.progress().shipper.base_ms;
        names.into_iter().for_each(|name| backup.store.lose(&name, leaves_garbage));
        self.until_backup("a loss is reported", |it| it.gaps.len() > gaps)?;
        self.disturb()?;
        self.until_backup("after a loss, the span begins with a new base", |it| {
            it.shipper.from_ms > old_base_ms
        })?;

        self.stop_clients()?;
        self.check_latest_replays(&[View::Current])?;
        for span in self.verify()?.spans {
            for time_ms in [span.from_ms, span.until_ms] {
                if !self.is_inside_restore(time_ms)? {
                    self.check_earlier_replay(View::Current, time_ms)?;
                }
            }
        }
        Ok(())
    }
}
