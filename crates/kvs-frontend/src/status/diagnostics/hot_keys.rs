//! Estimates the request rates of this node's hottest keys.
//!
//! Requests are sampled at random, at a rate that yields about a thousand samples a second. Every other request costs one
//! thread-local random number. A sample counts for all the requests that it stands for, and counts decay exponentially.
//! When the table is full, its colder half is dropped, as in the Misra–Gries family of heavy-hitter sketches. So the rate
//! of a key that is rarely used may be too low, or missing.

use std::cell::Cell;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};

use kvs::Database;
use kvs::limits::PARTITION_BYTES_MAX;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::status::top::KEYS_MAX;

/// The number of samples per second above which fewer requests are sampled.
const SAMPLES_PER_SECOND: u64 = 1_000;
/// At least one in this many requests is sampled.
const INTERVAL_MAX: u64 = 1 << 16;
/// The number of keys of one request that are counted.
const KEYS_PER_REQUEST_MAX: usize = 128;
/// The time in which a count decays to 1/e.
const DECAY_SECONDS: f64 = 10.0;
/// A key whose count has decayed to this is forgotten.
const COUNT_MIN: f64 = 0.05;

/// Stored names with their requests per second.
pub(super) type KeyRates = Vec<(Vec<u8>, f64)>;

pub struct Sampler {
    /// One in this many requests is sampled. It is a power of two.
    interval: AtomicU64,
    sketch: Mutex<Sketch>,
}

struct Sketch {
    /// The decayed request counts, by stored name.
    counts: HashMap<Vec<u8>, f64>,
    /// The seconds before the last tick, decayed like the counts.
    window: f64,
    ticked: Instant,
    /// The samples since the last tick, and the requests that they stand for.
    samples: u64,
    requests: u64,
}

impl Default for Sampler {
    fn default() -> Self {
        let (counts, ticked) = (HashMap::new(), Instant::now());
        let sketch = Sketch { counts, window: 0.0, ticked, samples: 0, requests: 0 };
        Self { interval: AtomicU64::new(1), sketch: Mutex::new(sketch) }
    }
}

impl Sampler {
    /// Counts a request. `keys` is called only if the request is sampled.
    pub fn count<K>(&self, database: Database, keys: impl FnOnce() -> K)
    where
        K: IntoIterator<Item: AsRef<[u8]>>,
    {
        let interval = self.interval.load(Ordering::Relaxed);
        if random() & (interval - 1) != 0 {
            return;
        }
        for key in keys().into_iter().take(KEYS_PER_REQUEST_MAX) {
            // No such key exists.
            if key.as_ref().len() <= PARTITION_BYTES_MAX {
                self.add(database.qualify(key.as_ref()), interval);
            }
        }
    }

    fn add(&self, stored: Vec<u8>, requests: u64) {
        let mut sketch = self.sketch.lock();
        *sketch.counts.entry(stored).or_default() += requests as f64;
        if sketch.counts.len() >= 2 * KEYS_MAX {
            sketch.counts = hottest(sketch.counts.drain().collect()).into_iter().collect();
        }
        sketch.requests += requests;
        sketch.samples += 1;
        // A sudden rise in load can't wait for the next tick.
        if sketch.samples.is_multiple_of(SAMPLES_PER_SECOND) {
            self.interval.store((2 * requests).min(INTERVAL_MAX), Ordering::Relaxed);
        }
    }

    /// Decays the counts, and adapts the sampling to the load. Call it once a second.
    pub(super) fn tick(&self) {
        let mut sketch = self.sketch.lock();
        let seconds = sketch.ticked.elapsed().as_secs_f64();
        let decay = (-seconds / DECAY_SECONDS).exp();
        sketch.counts.retain(|_, count| {
            *count *= decay;
            *count > COUNT_MIN
        });
        let interval = sketch.requests.div_ceil(SAMPLES_PER_SECOND).clamp(1, INTERVAL_MAX);
        self.interval.store(interval.next_power_of_two(), Ordering::Relaxed);
        sketch.window = (sketch.window + seconds) * decay;
        (sketch.ticked, sketch.samples, sketch.requests) = (Instant::now(), 0, 0);
    }

    /// Returns the hottest keys, in no particular order.
    pub(super) fn rates(&self) -> KeyRates {
        let sketch = self.sketch.lock();
        let seconds = (sketch.window + sketch.ticked.elapsed().as_secs_f64()).max(1.0);
        hottest(sketch.counts.iter().map(|(key, count)| (key.clone(), count / seconds)).collect())
    }
}

/// Keeps the [`KEYS_MAX`] keys with the highest numbers.
fn hottest(mut keys: KeyRates) -> KeyRates {
    if keys.len() > KEYS_MAX {
        keys.select_nth_unstable_by(KEYS_MAX, |(_, one), (_, other)| other.total_cmp(one));
        keys.truncate(KEYS_MAX);
    }
    keys
}

/// Returns 32 bits from a linear congruential generator. A counter would miss keys that are used in a fixed rotation.
fn random() -> u64 {
    thread_local!(static STATE: Cell<u64> = const { Cell::new(0) });
    let next = STATE.get().wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
    STATE.set(next);
    next >> 32
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_hot_key_stands_out_among_many_and_cools_down() {
        let sampler = Sampler::default();
        let rate = || sampler.rates().into_iter().find(|(key, _)| key == b"hot").map(|it| it.1);
        let next_second = async || {
            tokio::time::advance(Duration::from_secs(1)).await;
            sampler.tick();
        };
        for second in 0..10 {
            for n in 0..40_000 {
                let key = || if n % 4 == 0 { "hot".to_owned() } else { format!("{second}/{n}") };
                sampler.count(Database::ZERO, || [key()]);
            }
            let (samples, keys) = {
                let sketch = sampler.sketch.lock();
                (sketch.samples, sketch.counts.len())
            };
            assert!(samples < 6 * SAMPLES_PER_SECOND && keys < 2 * KEYS_MAX, "{samples}, {keys}");
            next_second().await;
        }
        assert!(rate().is_some_and(|rate| (8_500.0..11_500.0).contains(&rate)), "{:?}", rate());
        for _ in 0..180 {
            next_second().await;
        }
        assert_eq!((rate(), sampler.interval.load(Ordering::Relaxed)), (None, 1));
    }
}
