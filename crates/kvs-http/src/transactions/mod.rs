//! Transactions: lists of conditions, reads and writes that are applied atomically.
//!
//! The node that receives a request parses its [`steps`], and [`forward`]s it to the owner of its keys. The owner [`execute`]s the
//! steps in one transaction of the store. [`commands`] maps each step to the typed handles, and [`read`] finds the values for reads
//! and [`condition`]s. If the keys have several buckets, [`split`] sends each its own steps. A retry is recognized by its [`canonical`] form.

mod canonical;
mod commands;
mod condition;
mod execute;
pub(crate) mod forward;
mod read;
mod record_field;
mod split;
pub(crate) mod steps;
