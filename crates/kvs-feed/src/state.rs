//! The state in a feed's header, and the row keys that depend on it.

use kvs_core::entity::header;
use kvs_core::entity::lifecycle::{KeyRange, prefix_range};
use kvs_core::env::Env;
use kvs_core::internal::binary;
use kvs_core::{DbaError, Op, Result, Value};
use serde::{Deserialize, Serialize};

use crate::entry::{self, Eid, entry_key};
use crate::item::EntryStamp;
use crate::log::LogBounds;
use crate::range::Span;
use crate::retention::Retention;

pub(crate) const TYPE: &str = "feed";

/// Every this many adds, a feed with a retention deletes its trimmed entries.
const TRIM_INTERVAL: u64 = 256;

/// The prefix of a typed value of schema version 2.
const VERSION_2: [u8; 2] = [0x01, 0x02];
/// An upper bound on the size of an encoded state.
const STATE_BYTES_MAX: usize = 160;

/// The width of an epoch and of a generation, which fits into a varint of four bytes.
const ID_BITS: u32 = 28;

/// The tag of the rows under a generation.
const GENERATION: u8 = 0x12;
const KEY: u8 = 0x01;
const RECORD: u8 = 0x02;
const REVISION: u8 = 0x03;

/// The state in a feed's header. Version 1 stores only `last`, `len` and `floor`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct State {
    pub(crate) retention: Retention,
    /// The id of the most recently added entry.
    pub(crate) last: u64,
    /// The number of entries above the floor.
    pub(crate) len: u64,
    /// All entries up to and including this id are removed.
    pub(crate) floor: u64,
    /// The floor after the last trim. Removing the oldest entry raises only `floor`, because the log reports that.
    pub(crate) trimmed: u64,
    /// The rows of all entries up to and including this id are deleted.
    pub(crate) swept: u64,
    /// The time of the most recently added entry; 0 if it has none.
    pub(crate) time_ms: u64,
    /// The time from which entries without a time age. It is never later than another entry's time.
    pub(crate) untimed_ms: u64,
    /// Identifies the feed's history; see [`FeedPosition`](crate::FeedPosition).
    pub(crate) epoch: u64,
    /// Sets the feed's key and log rows apart from those of a deleted feed. 0 in version 1.
    generation: u32,
    /// Whether any entry has ever had a key.
    pub(crate) has_keys: bool,
    pub(crate) log: LogBounds,
    #[serde(skip)]
    pub(crate) expires_at_ms: Option<u64>,
}

impl State {
    /// Decodes the header of the feed `name`. A feed without a header is empty.
    pub(crate) fn read(name: &[u8], header: Option<&[u8]>) -> Result<Self> {
        let Some(header) = header else { return Ok(Self::default()) };
        let (bytes, expires_at_ms) = header::read_bytes(header, name, TYPE)?;
        let state = match bytes.strip_prefix(&VERSION_2).map(binary::take) {
            Some(Ok((state, []))) => state,
            Some(_) => return Err(DbaError::decode("feed header", "it is damaged")),
            None => Self::from_version_1(Value::from_bytes(bytes)?),
        };
        Ok(Self { expires_at_ms, ..state })
    }

    /// Decodes the header of a feed with a retention. It is fast for all other headers, because every add calls it.
    pub(crate) fn with_retention(header: &[u8]) -> Option<Self> {
        let (bytes, _) = header::read_bytes(header, b"", TYPE).ok()?;
        bytes.strip_prefix(&VERSION_2).filter(|state| !state.starts_with(&[0, 0]))?;
        Self::read(b"", Some(header)).ok()
    }

    /// Any change through an entity store upgrades the feed. So the counters identify its history, and an epoch that is
    /// derived from them keeps positions valid across the upgrade.
    fn from_version_1((last, len, floor): (u64, u64, u64)) -> Self {
        let mix =
            |hash: u64, n: u64| (hash.rotate_left(32) ^ n).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        let epoch = ([last, len, floor].into_iter().fold(1, mix) >> (64 - ID_BITS)).max(1);
        Self { last, len, floor, trimmed: floor, epoch, ..Self::default() }
    }

    pub(crate) fn header(&self) -> Result<Vec<u8>> {
        let header = if self.is_upgraded() {
            let mut buffer = [0; STATE_BYTES_MAX];
            let bytes = binary::to_slice(&(VERSION_2, self), &mut buffer);
            header::encode_bytes(
                TYPE,
                bytes.map_err(|error| DbaError::encode("feed header", error))?,
            )?
        } else {
            header::encode(TYPE, &(self.last, self.len, self.floor))?
        };
        Ok(header::with_expiry(header, self.expires_at_ms))
    }

    pub(crate) fn is_upgraded(&self) -> bool {
        self.generation != 0
    }

    /// Switches to version 2. The existing rows stay as they are.
    pub(crate) fn upgrade(&mut self, env: &Env) {
        if self.is_upgraded() {
            return;
        }
        self.generation = random_id(env);
        if self.epoch == 0 {
            self.epoch = random_id(env).into();
        }
        if self.len > 0 {
            self.untimed_ms = env.clock.now_ms();
        }
    }

    /// Starts a new history, in a copy that has replaced all rows under its name.
    pub(crate) fn renew_epoch(&mut self, env: &Env) {
        self.epoch = random_id(env).into();
    }

    /// Starts a new history, in a copy.
    pub(crate) fn fork(&mut self, env: &Env) {
        self.fork_with(|| random_id(env));
    }

    /// Like [`fork`](Self::fork), with ids from `new_id`.
    pub(crate) fn fork_with(&mut self, new_id: impl Fn() -> u32) {
        self.epoch = new_id().into();
        // The replaced feed may have left entries below the floor.
        self.swept = 0;
        // An earlier copy may have left rows under this generation, outside the range that this copy has replaced.
        if !self.has_generation_rows() {
            self.generation = new_id();
        }
    }

    /// Counts a new entry, and returns the write of its row.
    pub(crate) fn add(&mut self, value: &[u8], key: Option<&str>, now_ms: u64) -> Result<Op> {
        let value = if self.is_upgraded() {
            self.advance_time(now_ms);
            entry::encode((Some(self.time_ms), 1, key), value)?
        } else {
            entry::check_value(value)?;
            value.to_vec()
        };
        self.last += 1;
        self.len += 1;
        Ok(Op::Put { clustering: entry_key(Eid(self.last)), value })
    }

    /// Sets the time of the next entry. The clock may be behind that of the previous owner.
    pub(crate) fn advance_time(&mut self, time_ms: u64) {
        self.time_ms = self.time_ms.max(time_ms);
        self.untimed_ms = self.untimed_ms.min(self.time_ms);
    }

    /// Raises the floor above `removed` entries.
    pub(crate) fn trim(&mut self, floor: u64, removed: u64) {
        if floor > self.floor {
            (self.floor, self.trimmed, self.len) = (floor, floor, self.len.saturating_sub(removed));
        }
    }

    /// Returns the ids that entries may have.
    pub(crate) fn span(&self) -> Span {
        Span { after: self.floor, through: self.last }
    }

    /// Returns an upper bound on the entries' stamps.
    pub(crate) fn newest(&self) -> EntryStamp {
        EntryStamp { time_ms: self.time_ms, eid: Eid(self.last) }
    }

    /// Returns whether an id above the floor has no entry.
    pub(crate) fn has_gaps(&self) -> bool {
        self.len != self.span().width()
    }

    /// Returns the number of entries beyond the retention's maximum.
    pub(crate) fn excess(&self) -> u64 {
        self.retention.max_entries.map_or(0, |max| self.len.saturating_sub(max))
    }

    /// Returns whether the write of the last `added` entries must also delete trimmed ones.
    pub(crate) fn is_trim_due(&self, added: usize) -> bool {
        self.retention != Retention::default() && self.last % TRIM_INTERVAL < added as u64
    }

    /// Returns the rows that a copy needs. With key or log rows, the range also spans the entries that await a cleanup.
    pub(crate) fn live_rows(&self) -> KeyRange {
        let end = match self.has_generation_rows() {
            true => prefix_range(self.prefix()).end,
            false => entry_key(Eid(self.floor)),
        };
        entry_key(Eid(self.last))..end
    }

    fn has_generation_rows(&self) -> bool {
        self.has_keys || self.log.dropped < self.log.last
    }

    /// Returns the prefix of the rows under the feed's generation.
    pub(crate) fn prefix(&self) -> Vec<u8> {
        self.row(&[])
    }

    /// Returns the clustering key of the row that maps `key` to an id.
    pub(crate) fn key_row(&self, key: &str) -> Vec<u8> {
        self.row(&[&[KEY], key.as_bytes()])
    }

    /// Returns the clustering key of a log record.
    pub(crate) fn record_row(&self, number: u64) -> Vec<u8> {
        self.row(&[&[RECORD], &number.to_be_bytes()])
    }

    /// Returns the clustering key of the revision of `eid` that the log record `number` replaced.
    pub(crate) fn revision_row(&self, eid: Eid, number: u64) -> Vec<u8> {
        self.row(&[&[REVISION], &eid.0.to_be_bytes(), &number.to_be_bytes()])
    }

    fn row(&self, parts: &[&[u8]]) -> Vec<u8> {
        let mut key = vec![GENERATION];
        key.extend(self.generation.to_be_bytes());
        key.extend(parts.iter().copied().flatten());
        key
    }
}

/// Returns a random number that isn't 0.
fn random_id(env: &Env) -> u32 {
    ((env.random.next_u64() >> (64 - ID_BITS)) as u32).max(1)
}
