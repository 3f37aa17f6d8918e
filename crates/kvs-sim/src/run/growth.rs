//! The check of a ring whose quorum follows its members.

use kvs_rng::layout::Quorum;

use super::Driver;
use crate::check::Violation;
use crate::scenario::Fault;
use crate::world::Report;

/// The timeout for the new members to become voters.
const VOTERS_MS: u64 = 60_000;

impl Driver<'_> {
    /// Checks that the quorum matches the members. If there are three, it then wipes the oldest, so that the final reads
    /// depend on the new copies.
    pub(super) fn check_growth(&mut self) -> Result<(), Violation> {
        let layout = self.world.newest_layout();
        let Some(layout) = layout.filter(|_| self.world.scenario.has_automatic_quorum) else {
            return Ok(());
        };
        let (members, quorum) = (layout.members().len(), layout.quorum());
        let follows = quorum == Quorum::for_members(members);
        self.require("the quorum follows the members", follows, (members, quorum));
        let Some(oldest) = self.world.reports().into_keys().next().filter(|_| members >= 3) else {
            return Ok(());
        };
        let has_voters = |it: &Report| it.status.members.iter().filter(|it| it.votes).count() >= 3;
        self.until("the new members did not become voters", VOTERS_MS, |world| {
            world.reports().values().all(has_voters)
        })?;
        self.apply(Fault::Wipe(oldest));
        self.apply(Fault::Start(oldest));
        self.until_healthy()
    }
}
