//! Deterministic simulation of whole clusters, on one thread and from one seed.
//!
//! A simulation runs three to seven real [nodes](kvs_rng::node) on [`turmoil`], each with a simulated [network](net),
//! [clock] and [disk]. Clients use a few keys and [entities] through all nodes while [faults](scenario::Fault) are
//! injected. Then the faults stop, and every node reads everything. The [history] of all operations and [entity
//! calls](entities::Call) is [checked](check) against these properties.
//!
//! For records:
//!
//! - every read sees all earlier acknowledged writes, or newer ones;
//! - deleted records stay deleted, and expired records are absent, also after the clocks go back;
//! - a write that was reported as *not applied* is never visible;
//! - a batch is atomic;
//! - all replicas of a key eventually converge.
//!
//! For nodes: within seconds of the last fault, each node serves every entity again and reports itself
//! [ready](kvs_rng::node::Node::ready). It also knows every other node by its latest name, which requires a layout
//! change.
//!
//! For entities:
//!
//! - each history is linearizable ([`kvs_check`]), and an inconclusive check fails the run;
//! - a feed's entries are numbered 1, 2, 3, …; each acknowledged entry appears once, no refused entry appears, and all
//!   nodes eventually agree;
//! - a command is applied once, however often it is retried, by any client through any node.
//!
//! For [leaderboards](boards): every rank equals that of a sort, every idempotency key counts once, and every period closes
//! once, and only when a majority of the clocks has reached its end.
//!
//! Each seed also selects a few [workloads]: a model of each data type, transactions, job queues and waiters. Others
//! use pipelines, transactions, scripts and blocking pops through real Redis servers, over in-memory streams. A shop can
//! send transactions to real [HTTP ports](Scenario::with_http), and retry them as our clients do.
//!
//! A scenario may run all workloads during [long operations](operations), such as a move of database 0 and a backup.
//!
//! A key with a TTL survives a compaction under a wrong clock. A large bucket becomes
//! available again even if its only majority first needs a slow snapshot transfer.
//!
//! For [backups](backup): nothing is written during a blocking backup, a restore yields exactly what was saved, and a
//! snapshot under load is one point in time.
//!
//! With [log shipping](shipping), a replay to any time and a promoted standby hold the data of that time.
//!
//! A [bad disk](disk::DiskFault) flips bits, loses synced writes, fails reads or hangs. Its node must repair itself.
//!
//! Most runs end with a [drill](scenario::Drill) on the healed cluster: a cut link, a lost zone, full or bad disks, busy
//! machines, or a replacing restore. The cluster must keep serving, and hold exactly the saved data after the restore.
//!
//! You can disable a protocol [rule](rules), to show that one of these checks fails without it.
//!
//! Faults stay within the failure model of `docs/guide/consistency.md`: at most one node loses writes that it has
//! acknowledged.
//!
//! All randomness is [derived](random) from the seed, so a failing run can be replayed exactly. FoundationDB made this
//! technique known (Zhou et al., *FoundationDB: A Distributed Unbundled Transactional Key Value Store*, SIGMOD 2021).
//!
//! ```text
//! cargo xtask sim --seeds 1..200      one cluster and fault schedule per seed
//! cargo xtask sim --seed 42           replay one seed
//! cargo xtask sim --workload NAME     run this workload with every seed
//! cargo xtask sim --during-any        run all workloads during long operations
//! cargo xtask sim --shipping          add a continuous backup and a standby
//! cargo xtask sim --shipping --incident clone
//!                                     also run a copy of the primary
//! cargo xtask sim --http              add the HTTP workload to every seed
//! cargo xtask sim --bad-disk          give one node a bad disk in every seed
//! cargo xtask sim --without RULE      expect a violation
//! ```

pub mod admin_requests;
pub mod assigned_versions;
pub mod backup;
mod big_bucket;
pub mod boards;
pub mod check;
mod client;
pub mod clock;
mod cpu;
pub mod disk;
pub mod entities;
pub mod history;
mod host;
mod http;
mod isolation;
pub mod net;
pub mod operations;
mod probes;
pub mod random;
mod redis;
pub mod replicas;
mod retry;
pub mod rules;
pub mod run;
pub mod scenario;
pub mod shipping;
pub mod workloads;
pub mod world;

pub use run::{Run, run};
pub use scenario::Scenario;
