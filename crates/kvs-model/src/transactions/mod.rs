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
//! A branch with an intent may ask home at any time. Without a decision, the answer is to abort. A read-only transaction
//! only confirms its leases in step 2. A transaction with a hot key at home skips step 1: each branch locks and prepares at once,
//! and home locks last.
//!
//! Each bucket has one key, whose row counts the writes of each transaction. The network loses, delays and repeats messages. Owners
//! fail, and a power failure takes the entries that weren't synced. `checks.rs` has the properties.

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
pub use world::{Step, World};
