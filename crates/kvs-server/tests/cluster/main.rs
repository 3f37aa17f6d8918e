//! Tests of real `kvs serve` processes on loopback. Nodes are killed, paused, wiped, partitioned and sent malformed
//! input, while clients record which writes were acknowledged.
//!
//! The harness: [`node`] runs a process, [`cluster`] runs several, and [`client`] talks to one. [`load`] writes records
//! and verifies them afterwards, [`history`] records entity operations and checks that they are linearizable.
//! [`links`] injects network partitions, and [`proxy`] intercepts a client's requests. Every other module is a group of tests.
//!
//! No test depends on the machine's speed: each polls for its conditions, for up to [`TIMEOUT`].

#![allow(clippy::disallowed_methods, reason = "real processes live in real time")]
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "a test that meets something unexpected fails"
)]

mod audit;
mod authentication;
mod availability;
mod backup;
mod big_bucket;
mod boards;
mod browser;
mod certificates;
mod client;
mod cluster;
mod console;
mod console_routes;
#[cfg(target_os = "linux")]
mod containers;
mod contention;
mod continuous_backup;
mod corruption;
mod demo;
mod disk_full;
#[cfg(target_os = "linux")]
mod disk_stall;
mod embedded;
#[cfg(feature = "encryption")]
mod encryption;
mod entities;
mod events;
mod failures;
mod file_modes;
mod football;
mod forks;
mod history;
mod idempotency;
mod import;
mod interrupted;
mod job_queue;
mod join_errors;
mod latency;
mod libraries;
mod links;
mod live_demo;
mod load;
mod logging;
mod malformed_input;
#[cfg(target_os = "linux")]
mod manual;
mod market;
mod membership;
mod memory;
mod open_files;
#[cfg(target_os = "linux")]
mod packages;
mod partitions;
mod point_in_time;
mod pops;
#[cfg(all(target_os = "linux", feature = "rocksdb"))]
mod power_failure;
mod prizes;
mod proxy;
#[cfg(feature = "search")]
mod reference;
mod rejoin;
mod reload;
#[cfg(target_os = "linux")]
mod reply_memory;
mod restore;
mod retention;
mod scheduled_backups;
mod script;
mod scrub;
#[cfg(feature = "search")]
mod search;
mod seaweedfs;
mod sentinel;
mod standby;
mod startup;
#[path = "../support/mod.rs"]
mod support;
mod switch;
mod tables;
mod transactions;
mod upgrade;
mod users;
mod voters_lost;
mod watch;

use kvs_testkit::blocking::{
    PERIOD, TIMEOUT, retry, until, until_contains, until_some, until_true,
};
use support::{node, raw};
