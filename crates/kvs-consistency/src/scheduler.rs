//! Runs the [timers](crate::timers) that are due.

use std::collections::BTreeMap;
use std::io;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::select;
use futures_util::stream::{StreamExt, iter};
use kvs_core::entity::changelog::TIMERS;
use kvs_core::entity::{Rows, header};
use kvs_core::env::Env;
use kvs_core::key_events::{KeyEvents, Topic};
use kvs_core::{EntityStore, Result, Scan};
use tokio::sync::Semaphore;

use crate::expiry_timers;
use crate::outbox::Courier;
use crate::registry::DataType;
use crate::timers::{KEY_BYTES, log_of, reset};

/// The pause between two checks.
pub(crate) const PERIOD: Duration = Duration::from_secs(2);
/// The same while expired keys are reported.
const EXPIRY_PERIOD: Duration = Duration::from_millis(200);
/// The number of timers that run concurrently.
const CONCURRENCY: usize = 32;
/// The number of timers that are read at once, after the first.
const PAGE_TIMERS: usize = 256;
/// The delay of a timer whose entry was refused, so that it doesn't hold up the others.
pub(crate) const RETRY_MS: u64 = 60_000;

/// Runs timers for as long as the store exists. `pause` waits between the checks.
pub(crate) async fn run<P>(
    store: Weak<dyn EntityStore>,
    courier: Arc<Courier>,
    env: Env,
    pause: impl Fn(Duration) -> P + Send + Sync,
) where
    P: Future<Output = io::Result<()>> + Send,
{
    // The version of each log, and its first due time in that version. An idle bucket then costs no read.
    let mut known = BTreeMap::<Arc<[u8]>, (u64, u64)>::new();
    let events = key_events(&store);
    while next_check(&events, &pause).await.is_ok() {
        let Some(store) = store.upgrade() else { return };
        let _no_restore = store.catalog().block_restores().await;
        let (now_ms, slots) = (env.clock.agreed_ms(), Semaphore::new(CONCURRENCY));
        let check = &Check { store: &*store, courier: &courier, env: &env, now_ms, slots };
        for (name, data_type) in courier.due(now_ms) {
            courier.visit(&*store, &name, data_type, &env).await.ok();
        }
        let mut logs = store.change_logs().local_logs();
        logs.retain(|(log, version)| {
            known.get(log).is_none_or(|(seen, due_ms)| Some(*seen) != *version || *due_ms <= now_ms)
                && log_of(&*store, log).is_some()
        });
        let running = iter(logs).map(|(log, version)| async move {
            let due_ms = check.run_log(&log).await.ok()?;
            Some((log, (version?, due_ms)))
        });
        let results: Vec<_> = running.buffer_unordered(CONCURRENCY).collect().await;
        known.extend(results.into_iter().flatten());
    }
}

/// Returns the store's events, without keeping the store open.
pub(crate) fn key_events(store: &Weak<dyn EntityStore>) -> Arc<KeyEvents> {
    store.upgrade().and_then(|store| store.change_logs().key_events().cloned()).unwrap_or_default()
}

async fn next_check<P: Future<Output = io::Result<()>>>(
    events: &KeyEvents,
    pause: &impl Fn(Duration) -> P,
) -> io::Result<()> {
    let soon = async {
        events.wanted(Topic::Expiries).await;
        pause(EXPIRY_PERIOD).await
    };
    select(pin!(soon), pin!(pause(PERIOD))).await.factor_first().0
}

/// One check of all logs. Whatever fails is left to the next one.
struct Check<'a> {
    store: &'a dyn EntityStore,
    courier: &'a Courier,
    env: &'a Env,
    now_ms: u64,
    slots: Semaphore,
}

impl Check<'_> {
    /// Runs the due timers of `log`. Returns the time of its first timer, which may have been one of them.
    async fn run_log(&self, log: &Arc<[u8]>) -> Result<u64> {
        let (rows, mut first_ms) = (Rows::new(self.store.rows(), log), u64::MAX);
        let has_timers = self.store.change_logs().open_timers(log).await?;
        let mut next = has_timers.then(|| Scan::prefix([TIMERS]).limit(1));
        while let Some(scan) = next {
            let (page, mut due) = (rows.scan(&scan).await?, Vec::new());
            for row in page.rows() {
                let time = row.clustering.get(1..).and_then(<[u8]>::first_chunk);
                let due_ms = time.map_or(0, |time| u64::from_be_bytes(*time));
                first_ms = first_ms.min(due_ms);
                if due_ms <= self.now_ms {
                    due.push(self.run_timer(log, row.clustering.to_vec(), row.value.into()));
                }
            }
            let are_all_due = due.len() == page.len();
            next = page.resume.filter(|_| are_all_due).map(|it| scan.resume(it).limit(PAGE_TIMERS));
            iter(due).buffer_unordered(CONCURRENCY).count().await;
        }
        Ok(first_ms)
    }

    async fn run_timer(&self, log: &Arc<[u8]>, key: Vec<u8>, name: Arc<[u8]>) -> Result<()> {
        let (_slot, store, mut earliest_ms) = (self.slots.acquire().await, self.store, 0);
        if key.len() > KEY_BYTES {
            return expiry_timers::run(store, log, &name, key).await;
        }
        if log_of(store, &name).as_ref() == Some(log)
            && let Some(kind) = header::type_of(&*store.rows(), &name).await?
            && let Some(data_type) = DataType::named(&kind)
            && let Err(failure) = self.courier.visit(store, &name, data_type, self.env).await
        {
            if !failure.is_refusal() {
                return Err(failure.into());
            }
            earliest_ms = self.now_ms.saturating_add(RETRY_MS);
        }
        // Usually the entity's commands have moved the timer.
        if Rows::new(store.rows(), log).get(key.clone()).await?.is_some() {
            reset(store, log, &name, Some(key), earliest_ms).await?;
        }
        Ok(())
    }
}
