//! Runs transactions: `EXEC`, scripts and multi-key commands.
//!
//! [`route`] takes a [`Batch`](super::call::Batch) to the owner of its keys, where [`execute`] runs its steps.
//! [`script_host`] runs a step that is a script, with the help of [`listing`]. [`split`] sends each bucket its own steps.
//! [`result`] is what the caller gets back.

mod execute;
mod listing;
mod result;
mod route;
mod script_host;
mod split;

pub(crate) use route::{run_for_handler, serve_peers};
