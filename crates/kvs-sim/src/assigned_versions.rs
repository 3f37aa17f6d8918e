//! A record of every version that was ever assigned to a write, as observed on the disks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kvs_core::format::stored_key;
use kvs_core::{Key, RowKind};
use kvs_rng::version::{Dot, Versions};
use parking_lot::Mutex;

use crate::history::{self, Event, History, Id};

/// The length of the prefix before a replica row's stored key: its kind and its bucket.
const PREFIX: usize = 5;

/// A write that a coordinating replica has assigned a version to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mint {
    /// The event at which the write was first stored.
    pub at: Event,
    /// The write's precedence among concurrent writes: its timestamp's bits, then its dot.
    pub rank: (u64, Dot),
    /// The value's id, or `None` for a delete.
    pub id: Option<Id>,
    /// The expiry time, if any, in milliseconds since 1970 UTC.
    pub ends_ms: Option<u64>,
    /// Whether the coordinator's disk has lost data since.
    pub is_orphaned: bool,
}

/// All versioned writes by key, in the order of their assignment. Clones share them.
///
/// The checks need to know which of two writes was versioned later, and which wins if they are concurrent. Clients
/// can't see that, but the disks can: a write reaches its coordinator's disk before any other.
#[derive(Clone, Debug)]
pub struct Mints {
    history: History,
    seen: Arc<Mutex<Seen>>,
    /// The versions that one disk stored before any other.
    own: Arc<Mutex<BTreeSet<Dot>>>,
}

#[derive(Debug, Default)]
struct Seen {
    by_key: BTreeMap<Key, Vec<Mint>>,
    by_dot: BTreeMap<Dot, (Key, Option<Id>)>,
    doubles: Vec<String>,
}

impl Mints {
    /// Creates an empty record that takes its event numbers from `history`.
    pub fn new(history: History) -> Self {
        Self { history, seen: Arc::default(), own: Arc::default() }
    }

    /// Returns a handle for another disk.
    pub(crate) fn for_disk(self) -> Self {
        Self { own: Arc::default(), ..self }
    }

    /// Records that this handle's disk has lost data.
    pub(crate) fn orphan(&self) {
        let (mut seen, own) = (self.seen.lock(), self.own.lock());
        for mint in seen.by_key.values_mut().flatten() {
            mint.is_orphaned |= own.contains(&mint.rank.1);
        }
    }

    /// Observes a row that is being stored.
    pub(crate) fn see(&self, key: &[u8], value: &[u8]) {
        if key.first() != Some(&(RowKind::Replica as u8)) {
            return;
        }
        let Some(Ok((_, key))) = key.get(PREFIX..).map(stored_key::decode) else { return };
        let Ok(versions) = Versions::decode(value) else { return };
        let mut seen = self.seen.lock();
        for sibling in versions.siblings() {
            let id = sibling.value.as_deref().and_then(history::id_of);
            let named = (key.clone(), id);
            match seen.by_dot.get(&sibling.dot) {
                Some(known) if *known == named => {}
                Some(known) => {
                    let double = format!("{:?} names {known:?} and {named:?}", sibling.dot);
                    seen.doubles.push(double);
                }
                None => {
                    seen.by_dot.insert(sibling.dot, named);
                    let rank = (sibling.timestamp.to_bits(), sibling.dot);
                    let ends_ms = sibling.expires_at_ms;
                    let mint =
                        Mint { at: self.history.event(), rank, id, ends_ms, is_orphaned: false };
                    self.own.lock().insert(sibling.dot);
                    seen.by_key.entry(key.clone()).or_default().push(mint);
                }
            }
        }
    }

    /// Returns the versioned writes of each key.
    pub fn by_key(&self) -> BTreeMap<Key, Vec<Mint>> {
        self.seen.lock().by_key.clone()
    }

    /// Returns the dots that were assigned twice, which must be none.
    pub fn doubles(&self) -> Vec<String> {
        self.seen.lock().doubles.clone()
    }
}
