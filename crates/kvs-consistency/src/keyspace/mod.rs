//! Listing, comparing, dumping and restoring keys of any type. Deletion and expiry are in `handles/keys.rs`.

mod compare;
mod dump;
mod list;

pub use dump::EntityLoader;
