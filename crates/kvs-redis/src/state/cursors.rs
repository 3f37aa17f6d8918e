//! The positions of the key listings that this node is serving.

use std::collections::BTreeMap;

use kvs::Database;
use kvs::entities::Place;
use kvs::env::Env;
use parking_lot::Mutex;

/// The number of bits in a token.
pub(crate) const TOKEN_BITS: u32 = 36;
/// The maximum number of remembered `SCAN` positions, of at most 1 KiB each. Beyond it the oldest one is forgotten.
const POSITIONS_MAX: usize = 4_096;

/// Where each `SCAN` and the next `RANDOMKEY` continue.
pub(crate) struct Cursors {
    scans: Mutex<Scans>,
    /// For each database, the key after which the next `RANDOMKEY` starts.
    pub(crate) random_after: Mutex<BTreeMap<Database, Vec<u8>>>,
}

struct Scans {
    positions: BTreeMap<u64, (Database, Place)>,
    last_token: u64,
}

impl Cursors {
    pub(crate) fn new(env: &Env) -> Self {
        // A random start tells this node's tokens from those of other nodes and of earlier runs.
        let last_token = env.random.next_u64() % (1 << (TOKEN_BITS - 1));
        let scans = Mutex::new(Scans { positions: BTreeMap::new(), last_token });
        Self { scans, random_after: Mutex::default() }
    }

    /// Stores a scan's position, and returns its token.
    pub(crate) fn remember(&self, database: Database, place: Place) -> u64 {
        let Scans { positions, last_token } = &mut *self.scans.lock();
        if positions.len() >= POSITIONS_MAX {
            positions.pop_first();
        }
        *last_token = (*last_token + 1) % (1 << TOKEN_BITS);
        positions.insert(*last_token, (database, place));
        *last_token
    }

    /// Removes and returns the position with this token, if it is one in `bucket` of `database`.
    pub(crate) fn take(&self, token: u64, database: Database, bucket: u32) -> Option<Place> {
        let (found, place) = self.scans.lock().positions.remove(&token)?;
        (found == database && place.part == bucket).then_some(place)
    }
}
