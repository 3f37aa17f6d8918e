//! Listing, comparing, dumping and restoring keys of any type. Deletion and expiry are in `handles/keys.rs`.

mod compare;
mod discard;
mod dump;
mod list;
mod replies;
mod reply_loader;

pub use discard::discard;
pub use dump::EntityLoader;
pub(crate) use list::{ANY, walk};
pub use list::{check_listing, checked_listing, remaining_names};
pub use replies::StoredReplies;
