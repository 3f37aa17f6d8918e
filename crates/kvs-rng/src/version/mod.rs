//! Versions: causality of writes, siblings, and how they are resolved.
//!
//! # The problem
//! Any replica accepts writes at any time, even while isolated, and replicas later compare their states. If one write
//! has seen another, it *descends* from it and replaces it. If neither has seen the other, they are *concurrent*, and
//! dropping one would lose an acknowledged write. Clocks can't distinguish the two cases, because they differ between
//! nodes and the fastest would always win. Tracking causality can.
//!
//! # Dots and contexts
//! A replica gives each write that it accepts a unique [`Dot`], made of its node id and next counter. A
//! [`VersionVector`] holds the highest counter seen from each node. A key's [`Versions`] consist of the *siblings*, the
//! writes that haven't been superseded, and the *context*, the vector of all writes seen. The context also records
//! removals: a dot that it covers but that isn't a sibling was superseded.
//!
//! Two states can therefore be joined without coordination. A sibling is kept if both states have it, or if the other
//! state has never seen it:
//!
//! ```text
//!  replica A                               replica B
//!  {A/1 = milk}            ── sends ──▶    {A/1 = milk}
//!  {A/2 = eggs}  seen A≤2                  {B/1 = salt}  seen A≤1, B≤1
//!            └───────────────┬───────────────┘
//!            {A/2 = eggs, B/1 = salt}  seen A≤2, B≤1
//! ```
//!
//! Both writes had seen `A/1`, so `milk` is gone. Neither saw the other, so both are kept. A delete writes a
//! *tombstone*, whose context covers any stale copy that arrives later.
//!
//! ```
//! use std::time::Duration;
//!
//! use kvs_core::{Key, env::Env};
//! use kvs_rng::identity::NodeId;
//! use kvs_rng::version::{Dot, HybridClock, LastWriteWins, Resolver, Sibling, Versions};
//!
//! let (env, clock) = Env::manual(1_700_000_000_000, 1);
//! let stamps = HybridClock::new(&env, Duration::from_secs(60));
//! let (a, b) = (NodeId::new(&env), NodeId::new(&env));
//! let key = Key::from("cart");
//!
//! // Replica A takes a write and sends its state to replica B.
//! let mut at_a = Versions::default();
//! at_a.write(Sibling::new(Dot::new(a, 1), stamps.now(), "milk"), None)?;
//! let mut at_b = Versions::decode(&at_a.encode())?;
//!
//! // Then both take a write without hearing of each other.
//! at_a.write(Sibling::new(Dot::new(a, 2), stamps.now(), "eggs"), None)?;
//! clock.advance(Duration::from_secs(1));
//! at_b.write(Sibling::new(Dot::new(b, 1), stamps.now(), "salt"), None)?;
//!
//! // A join keeps both, in either order.
//! at_a.join(at_b.clone());
//! at_b.join(at_a.clone());
//! assert_eq!(at_a, at_b);
//! assert_eq!(at_a.siblings().len(), 2);
//!
//! // A reader can resolve them to one value ...
//! let now_ms = env.clock.now_ms();
//! let answer = LastWriteWins.resolve(&key, at_a.siblings(), now_ms);
//! assert_eq!(answer.value(), Some(&b"salt"[..]));
//!
//! // ... or read all of them and write a replacement.
//! let read = at_b.into_read(&key, now_ms);
//! assert_eq!(read.values.len(), 2);
//! let seen = kvs_rng::version::VersionVector::from_token(&read.token, &key)?;
//! at_a.write(Sibling::new(Dot::new(a, 3), stamps.now(), "eggs, salt"), Some(&seen))?;
//! assert_eq!(at_a.siblings().len(), 1);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Resolving
//! A read joins the states of several replicas, and a [`Resolver`] reduces them to one value. [`LastWriteWins`] uses
//! the [`Timestamp`]s of a [`HybridClock`], and [`Merge`] calls a user's function. Alternatively, the client gets a
//! [`Read`] with all values and a [`CausalToken`], which tells its next write what to supersede. A write without a
//! token supersedes all versions on its coordinating replica.
//!
//! # What is not handled here
//! The storage layer must allocate unique dots, store before sending, and collect tombstones. [`Versions`] lists its
//! obligations. A causal token is only as trustworthy as its client.

mod bytes;
mod clock;
mod digest;
mod dot;
mod format;
#[cfg(test)]
mod histories;
mod read;
mod resolver;
#[cfg(test)]
mod samples;
mod sibling;
mod timestamp;
mod token;
mod vector;
mod versions;

pub use clock::{AHEAD_MAX, ClockAhead, HybridClock};
pub use dot::Dot;
pub use format::SIBLINGS_READ_MAX;
pub use kvs_core::CausalToken;
pub use read::Read;
pub use resolver::{LastWriteWins, Merge, Resolved, Resolver};
pub use sibling::Sibling;
pub use timestamp::Timestamp;
pub use vector::{NODES_MAX, VectorError, VersionVector};
pub use versions::{MINTERS_MAX, SIBLINGS_BYTES_MAX, SIBLINGS_MAX, Versions, WriteError};
