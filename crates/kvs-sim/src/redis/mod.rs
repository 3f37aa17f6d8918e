//! Workloads for the Redis layer.
//!
//! If a scenario selects one of them, the nodes run real Redis servers on in-memory streams, which forward batches to
//! each other. In some seeds one node has no server, like a node that is embedded in an application.
//!
//! Each workload uses database 0 and one of the databases 1 to 15. Its clients sometimes hang up before the reply.
//!
//! | workload | commands | check |
//! |---|---|---|
//! | `redis-pipelines` | pipelines of `SET`, `GET`, `MSET`, `MGET`, `DEL`, `INCR`, `ZADD`, `ZSCORE` and `ECHO` | replies are in order, and each key is linearizable in the order of its pipelines |
//! | `redis-transfers` | transfers with `WATCH`, `EXEC ID` and Lua scripts | each transfer is atomic and applied once, and each audit sees a prefix of them |
//! | `redis-queues` | `BLPOP`, `BLMOVE`, `BZPOPMIN` and `XREADGROUP BLOCK` | each job is delivered once, apart from the losses that `docs/types/queues.md` allows |
//! | `redis-expiry` | `SET … PX`, `PERSIST` and `DEL`, with keyspace notifications | no key is reported as expired after its TTL was cancelled |
//! | `redis-move` | `RPUSH`, also from scripts, and `RING.DATABASE 1 MOVE` | no acknowledged push is lost or repeated |

mod client;
mod database_0;
mod expiry;
mod log;
mod pipelines;
mod port;
mod queues;
mod resp;
mod transfers;

pub(crate) use database_0::Move;
pub(crate) use expiry::Expiry;
pub(crate) use pipelines::Pipelines;
pub(crate) use port::Port;
pub(crate) use queues::Queues;
pub(crate) use transfers::Transfers;
