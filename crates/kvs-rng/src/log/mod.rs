//! A replicated log per bucket, which orders all commands on entities.
//!
//! An entity (a feed, a leaderboard, …) is a partition whose commands execute serially on one node, its *owner*. All
//! entities of a bucket share one owner and one log. The owner executes a command against the state at the end of the
//! log, and appends the writes of all waiting commands as one entry. The entry is *committed* once a majority of the bucket's replicas
//! has it on disk. Every replica applies committed entries to its rows.
//!
//! ```text
//!  command ─▶ Entities ─▶ lock ─▶ scope: rows + overlay ─▶ batch
//!                                                            │ unlock: the next command sees these writes
//!                                 ┌──────────────────────────▼─────────────┐
//!    other nodes ◀── outbox ◀─────┤ core: events in, actions out, no I/O   ├──▶ outcome
//!         │  requests shared by   └───▲──────────────────────────────────┬─┘
//!         └─── many buckets ──────────┘ messages            changes      │
//!                                     ▲                     one write,   ▼
//!                                     └──── persisted ◀──── one sync ── writer ─▶ entries, head, rows
//! ```
//!
//! # Components
//! - [`core`]: the protocol, as a state machine. [`entry`]: epochs, positions and entries.
//! - `bucket`: the in-memory state of one bucket's log.
//! - `disk`: the storage formats, the writer that all buckets share, and snapshots.
//! - `network`: message batching and peer health.
//! - `driver`: performs the I/O that the state machines request, and reports the results to them.
//! - `participation`: the conditions that keep this node out of the logs, such as a failed or full disk.
//! - `ownership`: finding a bucket's owner, and taking a bucket over.
//! - `recovery`: catching up after a restart, data loss or a rebalance.
//! - `entities`: commands and reads.
//! - `notify`: wakes waiting readers after a commit.
//! - `shipping`: reads committed entries for a continuous backup, and applies them on a standby. `stamps`: their times.
//! - `tails`: finds the end of a log without an owner.
//! - `bucket_map`: shards node-wide tables by bucket.
//!
//! # The protocol
//! [`core`] has no access to disk, network or clock. Safety doesn't depend on failure detection, nor on clocks unless
//! leases are enabled: any replica may try to take over a bucket at any time.
//!
//! **Epochs.** Every ownership has a unique [`Epoch`], like a Raft term. A replica that *promises* an epoch rejects all
//! lower ones. It syncs the promise before it replies.
//!
//! **Take-over.** A candidate asks all voters to promise its epoch, and each replies with its last [`Position`]. With
//! promises from a majority, the candidate adopts the most up-to-date log, by epoch and then by length, and appends a
//! no-op entry. Committing that entry commits all earlier ones, and the new owner starts serving.
//!
//! **Replication.** The owner sends entries together with the preceding position, `prev`. A replica that has `prev`
//! appends them, and truncates any conflicting entries, which were never committed. Otherwise it reports its own
//! position, and the owner resends from there. At most one message is in flight to each replica, and new entries share
//! the next one, so a batch of commands costs one round trip.
//!
//! **Reads.** A partitioned owner may not know that it was deposed. So before it serves a read, a majority confirms its
//! epoch in a round that started after the read. All waiting reads share a round, and it goes to the fastest replicas
//! first (`driver/reads.rs`).
//!
//! # Origins
//! Promises, and adopting the most up-to-date log of a majority, are Paxos (Lamport, *The Part-Time Parliament*, 1998)
//! applied to a whole log. Letting any replica take over and fetch the entries that it lacks is from Viewstamped
//! Replication (Liskov and Cowling, 2012). `prev`, the commit index, the no-op entry, joint majorities and the safety
//! argument are from Raft (Ongaro, *Consensus: Bridging Theory and Practice*, 2014). `docs/internals/protocol.md` has the proof.
//!
//! # Implementation
//! - [`Entities`] implements [`EntityStore`](kvs_core::EntityStore) on top of the logs. Commands are pipelined: each
//!   sees the uncommitted writes of the previous one. If those are lost, so are its own, because an entry can only
//!   follow its exact predecessor.
//! - [`Owners`] finds a command's owner, and forwards the command there.
//! - A read is a command without writes, which the owner confirms with a majority. A [`Session`](kvs_core::Session)
//!   read can use any replica that has caught up with the session (`entities/view.rs`).
//! - Buckets share a writer, with group commit; there is one per four worker threads (`disk/queue.rs`). Promises are always
//!   synced; entries follow the store's durability setting.
//! - Committed entries are applied in batches, or when the bucket is idle (a checkpoint). Until then, readers find them
//!   in the log.
//! - A single-replica bucket writes directly to its rows, without an entry (`driver/direct_write.rs`).
//! - A paged read can use a point-in-time snapshot of an entity (`entities/snapshot.rs`).
//! - Messages that are queued for the same node share a request. One task starts a lane's requests and its write
//!   (`driver/dispatch.rs`).
//! - A bucket is opened on first use. While idle, it has no timer and sends nothing. A restarted node checks all its
//!   logs and fetches what it missed ([`Logs::catch_up`]).
//! - One task per node runs the timers of all buckets (`driver/sweep.rs`).
//! - All logs of a node share one budget ([`HELD_BYTES_MAX`]), and a quiet log is trimmed (`driver/trim.rs`).
//! - Trimmed entries stay on disk while a replica needs them (`driver/retention.rs`, `driver/replay.rs`).
//! - The owners of databases are spread over the nodes (`ownership/spread.rs`).
//!
//! # Storage
//! | key | value |
//! |---|---|
//! | `Log` `0x01`, bucket (`u32`), seq (`u64`) | version `0x01`, entry |
//! | `Log` `0x02`, bucket | version `0x01`, head: promise, floor, commit, generation of the rows, … |
//! | `Log` `0x03`, lane (`u8`) | `0x02`, the node's latest stamp and the floor of its time (`stamps.rs`) |
//! | `Entity`, bucket, generation (`u8`), stored key of the row | the row, in its envelope |
//! | `Meta` `log/lease` | version `0x01`, the duration in ms of the leases that may be outstanding |
//! | `Meta` `log/losses` | version `0x02`, how often the node may have lost acknowledged entries, and whether buckets without a head are in doubt |
//! | `Meta` `log/epochs` | version `0x01`, upper bounds on the promises that may have been lost, and on all promises |
//!
//! A checkpoint writes the rows of many committed entries together with the head that records them
//! (`bucket/checkpoint.rs`). Entity rows have their own row kind, so hints, repairs and record writes of the
//! [`replica`](crate::replica) never touch them.
//!
//! A replica that needs deleted entries gets a *snapshot*: the bucket's rows, page by page. It writes them to the spare
//! generation, which becomes the live one with the last page. A flush also switches to a new generation
//! (`entities/flush.rs`).
//!
//! # Replicas that may have lost entries
//! A node that loses power with unsynced writes may forget entries that it acknowledged. It is then *in doubt*, and
//! says so in its promises. They count only if all replicas take part in the take-over, until the node hears from an
//! owner that was chosen without it. The node counts such losses, and each bucket's head stores the count, so a bucket
//! can tell that it is in doubt however late it is opened. A head can be lost too, so buckets without one are in doubt as well.
//!
//! A damaged disk can also lose promises (`disk/epochs.rs`) and rows (`recovery/damage.rs`). A node that replaces one with a
//! lost disk has none of its predecessor's entries and promises, and all its buckets are in doubt.
//!
//! Doubt is resolved even for idle buckets: the node asks a replica to take the bucket over, or learns from the other
//! replicas that the log was empty ([`Logs::catch_up`]).
//!
//! # Rebalancing
//! A bucket's voters are its replicas in the layout. In the joint stage of a rebalance, both the old and the new
//! replicas vote. Before that, a new replica follows the log as a non-voting learner (`recovery/rebalance.rs`).

pub mod core;
pub mod entry;

pub use entry::{Entry, Epoch, Payload, Position};

mod bucket;
mod bucket_map;
mod bucket_store;
mod change_log_names;
mod counters;
mod disk;
mod driver;
mod entities;
mod error;
mod logs;
mod network;
mod notify;
mod ownership;
mod participation;
mod recovery;
#[doc(hidden)]
pub mod shipping;
mod stamps;
pub(crate) mod tails;
#[cfg(test)]
mod tests;

pub use bucket::HELD_BYTES_MAX;
pub use counters::LogCounters;
pub use disk::writes::{WRITES_BYTES_MAX, Writes};
pub use driver::RETAINED_BYTES_MAX;
pub(crate) use entities::IntentReport;
pub use entities::{COMMAND_TIMEOUT, COMMANDS_MAX, Entities, UNCOMMITTED_BYTES_MAX};
pub use logs::{
    CALL, FAILS, HOLDS, Logs, NOTIFY, OWNS, READS_GROUPS, REQUEST, SETTLE, SPACE, SUBSCRIBE, Start,
    USED,
};
pub use ownership::{
    BODY_MAX, FORWARDED_CALLS_MAX, Owner, OwnerCallError, Owners, REGION_NAME_MAX, RegionHandler,
};
pub use recovery::Arrived;
