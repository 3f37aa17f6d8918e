//! The finished writes of a transaction, and what they add to the change logs.

use std::sync::Arc;

use kvs_core::entity::Rows;
use kvs_core::env::Env;
use kvs_core::internal::two_phase::{Intent, Prepared};
use kvs_core::limits::check_transaction;
use kvs_core::{Batch, CallOptions, Dba, EntityStore, Result};

use super::Names;
use crate::changelog;
use crate::events::Recorder;
use crate::expiry_timers;
use crate::protocol::branch::Prepare;
use crate::registry::remnants;
use crate::timers::{self, LogWrites};

/// What a transaction writes, or one branch of it.
pub(super) struct FinishedWrites {
    /// The batch of each entity that has one.
    pub(super) batches: Vec<(Arc<[u8]>, Batch)>,
    /// The entities whose changes must be recorded in the change log.
    pub(super) logged: Names,
    pub(super) recorder: Option<Box<Recorder>>,
}

impl FinishedWrites {
    /// Adds the dirty keys and the timers to `log_writes`, and those to the batches. Call it just before the submit. `rows` must
    /// see the same time as the commands.
    pub(super) async fn add_log_writes(
        &mut self,
        store: &dyn EntityStore,
        rows: &Arc<dyn Dba>,
        log_writes: LogWrites,
        env: &Env,
    ) -> Result<()> {
        let mut all = changelog::writes_for(store, &self.logged, env).await?;
        for (name, batch) in &mut self.batches {
            if remnants::touches_outbox(batch) {
                Box::pin(timers::update_with_remnant(store, name, batch, &mut all)).await?;
            }
            if expiry_timers::may_need_update(store, name, true, batch) {
                let rows = Rows::new(rows.clone(), name);
                Box::pin(expiry_timers::update(store, rows, batch, &mut all)).await?;
            }
        }
        log_writes.into_iter().for_each(|(log, batch)| timers::add(&mut all, log, batch));
        self.batches.extend(all);
        Ok(())
    }

    /// Fails unless these writes and their log writes would fit in one entry now. No limit applies to a finish.
    pub(super) async fn check_limits(
        &mut self,
        store: &dyn EntityStore,
        rows: &Arc<dyn Dba>,
        env: &Env,
    ) -> Result<()> {
        let own = self.batches.len();
        self.add_log_writes(store, rows, LogWrites::new(), env).await?;
        check_transaction(&self.batches)?;
        self.batches.truncate(own);
        Ok(())
    }

    /// Converts the writes of a branch that has locked `names`.
    pub(super) fn into_intent(
        self,
        mut names: Names,
        Prepare { home, intents, time_ms }: Prepare,
    ) -> Intent {
        let mut entities = Vec::with_capacity(names.len());
        for (name, batch) in self.batches {
            names.remove(&name);
            entities.push(Prepared::new(&name, self.logged.contains(&name), batch));
        }
        entities.extend(names.iter().map(|name| Prepared::new(name, false, Batch::new())));
        let events = self.recorder.map(|mut recorder| recorder.take_events()).unwrap_or_default();
        Intent { home, intents, time_ms, entities, events }
    }

    /// The inverse of [`into_intent`](Self::into_intent).
    pub(super) fn of_intent(store: &dyn EntityStore, intent: Intent) -> Self {
        let (mut batches, mut logged) = (Vec::new(), Names::new());
        for entity in intent.entities.iter().filter(|it| !it.rows.is_empty()) {
            let name: Arc<[u8]> = entity.name.0.as_slice().into();
            logged.extend(entity.is_logged.then(|| name.clone()));
            batches.push((name, entity.writes()));
        }
        let mut options = CallOptions::default();
        options.reports_events = !intent.events.is_empty();
        let mut recorder = Recorder::for_call(store, &options);
        recorder.iter_mut().for_each(|recorder| recorder.extend(&intent.events));
        Self { batches, logged, recorder }
    }
}
