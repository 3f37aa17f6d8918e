//! A model of transactions across buckets: two-phase locking and two-phase commit over the buckets' logs.
//!
//! This is a specification, and runs no production code. It treats each bucket's log as correct, which [`logs`](crate::logs) checks.
//!
//! One bucket of a transaction is its *home*, whose owner coordinates. Each other bucket is a *branch*.
//!
//! 1. **Lock.** The coordinator locks the keys in the order of their buckets. A branch holds its lock under a lease.
//! 2. **Prepare.** Each branch commits an *intent* with its finished row. Its lock then no longer expires.
//! 3. **Decide.** Home commits its own row and a *decision* in one entry, and the client gets its reply.
//! 4. **Finish.** Each branch writes its row and deletes its intent in one entry, and unlocks.
//! 5. **Forget.** Home deletes the decision.
//!
//! A branch with an intent may ask home at any time. Without a decision, home tells it to abort. A read-only transaction writes no
//! entries: each owner only confirms its ownership and its lock. A transaction with a hot key at home skips step 1: each branch
//! locks and prepares at once, and home locks last.
//!
//! Each bucket has one key, whose row counts the writes of each transaction. The network loses, delays and repeats messages. A
//! failover may lose the entries that weren't committed, and a power failure those that weren't synced. A deposed owner can't commit
//! or confirm anything, so it appears only where a rule for confirmations is disabled. `checks.rs` has the properties.
//!
//! The model leaves out idempotency keys, `WATCH`, sessions, listings, expiry, flushes, blocked writes and actions of an operator. It
//! assumes that stamps respect causality, and that no power failure occurs during a backup.

#![expect(clippy::indexing_slicing, reason = "the indexes are those of buckets and transactions")]

mod branch;
mod bucket;
mod checks;
mod coordinator;
mod message;
mod rules;
mod scenarios;
mod setting;
mod world;

pub use rules::Rules;
pub use scenarios::TRANSACTIONS;
pub use setting::Setting;
pub use world::World;
