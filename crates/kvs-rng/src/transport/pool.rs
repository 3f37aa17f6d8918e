//! The connection pool: one lazily opened connection per address and channel, with backoff after failures.
//!
//! An open connection is pinged, so the pool closes those that are idle. Otherwise the traffic of an idle node would grow
//! with the ring.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::env::{Env, spawn};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};

use super::client::{Client, End};
use super::error::{ConnectError, Reason};
use super::handshake::Channel;
use crate::scheduling::SchedulingDelay;

/// The maximum number of pool entries.
const SLOTS_MAX: usize = 4096;
/// How long a call waits for a connection to an address that failed last time.
const PROBE_WAIT: Duration = Duration::from_millis(200);

/// Returns after how many checks an unused connection is closed. There are two checks per keep-alive period. A bulk transfer
/// hardly notices a handshake, and anti-entropy opens a bulk connection to every peer each minute.
fn idle_checks_max(channel: Channel) -> u32 {
    match channel {
        Channel::Control => 10,
        Channel::Bulk => 1,
    }
}

/// Opens connections.
#[async_trait]
pub(super) trait Dial: Send + Sync + 'static {
    async fn dial(&self, address: SocketAddr, channel: Channel) -> Result<Client, ConnectError>;
}

/// Exponential backoff with jitter.
#[derive(Clone, Copy, Debug)]
pub(super) struct BackOff {
    pub(super) min: Duration,
    pub(super) max: Duration,
}

impl BackOff {
    /// Returns the delay after `failures` consecutive failures, between half and all of the nominal delay.
    fn pause(&self, failures: u32, random: u64) -> Duration {
        let doubled = self.min.saturating_mul(1 << failures.saturating_sub(1).min(20));
        let full = doubled.min(self.max);
        let share = (random % 1024) as u32;
        full / 2 + full / 2 * share / 1024
    }
}

pub(super) struct Pool {
    dial: Arc<dyn Dial>,
    env: Env,
    back_off: BackOff,
    delay: SchedulingDelay,
    slots: Mutex<Slots>,
}

#[derive(Default)]
struct Slots {
    table: BTreeMap<(SocketAddr, Channel), Arc<Slot>>,
    closed: bool,
    /// The number of [renewals](Pool::renew).
    generation: u64,
}

/// Avoids tokio's `watch` channel, which wakes waiters in random order and would make simulations nondeterministic.
#[derive(Default)]
struct Slot {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Clone, Default)]
enum State {
    /// No attempt was made yet, or the last connection closed gracefully.
    #[default]
    Idle,
    /// A task is connecting, after `failures` consecutive failures.
    Connecting {
        failures: u32,
    },
    Ready(Arc<Client>),
    Failed {
        failures: u32,
        until: Instant,
        error: ConnectError,
    },
}

impl State {
    /// Updates the state if the connection has closed.
    fn refresh(&mut self) {
        if let Self::Ready(client) = self
            && let Some(End { broken, reason }) = client.end()
        {
            *self = if broken {
                // Reconnect immediately, but let calls wait only briefly, because the peer may be dead.
                let error = ConnectError::Broken(reason);
                Self::Failed { failures: 0, until: Instant::now(), error }
            } else {
                Self::Idle
            };
        }
    }

    /// Counts a check, and takes the connection if more than `checks_max` have passed since its last use.
    fn take_idle(&mut self, checks_max: u32) -> Option<Client> {
        self.refresh();
        let Self::Ready(client) = self else { return None };
        // Each caller holds a reference until its call has finished.
        let is_in_use = Arc::strong_count(client) > 1;
        if client.count_idle_check(is_in_use) <= checks_max {
            return None;
        }
        let Self::Ready(client) = std::mem::take(self) else { return None };
        Arc::into_inner(client)
    }
}

impl Pool {
    pub(super) fn new(
        dial: Arc<dyn Dial>,
        env: Env,
        back_off: BackOff,
        delay: SchedulingDelay,
    ) -> Self {
        Self { dial, env, back_off, delay, slots: Mutex::default() }
    }

    /// Returns the connection to `address`, and opens it if necessary. Gives up at `deadline`.
    pub(super) async fn connection(
        self: &Arc<Self>,
        address: SocketAddr,
        channel: Channel,
        timeout: Duration,
        deadline: Instant,
    ) -> Result<Arc<Client>, Reason> {
        let slot = self.slot(address, channel)?;
        if let State::Ready(client) = &*slot.state.lock()
            && client.end().is_none()
        {
            return Ok(client.clone());
        }
        let mut patience = (deadline, Reason::Deadline(timeout));
        loop {
            let mut changed = std::pin::pin!(slot.changed.notified());
            changed.as_mut().enable();
            self.connect_if_due(&slot, address, channel);
            let state = slot.state.lock().clone();
            match state {
                State::Ready(client) => return Ok(client),
                State::Failed { until, error, .. } => {
                    let retry = until.saturating_duration_since(Instant::now());
                    return Err(Reason::Unreachable { error, retry });
                }
                State::Connecting { failures } if failures > 0 => {
                    let wait = self.delay.stretch(PROBE_WAIT);
                    let probe = Instant::now() + wait;
                    if probe < patience.0 {
                        let error = ConnectError::Timeout(wait);
                        let retry = Duration::ZERO;
                        patience = (probe, Reason::Unreachable { error, retry });
                    }
                }
                State::Connecting { .. } | State::Idle => {}
            }
            if timeout_at(patience.0, changed).await.is_err() {
                return Err(patience.1);
            }
        }
    }

    /// Returns whether the last attempt to connect to `address` failed.
    pub(super) fn has_failed(&self, address: SocketAddr, channel: Channel) -> bool {
        let slot = self.slots.lock().table.get(&(address, channel)).cloned();
        slot.is_some_and(|slot| {
            let mut state = slot.state.lock();
            state.refresh();
            matches!(
                *state,
                State::Failed { failures: 1.., .. } | State::Connecting { failures: 1.. }
            )
        })
    }

    /// Starts connecting unless there is a connection or a backoff. A separate task connects, so that it continues if
    /// the caller is cancelled.
    fn connect_if_due(self: &Arc<Self>, slot: &Arc<Slot>, address: SocketAddr, channel: Channel) {
        {
            let mut state = slot.state.lock();
            state.refresh();
            let failures = match &*state {
                State::Idle => 0,
                State::Failed { failures, until, .. } if *until <= Instant::now() => failures + 1,
                _ => return,
            };
            *state = State::Connecting { failures };
        }
        let (pool, slot) = (self.clone(), slot.clone());
        spawn(async move {
            let generation = pool.slots.lock().generation;
            let dialed = pool.dial.dial(address, channel).await;
            pool.connected(&slot, dialed, generation);
        });
    }

    fn connected(&self, slot: &Slot, dialed: Result<Client, ConnectError>, generation: u64) {
        {
            let slots = self.slots.lock();
            let mut state = slot.state.lock();
            let before = if let State::Connecting { failures } = *state { failures } else { 0 };
            *state = match dialed {
                _ if generation != slots.generation => State::Idle,
                Ok(client) => {
                    if slots.closed {
                        client.close();
                    }
                    State::Ready(Arc::new(client))
                }
                Err(error) => {
                    // A broken connection has already counted as one failure, without a delay.
                    let failures = before.max(1);
                    let pause = self.back_off.pause(failures, self.env.random.next_u64());
                    State::Failed { failures, until: Instant::now() + pause, error }
                }
            };
        }
        slot.changed.notify_waiters();
    }

    fn slot(&self, address: SocketAddr, channel: Channel) -> Result<Arc<Slot>, Reason> {
        let mut slots = self.slots.lock();
        if slots.closed {
            return Err(Reason::ShuttingDown);
        }
        if let Some(slot) = slots.table.get(&(address, channel)) {
            return Ok(slot.clone());
        }
        if slots.table.len() >= SLOTS_MAX {
            slots.table.retain(|_, slot| {
                let mut state = slot.state.lock();
                state.refresh();
                matches!(*state, State::Ready(_) | State::Connecting { .. })
            });
        }
        if slots.table.len() >= SLOTS_MAX {
            return Err(Reason::Busy { what: "peers", limit: SLOTS_MAX });
        }
        let slot = Arc::new(Slot::default());
        slots.table.insert((address, channel), slot.clone());
        Ok(slot)
    }

    /// Closes idle connections, until the pool is dropped.
    pub(super) async fn close_idle(pool: Weak<Self>, keep_alive: Duration) {
        loop {
            sleep(keep_alive / 2).await;
            let Some(pool) = pool.upgrade() else { return };
            for ((_, channel), slot) in &pool.slots.lock().table {
                if let Some(client) = slot.state.lock().take_idle(idle_checks_max(*channel)) {
                    spawn(client.retire(keep_alive));
                }
            }
        }
    }

    /// Makes new calls use new connections. Each old connection closes once its last call has finished.
    pub(super) fn renew(&self) {
        let mut slots = self.slots.lock();
        slots.generation += 1;
        for slot in slots.table.values() {
            let mut state = slot.state.lock();
            if !matches!(*state, State::Connecting { .. }) {
                *state = State::Idle;
            }
        }
    }

    /// Closes all connections, fails their calls, and rejects new ones.
    pub(super) fn close(&self) {
        let table = {
            let mut slots = self.slots.lock();
            slots.closed = true;
            std::mem::take(&mut slots.table)
        };
        for slot in table.values() {
            if let State::Ready(client) = &*slot.state.lock() {
                client.close();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_to_the_longest_and_differ() {
        let back_off = BackOff { min: Duration::from_millis(100), max: Duration::from_secs(2) };
        for (failures, full) in
            [(1, 100), (2, 200), (3, 400), (6, 2000), (40, 2000), (u32::MAX, 2000)]
        {
            let pause = |random| back_off.pause(failures, random).as_millis();
            assert_eq!(pause(0), full / 2, "{failures}");
            assert!((full * 9 / 10..=full).contains(&pause(1023)), "{failures}");
        }
    }
}
