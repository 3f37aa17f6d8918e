//! Redis' HyperLogLog, for the `PF` commands and for `kvs import --verify`.

mod estimator;
mod sketch;
mod sparse;

pub use sketch::{DecodeError, Sketch, Union};
