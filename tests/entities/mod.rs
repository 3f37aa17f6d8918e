//! Entities in a single process: ordering, mutual exclusion, retries and cancellation.

mod commands;
mod counter;
mod dropped;
mod order;
mod transactions;
mod types;
