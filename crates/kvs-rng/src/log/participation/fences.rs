//! Holds back the writers of entities while a large command reads or replaces them. Readers continue.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::{Batch, DbaError, Result};
use tokio::time::Instant;

use crate::rare_cell::RareCell;
use crate::scheduling::SchedulingDelay;

/// How long a fence lasts unless it is renewed, because its holder may have crashed.
const LEASE: Duration = Duration::from_secs(3);

/// A fence's holder and expiry.
type Fence = (u64, Instant);

/// The fences of this node's entities. A rejected writer is retried by its router.
#[derive(Default)]
pub(crate) struct Fences(RareCell<BTreeMap<Arc<[u8]>, Fence>>);

impl Fences {
    /// Sets or renews a fence. Returns `false` if it has another holder.
    pub(crate) fn set(&self, name: &Arc<[u8]>, holder: u64, delay: &SchedulingDelay) -> bool {
        let (mut fences, now) = (self.0.lock(), Instant::now());
        fences.retain(|_, (_, until)| *until > now);
        let is_free = fences.get(name).is_none_or(|(other, _)| *other == holder);
        if is_free {
            fences.insert(name.clone(), (holder, now + delay.stretch(LEASE)));
        }
        is_free
    }

    pub(crate) fn remove(&self, name: &[u8], holder: u64) {
        self.0.lock().retain(|fenced, (by, _)| (&**fenced, *by) != (name, holder));
    }

    /// Fails if `writes` change a fenced entity.
    pub(crate) fn check(&self, writes: &[(Arc<[u8]>, Batch)]) -> Result<()> {
        let changed = writes.iter().filter(|(_, batch)| batch.is_change());
        self.check_names(changed.map(|(name, _)| &**name))
    }

    /// Fails if one of these entities is fenced.
    pub(crate) fn check_names<'a>(&self, mut names: impl Iterator<Item = &'a [u8]>) -> Result<()> {
        let Some(mut fences) = self.0.lock_if_set() else { return Ok(()) };
        let now = Instant::now();
        fences.retain(|_, (_, until)| *until > now);
        if names.any(|name| fences.contains_key(name)) {
            return Err(DbaError::Fenced);
        }
        Ok(())
    }
}
