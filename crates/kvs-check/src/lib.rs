//! Consistency checks for recorded client histories.
//!
//! Clients call an entity (a register, a counter or a feed), and record each call's invocation time, response time and
//! result. Such a [`history`] is **linearizable** if each call can be assigned an instant between its invocation and
//! its response, so that executing the calls in that order gives the same results (Herlihy and Wing, *Linearizability:
//! A Correctness Condition for Concurrent Objects*, TOPLAS 1990). Linearizability is a local property, so each entity
//! is checked separately.
//!
//! - [`history`]: operations and their outcomes.
//! - [`model`]: the sequential specification of each entity.
//! - [`search`]: the search for a valid order. [`verdict`] is its result.
//! - [`record`]: histories of many entities as JSON Lines, which [`check`] verifies.
//! - [`session`]: the weaker guarantee for reads from any replica: reads are monotonic, and all clients see one order.
//! - [`board`]: the ranks, scores and periods of a leaderboard.
//! - [`appends`]: strict serializability of transactions over several keys.
//!
//! ```
//! use kvs_check::history::{Operation, Outcome};
//! use kvs_check::model::counter::{Command, Counter};
//! use kvs_check::{Limits, linearizable};
//!
//! let call = |client, invoked, returned, command, answer| Operation {
//!     client,
//!     invoked,
//!     returned: Some(returned),
//!     command,
//!     outcome: Outcome::Ok(answer),
//! };
//! let add = Command::Add { by: 1 };
//! // Concurrent calls may take effect in either order.
//! let history = [call(1, 0, 10, add, 2), call(2, 5, 15, add, 1)];
//! assert!(linearizable(Counter::default(), &history, Limits::default()).holds());
//! // But two equal results mean that one increment was lost.
//! let history = [call(1, 0, 10, add, 1), call(2, 5, 15, add, 1)];
//! assert!(linearizable(Counter::default(), &history, Limits::default()).is_violated());
//! ```

pub mod appends;
pub mod board;
pub mod history;
pub mod model;
pub mod record;
pub mod search;
pub mod session;
mod text;
pub mod verdict;

pub use record::check;
pub use search::{Limits, linearizable};
pub use text::Text;
pub use verdict::{Report, Verdict};
