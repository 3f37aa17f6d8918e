//! A model of one record during the rebalancing of its bucket and the garbage collection of its tombstones.
//!
//! There are four nodes, three of which hold the bucket. Writes are coordinated by the replica that assigns their
//! version. A separate coordinator reads, and may use any past layout. All decisions are made by production code:
//!
//! | decision | code |
//! |---|---|
//! | the write and read quorums | [`Layout::needed_to_write`], [`Layout::needed_to_read`] |
//! | whether a replica serves a request | [`Agreement::of`] |
//! | when a new replica has streamed enough | [`Layout::needed_to_receive`], [`Layout::is_copied`] |
//! | when a stage ends, and what comes next | [`Layout::next_steps`], [`Layout::apply_in_stages`] |
//! | whether a node that regains a bucket discards its old data | [`Layout::brings`] |
//! | whether a node can be removed without data loss | [`Layout::is_lost_with`] |
//! | what is garbage collected | [`Layout::collectable`], [`Collection::covers`](kvs_rng::layout::Collection::covers) |
//! | which write supersedes which | [`Versions`](kvs_rng::version::Versions) |
//!
//! The model supplies only the ordering: what a [step](Step) does atomically, and what may happen between steps. Writes
//! are durable immediately, and a bucket never waits for its entity log.
//!
//! [`Layout::needed_to_write`]: kvs_rng::layout::Layout::needed_to_write
//! [`Layout::needed_to_read`]: kvs_rng::layout::Layout::needed_to_read
//! [`Layout::needed_to_receive`]: kvs_rng::layout::Layout::needed_to_receive
//! [`Layout::is_copied`]: kvs_rng::layout::Layout::is_copied
//! [`Layout::next_steps`]: kvs_rng::layout::Layout::next_steps
//! [`Layout::apply_in_stages`]: kvs_rng::layout::Layout::apply_in_stages
//! [`Layout::brings`]: kvs_rng::layout::Layout::brings
//! [`Layout::is_lost_with`]: kvs_rng::layout::Layout::is_lost_with
//! [`Layout::collectable`]: kvs_rng::layout::Layout::collectable
//! [`Agreement::of`]: kvs_rng::replica::Agreement::of

mod gc;
mod history;
mod known;
mod node;
mod read;
mod rebalance;
mod rules;
mod scenarios;
mod setting;
mod world;
mod write;

pub use rules::Rules;
pub use scenarios::RECORDS;
pub use setting::{Setting, Write};
pub use world::{Step, World};
