//! What a command is, and what its handler can use.
//!
//! - [`spec`] defines a row of the [`table`] of commands, [`flag`] its properties, [`key_spec`] how it locates its keys,
//!   [`syntax`] its arguments, and [`categories`] its ACL categories.
//! - A synchronous handler gets the [`Client`], and an asynchronous one a [`Call`]. Both lead to the [`Server`] and its
//!   [`subsystems`].
//! - [`login`] keeps a client's user current. [`access`], [`database`] and [`ordering`] check what it may send.
//! - [`multi`] holds the commands before `EXEC`, and [`batch`] is a transaction on its way to the owner of its keys.
//! - [`settings`] follows the settings of the ring.
//! - [`blocking`] lets a handler wait, [`events`] lets it report what it has changed, and [`monitor`] shows its request to `MONITOR`.

pub(crate) mod access;
mod batch;
mod blocking;
mod categories;
mod client;
mod context;
pub(crate) mod database;
mod events;
mod flag;
mod forwarded;
mod key_spec;
mod login;
mod monitor;
mod multi;
pub(crate) mod ordering;
mod server;
mod settings;
mod spec;
mod standby;
mod subsystems;
pub(crate) mod syntax;
mod table;

pub(crate) use batch::{Batch, Owners, Step, check_replies};
pub(crate) use client::{Client, ReplyMode};
pub(crate) use context::{Call, Origin};
pub(crate) use events::{Recorder, publish_events};
pub(crate) use flag::Flag;
pub(crate) use forwarded::{Forwarded, Pipelines, Requests};
pub(crate) use key_spec::{BeginSearch, FindKeys, KeyFlag, KeySpec, key};
pub(crate) use monitor::{redacted, show_to_monitors};
pub(crate) use multi::{Queue, Watching};
pub(crate) use server::Server;
pub(crate) use spec::{Audit, Command, Group, Handler, Needs, ReplyFuture, Undo, run};
pub(crate) use table::Table;
