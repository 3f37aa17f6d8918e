//! Copy-on-write snapshots of single entities, from which a local store serves the pages of a stream.
//!
//! Before a write replaces a row of a pinned entity, it saves the old value in the entity's newest pin. A reader lays the
//! values of its own pin and of all later ones over the current rows, and the oldest value of each row counts. So the cost of
//! a write doesn't depend on the number of readers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::env::Clock;
use crate::error::{DbaError, Outcome, Result};
use crate::memory::Pool;
use crate::scan::{Range, is_empty};

/// A row's value, or `None` if the row didn't exist.
type Row = Option<Vec<u8>>;
/// Rows by clustering key.
type Rows = BTreeMap<Vec<u8>, Row>;

/// A pin that isn't [retained](Pins::retain) expires after this long without a read.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// The approximate memory overhead of a saved row.
const OVERHEAD: usize = 64;

/// The pinned snapshots of a store. Data types use them through [`Rows::snapshot`](crate::entity::Rows::snapshot).
pub struct Pins {
    clock: Arc<dyn Clock>,
    /// Spares writes the lock while nothing is pinned.
    is_any: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The pins of each entity by id, and so oldest first.
    entities: BTreeMap<Arc<[u8]>, BTreeMap<u64, Pin>>,
    names: BTreeMap<u64, Arc<[u8]>>,
    last_id: u64,
    /// The size of all saved rows.
    bytes: usize,
    swept: Duration,
}

struct Pin {
    /// The old values of the rows that were replaced while no later pin existed.
    saved: Rows,
    /// The time of the last read, or `None` if the pin is retained.
    used: Option<Duration>,
}

fn size(key: &[u8], row: &Row) -> usize {
    OVERHEAD + key.len() + row.as_ref().map_or(0, Vec::len)
}

impl State {
    fn newest(&mut self, name: &[u8]) -> Option<&mut Pin> {
        self.entities.get_mut(name)?.values_mut().next_back()
    }

    /// Removes a pin. The one before it takes over the rows that it lacks.
    fn release(&mut self, id: u64) {
        let Some(name) = self.names.remove(&id) else { return };
        let Some(pins) = self.entities.get_mut(&name) else { return };
        let saved = pins.remove(&id).map(|pin| pin.saved).unwrap_or_default();
        let mut earlier = pins.range_mut(..id).next_back().map(|(_, pin)| &mut pin.saved);
        for (key, row) in saved {
            match &mut earlier {
                Some(earlier) if !earlier.contains_key(&key) => drop(earlier.insert(key, row)),
                _ => self.bytes -= size(&key, &row),
            }
        }
        if pins.is_empty() {
            self.entities.remove(&name);
        }
    }

    /// Releases the idle pins, and then the oldest ones until the saved rows fit in `bytes_max`.
    fn trim(&mut self, now: Duration, bytes_max: usize) {
        if now.saturating_sub(self.swept) > IDLE_MAX / 4 {
            self.swept = now;
            let is_idle = |pin: &Pin| pin.used.is_some_and(|at| now.saturating_sub(at) > IDLE_MAX);
            let idle = self.entities.values().flatten().filter(|(_, pin)| is_idle(pin));
            for id in Vec::from_iter(idle.map(|(id, _)| *id)) {
                self.release(id);
            }
        }
        while self.bytes > bytes_max
            && let Some(oldest) = self.names.keys().next().copied()
        {
            self.release(oldest);
        }
    }
}

impl Pins {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, is_any: AtomicBool::new(false), state: Mutex::default() }
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state.lock();
        let result = change(&mut state);
        state.trim(self.clock.monotonic(), Pool::Snapshots.bytes());
        self.is_any.store(!state.names.is_empty(), Ordering::SeqCst);
        result
    }

    /// Pins the entity `name`, whose lock the caller holds. Its `header` is saved at once, because it can expire without a write.
    pub(crate) fn pin(&self, name: Arc<[u8]>, header: Row) -> u64 {
        self.change(|state| {
            state.last_id += 1;
            state.bytes += size(&[], &header);
            let saved = Rows::from([(Vec::new(), header)]);
            let pin = Pin { saved, used: Some(self.clock.monotonic()) };
            state.entities.entry(name.clone()).or_default().insert(state.last_id, pin);
            state.names.insert(state.last_id, name);
            state.last_id
        })
    }

    /// Keeps a pin however long it is idle, and releases it when the result is dropped.
    pub(crate) fn retain(self: &Arc<Self>, id: u64) -> Retained {
        let State { entities, names, .. } = &mut *self.state.lock();
        if let Some(pin) = names.get(&id).and_then(|name| entities.get_mut(name)?.get_mut(&id)) {
            pin.used = None;
        }
        Retained { pins: self.clone(), id }
    }

    /// Releases all pins, because rows change without being saved.
    pub(crate) fn release_all(&self) {
        self.change(|state| *state = State { last_id: state.last_id, ..State::default() });
    }

    /// Costs one atomic load while nothing is pinned. Otherwise it also releases idle pins, so that a reader that has vanished
    /// doesn't slow writes down for good.
    pub(crate) fn is_pinned(&self, name: &[u8]) -> bool {
        self.is_any.load(Ordering::SeqCst) && self.change(|state| state.entities.contains_key(name))
    }

    /// Returns whether a write must [save](Self::save) this row first.
    pub(crate) fn needs(&self, name: &[u8], key: &[u8]) -> bool {
        self.state.lock().newest(name).is_some_and(|pin| !pin.saved.contains_key(key))
    }

    /// Saves the result of reading a row that a write is about to replace. The caller holds the entity's lock.
    pub(crate) fn save(&self, name: &[u8], key: &[u8], row: Result<Row>) {
        self.change(|state| match row {
            Ok(row) => {
                // The newest pin may have been released during the read.
                if let Some(pin) = state.newest(name).filter(|pin| !pin.saved.contains_key(key)) {
                    let bytes = size(key, &row);
                    pin.saved.insert(key.to_vec(), row);
                    state.bytes += bytes;
                }
            }
            // The readers fail instead of the write, which may be about to replace a damaged row.
            Err(_) => {
                let ids = state.entities.get(name).into_iter().flat_map(BTreeMap::keys);
                Vec::from_iter(ids.copied()).into_iter().for_each(|id| state.release(id));
            }
        });
    }

    /// Returns the values that the rows in `range` had at the pin `id`, if they have changed since.
    pub(crate) fn replaced(&self, name: &[u8], id: u64, range: &Range) -> Result<Rows> {
        let mut state = self.state.lock();
        let pins = state.entities.get_mut(name).ok_or_else(released)?;
        let pin = pins.get_mut(&id).ok_or_else(released)?;
        pin.used = pin.used.map(|_| self.clock.monotonic());
        let mut rows = Rows::new();
        if !is_empty(range) {
            for (key, row) in pins.range(id..).flat_map(|(_, pin)| pin.saved.range(range.clone())) {
                rows.entry(key.clone()).or_insert_with(|| row.clone());
            }
        }
        Ok(rows)
    }
}

/// A guard that releases a pin when it is dropped.
pub(crate) struct Retained {
    pins: Arc<Pins>,
    id: u64,
}

impl Drop for Retained {
    fn drop(&mut self) {
        self.pins.change(|state| state.release(self.id));
    }
}

fn released() -> DbaError {
    let reason =
        "the snapshot is gone, because too many rows changed or a restore ran; start again";
    let (operation, outcome) = ("snapshot read", Outcome::NotApplied);
    DbaError::Ring { operation, reason: reason.to_owned(), outcome, is_retryable: false }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::Env;

    #[test]
    fn a_write_to_any_entity_releases_an_abandoned_pin() {
        let (env, clock) = Env::manual(0, 7);
        let pins = Pins::new(env.clock);
        pins.pin(Arc::from(*b"e"), None);
        clock.advance(2 * IDLE_MAX);
        assert!(!pins.is_pinned(b"other") && !pins.is_any.load(Ordering::SeqCst));
    }

    #[test]
    fn the_oldest_pin_is_released_when_the_saved_rows_exceed_their_memory() {
        let pins = Pins::new(Env::manual(0, 7).0.clock);
        let id = pins.pin(Arc::from(*b"e"), None);
        pins.save(b"e", b"a", Ok(Some(vec![1])));
        pins.state.lock().trim(Duration::ZERO, 0);
        assert!(pins.replaced(b"e", id, &crate::scan::EVERYTHING).is_err());
        assert!(pins.state.lock().bytes == 0 && !pins.is_pinned(b"e"));
    }
}
