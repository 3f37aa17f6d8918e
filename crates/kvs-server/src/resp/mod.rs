//! The Redis protocol: records for every language's Redis client, and for `redis-cli`.
//!
//! - [`request`]: requests from bytes. [`reply`]: replies to bytes.
//! - [`commands`]: what can be asked for, one table with everything that is known of a command.
//! - [`store`]: what they need of a store.
//! - [`connection`]: one client, from the first byte to the last. [`inbox`]: what it has sent.
//!   [`pipeline`]: its commands that are under way. [`client`]: who it is.
//!   [`server`]: what clients share; [`memory`]: and how much of that; [`key_count`]: how many keys it has.
//!   [`listener`]: taking them in and letting them go.
//! - [`admission`]: limits on the commands that run at once.
//! - [`exec`]: the commands of a transaction, at the owner of their keys.
//!
//! # Errors
//! The first word of an error reply tells what a client may do about it:
//!
//! | word | meaning |
//! |---|---|
//! | `ERR` | refused, and would be again; nothing changed |
//! | `UNAVAILABLE` | can't be done now; nothing changed, it is safe to ask again |
//! | `UNKNOWN` | a write failed midway: it may have been applied, or may still be. Read to find out |
//! | `WRONGTYPE` | refused, as in Redis: the name is that of something else |
//! | `CROSSSLOT`, `EXECABORT` | a transaction that was refused, as in Redis |
//! | `NOAUTH`, `WRONGPASS`, `NOPERM`, `NOPROTO` | as in Redis |
//!
//! # What differs from Redis
//! Strings are entities by default: commands on one key have one order, `INCR` and `SET … NX` mean what
//! they mean in Redis, and a majority of the key's replicas has to be there. With `redis_strings = ring`
//! they are records on a store that takes writes in any order, and what needs an order is refused by
//! name. `RING.*` always speak to the ring. `MSET` and `DEL` are not atomic across their keys. Commands of a
//! pipeline on one key are executed in order; those on others go on side by side.
//!
//! Values of strings and records are bytes, as they come. Feeds, sorted sets and leaderboards hold texts,
//! as those of the command line do.

mod admission;
mod client;
mod commands;
mod connection;
mod exec;
mod inbox;
mod key_count;
mod listener;
mod memory;
mod pipeline;
mod reply;
mod request;
mod server;
mod store;
#[cfg(test)]
mod tests;

pub(crate) use listener::listen;
pub(crate) use server::Server;
