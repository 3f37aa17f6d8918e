//! Listing, comparing, dumping and restoring keys of any type. Deletion and expiry are in `handles/keys.rs`.

mod compare;
mod discard;
mod dump;
mod left_behind;
mod list;
mod replies;
mod reply_loader;

pub use discard::discard;
pub use dump::EntityLoader;
pub use left_behind::{Undelivered, deliver_left_behind};
pub use list::{check_listing, checked_listing, remaining_names};
pub use replies::StoredReplies;
