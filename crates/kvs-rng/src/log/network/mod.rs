//! The other nodes, as the logs of this one see them.

mod formats;
mod health;
mod item;
mod outbox;
mod slow_owner;

pub(crate) use formats::GroupReaders;
pub(crate) use health::{OWNER_QUESTION, PeerHealth};
pub(crate) use item::{Item, WHAT as MESSAGES};
pub(crate) use outbox::{CALL_TIMEOUT, Outbox};
