//! Live streams of several feeds or of a timeline, for any number of readers.
//!
//! A [`Hub`] follows each feed once, encodes each change once, and keeps the last few seconds of them in a buffer. A
//! [`Subscription`] holds one position per feed. If the buffer contains that position, the subscription takes the
//! shared events after it. Otherwise it reads its own pages from the store, until it has caught up. Readers pull, so a
//! slow one delays nobody else.
//!
//! ```text
//! commit ─▶ Topic (one task per feed) ─▶ Encoder ─▶ buffer ─▶ Subscription, Subscription, …
//!                                                   store ──▶ (while catching up)
//! ```

mod budget;
mod encoder;
mod event_id;
mod hub;
mod subscription;
mod topic;

pub use encoder::{Decoder, Encoder, SharedEvent};
pub use event_id::EventId;
pub use hub::{FEEDS_MAX, Hub, NEWEST_MAX, Source, Start};
pub use subscription::{Subscription, Update};
