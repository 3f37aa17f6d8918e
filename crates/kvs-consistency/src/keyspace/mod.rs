//! Operations on keys of any type: list, remove, dump and restore.

mod dump;
mod list;
mod remove;

pub use dump::EntityLoader;
