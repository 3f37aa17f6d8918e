//! The committed state of a bucket, kept in memory for local reads.
//!
//! A replica that serves such reads keeps what the owner keeps for commands: an overlay of the unapplied writes, and rank
//! counts. It updates both when entries are committed.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::Result;
use kvs_core::entity::{Counts, RankCache};
use tokio::time::Instant;

use super::{Overlay, State};
use crate::log::disk::writes::Writes;

/// A mirror that has had no reader for this long is no longer updated.
const IDLE_MAX: Duration = Duration::from_secs(30);

/// Reads a stored row by its entity and clustering key, or returns `None` if that would block.
type ReadStored<'a> = &'a dyn Fn(&[u8], &[u8]) -> Option<Option<Vec<u8>>>;

pub(crate) struct Mirror {
    /// The committed writes that may be unapplied.
    pub(crate) overlay: Overlay,
    pub(crate) counts: Arc<Counts>,
    /// The last entry that both include.
    seq: u64,
    last_read: Instant,
}

impl State {
    /// Returns the mirror for a read, and creates it if necessary. The log must have all entries after `applied`, and no flush
    /// among the committed ones.
    pub(crate) fn mirror_to_read(
        &mut self,
        applied: u64,
        cache: &Arc<RankCache>,
    ) -> Result<&Mirror> {
        let (log, last_read) = (self.core.log(), Instant::now());
        if let Some(mut mirror) = self.mirror.take().filter(|mirror| mirror.seq == log.commit) {
            mirror.last_read = last_read;
            return Ok(self.mirror.insert(mirror));
        }
        let mut overlay = Overlay::default();
        let unapplied = log.entries_from(applied.saturating_add(1));
        for entry in unapplied.take_while(|entry| entry.position.seq <= log.commit) {
            entry.payload.iter().try_for_each(|writes| overlay.add(entry.position.seq, writes))?;
        }
        let counts = Counts::of_replica(cache.clone());
        Ok(self.mirror.insert(Box::new(Mirror { overlay, counts, seq: log.commit, last_read })))
    }

    /// Adds the entries up to `upto` to the mirror before they are committed, or drops it.
    pub(crate) fn update_mirror(&mut self, upto: u64, stored: ReadStored<'_>) {
        let Some(mirror) = &mut self.mirror else { return };
        let mut entries = self.pending.iter().take_while(|(seq, _)| *seq <= upto);
        // A single replica applies writes before it commits them.
        let is_current = !self.core.is_alone()
            && mirror.last_read.elapsed() < IDLE_MAX
            && entries.all(|(seq, writes)| {
                mirror.seq += 1;
                let add = |it: &Writes| !it.is_flush() && mirror.add(*seq, it, stored).is_ok();
                writes.as_ref().is_none_or(add) && mirror.seq == *seq
            });
        if !is_current {
            self.mirror = None;
        }
    }
}

impl Mirror {
    fn add(&mut self, seq: u64, writes: &Writes, stored: ReadStored<'_>) -> Result<()> {
        for part in writes.parts() {
            let name = part.entity()?;
            let before = |key: &[u8]| self.overlay.get(name, key).or_else(|| stored(name, key));
            if let Some(mut update) = self.counts.replay(name) {
                part.for_each(|key, value| update.add(key, value, || before(key)))?;
                update.apply();
            }
        }
        self.overlay.add(seq, writes)
    }
}
