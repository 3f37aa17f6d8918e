//! The owner's table of a bucket's [intents and decisions](kvs_core::internal::two_phase).
//!
//! It describes the end of the log. Each owner loads it from the rows before its first command, and updates it when a write joins
//! the open batch.

use std::collections::BTreeMap;

use kvs_core::codec::Bytes;
use kvs_core::internal::two_phase::{Awaited, BranchId, Decision, Intent, Row, Unresolved};
use kvs_core::{Batch, Result, Value};
use tokio::time::Instant;

use crate::log::entry::Epoch;

/// An intent, without its rows.
pub(crate) struct Locked {
    pub(crate) home: BranchId,
    /// The number of the transaction's intents.
    pub(crate) intents: usize,
    /// The transaction's time.
    pub(crate) time_ms: u64,
    /// When this owner got the intent.
    pub(crate) since: Instant,
    pub(crate) names: Vec<Vec<u8>>,
}

/// The table of one bucket.
#[derive(Default)]
pub(crate) struct IntentTable {
    /// The epoch for which the table is loaded.
    epoch: Option<Epoch>,
    /// Counts the updates, so that a load notices a concurrent one.
    pub(crate) version: u64,
    intents: BTreeMap<u64, Locked>,
    /// The intent that locks each name.
    names: BTreeMap<Vec<u8>, u64>,
    decisions: BTreeMap<u64, (Instant, Decision)>,
    /// The entry of the last finish. A read without a lock misses its rows until it is committed.
    pub(crate) last_finish: u64,
}

impl IntentTable {
    /// Creates an empty table for `epoch`.
    pub(crate) fn new(epoch: Epoch) -> Self {
        Self { epoch: Some(epoch), ..Self::default() }
    }

    pub(crate) fn is_loaded(&self, epoch: Epoch) -> bool {
        self.epoch == Some(epoch)
    }

    /// Makes the next command load the table again.
    pub(crate) fn unload(&mut self) {
        *self = Self { version: self.version + 1, ..Self::default() };
    }

    /// Records a row that the entry `seq` writes.
    pub(crate) fn update(&mut self, row: Row, seq: u64) {
        self.version += 1;
        match row {
            _ if self.epoch.is_none() => {}
            Row::Intent(id, Some(Intent { home, intents, time_ms, entities, .. })) => {
                let names = Vec::from_iter(entities.into_iter().map(|it| it.name.0));
                self.names.extend(names.iter().map(|name| (name.clone(), id)));
                self.intents
                    .insert(id, Locked { home, intents, time_ms, since: Instant::now(), names });
            }
            Row::Intent(id, None) => {
                for name in self.intents.remove(&id).into_iter().flat_map(|it| it.names) {
                    self.names.remove(&name);
                    self.last_finish = seq;
                }
            }
            Row::Decision(id, Some(it)) => _ = self.decisions.insert(id, (Instant::now(), it)),
            Row::Decision(id, None) => _ = self.decisions.remove(&id),
        }
    }

    pub(crate) fn has_intents(&self) -> bool {
        !self.intents.is_empty()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.intents.is_empty() && self.decisions.is_empty()
    }

    /// Returns the intent that locks the entity `name`.
    pub(crate) fn intent_of(&self, name: &[u8]) -> Option<&Locked> {
        self.intents.get(self.names.get(name)?)
    }

    /// Returns each locked name that `is_selected`, with the id of its intent, and when this owner got that.
    pub(crate) fn select(
        &self,
        is_selected: impl Fn(&[u8]) -> bool,
    ) -> Vec<(Vec<u8>, u64, Instant)> {
        let selected = self.names.iter().filter(|(name, _)| is_selected(name));
        selected
            .filter_map(|(name, id)| Some((name.clone(), *id, self.intent(*id)?.since)))
            .collect()
    }

    /// Returns the intent of the branch `id`.
    pub(crate) fn intent(&self, id: u64) -> Option<&Locked> {
        self.intents.get(&id)
    }

    pub(crate) fn intents(&self) -> impl Iterator<Item = &Locked> {
        self.intents.values()
    }

    /// Returns each decision, with the id of its transaction, and when this owner got it.
    pub(crate) fn decisions(&self) -> impl Iterator<Item = (u64, Instant, &Decision)> {
        self.decisions.iter().map(|(id, (since, decision))| (*id, *since, decision))
    }

    /// Returns the writes that store all decisions.
    pub(crate) fn decision_rows(&self) -> Result<Batch> {
        self.decisions.iter().try_fold(Batch::new(), |batch, (id, (_, decision))| {
            Ok(batch.put(Decision::key(*id), decision.to_bytes()?))
        })
    }

    /// Describes the rows, which belong to the change log `log`.
    pub(crate) fn unresolved(&self, log: &[u8]) -> Vec<Unresolved> {
        let intents =
            self.intents.iter().map(|(id, it)| (id, it.since, Awaited::Verdict(it.home.clone())));
        let decisions = self.decisions.iter();
        let decisions =
            decisions.map(|(id, (since, it))| (id, *since, Awaited::Finishes(it.branches.clone())));
        let describe = |(id, since, awaits): (&u64, Instant, Awaited)| Unresolved {
            branch: BranchId { log: Bytes(log.to_vec()), id: *id },
            age: since.elapsed(),
            awaits,
        };
        intents.chain(decisions).map(describe).collect()
    }
}
