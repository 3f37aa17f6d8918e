//! Black-box tests of the `kvs` binary: its output and exit codes.
//!
//! Most tests are scripts of commands, each followed by its expected output. See [`store::Store::play`].

#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "a test that meets something unexpected fails"
)]

mod bad_input;
mod board;
mod client;
mod columns;
mod connect;
mod databases;
mod demo;
mod dump;
mod export;
mod feed;
mod file;
mod import;
mod leaderboard;
mod names;
mod output;
mod parity;
mod rdb;
mod record;
mod results;
mod search;
mod serve;
mod sorted;
mod store;
#[path = "../support/mod.rs"]
mod support;
mod table;
mod timeline;
mod token;
mod top;
