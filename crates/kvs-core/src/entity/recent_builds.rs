//! The entities that this node has recently [built](super::staging) or fenced.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A build counts as finished after this long without a step.
const IDLE_AFTER: Duration = Duration::from_secs(3);
/// How often an entity with one build after another is reported.
const PERIOD: Duration = Duration::from_secs(30);
/// Further entities are not tracked.
const NAMES_MAX: usize = 1_000;

/// A hint for handoffs, which would fail a build, and for the garbage collector, which should delete the replaced rows soon.
#[derive(Debug, Default)]
pub struct RecentBuilds(Mutex<BTreeMap<Arc<[u8]>, Times>>);

#[derive(Debug)]
struct Times {
    last_step: Instant,
    next_report: Instant,
}

impl RecentBuilds {
    /// Records a step on the entity `name`.
    pub fn record(&self, name: &Arc<[u8]>) {
        let (mut builds, now) = (self.0.lock(), Instant::now());
        if let Some(times) = builds.get_mut(name) {
            times.last_step = now;
        } else if builds.len() < NAMES_MAX {
            builds.insert(name.clone(), Times { last_step: now, next_report: now + PERIOD });
        }
    }

    /// Returns whether a build is running for a name that `matches`.
    pub fn is_running(&self, matches: impl Fn(&[u8]) -> bool) -> bool {
        self.0
            .lock()
            .iter()
            .any(|(name, times)| times.last_step.elapsed() < IDLE_AFTER && matches(name))
    }

    /// Returns the entities that probably have new garbage.
    pub fn take_finished(&self) -> Vec<Arc<[u8]>> {
        let (mut names, now) = (Vec::new(), Instant::now());
        self.0.lock().retain(|name, times| {
            let is_running = now - times.last_step < IDLE_AFTER;
            if !is_running || now >= times.next_report {
                times.next_report = now + PERIOD;
                names.push(name.clone());
            }
            is_running
        });
        names
    }
}
