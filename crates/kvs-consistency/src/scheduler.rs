//! Runs the [timers](crate::timers) that are due.
//!
//! The timers of outboxes and those of expiring keys have a loop each, so that a million keys that expire at midnight delay no
//! closing. The second loop takes a bounded step in each log in turn, so that they don't delay the keys of other buckets either.

use std::collections::BTreeMap;
use std::io;
use std::ops::Bound;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::{join, select};
use futures_util::stream::{StreamExt, iter};
use kvs_core::entity::Rows;
use kvs_core::entity::changelog::TIMERS;
use kvs_core::env::Env;
use kvs_core::internal::key_events::{KeyEvents, Topic};
use kvs_core::{EntityStore, Result, Scan};
use tokio::sync::Semaphore;
use tokio::task::yield_now;

use crate::expiry_timers::{self, Due};
use crate::outbox::Courier;
use crate::registry::remnants;
use crate::timers::{KEY_BYTES, reset};

/// The pause between two checks.
pub(crate) const PERIOD: Duration = Duration::from_secs(2);
/// The same while expired keys are reported.
const EXPIRY_PERIOD: Duration = Duration::from_millis(200);
/// The number of timers that run concurrently.
const CONCURRENCY: usize = 32;
/// The number of timers that are read at once.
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
    let (store, courier, env, pause) = (&store, &courier, &env, &pause);
    let outboxes = async {
        let mut known = Known::new();
        while pause(PERIOD).await.is_ok()
            && let Some(store) = store.upgrade()
        {
            Check::new(&*store, courier, env).run(Kind::Outbox, &mut known).await;
        }
    };
    let expiries = async {
        let (mut known, events, mut has_more) = (Known::new(), key_events(store), false);
        while (has_more || next_check(&events, pause).await.is_ok())
            && let Some(store) = store.upgrade()
        {
            has_more = Check::new(&*store, courier, env).run(Kind::Expiry, &mut known).await;
            yield_now().await;
        }
    };
    join(Box::pin(outboxes), Box::pin(expiries)).await;
}

/// What the last check has learned about each log.
type Known = BTreeMap<Arc<[u8]>, Seen>;

#[derive(Clone)]
enum Seen {
    /// The log's version, and its first due time in that version. An idle bucket then costs no read.
    FirstDue { version: u64, due_ms: u64 },
    /// The log had more due timers than one step runs.
    Backlog(Backlog),
}

/// The position in a log's due timers. Scans continue there, because each deleted timer would slow them down.
#[derive(Clone)]
struct Backlog {
    /// The last timer that has run, of the oldest ones.
    last: Vec<u8>,
    /// The time of that step.
    now_ms: u64,
}

/// What a timer is for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Outbox,
    Expiry,
}

impl Kind {
    fn of(timer: &[u8]) -> Self {
        if timer.len() > KEY_BYTES { Self::Expiry } else { Self::Outbox }
    }
}

/// Returns the key that follows all timers that are due at `now_ms`.
fn end_of(now_ms: u64) -> Vec<u8> {
    [&[TIMERS][..], &now_ms.saturating_add(1).to_be_bytes()].concat()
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

impl<'a> Check<'a> {
    fn new(store: &'a dyn EntityStore, courier: &'a Courier, env: &'a Env) -> Self {
        let (now_ms, slots) = (env.clock.agreed_ms(), Semaphore::new(CONCURRENCY));
        Self { store, courier, env, now_ms, slots }
    }

    /// Runs due timers of one kind, and returns whether it has left some for the next check.
    async fn run(&self, kind: Kind, known: &mut Known) -> bool {
        let (store, now_ms) = (self.store, self.now_ms);
        let _no_restore = store.catalog().block_restores().await;
        let mut logs = store.change_logs().local_logs();
        logs.retain(|(log, version)| {
            !matches!(known.get(log), Some(Seen::FirstDue { version: seen, due_ms }) if Some(*seen) == *version && *due_ms > now_ms)
        });
        let logs = Vec::from_iter(
            logs.into_iter().map(|(log, version)| (known.remove(&log), log, version)),
        );
        let running = iter(logs).map(|(seen, log, version)| async move {
            Some((log.clone(), self.step(kind, &log, version, seen).await.ok()??))
        });
        let results: Vec<_> = running.buffer_unordered(CONCURRENCY).collect().await;
        let has_more = results.iter().any(|it| matches!(it, Some((_, Seen::Backlog(_)))));
        known.extend(results.into_iter().flatten());
        has_more
    }

    async fn step(
        &self,
        kind: Kind,
        log: &Arc<[u8]>,
        version: Option<u64>,
        seen: Option<Seen>,
    ) -> Result<Option<Seen>> {
        if let Some(Seen::Backlog(backlog)) = seen {
            return Ok(self.run_expiries(log, Some(backlog)).await?.map(Seen::Backlog));
        }
        let due_ms = self.first_due_ms(log).await?;
        let backlog = match kind {
            _ if due_ms > self.now_ms => None,
            Kind::Outbox => self.run_outboxes(log).await.map(|()| None)?,
            Kind::Expiry => self.run_expiries(log, None).await?,
        };
        Ok(backlog.map(Seen::Backlog).or(version.map(|version| Seen::FirstDue { version, due_ms })))
    }

    /// Returns the time of the first timer of `log`.
    async fn first_due_ms(&self, log: &Arc<[u8]>) -> Result<u64> {
        let logs = self.store.change_logs();
        if !logs.open_timers(log).await? {
            return Ok(u64::MAX);
        }
        let cache = logs.timer_cache(log);
        let page = Rows::new(self.store.rows(), log).scan(&Scan::prefix([TIMERS]).limit(1)).await?;
        if let Some(cache) = cache {
            expiry_timers::note_timers(self.store, cache, !page.is_empty());
        }
        Ok(page.rows().next().map_or(u64::MAX, |row| {
            let time = row.clustering.get(1..).and_then(<[u8]>::first_chunk);
            time.map_or(0, |time| u64::from_be_bytes(*time))
        }))
    }

    /// Returns the scan of the due timers from the key `start` on.
    fn due_from(&self, start: Vec<u8>) -> Scan {
        let end = end_of(self.now_ms).max(start.clone());
        Scan::range((Bound::Included(start), Bound::Excluded(end))).limit(PAGE_TIMERS)
    }

    /// Continues `scan` up to the next page that has timers of this kind, and returns those. `scan` is `None` at the end.
    async fn next_page(&self, log: &[u8], scan: &mut Option<Scan>, kind: Kind) -> Result<Vec<Due>> {
        let mut timers = Vec::new();
        while timers.is_empty()
            && let Some(current) = scan.take()
        {
            let page = Rows::new(self.store.rows(), log).scan(&current).await?;
            let rows = page.rows().filter(|row| Kind::of(row.clustering) == kind);
            timers.extend(rows.map(|row| (row.clustering.to_vec(), row.value.into())));
            *scan = page.resume.map(|token| current.resume(token));
            yield_now().await;
        }
        Ok(timers)
    }

    /// Runs the oldest page of due expiry timers, and the newest, so that a key that expires after many others doesn't wait for
    /// them all. Returns the position if there may be more.
    async fn run_expiries(
        &self,
        log: &Arc<[u8]>,
        from: Option<Backlog>,
    ) -> Result<Option<Backlog>> {
        let (oldest, newest) = match from {
            Some(Backlog { last, now_ms }) => ([last, vec![0]].concat(), end_of(now_ms)),
            None => (vec![TIMERS], vec![TIMERS]),
        };
        let mut rest = Some(self.due_from(oldest));
        let timers = self.next_page(log, &mut rest, Kind::Expiry).await?;
        let Some((last, _)) = timers.last() else { return Ok(None) };
        expiry_timers::run(self.store, log, &timers).await?;
        if rest.is_none() {
            return Ok(None);
        }
        let newest = self
            .next_page(log, &mut Some(self.due_from(newest).descending()), Kind::Expiry)
            .await?;
        if !newest.is_empty() {
            expiry_timers::run(self.store, log, &newest).await?;
        }
        Ok(Some(Backlog { last: last.clone(), now_ms: self.now_ms }))
    }

    async fn run_outboxes(&self, log: &Arc<[u8]>) -> Result<()> {
        let mut rest = Some(self.due_from(vec![TIMERS]));
        while rest.is_some() {
            let timers = self.next_page(log, &mut rest, Kind::Outbox).await?;
            let running = iter(timers).map(|(key, name)| self.run_outbox(log, key, name));
            running.buffer_unordered(CONCURRENCY).count().await;
        }
        Ok(())
    }

    async fn run_outbox(&self, log: &Arc<[u8]>, key: Vec<u8>, name: Arc<[u8]>) -> Result<()> {
        let (_slot, store, mut earliest_ms) = (self.slots.acquire().await, self.store, 0);
        if store.change_logs().log_of(&name).as_ref() == Some(log)
            && let Some(data_type) = remnants::type_at(store, &name).await?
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
