//! Finds the transactions across buckets of which a standby has only a part, as a replay does.
//!
//! Between two rounds, the standby's own intents and decisions serve as the base. They don't show a branch that is torn already,
//! so the layout stores those. They are rare, and ordinary rounds don't change the layout.

use kvs_rng::log::shipping::{Applied, Run};
use serde::{Deserialize, Serialize};

use super::follower::Follower;
use super::state::Source;
use crate::archive::shipping::entries::{Cut, Selected};
use crate::archive::shipping::error::{Result, refused};
use crate::archive::shipping::intents::{Intents, Torn, steps_in};

/// The number of torn branches that the layout stores.
const TORN_MAX: usize = 64;

/// The torn branches before and after the last round that has changed them. They are stored before that round is applied.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct TornBranches {
    /// The last segment of that round.
    segment: u64,
    before: Vec<Torn>,
    after: Vec<Torn>,
}

impl TornBranches {
    /// Returns the torn branches of a standby that has reached `segment`, the earliest first.
    pub(super) fn at(&self, segment: u64) -> &[Torn] {
        if segment < self.segment { &self.before } else { &self.after }
    }
}

/// Follows the transactions through entries that the standby has yet to apply.
pub(super) struct Tracker {
    /// The standby's checkpoint, which is between two rounds.
    pub(super) reached: Applied,
    pub(super) cut: Cut,
    /// `None` until an entry has a step of a transaction.
    pub(super) intents: Option<Intents>,
}

impl Follower<'_> {
    /// Adds the entries of the next segment to `tracker`.
    pub(super) async fn track(&self, tracker: &mut Tracker, runs: Vec<Run>) -> Result<()> {
        let mut entries = Vec::new();
        for Selected { time_ms, writes, .. } in
            runs.into_iter().flat_map(|it| tracker.cut.select(it))
        {
            entries.push((steps_in(&writes)?, time_ms));
        }
        entries.retain(|(steps, _)| !steps.is_empty());
        if tracker.intents.is_none() && !entries.is_empty() {
            tracker.intents = Some(self.stored_intents(tracker.reached).await?);
        }
        if let Some(intents) = &mut tracker.intents {
            entries.into_iter().for_each(|(steps, time_ms)| intents.add(steps, time_ms));
        }
        Ok(())
    }

    /// Reads the state of the transactions at the checkpoint `reached`.
    async fn stored_intents(&self, reached: Applied) -> Result<Intents> {
        let mut intents = Intents::default();
        for writes in self.writer.open_transactions().await? {
            intents.add(steps_in(&writes)?, 0);
        }
        intents.end_base();
        intents.add_torn(self.task.source()?.1.torn.at(reached.segment));
        if self.writer.checkpoint().await? != reached {
            return Err(refused("another node is applying the backup too"));
        }
        Ok(intents)
    }

    /// Stores the branches that are torn after the round that ends with the segment `end`, if they have changed.
    pub(super) async fn store_torn(&self, tracker: &Tracker, end: u64) -> Result<()> {
        let Some(mut after) = tracker.intents.as_ref().map(Intents::torn) else { return Ok(()) };
        after.truncate(TORN_MAX);
        let stored = self.task.source()?.1.torn;
        if stored.segment > end || stored.at(end) == after.as_slice() {
            return Ok(());
        }
        let before = stored.at(tracker.reached.segment).to_vec();
        let store =
            |source: &mut Source| source.torn = TornBranches { segment: end, before, after };
        self.task.change(self.writer.id, Some(self.writer.id), store).await
    }
}
