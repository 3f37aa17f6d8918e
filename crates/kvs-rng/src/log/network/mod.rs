//! Message batching and peer health for the logs.

mod health;
mod item;
mod outbox;
mod round_trip;
mod slow_owner;

pub(crate) use health::{OWNER_QUESTION, PeerHealth};
pub(crate) use item::{Item, WHAT as MESSAGES};
pub(crate) use outbox::{CALL_TIMEOUT, Outbox, Request, Sent, Urgency};
