//! Nodes on loopback: store conformance, membership changes and failures.

#![cfg(test)]

mod address_change;
mod automatic_quorum;
mod clocks;
mod conformance;
mod disk_loss;
mod entities;
mod gc;
mod misconfiguration;
mod power_loss;
mod read_only;
mod rebalance;
mod releases;
mod rolling_restart;
mod seeds;
mod shipped_records;
mod snapshots;
mod stale_directory;
mod support;
mod transactions;
