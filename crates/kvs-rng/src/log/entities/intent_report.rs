//! Reports on the [intents](super::intents) and decisions that this node owns, for operators.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use kvs_core::internal::two_phase::{Intent, Row};
use kvs_core::{DbaError, Result};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::intents;
use crate::hash::Bucket;
use crate::log::Logs;
use crate::log::bucket::{IntentTable, Role};
use crate::log::driver::Driver;

/// The age from which a transaction is overdue. Recovery has asked its home by then.
const OVERDUE_MS: u64 = 1_000;
/// The maximum number of overdue intents in a report, of decisions, and of outcomes.
const LISTED_MAX: usize = 1_024;
/// The maximum number of names of an intent in a report, and their maximum length.
const NAMES_MAX: usize = 4;
const NAME_BYTES_MAX: usize = 128;

/// A node's intents. Version 1.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IntentReport {
    pub(crate) count: u64,
    pub(crate) oldest_age_ms: u64,
    /// The oldest ones.
    pub(crate) overdue: Vec<OverdueIntent>,
    /// Whether each of the last overdue transactions has committed, by its id.
    pub(crate) outcomes: BTreeMap<u64, bool>,
    /// The oldest decisions. An intent that is only in a lost bucket leaves no other trace.
    pub(crate) decisions: Vec<OverdueDecision>,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OverdueDecision {
    pub(crate) transaction: u64,
    pub(crate) home: Bucket,
    /// How long this owner has had it.
    pub(crate) age_ms: u64,
    /// The buckets of the other branches.
    pub(crate) branches: Vec<Bucket>,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OverdueIntent {
    pub(crate) transaction: u64,
    pub(crate) home: Bucket,
    pub(crate) bucket: Bucket,
    /// The number of the transaction's intents.
    pub(crate) intents: usize,
    pub(crate) age_ms: u64,
    pub(crate) names: Vec<Vec<u8>>,
}

/// The ids of the last overdue transactions that this node has finished, and whether they have committed.
#[derive(Default)]
pub(crate) struct Outcomes(Mutex<VecDeque<(u64, bool)>>);

impl Driver {
    /// Keeps the outcomes of the overdue intents of `table` that `rows` delete.
    pub(super) fn record_outcomes(&self, table: &IntentTable, rows: &[Row]) {
        for row in rows {
            if let Row::Intent(id, None) = row
                && let Some(intent) = table.intent(*id)
                && self.env.clock.now_ms().saturating_sub(intent.time_ms) >= OVERDUE_MS
            {
                let mut outcomes = self.outcomes.0.lock();
                outcomes.truncate(LISTED_MAX - 1);
                outcomes.push_front((intent.home.id, !Intent::is_aborted(*id, rows)));
            }
        }
    }
}

impl Logs {
    /// Reports on the intents in the buckets that this node owns. It takes their locks, so don't call it while the disk has stalled.
    pub(crate) fn intent_report(&self) -> IntentReport {
        let (driver, mut report) = (&self.driver, IntentReport::default());
        let Some(layout) = driver.layouts.current() else { return report };
        let now_ms = driver.env.clock.now_ms();
        let shorten = |name: &Vec<u8>| name.iter().copied().take(NAME_BYTES_MAX).collect();
        driver.for_each_table(|bucket, _, table| {
            for intent in table.intents() {
                let age_ms = now_ms.saturating_sub(intent.time_ms);
                report.count += 1;
                report.oldest_age_ms = report.oldest_age_ms.max(age_ms);
                report.overdue.extend((age_ms >= OVERDUE_MS).then(|| OverdueIntent {
                    transaction: intent.home.id,
                    home: layout.bucket_of(&intent.home.log.0),
                    bucket,
                    intents: intent.intents,
                    age_ms,
                    names: intent.names.iter().take(NAMES_MAX).map(shorten).collect(),
                }));
            }
            for (transaction, since, decision) in table.decisions() {
                let age_ms = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
                report.decisions.extend((age_ms >= OVERDUE_MS).then(|| OverdueDecision {
                    transaction,
                    home: bucket,
                    age_ms,
                    branches:
                        decision.branches.iter().map(|it| layout.bucket_of(&it.log.0)).collect(),
                }));
            }
        });
        report.decisions.sort_by_key(|it| Reverse(it.age_ms));
        report.decisions.truncate(LISTED_MAX);
        report.overdue.sort_by_key(|it| Reverse(it.age_ms));
        report.overdue.truncate(LISTED_MAX);
        report.outcomes.extend(driver.outcomes.0.lock().iter().copied());
        report
    }

    /// Takes over the buckets that have intents but no owner, so that some node's report has every intent. The timers do that
    /// too, but only every few seconds.
    ///
    /// Every replica looks, because the first one may be down, or may not have received the intent.
    ///
    /// # Errors
    /// Fails if such a bucket may still have no owner.
    pub(crate) async fn adopt_intents(&self) -> Result<()> {
        let driver = &self.driver;
        let layout = driver.layouts.current().filter(|_| driver.enforces_intents());
        let Some(layout) = layout else { return Ok(()) };
        for (id, log) in layout.buckets().zip(driver.change_logs.all(layout.hashing())) {
            // A replica that can't own the bucket leaves it to the others.
            if !driver.seems_up(driver.id) || driver.declines(id) {
                continue;
            }
            // The others defer to a node from the start of its take-over.
            let role = driver.buckets.get(id).map(|it| it.now().role);
            if matches!(role, Some(Role::Trying | Role::Serving { .. }))
                || layout.replicas(id).contains(&driver.id)
                    && driver.may_have_rows(id, log, [intents::scan()]).await?
            {
                match driver.adopt(id, log).await {
                    // That owner reports on the bucket.
                    Err(DbaError::NotOwner { owner: Some(_), .. }) => {}
                    adopted => adopted?,
                }
            }
        }
        Ok(())
    }
}
