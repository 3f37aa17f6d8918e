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
//! | `redis-limits` | `DEL` and `HSET` in transactions and scripts, some above the size limit | no `DEL` is committed alone |
//! | `redis-closings` | `BOARD.CLOSE`, also in transactions that delete the board | a board's feed has one closing for each season |
//! | `redis-move` | `RPUSH`, also from scripts that don't declare the key | no acknowledged push is lost or repeated |

mod client;
mod closings;
mod expiry;
mod limits;
mod log;
mod operator;
mod pipelines;
mod port;
mod pushes;
mod queues;
mod resp;
mod subscriber;
mod transfers;

pub(crate) use closings::Closings;
pub(crate) use expiry::Expiry;
pub(crate) use limits::Limits;
pub(crate) use operator::{ask, replay};
pub(crate) use pipelines::Pipelines;
pub(crate) use port::Port;
pub(crate) use pushes::Pushes;
pub(crate) use queues::Queues;
pub(crate) use resp::Reply;
pub(crate) use subscriber::Subscriber;
pub(crate) use transfers::Transfers;
