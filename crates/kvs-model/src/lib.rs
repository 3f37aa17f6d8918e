//! A model checker for the ring's replication protocols.
//!
//! A simulation samples schedules. A model checker tries all of them, for a small number of nodes, commands and faults.
//! This one checks the invariants in every state. For logs and records, it runs the production code.
//!
//! - [`logs`]: the replicated logs of entities. The model runs the same [`Core`](kvs_rng::log::core::Core) as a node,
//!   in the same [`World`](kvs_rng::log::core::world::World) as the randomized tests.
//! - [`records`]: one record, during the rebalancing of its bucket and the garbage collection of its tombstones.
//! - [`transactions`]: a specification of transactions across buckets, with their recovery and backups.
//! - [`protocol`]: scenarios and rules. Each rule has a scenario in which disabling only that rule causes a violation.
//! - [`explore`]: adapts a scenario to `stateright`.

pub mod explore;
pub mod logs;
pub mod protocol;
pub mod records;
pub mod transactions;
