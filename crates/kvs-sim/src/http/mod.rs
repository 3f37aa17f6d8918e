//! The workload for the HTTP port.
//!
//! If a scenario [selects](crate::Scenario::with_http) it, the nodes run real HTTP ports on in-memory streams, which forward
//! transactions to each other. In some seeds one node has no port.
//!
//! Transactions and single commands are deterministic. Jobs, and the claims of writes with several steps, use the system's clock
//! or randomness, so a workload can't call those routes.

mod orders;
mod port;
mod response;
mod restored_wallet;
mod shop;

pub(crate) use port::Port;
pub(crate) use restored_wallet::WalletCall;
pub(crate) use shop::Shop;
