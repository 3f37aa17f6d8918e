//! Slows down password guessing, across connections and ports.
//!
//! Two limits work together, and neither delays a right password:
//!
//! - **Pacing.** The replies to wrong passwords are spaced out, for each address and for the node. This slows a guesser who
//!   waits for them, however many connections it has.
//! - **A budget.** A guesser could take silence for a "no". So each address has a token bucket of wrong passwords for each user
//!   name. While it is empty, only credentials that have logged in from that address before are checked.
//!
//! The state is in tables of a fixed size, indexed by a keyed hash. Entries that collide share their limits.

use std::hash::{BuildHasher, Hash, RandomState};
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The time between the replies to one address, which is also the least delay of each.
const ADDRESS_INTERVAL_MS: u64 = 500;
/// The time between the replies of the node.
const NODE_INTERVAL_MS: u64 = 25;
/// The longest delay of a reply.
const DELAY_MAX_MS: u64 = 20_000;
/// The size of a token bucket, and the time in which it regains one token.
pub(super) const BUDGET: u64 = 1_000;
const REFILL_MS: u64 = 100;
/// The number of entries of each table.
const SLOTS: usize = 1 << 14;

/// A login that is being checked.
pub(super) struct Attempt {
    began_ms: u64,
    /// The keyed hashes of the address, of that with the user's name, and of both with the password.
    address: u64,
    account: u64,
    credentials: u64,
}

/// The recent logins at a node.
pub(super) struct Guesses {
    hasher: RandomState,
    /// The origin of all times.
    epoch: Instant,
    tables: Mutex<Tables>,
}

struct Tables {
    /// The time of the node's last scheduled reply.
    node_reply_ms: u64,
    /// For each address, the time of its last scheduled reply.
    reply_ms: Table,
    /// For each account, the time at which its token bucket is full again.
    refilled_ms: Table,
    /// The credentials that were accepted.
    accepted: Table,
}

struct Table(Vec<u64>);

impl Table {
    fn new() -> Self {
        Self(vec![0; SLOTS])
    }

    fn get(&self, hash: u64) -> u64 {
        self.0.get(hash as usize % SLOTS).copied().unwrap_or_default()
    }

    fn set(&mut self, hash: u64, value: u64) {
        if let Some(slot) = self.0.get_mut(hash as usize % SLOTS) {
            *slot = value;
        }
    }
}

impl Guesses {
    pub(super) fn new() -> Self {
        let [reply_ms, refilled_ms, accepted] = [(); 3].map(|()| Table::new());
        let tables = Mutex::new(Tables { node_reply_ms: 0, reply_ms, refilled_ms, accepted });
        Self { hasher: RandomState::new(), epoch: Instant::now(), tables }
    }

    pub(super) fn begin(&self, from: IpAddr, name: &[u8], password: &[u8]) -> Attempt {
        let address = self.hash(network_of(from));
        let account = self.hash((address, name));
        let credentials = self.hash((account, password));
        Attempt { began_ms: self.now_ms(), address, account, credentials }
    }

    /// Returns whether the password may be checked.
    pub(super) fn admits(&self, attempt: &Attempt) -> bool {
        let tables = self.tables.lock();
        tables.accepted.get(attempt.credentials) == attempt.credentials
            || tables.refilled_ms.get(attempt.account) + REFILL_MS
                <= attempt.began_ms + BUDGET * REFILL_MS
    }

    /// Returns whether the address was still waiting for the reply to a wrong password.
    pub(super) fn is_suspect(&self, attempt: &Attempt) -> bool {
        self.tables.lock().reply_ms.get(attempt.address) > attempt.began_ms
    }

    /// Records that the password was right. It refunds nothing, because a guesser may know another password.
    pub(super) fn accept(&self, attempt: &Attempt) {
        self.tables.lock().accepted.set(attempt.credentials, attempt.credentials);
    }

    /// Takes a token for a wrong password.
    pub(super) fn charge(&self, attempt: &Attempt) {
        let refilled_ms = &mut self.tables.lock().refilled_ms;
        let start_ms = refilled_ms.get(attempt.account).max(attempt.began_ms);
        refilled_ms.set(attempt.account, start_ms + REFILL_MS);
    }

    /// Returns the time at which a failed attempt gets its reply. It counts from the attempt's start, so that it doesn't
    /// reveal whether a slow hash was computed.
    pub(super) fn schedule_reply(&self, attempt: &Attempt) -> Instant {
        let (mut tables, began_ms) = (self.tables.lock(), attempt.began_ms);
        let after = |last_ms: u64, interval_ms: u64| {
            (last_ms.max(began_ms) + interval_ms).min(last_ms.max(began_ms + DELAY_MAX_MS))
        };
        let reply_ms = after(tables.reply_ms.get(attempt.address), ADDRESS_INTERVAL_MS);
        tables.reply_ms.set(attempt.address, reply_ms);
        tables.node_reply_ms = after(tables.node_reply_ms, NODE_INTERVAL_MS);
        self.epoch + Duration::from_millis(reply_ms.max(tables.node_reply_ms))
    }

    fn hash(&self, value: impl Hash) -> u64 {
        self.hasher.hash_one(value)
    }

    fn now_ms(&self) -> u64 {
        self.epoch.elapsed().as_millis() as u64
    }
}

/// Returns an IPv4 address, or the /64 network of an IPv6 address, because one host may use all of that.
fn network_of(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address => address,
    }
}
